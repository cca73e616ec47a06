"""Turns an ``ExternalNetwork`` into cloud hosts: 1:1 NAT, firewalls and bridged containers."""

from __future__ import annotations

import subprocess
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager

from tests.external_network import ExternalNetwork
from tests.sshd import Hosts

CONTAINER_ADDRESS, _GATEWAY = "172.17.0.2", "172.17.0.1"
_FORWARD = ("sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")


def public_address(name: str) -> str:
    """Return a host's public address, which exists only in the NAT rules of the switch's namespace."""
    return f"203.0.113.{name.removeprefix('n')}"


def execute(namespace: str, *argv: str) -> None:
    """Run a command in a named network namespace."""
    subprocess.run(["nsenter", f"--net=/run/netns/{namespace}", *argv], check=True)


def public_inventory(hosts: Hosts) -> list[dict[str, str]]:
    """Return an inventory of public addresses, and make the SSH client accept the host key at those."""
    with hosts.config.open("a") as config:
        config.write(f"    HostKeyAlias {hosts.addresses['n1']}\n")
    return [{"name": name, "address": public_address(name)} for name in hosts.names]


def route_through_nat(network: ExternalNetwork) -> None:
    """Give every host its public address. ``Hosts`` must have given the switch its address."""
    rules = _nat_table()
    for name in network.names:
        private, public = network.addresses[name][0], public_address(name)
        rules += [
            f"add rule ip cloud {h} ip daddr {public} dnat to {private}" for h in ("prerouting", "output")
        ]
        rules.append(f"add rule ip cloud postrouting ip saddr {private} ct status dnat snat to {public}")
        gateway = f"{private.rpartition('.')[0]}.250"
        execute(network.netns[name], "ip", "route", "add", "203.0.113.0/24", "via", gateway)
    execute(network.switch, "nft", "\n".join(rules))
    execute(network.switch, "ip", "route", "add", "203.0.113.0/24", "dev", "br0")
    execute(network.switch, *_FORWARD)


def add_firewall(network: ExternalNetwork, tcp: Iterable[int], udp: Iterable[int] = ()) -> None:
    """Give every host a strict stateful firewall that opens only SSH and these ports."""
    rules = [
        "iif lo accept",
        "ct state established,related accept",
        "ct state invalid drop",
        *(f"tcp dport {port} tcp flags == syn accept" for port in (22, *tcp)),
        *(f"udp dport {port} accept" for port in udp),
    ]
    chain = "\n".join(["type filter hook input priority 0; policy drop;", *rules])
    for name in network.names:
        execute(network.netns[name], "nft", f"table inet firewall {{\nchain input {{\n{chain}\n}}\n}}")


@contextmanager
def bridged_containers(network: ExternalNetwork, published: Mapping[int, int]) -> Iterator[dict[str, str]]:
    """Yield a namespace on each host, wired as by Docker. ``published`` maps host ports to inner ports."""
    spaces = {name: f"{network.netns[name]}-container" for name in network.names}
    rules = [
        *_nat_table(),
        f"add rule ip cloud postrouting ip saddr {CONTAINER_ADDRESS} masquerade",
        *(
            f"add rule ip cloud prerouting iif eth0 tcp dport {outer} dnat to {CONTAINER_ADDRESS}:{inner}"
            for outer, inner in published.items()
        ),
    ]
    try:
        for name, space in spaces.items():
            host = network.netns[name]
            subprocess.run(["ip", "netns", "add", space], check=True)
            execute(host, "ip", "link", "add", "docker0", "type", "veth", "peer", "eth0", "netns", space)
            for where, link, address in ((host, "docker0", _GATEWAY), (space, "eth0", CONTAINER_ADDRESS)):
                execute(where, "ip", "addr", "add", f"{address}/16", "dev", link)
                execute(where, "ip", "link", "set", link, "addrgenmode", "none")
                execute(where, "ip", "link", "set", link, "up")
            execute(space, "ip", "link", "set", "lo", "up")
            execute(space, "ip", "route", "add", "default", "via", _GATEWAY)
            execute(host, "nft", "\n".join(rules))
            execute(host, *_FORWARD)
        yield spaces
    finally:
        for space in spaces.values():
            network.end_all(space)
            subprocess.run(["ip", "netns", "del", space], capture_output=True, check=False)


def _nat_table() -> list[str]:
    hooks = ("prerouting", "output", "postrouting")
    return [
        "add table ip cloud",
        *(f"add chain ip cloud {h} {{ type nat hook {h} priority 0; }}" for h in hooks),
    ]

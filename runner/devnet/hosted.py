"""Runs a devnet node in a container or pod, deriving its identity from DNS.

``python -m runner.devnet.hosted 'chain-validator-{1..5}'`` runs one of five nodes. Give every node the same
list of host names; each takes the name that resolves to its own address. A node that starts late, or restarts
with a new address, announces that address to its peers.
"""

from __future__ import annotations

import argparse
import re
import socket
import sys
import time
from collections.abc import Iterable, Sequence

from runner.devnet.config import BadConfig, Config, read
from runner.devnet.node import exit_on_signal, run

PEER_DNS_WAIT_S = 5.0
"""Time to wait for the host names of nodes that are starting at the same time."""
OWN_DNS_TIMEOUT_S = 60.0
PAUSE_S = 0.2
_RANGE = re.compile(r"\{(\d+)\.\.(\d+)\}")


def expand_ranges(words: Iterable[str]) -> list[str]:
    """Expand a numeric range such as ``{1..3}`` in each host name."""
    expanded: list[str] = []
    for host in words:
        match = _RANGE.search(host)
        if match is None:
            expanded.append(host)
        else:
            numbers = range(int(match[1]), int(match[2]) + 1)
            expanded += [f"{host[: match.start()]}{n}{host[match.end() :]}" for n in numbers]
    return expanded


def address_of(host: str) -> str | None:
    """Resolve a host name to an IPv4 address, or return None."""
    try:
        *_, socket_address = socket.getaddrinfo(host, None, socket.AF_INET, socket.SOCK_STREAM)[0]
        return str(socket_address[0])  # (address, port)
    except OSError:
        return None


def is_local_address(address: str) -> bool:
    """Return whether an address is local, by binding to it."""
    with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
    return True


def resolve_hosts(hosts: Sequence[str]) -> tuple[str, dict[str, str]]:
    """Find which of ``hosts`` is this node. Return that name, and the addresses of the names that resolve.

    DNS records may appear late, so the lookups are repeated. Wait up to ``PEER_DNS_WAIT_S`` for the names of
    the peers. Raise BadConfig if no name resolves to a local address within ``OWN_DNS_TIMEOUT_S``.
    """
    started_at = time.monotonic()
    while True:
        # Resolve all names on every attempt: DNS may still point to a previous container.
        addresses = {host: address for host in hosts if (address := address_of(host)) is not None}
        own_host = next((host for host, address in addresses.items() if is_local_address(address)), None)
        waited_s = time.monotonic() - started_at
        if own_host is not None and (len(addresses) == len(hosts) or waited_s > PEER_DNS_WAIT_S):
            return own_host, addresses
        if waited_s > OWN_DNS_TIMEOUT_S:
            raise BadConfig(
                f"none of {', '.join(hosts[:5])}{' …' if len(hosts) > 5 else ''} resolves to this host"
            )
        time.sleep(PAUSE_S)


def configure(hosts: Sequence[str], options: argparse.Namespace) -> Config:
    """Build this node's configuration. Raises BadConfig."""
    own_host, addresses = resolve_hosts(hosts)
    return read(
        {
            "name": _node_name(own_host),
            "address": addresses[own_host],
            "peers": {_node_name(host): address for host, address in addresses.items() if host != own_host},
            "nodes": {_node_name(host): {} for host in hosts},
            "genesis": 0,  # count layers from the Unix epoch, so that no start time must be shared
            "layer": options.layer,
            "data": options.data,
            "bugs": options.bug,
        }
    )


def _node_name(host: str) -> str:
    return host.partition(".")[0]


def main(argv: Sequence[str] | None = None) -> int:
    """Determine this node's identity and run it."""
    exit_on_signal()
    parser = argparse.ArgumentParser(prog="python -m runner.devnet.hosted", description=__doc__)
    parser.add_argument("hosts", nargs="+", help="host names of all nodes, in the same order on every node")
    parser.add_argument(
        "--layer", type=float, default=1.0, help="layer (slot) duration in seconds (default: 1)"
    )
    parser.add_argument("--data", default="/var/lib/devnet", help="the data folder")
    parser.add_argument("--bug", action="append", default=[], help="enable a deliberate bug (repeatable)")
    options = parser.parse_args(argv)
    try:
        config = configure(expand_ranges(options.hosts), options)
    except BadConfig as error:
        print(error, file=sys.stderr)
        return 2
    return run(config)


if __name__ == "__main__":
    sys.exit(main())

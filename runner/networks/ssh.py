"""The ``ssh`` driver: existing processes and network namespaces on remote machines.

Nodes are located as with ``attach``. The driver runs the user's OpenSSH client, so ``~/.ssh/config``,
ssh-agent, jump hosts and known host keys apply. One connection per host carries the agent's code and then its
messages. Only the agent's state directory is written to the host.
"""

from __future__ import annotations

import os
import shlex
import shutil
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address, ip_network
from pathlib import Path, PurePosixPath
from typing import Any

from faults.agent.worker.node_registry import is_address
from faults.fault import NodeInfo
from runner.networks import fingerprints
from runner.networks.agents import deployment, state_directories
from runner.networks.agents.host_requests import MAX_CONCURRENT_REQUESTS
from runner.networks.agents.link import LinkError, OnEvent
from runner.networks.agents.probe_routes import survey_routes
from runner.networks.agents.transports import CommandTransport
from runner.networks.attach import AttachDriver
from runner.networks.base import NetworkError, group_of
from runner.networks.capability import Capability
from runner.networks.description import Network
from runner.networks.host_records import HostRecord, this_process
from runner.networks.inventory.host import Host

_INTERNAL = tuple(
    map(ip_network, ("10.0.0.0/8", "100.64.0.0/10", "169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16"))
)
CONNECT_WITHIN_S = 10
OPTIONS = {
    "BatchMode": "yes",  # never prompt
    "ConnectTimeout": str(CONNECT_WITHIN_S),
    "ServerAliveInterval": "5",
    "ServerAliveCountMax": "3",
    "ControlMaster": "no",  # reuse a master but never become one: exiting would close other sessions
    "ClearAllForwardings": "yes",
    "ForwardAgent": "no",
    "ForwardX11": "no",
    "RequestTTY": "no",
    "RemoteCommand": "none",
    "LogLevel": "ERROR",
}
"""Required SSH options, which override the user's configuration."""


class SshDriver(AttachDriver):
    """Nodes of other machines; see ``Driver`` for the contract."""

    def __init__(self, network: Network, *, folder: str) -> None:
        super().__init__(network, folder=folder)
        self._complaints = Path(os.devnull)
        """The file that collects the stderr of ssh and the agents."""
        self._record: Path | None = None
        self._hosts = {entry["name"]: Host(**entry) for entry in network.place["inventory"]}

    @staticmethod
    def installed() -> Capability:
        """Check that an SSH client is installed; see ``drivers.installed``."""
        program = shutil.which("ssh")
        remedy = "" if program else "install OpenSSH's client; only 'driver: ssh' needs it"
        return Capability(
            "ssh",
            ok=program is not None,
            needed=False,
            detail=program or "'ssh' was not found in PATH",
            remedy=remedy,
        )

    @staticmethod
    def examine(place: Mapping[str, Any]) -> Iterator[Capability]:
        """Check that each host accepts the login and can run an agent; see ``drivers.examine``."""
        yield replace(SshDriver.installed(), needed=True)
        for entry in place.get("inventory", ()):
            # Healing an unused state directory changes nothing, but needs a working login and agent.
            argv = command(
                Host(**entry),
                place,
                deployment.bootstrap_command(["heal", "--state", f"{deployment.STATE}/none"]),
            )
            healed = state_directories.run_heal_command(
                argv, Path(entry["name"]), deployment.bootstrap_payload(), failure="cannot be used"
            )
            name = f"host {entry['name']}"
            errors = healed.left
            if errors:
                remedy = "check that 'ssh' logs in without a prompt, as root or with passwordless sudo"
                yield Capability(name, ok=False, needed=True, detail=errors[0], remedy=remedy)
            else:
                yield Capability(
                    name, ok=True, needed=True, detail="SSH login works and the agent can run as root"
                )

    @staticmethod
    def planned_resources(network: Network) -> Iterator[str]:
        """Describe the agents that a run would start; see ``drivers.planned_resources``."""
        hosts = sorted({host for group in network.groups for host in group.hosts})
        yield f"an agent over ssh, as root, on each of {', '.join(hosts)}"

    @staticmethod
    def heal(network: Network) -> Iterator[tuple[str, state_directories.HealResult]]:
        """Undo the faults that a dead run left on the hosts; see ``drivers.heal``."""
        return _heal_hosts(SshDriver(network, folder="/")._used_hosts(), network.place)

    @property
    def agent_pid(self) -> int:
        """Always 0, because all agents are remote."""
        return 0

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Attach to the nodes, and find out how probes can pass the firewalls between their hosts.

        The hosts are also recorded on this machine, so that ``seatrial heal`` finds them if the runner dies.
        """

        def with_nat_addresses(event: Mapping[str, Any]) -> None:
            """Forward an event, adding all known addresses of a node to a report of its location.

            Other nodes may list the node as a peer under any of these addresses.
            """
            if event["event"] == "place" and event["addresses"]:
                addresses = self.link.known_addresses().get(event["node"], ())
                event = {**event, "addresses": list(dict.fromkeys([*event["addresses"], *addresses]))}
            on_event(event)

        super().open(folder, run=run, lease_s=lease_s, on_event=with_nat_addresses)
        with suppress(OSError):  # without a record, 'heal --network' discovers the hosts again
            self._record = HostRecord(
                run_directory=str(folder.resolve()),
                network_file=self.network.file,
                runner=this_process(),
                ssh_config=self.network.place.get("ssh_config"),
                hosts=self._used_hosts(),
            ).save()
        if self.link.several:  # more than one host
            self._find_probe_routes()

    def _find_probe_routes(self) -> None:
        """Find out how probes can pass the firewalls between the hosts. Raises NetworkError.

        Also record, in ``link.unlisted``, the nodes whose public address is unknown: the scenario declares no
        address for them, and all their known addresses are private. Their peers may see them under another
        address because of NAT, which matters when a partition is verified.
        """
        self.link.unlisted = frozenset(
            name
            for name, addresses in self.link.known_addresses().items()
            if not group_of(self.network, name).addresses and not any(map(_is_public, addresses))
        )
        hosts = {node.name: node.host for node in self.nodes}
        ports = {name: set(group.ports.values()) for group in self.network.groups for name in group.members}
        try:
            self.link.probe_routes = survey_routes(self.link.request, hosts, ports)
        except LinkError as error:
            raise self._unreached(error) from None

    def close(self) -> list[str]:
        """Heal and disconnect. Keep the record of the hosts only if something is left on them."""
        leftovers = super().close()
        record, self._record = self._record, None
        if record and not leftovers:
            record.unlink(missing_ok=True)
        return leftovers

    # -- FoundDriver hooks

    def _attach(self, nodes: Sequence[Mapping[str, Any]]) -> Mapping[str, Any]:
        """Attach the agents to the nodes, and return each node's location as its agent reports it.

        Because of NAT, a node's peers may see it under an address of its host. So also record those addresses
        for each host. They always include the addresses at which SSH reaches the host. For a node with a
        network namespace of its own, such as a bridged container, they also include the addresses of the
        host's interfaces.
        """
        reply = super()._attach(nodes)
        with ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS) as pool:
            login_lookups = {
                host.name: pool.submit(login_addresses, host, self.network.place)
                for host, _ in self._used_hosts()
            }
        self.link.nat_addresses = {
            node.host: [
                *(() if reply[node.name]["shared"] else self.link.interface_addresses(node.host)),
                *login_lookups[node.host].result(),
            ]
            for node in self.nodes
        }
        return reply

    def _ways(self) -> Mapping[str, CommandTransport]:
        """Return an SSH transport for each host that has nodes."""
        return {host.name: self._transport(host.name, key) for host, key in self._used_hosts()}

    def _used_hosts(self) -> list[tuple[Host, str]]:
        """Return each host that has nodes, with the name of its agent's state directory."""
        # The directory name is a hash of the host's name and the ``find`` selectors of its nodes.
        selectors: dict[str, list[tuple[str, str]]] = {}
        for node in self.nodes:
            host_selectors = selectors.setdefault(node.host, [("host", node.host)])
            host_selectors.extend(self._find(node).items())
        return [(self._hosts[host], state_directories.key_for(items)) for host, items in selectors.items()]

    def _transport(self, host: str, key: str) -> CommandTransport:
        """Return the SSH transport to a host's agent, whose state directory is named ``key``."""
        state = f"{deployment.STATE}/{key}"
        attach, heal = (
            command(self._hosts[host], self.network.place, deployment.bootstrap_command(arguments))
            for arguments in (["attach", "--state", state, "--run", self._run], ["heal", "--state", state])
        )
        return CommandTransport(
            attach=attach,
            heal=heal,
            state=Path(f"{host}:{state}"),
            run=self._run,
            complaints=self._complaints,
            sent=deployment.bootstrap_payload(),
        )

    def _host_of(self, node: NodeInfo) -> str:
        return node.host

    def _programs(self, reply: Mapping[str, Any]) -> Iterator[fingerprints.NodeProgram]:
        return fingerprints.of_agents(self.link.request, {node.name: node.group for node in self.nodes})

    def _described(self, node: NodeInfo) -> dict[str, Any]:
        """Describe a node for its agent. The runner's working directory does not exist on the host."""
        described = super()._described(node)
        return {**described, "cwd": "/"} if "cwd" in described else described

    def _path(self, text: str, name: str) -> Path:
        """Return a remote path without resolving it against the local file system."""
        return Path(PurePosixPath("/") / self._put(text, name))

    def _unreached(self, error: LinkError | OSError) -> NetworkError:
        """Convert a connection failure to a NetworkError, adding the last stderr line of ssh or the agent."""
        log_lines = self._complaints.read_text(errors="replace").strip().splitlines()
        if isinstance(error, LinkError) and error.kind == "lost" and log_lines:
            return NetworkError(f"{error}: {log_lines[-1].removeprefix('seatrial: ')}")
        return super()._unreached(error)


def heal_recorded(
    path: Path, record: HostRecord, *, only_own: bool = False
) -> dict[str, state_directories.HealResult]:
    """Heal the hosts of a dead run, and remove its record at ``path`` if all of them are clean.

    With ``only_own``, a host that a later run has used is left alone.
    """
    within = Path(record.run_directory) if only_own else None
    healed = dict(_heal_hosts(record.hosts, {"ssh_config": record.ssh_config}, within))
    # A host is clean if no faults are ``left`` and no live run holds its lock.
    if not any(result.left or result.holder for result in healed.values()):
        path.unlink(missing_ok=True)
    hint = f" (if the host no longer exists, delete {path})"
    return {
        location: replace(result, left=tuple(text + hint for text in result.left))
        for location, result in healed.items()
    }


def _heal_hosts(
    hosts: Sequence[tuple[Host, str]], settings: Mapping[str, Any], within: Path | None = None
) -> Iterator[tuple[str, state_directories.HealResult]]:
    """Heal the hosts over SSH, in parallel; yield each ``host:directory`` with its result.

    ``hosts`` pairs each host with the name of its state directory. ``within`` limits healing to the runs in
    that folder.
    """

    def heal(host: Host, key: str) -> tuple[str, state_directories.HealResult]:
        state = f"{deployment.STATE}/{key}"
        argv = command(
            host, settings, deployment.bootstrap_command(state_directories.heal_arguments(state, within))
        )
        location = f"{host.name}:{state}"
        return location, state_directories.run_heal_command(
            argv, Path(location), deployment.bootstrap_payload()
        )

    with ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS) as pool:
        yield from pool.map(lambda host_and_key: heal(*host_and_key), hosts)


def _is_public(address: str) -> bool:
    """Check for a public IPv4 address. A host with a public IPv6 address may still be behind IPv4 NAT."""
    parsed = ip_address(address)
    return parsed.version == 4 and not any(parsed in network for network in _INTERNAL)


def login_addresses(host: Host, place: Mapping[str, Any]) -> list[str]:
    """Return the IP addresses at which ``ssh`` reaches a host, except loopback and link-local ones.

    The host's name may be an alias in the SSH configuration, so ``ssh`` is asked for the real name, which is
    then resolved. Behind a jump host or proxy it is not resolved, because the name may mean another machine
    here. If a step fails, the addresses found so far are returned. ``place`` holds the driver settings.
    """
    candidates = [host.address or host.name]
    program, *arguments = command(host, place, ["true"])
    with suppress(OSError, UnicodeError, KeyError, subprocess.SubprocessError):
        argv = [program, "-G", *arguments]  # prints the configuration without connecting
        result = subprocess.run(argv, input="", capture_output=True, text=True, timeout=30, check=True)
        config: dict[str, str] = {}
        for line in result.stdout.splitlines():
            key, _, value = line.partition(" ")
            config[key] = value
        candidates.append(config["hostname"])
        uses_proxy = "proxyjump" in config or "proxycommand" in config
        if not uses_proxy:
            for *_, socket_address in socket.getaddrinfo(config["hostname"], None):
                host_address, *_ = socket_address
                candidates.append(str(host_address))
    addresses = dict.fromkeys(ip_address(text) for text in candidates if is_address(text))
    return [str(address) for address in addresses if not (address.is_loopback or address.is_link_local)]


def command(host: Host, place: Mapping[str, Any], words: Sequence[str]) -> list[str]:
    """Return the ``ssh`` command that runs the arguments ``words`` on a host; ``place`` has its settings."""
    settings = {**OPTIONS, "Port": host.port, "User": host.user}
    options = [f"-o{key}={value}" for key, value in settings.items() if value is not None]
    config = ["-F", place["ssh_config"]] if place.get("ssh_config") else []
    return ["ssh", *config, *options, "--", host.address or host.name, shlex.join(words)]

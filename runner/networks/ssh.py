"""The ``ssh`` driver: existing processes and network namespaces on remote machines.

Nodes are located as with ``attach``. The driver runs the user's OpenSSH client, so ``~/.ssh/config``,
ssh-agent, jump hosts and known host keys apply. One connection per host carries the agent's code and then its
messages. Only the agent's state directory is written to the host.
"""

from __future__ import annotations

import os
import shlex
import shutil
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path, PurePosixPath
from typing import Any

from faults.fault import NodeInfo
from runner.networks import fingerprints
from runner.networks.agents import deployment, state_directories
from runner.networks.agents.fleet import MAX_CONCURRENT_REQUESTS, Fleet
from runner.networks.agents.link import LinkError, OnEvent
from runner.networks.agents.transports import CommandTransport
from runner.networks.attach import AttachDriver
from runner.networks.base import NetworkError
from runner.networks.capability import Capability
from runner.networks.description import Network
from runner.networks.inventory.host import Host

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
        self._hosts = {one["name"]: Host(**one) for one in network.place["inventory"]}

    @staticmethod
    def installed() -> Capability:
        """Check that an SSH client is installed; see ``drivers.installed``."""
        found = shutil.which("ssh")
        remedy = "" if found else "install OpenSSH's client; only 'driver: ssh' needs it"
        return Capability("ssh", found is not None, False, found or "'ssh' was not found in PATH", remedy)

    @staticmethod
    def examine(place: Mapping[str, Any]) -> Iterator[Capability]:
        """Check that each host accepts the login and can run an agent; see ``drivers.examine``."""
        yield replace(SshDriver.installed(), needed=True)
        for one in place.get("inventory", ()):
            argv = command(
                Host(**one),
                place,
                deployment.bootstrap_command(["heal", "--state", f"{deployment.STATE}/none"]),
            )
            healed = state_directories.run_heal_command(
                argv, Path(one["name"]), deployment.bootstrap_payload()
            )
            detail = healed.left[0] if healed.left else "SSH login works and the agent can run as root"
            yield Capability(f"host {one['name']}", not healed.left, True, detail, "")

    @staticmethod
    def foretell(network: Network) -> Iterator[str]:
        """Describe the agents that a run would start; see ``drivers.foretell``."""
        hosts = sorted({host for group in network.groups for host in group.hosts})
        yield f"an agent over ssh, as root, on each of {', '.join(hosts)}"

    @staticmethod
    def heal(network: Network) -> Iterator[tuple[str, state_directories.HealResult]]:
        """Undo the faults that a dead run left on the hosts; see ``drivers.heal``."""
        ways = SshDriver(network, folder="/")._ways().values()
        with ThreadPoolExecutor(MAX_CONCURRENT_REQUESTS) as pool:
            healed = pool.map(
                lambda way: state_directories.run_heal_command(way.heal, way.state, way.sent), ways
            )
            yield from zip((str(way.state) for way in ways), healed, strict=True)

    @property
    def agent_pid(self) -> int:
        """Always 0, because all agents are remote."""
        return 0

    # -- FoundDriver hooks

    def _fleet(self, on_event: OnEvent) -> Fleet:
        fleet = super()._fleet(on_event)
        fleet.public_addresses = {name: a for name, host in self._hosts.items() if (a := _ip_address(host))}
        return fleet

    def _ways(self) -> Mapping[str, CommandTransport]:
        sought: dict[str, list[tuple[str, str]]] = {}
        for node in self.nodes:
            sought.setdefault(node.host, [("host", node.host)]).extend(self._find(node).items())
        return {host: self._way(host, state_directories.key_for(items)) for host, items in sought.items()}

    def _way(self, host: str, key: str) -> CommandTransport:
        state = f"{deployment.STATE}/{key}"
        attach, heal = (
            command(self._hosts[host], self.network.place, deployment.bootstrap_command(words))
            for words in (["attach", "--state", state, "--run", self._run], ["heal", "--state", state])
        )
        return CommandTransport(
            attach, heal, Path(f"{host}:{state}"), self._run, self._complaints, deployment.bootstrap_payload()
        )

    def _host_of(self, node: NodeInfo) -> str:
        return node.host

    def _programs(self, found: Mapping[str, Any]) -> Iterator[fingerprints.NodeProgram]:
        return fingerprints.of_agents(self.link.request, {node.name: node.group for node in self.nodes})

    def _described(self, node: NodeInfo) -> dict[str, Any]:
        described = super()._described(node)
        return {**described, "cwd": "/"} if "cwd" in described else described

    def _path(self, text: str, name: str) -> Path:
        """Return a remote path without resolving it against the local file system."""
        return Path(PurePosixPath("/") / self._put(text, name))

    def _unreached(self, error: LinkError | OSError) -> NetworkError:
        said = self._complaints.read_text(errors="replace").strip().splitlines()
        if isinstance(error, LinkError) and error.kind == "lost" and said:
            return NetworkError(f"{error}: {said[-1].removeprefix('seatrial: ')}")
        return super()._unreached(error)


def _ip_address(host: Host) -> str | None:
    """Return the host's inventory address, unless it is a name or has only a local meaning.

    Names are not resolved: behind a jump host, they may mean another machine here than there.
    """
    try:
        address = ip_address(host.address or host.name)
    except ValueError:
        return None
    return None if address.is_loopback or address.is_link_local else str(address)


def command(host: Host, place: Mapping[str, Any], words: Sequence[str]) -> list[str]:
    """Return the ``ssh`` command that runs the argument list ``words`` on a host."""
    told = {**OPTIONS, "Port": host.port, "User": host.user}
    options = [f"-o{key}={value}" for key, value in told.items() if value is not None]
    config = ["-F", place["ssh_config"]] if place.get("ssh_config") else []
    return ["ssh", *config, *options, "--", host.address or host.name, shlex.join(words)]

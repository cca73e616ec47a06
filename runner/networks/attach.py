"""The ``attach`` driver: existing processes and network namespaces on this machine."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from faults.fault import NodeInfo
from runner.networks import fingerprints
from runner.networks.agents import state_directories
from runner.networks.agents.transports import AgentWay, local_transport
from runner.networks.base import group_of
from runner.networks.capability import Capability
from runner.networks.description import Network
from runner.networks.existing_base import FoundDriver

HOST = "this machine"


class AttachDriver(FoundDriver):
    """Nodes of this machine; see ``Driver`` for the contract."""

    def __init__(self, network: Network, *, folder: str) -> None:
        super().__init__(network, folder=folder)
        self.state: Path | None = None
        """The agent's state directory; set by ``open``."""

    @staticmethod
    def installed() -> Capability:
        """Check whether attaching works on this machine; see ``drivers.installed``."""
        from runner.networks.attach_check import check_attach

        return check_attach(AttachDriver)

    def _ways(self) -> Mapping[str, AgentWay]:
        """Choose the network's state directory, and return the transport to this machine's agent."""
        self.state = state_directories.folder_for(
            selector for node in self.nodes for selector in self._find(node).items()
        )
        agent_log = self._complaints
        return {HOST: local_transport(self.state, self._run, agent_log)}

    def _programs(self, reply: Mapping[str, Any]) -> Iterator[fingerprints.NodeProgram]:
        """Yield the fingerprints of the nodes' executables, given the agent's ``attach`` reply."""
        for node in self.nodes:
            yield from fingerprints.of_process(node.group, *reply[node.name]["pids"])

    def _host_of(self, node: NodeInfo) -> str:
        return HOST

    def _described(self, node: NodeInfo) -> dict[str, Any]:
        """Describe a node for its agent. A systemd unit or a container gets no start command (``run``)."""
        described = super()._described(node)
        # The agent knows how to stop and start units and containers.
        if described["find"].keys().isdisjoint(("unit", "container")):
            return described
        return {key: value for key, value in described.items() if key not in ("run", "env", "cwd")}

    def _find(self, node: NodeInfo) -> Mapping[str, str]:
        """Return a node's ``find`` selector (method → value), with its variables expanded."""
        return {
            method: self._put(text, node.name)
            for method, text in group_of(self.network, node.name).find.items()
        }

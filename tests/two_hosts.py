"""Two hosts on one machine: two agents that know nothing of each other, with half of the nodes each.

The monotonic clock of one is a quarter of an hour ahead, where this kernel has time namespaces.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import replace

from faults.fault import NodeInfo
from runner.networks.agents import state_directories
from runner.networks.agents.transports import AgentWay, local_transport
from runner.networks.base import group_of
from runner.networks.existing_base import FoundDriver

EAST, WEST = "east", "west"
AHEAD = ("unshare", "--time", "--monotonic", "900", "--fork", "--kill-child")


class TwoHosts(FoundDriver):
    """A driver as for nodes of two machines; described as those of ``attach``."""

    def _ways(self) -> Mapping[str, AgentWay]:
        selectors = [item for n in self.nodes for item in self._find(n).items()]
        states = {host: state_directories.folder_for([("host", host), *selectors]) for host in (EAST, WEST)}
        transports = {
            host: local_transport(state, self._run, self._complaints) for host, state in states.items()
        }
        if os.path.exists("/proc/self/ns/time"):
            transports[WEST] = replace(transports[WEST], attach=[*AHEAD, *transports[WEST].attach])
        return transports

    def _host_of(self, node: NodeInfo) -> str:
        return EAST if node.index <= len(self.nodes) // 2 else WEST

    def _find(self, node: NodeInfo) -> Mapping[str, str]:
        return {w: self._put(text, node.name) for w, text in group_of(self.network, node.name).find.items()}

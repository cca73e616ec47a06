"""Conformance bench for the ``attach`` driver: externally created namespaces, links, programs and rules."""

from __future__ import annotations

import os
import sys
from typing import Any

import pytest

from runner.networks.attach import AttachDriver
from runner.networks.base import Driver
from runner.networks.description import Group, Network
from tests import external_network
from tests.conformance import node_program
from tests.conformance.cuttable_pipes import Cuttable, Pipes
from tests.conformance.packet_probes import Spot, clock_error, reach, state_of
from tests.conformance.tcp_probes import PORTS, Streams


class AttachBench(Pipes):
    """Five externally started nodes, discovered by namespace name."""

    can = ("pause", "kill", "clock", "ports", "daemon", "held")

    def __init__(self) -> None:
        super().__init__()
        if os.geteuid():
            pytest.skip("needs root")
        self.made_by_hand = self._made = external_network.ExternalNetwork(5)
        self._made.__enter__()
        self.names = tuple(self._made.names)
        argv = (sys.executable, "-E", "-s", node_program.__file__)
        space = self._made.netns["n1"].removesuffix("-n1")
        group = Group(
            "nodes",
            self.names,
            find={"netns": f"{space}-$name"},
            ports={"http": external_network.PORT, **PORTS},
            run=(*argv, "$name", str(external_network.PORT)),
            log=str(self._made.folder / "$name.log"),
        )
        self._network = Network("attach", (group,))

    def driver(self) -> Driver:
        """A new attach driver, whose pipes can be cut."""
        return _Attached(self, self._network)

    def opened(self, driver: Driver) -> None:
        """Do nothing: the nodes' locations are already known."""

    def reach(self) -> set[tuple[str, str]]:
        """Measure reachability with datagrams."""
        return reach(self._spots())

    def streams(self, port: str) -> Streams:
        """Made by us."""
        return Streams(self._spots(), PORTS[port])

    def _spots(self) -> dict[str, Spot]:
        return {n: Spot(self._space(n), self._made.addresses[n][0]) for n in self.names}

    def _space(self, node: str) -> str:
        return f"/run/netns/{self._made.netns[node]}"

    def _pids(self, node: str) -> list[int]:
        inode = os.stat(self._space(node)).st_ino
        found = []
        for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
            try:
                if os.stat(f"/proc/{pid}/ns/net").st_ino == inode:
                    found.append(pid)
            except OSError:
                continue
        return found

    def state(self, node: str) -> Any:
        """Read the process state from /proc."""
        return state_of(self._pids(node))

    def clock_error(self, node: str) -> float:
        """Query the node's program for its clock offset."""
        return clock_error(self._space(node), external_network.PORT)

    def footprint(self) -> Any:
        """Rules, qdiscs, links, addresses, processes of every node."""
        return self._made.snapshot()

    def close(self) -> None:
        """Remove the network."""
        self._made.close()


class _Attached(Cuttable, AttachDriver):
    """The driver itself."""

"""Conformance bench for the ``local`` driver: a small program in namespaces that the driver creates."""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
import tempfile
from typing import Any

from faults.fields import Duration
from runner.networks.base import Driver
from runner.networks.description import Group, Network, Ready
from runner.networks.drivers import driver_of
from tests.conformance import node_program
from tests.conformance.packet_probes import Spot, clock_error, marked, reach, state_of
from tests.conformance.tcp_probes import PORTS, Streams

PORT = 7000
_numbers = itertools.count(1)


class LocalBench:
    """Five nodes of the local driver. Its agent lives as long as its pipe, and two runs share nothing."""

    can = ("pause", "kill", "clock", "ports")
    names = ("n1", "n2", "n3", "n4", "n5")

    def __init__(self) -> None:
        self._mark = f"conformance{os.getpid()}x{next(_numbers)}"
        self._folder = tempfile.TemporaryDirectory(prefix="seatrial-conformance-")
        self._spots: dict[str, Spot] = {}
        argv = [sys.executable, "-E", "-s", node_program.__file__]
        group = Group(
            "nodes",
            self.names,
            run=(*argv, f"{self._mark}-$name", str(PORT)),
            ports=PORTS,
            ready=Ready(port=PORT, within=Duration(20)),
        )
        self._network = Network("local", (group,))

    def driver(self) -> Driver:
        """A new local driver."""
        return driver_of(self._network, folder=self._folder.name)

    def opened(self, driver: Driver) -> None:
        """Find the nodes' namespaces by their programs."""
        addresses = {n.name: n.address for n in driver.nodes}
        self._spots = {n: Spot(f"/proc/{self._pids(n)[0]}/ns/net", addresses[n]) for n in self.names}

    def _pids(self, node: str) -> list[int]:
        return sorted(pid for pid, argv in marked(f"{self._mark}-{node}").items())

    def reach(self) -> set[tuple[str, str]]:
        """Measure reachability with datagrams."""
        return reach(self._spots)

    def streams(self, port: str) -> Streams:
        """Made by us."""
        return Streams(self._spots, PORTS[port])

    def state(self, node: str) -> Any:
        """Read the process state from /proc."""
        return state_of(self._pids(node))

    def clock_error(self, node: str) -> float:
        """Query the node's program for its clock offset."""
        return clock_error(f"/proc/{self._pids(node)[0]}/ns/net", PORT)

    def footprint(self) -> Any:
        """Return Seatrial's processes and the host's nftables rules."""
        rules = subprocess.run(["nft", "list", "ruleset"], capture_output=True, text=True, check=False)
        return sorted(marked(self._mark)), rules.stdout

    def cut(self) -> None:
        """Nothing outlives its pipe."""

    def hinder(self, hindered: bool) -> None:
        """Do nothing: the local driver never reconnects."""

    def close(self) -> None:
        """The drivers took everything along."""
        self._folder.cleanup()

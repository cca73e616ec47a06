"""The conformance suite's test bench interface: a network, and independent observation of that network.

To run the suite against your own driver, implement ``Bench`` and name your class::

    pytest tests/conformance --bench my_driver.bench:MyBench

The class is constructed without arguments and creates a network of at least four nodes. It must measure
``reach``, ``state``, ``clock_error`` and ``footprint`` itself, never through the driver or its agents. Tests
that need a capability missing from ``can`` are skipped.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import ExitStack
from typing import Any, Literal, Protocol

from runner.networks.base import Driver
from tests.conformance.tcp_probes import Streams

Can = Literal["pause", "kill", "clock", "ports", "daemon", "held"]
"""``pause``, ``kill``: ``state`` is known. ``kill``: a node that is down is started again. ``clock``:
``clock_error`` is known. ``ports``: there are ``streams``. ``daemon``: agents outlive the pipe for a lease.
``held``: one run at a time.
"""

Pair = tuple[str, str]

KEPT = ExitStack()
"""What benches make once for all tests of a process; taken away at its end."""


class Bench(Protocol):
    """A network and its witness."""

    can: Collection[Can]
    names: tuple[str, ...]
    """All nodes, in the driver's order."""

    def driver(self) -> Driver:
        """A new driver of this same network."""

    def opened(self, driver: Driver) -> None:
        """Called once a driver has opened and started the network: where nodes are is known from here on."""

    def reach(self) -> set[Pair]:
        """The ordered pairs (a, b) of which a packet of a arrives at b now."""

    def streams(self, port: Literal["p2p", "api"]) -> Streams:
        """Connections between all nodes at such a port; nodes declare both."""

    def state(self, node: str) -> Literal["running", "stopped", "gone"]:
        """How the node's processes are now."""

    def clock_error(self, node: str) -> float:
        """By how many seconds the wall clock that the node's processes see is off the true one."""

    def footprint(self) -> Any:
        """All that must be as before once a driver has let go; compared by ``==``."""

    def cut(self) -> None:
        """Cut every pipe between drivers and agents at once, as a network between them would."""

    def hinder(self, hindered: bool) -> None:
        """Let no new pipe be made, or let it again."""

    def close(self) -> None:
        """Take the network away."""

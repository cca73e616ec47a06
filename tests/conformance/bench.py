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
    """A network, with probes that are independent of Seatrial."""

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
        """Return the state of the node's processes."""

    def clock_error(self, node: str) -> float:
        """Return the wall-clock offset that the node's processes see, in seconds."""

    def footprint(self) -> Any:
        """Return the state that a closed driver must have restored; compared with ``==``."""

    def cut(self) -> None:
        """Cut every pipe between drivers and agents at once, as a network between them would."""

    def hinder(self, hindered: bool) -> None:
        """Block or unblock new connections to the agent."""

    def close(self) -> None:
        """Remove the network."""

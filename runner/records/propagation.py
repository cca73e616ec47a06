"""The ``propagation`` section of a verdict."""

from __future__ import annotations

from typing import NotRequired, TypedDict


class PhasePropagation(TypedDict):
    """The messages that were first seen in one phase: ``before``, ``during`` or ``after`` a fault.

    Each ``reach`` time is the median time for a message to reach that percentage of the nodes. It is null if
    the median message never did.
    """

    messages: int
    deliveries: int
    """First receipts, including the origin's and those that missed ``latency``."""
    expected_deliveries: int
    """The number of receipts that full delivery would give."""
    reach_50_s: float | None
    reach_90_s: float | None
    reach_100_s: float | None
    curve: list[tuple[float, float]]
    """Points (delay in seconds, fraction of the expected deliveries made by then)."""


class Propagation(TypedDict):
    """The propagation of the messages that match one pattern.

    It covers all nodes except helpers, from the steady state until ``latency`` before the end.
    """

    phases: dict[str, PhasePropagation]
    resolution_s: float
    """The median uncertainty of a line's time, including that of the offsets between hosts."""
    incomplete_logs: list[str]
    """Nodes that the figures leave out, because their logs were not read completely."""
    timestamped: NotRequired[float]
    """The fraction of the receipts that are timed by the node's own timestamp, if there are any."""

"""The ``propagation`` section of a verdict. ``docs/propagation.md`` defines its figures."""

from __future__ import annotations

from typing import NotRequired, TypedDict


class PhasePropagation(TypedDict):
    """The messages that were first seen in one phase. Times are medians; None means "never"."""

    messages: int
    deliveries: int
    expected_deliveries: int
    reach_50_s: float | None
    reach_90_s: float | None
    reach_100_s: float | None
    curve: list[tuple[float, float]]
    """Points (delay in seconds, fraction of the expected deliveries made by then)."""


class Propagation(TypedDict):
    """The propagation of the messages that match one pattern."""

    phases: dict[str, PhasePropagation]
    resolution_s: float
    incomplete_logs: list[str]
    """Nodes that the figures leave out, because their logs were not read completely."""
    timestamped: NotRequired[float]
    """The fraction of the receipts that are timed by the node's own timestamp, if there are any."""

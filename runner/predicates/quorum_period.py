"""What the fault model says about the quorum between two of its changes."""

from __future__ import annotations

from math import inf
from typing import NamedTuple


class QuorumPeriod(NamedTuple):
    """A period without a change of the model. Times are seconds on the run clock."""

    start: float
    healthy: tuple[str, ...] = ()
    """Running, unimpaired nodes that all reach each other and hold a quorum. Empty if there are none."""
    connected: tuple[str, ...] = ()
    """These nodes, and the impaired ones that they still reach in both directions."""
    is_certain: bool = True
    """False if ``healthy`` holds a quorum only for some outcomes of an unconfirmed membership change."""
    since: float = -inf
    """When the previous period ended. ``start`` is later by the time that the change took."""
    slowed: tuple[str, ...] = ()
    """If no nodes are ``healthy``: those that would be without link, clock and resource faults."""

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
    is_slowed: bool = False
    """Whether ``healthy`` is a quorum only if link, clock and resource faults are ignored."""
    gateways: tuple[str, ...] = ()
    """The helpers that run unimpaired, with no fault between them and ``healthy``."""
    helpers: tuple[str, ...] = ()
    """All running helpers that reach ``healthy``."""
    damaged: tuple[str, ...] = ()
    """The nodes in ``healthy`` whose disk was wiped or damaged, if there is no quorum without them."""
    rolling_since: float = inf
    """If a batch of a roll began this period: the last change that was no such batch."""
    rolls: tuple[tuple[float, float], ...] = ()
    """The start and end of each roll. A stored run knows them ahead of the roll's batches."""
    delayed: tuple[str, ...] = ()
    """The nodes that are in ``healthy`` only because an ordinary link is no impairment."""
    crash_looping: tuple[str, ...] = ()
    """The nodes that a fault kills in each of their starts."""

    @property
    def timed_from(self) -> float:
        """The earliest start of an outage."""
        return min(self.start, self.rolling_since)

    @property
    def is_healthy(self) -> bool:
        """Whether there is a quorum that no fault slows down or has damaged."""
        return bool(self.healthy) and not (self.is_slowed or self.damaged)


class FaultQuorum(NamedTuple):
    """The longest period with a quorum during a fault of some ``kind``. It is empty if there was none."""

    kind: str
    period: QuorumPeriod
    end: float
    only_restarts: bool = False

    @property
    def length_s(self) -> float:
        """How long the period lasted."""
        return self.end - self.period.start

"""How other faults bear on a recovery window. Times are seconds on the run's clock."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from runner.judge.state.occurrences import Occurrence
from runner.predicates.visibility import RESOLUTION_S, STARTUP_GRACE_S

EDGE_S = 0.3
"""Margin at window edges. A sample's data can be this old, and sampling takes time."""
STOPPING_CLAIMS = frozenset({"down", "paused"})


class Disturbance(NamedTuple):
    """A period in which a fault that began before the window acts anew: it flaps, or restarts a node."""

    fault: str
    start: float
    end: float

    def explains(self, failed_from: float, failed_until: float) -> bool:
        """Return whether a failure began with this disturbance, and ended as a restarted node may."""
        begins_here = self.start - EDGE_S <= failed_from <= self.end + 2 * RESOLUTION_S
        return begins_here and failed_until <= self.end + STARTUP_GRACE_S


@dataclass(frozen=True)
class OtherFaults:
    """The faults, apart from its own, that act in or after a recovery window."""

    overlap: bool = False
    """Whether there are any."""
    excusing: str = ""
    excused_from: float = inf
    """The time from which the fault ``excusing`` excuses a relapse."""
    disturbances: tuple[Disturbance, ...] = ()
    stopped: frozenset[str] = frozenset()
    """The nodes whose recovery must be seen, and that were stopped after the window's own fault began."""


def other_faults(
    occurrences: Iterable[Occurrence],
    own_faults: Collection[str],
    opens: float,
    despite: Collection[str] = (),
) -> OtherFaults:
    """Classify the occurrences for a window that follows those named in ``own_faults``.

    Only a fault that begins after their end, or one named in ``despite``, excuses a relapse.
    """
    every = list(occurrences)
    judged = [one for one in every if one.name in own_faults]
    ended = min(opens, max((one.end for one in judged if one.end is not None), default=opens)) - EDGE_S
    others = [one for one in every if one.name not in own_faults and _last_effect(one) >= ended]
    excuses = [(at, one.name) for one in others if (at := _excuses_from(one, ended, despite)) < inf]
    excused_from, excusing = min(excuses, default=(inf, ""))
    return OtherFaults(
        bool(others),
        excusing,
        excused_from - EDGE_S,
        tuple(disturbance for one in others for disturbance in _disturbances(one, ended)),
        frozenset(_stopped(judged, others, opens)),
    )


def _last_effect(one: Occurrence) -> float:
    return max((inf if i.end is None else i.end for i in one.intervals), default=one.start)


def _excuses_from(one: Occurrence, ended: float, despite: Collection[str]) -> float:
    if one.start < ended and {one.step, one.name}.isdisjoint(despite):
        return inf
    return min((i.start for i in one.intervals if i.end is None or i.end >= ended), default=inf)


def _disturbances(one: Occurrence, ended: float) -> Iterator[Disturbance]:
    for interval in one.intervals:
        if interval.start >= ended:
            yield Disturbance(one.name, interval.start, interval.end or interval.start)
        elif interval.end is not None and interval.end >= ended and one.claims & STOPPING_CLAIMS:
            yield Disturbance(one.name, interval.end, interval.end)


def _stopped(judged: list[Occurrence], others: list[Occurrence], opens: float) -> Iterator[str]:
    """Yield the nodes that other faults stop. One that is stopped for good only counts as the sole target."""
    begun = min((one.start for one in judged), default=inf)
    targets = {node for one in judged for node in one.targets}
    for one in others:
        for interval in one.intervals if one.claims & STOPPING_CLAIMS else ():
            nodes = set(one.targets if interval.units is None else interval.units)
            if interval.start < begun or (interval.end is not None and interval.end < opens):
                continue
            if interval.end is not None or (targets and targets <= nodes):
                yield from nodes

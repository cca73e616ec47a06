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
        """Return whether this disturbance can have caused a failure between the two times.

        The failure must begin during the disturbance or shortly after it, and end within the start-up grace
        of a restarted node.
        """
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
    """Describe the other faults that may interfere while the network recovers from ``own_faults``.

    The recovery window opens at ``opens``. Faults that were over before ``own_faults`` ended are ignored.

    A relapse is a condition that fails again after it has recovered. It is excused if another fault explains
    it. For example, a partition heals at 10 s and a crash begins at 15 s: a relapse at 16 s is blamed on the
    crash. A fault that began before the heal excuses a relapse only if ``despite`` names it.
    """
    all_occurrences = list(occurrences)
    own_occurrences = [occurrence for occurrence in all_occurrences if occurrence.name in own_faults]
    planned_end = max(
        (occurrence.end for occurrence in own_occurrences if occurrence.end is not None), default=opens
    )
    # The margin lets a fault that begins just as the own faults end count as a later one.
    own_end = min(opens, planned_end) - EDGE_S
    other_occurrences = [
        occurrence
        for occurrence in all_occurrences
        if occurrence.name not in own_faults and _last_effect(occurrence) >= own_end
    ]
    excused_from, excusing = _first_excuse(other_occurrences, own_end, despite)
    return OtherFaults(
        overlap=bool(other_occurrences),
        excusing=excusing,
        excused_from=excused_from - EDGE_S,
        disturbances=tuple(
            disturbance
            for occurrence in other_occurrences
            for disturbance in _disturbances(occurrence, own_end)
        ),
        stopped=frozenset(_stopped(own_occurrences, other_occurrences, opens)),
    )


def _last_effect(occurrence: Occurrence) -> float:
    """Return when an occurrence's last interval ends; infinite if it never does."""
    return max(
        (inf if interval.end is None else interval.end for interval in occurrence.intervals),
        default=occurrence.start,
    )


def _first_excuse(others: list[Occurrence], own_end: float, despite: Collection[str]) -> tuple[float, str]:
    """Return the earliest time from which one of these faults excuses a relapse, and that fault's name.

    ``own_end`` is the end of the window's own fault, and ``despite`` names the earlier faults that may
    also excuse one. Without an excuse, the time is infinite and the name is empty.
    """
    excuses = []
    for occurrence in others:
        excused_from = _excuses_from(occurrence, own_end, despite)
        if excused_from < inf:
            excuses.append((excused_from, occurrence.name))
    return min(excuses, default=(inf, ""))


def _excuses_from(occurrence: Occurrence, own_end: float, despite: Collection[str]) -> float:
    """Return the time from which another fault is an excuse if the recovered network fails again.

    The network is recovering from a fault that ended at ``own_end``. The excuse begins with the first
    interval of the other fault, ``occurrence``, that was not over by then. A fault that began before
    ``own_end`` is an excuse only if the expectation names it in ``despite``. Return infinity if it is no
    excuse.
    """
    if occurrence.start < own_end and {occurrence.step, occurrence.name}.isdisjoint(despite):
        return inf
    starts = [
        interval.start for interval in occurrence.intervals if interval.end is None or interval.end >= own_end
    ]
    return min(starts, default=inf)


def _disturbances(occurrence: Occurrence, own_end: float) -> Iterator[Disturbance]:
    """Yield the periods in which another fault may upset a recovery that begins at ``own_end``.

    Each interval of the fault that starts during the recovery is such a period. So is the instant at which an
    earlier interval ends, if killed or paused nodes come back then.
    """
    for interval in occurrence.intervals:
        if interval.start >= own_end:
            yield Disturbance(occurrence.name, interval.start, interval.end or interval.start)
        elif interval.end is not None and interval.end >= own_end and occurrence.claims & STOPPING_CLAIMS:
            yield Disturbance(occurrence.name, interval.end, interval.end)


def _stopped(own: list[Occurrence], others: list[Occurrence], opens: float) -> Iterator[str]:
    """Yield the nodes that other faults kill or pause, which may hide whether those nodes recovered.

    The network is recovering from the faults ``own``, in a window that opens at ``opens``. A stop is ignored
    if it began before those faults, or ended before the window.

    A stop that never ends is ignored too, unless it takes down every target of the ``own`` faults. Then no
    target is left to show a recovery.
    """
    own_start = min((occurrence.start for occurrence in own), default=inf)
    own_targets = {node for occurrence in own for node in occurrence.targets}
    for occurrence in others:
        if not occurrence.claims & STOPPING_CLAIMS:
            continue
        for interval in occurrence.intervals:
            nodes = set(occurrence.targets if interval.units is None else interval.units)
            ended_before_window = interval.end is not None and interval.end < opens
            if interval.start < own_start or ended_before_window:
                continue
            is_temporary = interval.end is not None
            stops_all_own_targets = bool(own_targets) and own_targets <= nodes
            if is_temporary or stops_all_own_targets:
                yield from nodes

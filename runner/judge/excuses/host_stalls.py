"""The periods in which a host did not let the nodes run, or Seatrial did not observe them.

The agent records a freeze of 0.25 s or more. It also records each second of which the nodes lost half to
run-queue delay, cgroup throttling or CPU steal, or 90% to I/O or memory pressure. A period without samples
counts as a freeze. The faults ``starve`` and ``pause``, a container's own CPU limit, and the nodes' own CPU
use are not stalls. A restarted node's own run-queue delay counts for 30 s from the start of its process; it
postpones deadlines, but is never severe.

The *aftermath* of a severe stall lasts 1.5 s plus twice the lost time, and at most 8 s.

- A missed total (``gain``, a percentage, a required log line) is unknown if the undisturbed part of the
  window is too small to show it.
- ``stalled``, or ``not`` of ``progress``, ``serves`` or ``up``, is unknown without 3 s (or three block
  intervals) free of doubt.
- A run with stalls and a failing expectation continues for up to 30 s. ``--brief`` and ``--fail-early`` end a
  run only for a failure that no stall can explain.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

from runner.evidence.findings.spans import Spans
from runner.evidence.observed.visibility import exceeds_resolution
from runner.state.index import JournalIndex

REMEDY = "repeat the run on a host with more free resources, or run fewer trials at once"
SEVERE = 0.8
"""A stall that loses this fraction of its time can fire the nodes' timeouts. A milder one is a delay."""
MAX_AFTERMATH_S = 8.0
ONSET_S = 1.0
"""A sample that began this long before a stall can contain its effects."""
NEIGHBOUR: Final = "neighbour"
"""The cause of the time in which another trial of the same gate overloaded the host on purpose."""
_CAUSES = {
    "suspended": "the host was suspended",
    "cpu": "the host was short of CPU",
    "start": "the host withheld its CPU from a starting node",
    "throttled": "the host's cgroup was throttled",
    "steal": "the hypervisor withheld the host's CPU",
    "io": "the host was waiting for I/O",
    "memory": "the host was short of memory",
    NEIGHBOUR: "another trial of the gate overloaded the host",
    "unobserved": "Seatrial was not observing",
    "unreported": "the host may have stalled",
}


def aftermath_s(lost_s: float) -> float:
    """Return how long a correct network may need to recover from a stall, for example by an election."""
    return min(MAX_AFTERMATH_S, 1.5 + 2 * lost_s)


class Stall(NamedTuple):
    """An interval on the run's clock, of which the nodes lost ``lost_s`` seconds."""

    start: float
    end: float
    lost_s: float
    cause: str

    @property
    def is_severe(self) -> bool:
        """Whether the nodes stood still, or nearly so. One node's slow start is only a delay."""
        return self.cause != "start" and self.lost_s >= SEVERE * (self.end - self.start)

    def lost_in(self, start: float, end: float) -> float:
        """Return the seconds lost within an interval, assuming an even loss over the whole stall."""
        overlap_s = max(0.0, min(end, self.end) - max(start, self.start))
        return self.lost_s * overlap_s / (self.end - self.start)


class HostStalls:
    """The stalls of all hosts of a run, without overlaps."""

    def __init__(self, stalls: Iterable[Stall] = ()) -> None:
        self._all = list(_disjoint(list(stalls)))
        self._starts = [stall.start for stall in self._all]
        self._ends = [stall.end for stall in self._all]
        self.disruptions = _disruptions(self._all)
        """The times at which severe stalls and their aftermath can make a correct network fail a check."""

    @classmethod
    def of(cls, index: JournalIndex, unreported_s: float = 0.0) -> HostStalls:
        """Collect a run's stalls. Its last ``unreported_s`` seconds count as one: a report may be due."""
        unreported = Stall(index.last_t - unreported_s, index.last_t, unreported_s, "unreported")
        return cls([*_recorded(index), unreported] if unreported_s else _recorded(index))

    def __bool__(self) -> bool:
        return bool(self._all)

    def between(self, start: float, end: float) -> list[Stall]:
        """Return the stalls that overlap an interval."""
        return self._all[bisect_right(self._ends, start) : bisect_left(self._starts, end)]

    def lost_s(self, start: float, end: float) -> float:
        """Return the time that the nodes lost within an interval."""
        return sum(stall.lost_in(start, end) for stall in self.between(start, end))

    def postponed(self, start: float, limit: float) -> float:
        """Return the deadline ``limit`` plus the time lost since ``start``, and past any disruption then."""
        extended = limit
        postponed = limit + self.lost_s(start, extended)
        # The added time may contain further stalls, so repeat until the deadline settles.
        while postponed > extended + 0.01:
            extended = postponed
            postponed = limit + self.lost_s(start, extended)
        return next((end for _, end in self.disruptions.overlapping(extended, extended)), extended)

    def describe(self, start: float, end: float, zero: float) -> str:
        """Describe the stalls that can affect an interval, by the cause that lost the most time.

        The text gives times relative to ``zero``, the start of the timeline.
        """
        stalls = self.between(start, end + ONSET_S) or self.between(start - MAX_AFTERMATH_S, end) or self._all
        cause = max(_CAUSES, key=lambda name: sum(stall.lost_s for stall in stalls if stall.cause == name))
        period = f"between {stalls[0].start - zero:.1f} s and {stalls[-1].end - zero:.1f} s"
        return f"{_CAUSES[cause]} for {sum(stall.lost_s for stall in stalls):.1f} s {period}"


def _recorded(index: JournalIndex) -> Iterator[Stall]:
    """Yield the recorded stalls, and the times in which the monitor or the sampling stood still.

    I/O and memory stalls are left out while a ``starve`` fault limits a node's resources. Pressure is
    measured for the whole host, so they may be the fault's intended effect.
    """
    starve_intervals = [
        interval
        for occurrence in index.occurrences.values()
        if occurrence.kind == "starve"
        for interval in occurrence.intervals
    ]
    for event in index.stalls:
        start, end = float(event["from"]), float(event["to"])
        overlaps_starve_fault = any(
            interval.start <= end and start <= (inf if interval.end is None else interval.end)
            for interval in starve_intervals
        )
        if overlaps_starve_fault and event.get("cause") in ("io", "memory"):
            continue
        lost_s = min(float(event["lost_s"]), end - start)
        yield Stall(start, end, lost_s, cause=event.get("cause", "suspended"))
    yield from _observation_gaps(index)


def _observation_gaps(index: JournalIndex) -> Iterator[Stall]:
    """Yield an ``unobserved`` stall for each period in which the monitor or the sampling stood still."""
    sample_s = index.every()  # the sampling interval
    # A gap in the samples begins when the next sample was due.
    sampling_gaps = [
        (earlier + sample_s, later)
        for earlier, later in pairwise(index.samples)
        if exceeds_resolution(later - earlier, sample_s)
    ]
    for gap_from, gap_to in Spans([*index.monitor_gaps, *sampling_gaps]):
        if gap_to > gap_from:
            yield Stall(gap_from, gap_to, lost_s=gap_to - gap_from, cause="unobserved")


def _disjoint(stalls: Sequence[Stall]) -> Iterator[Stall]:
    """Cut stalls into consecutive pieces. Where stalls overlap, the one that loses more time counts."""
    # Sweep over all start and end times, keeping the stalls that cover the current piece.
    upcoming = sorted(stalls, reverse=True)  # a stack, with the earliest stall on top
    active: list[Stall] = []
    boundaries = sorted({t for stall in stalls for t in (stall.start, stall.end)})
    for start, end in pairwise(boundaries):
        while upcoming and upcoming[-1].start <= start:
            active.append(upcoming.pop())
        active = [stall for stall in active if stall.end >= end]
        if active:
            lost_s = max(stall.lost_in(start, end) for stall in active)
            # Prefer a measured cause to "unobserved". A slow start does not change how severe a stall is.
            measured = [stall.cause for stall in active if stall.cause not in ("unobserved", "start")]
            is_start = any(one.cause == "start" for one in active) and not any(
                one.is_severe for one in active
            )
            cause = "start" if is_start else next(iter(measured), "unobserved")
            yield Stall(start, end, lost_s, cause)


def _disruptions(stalls: Sequence[Stall]) -> Spans:
    joined: list[Stall] = []
    for stall in stalls:
        if not stall.is_severe:
            continue
        if joined and stall.start - joined[-1].end < 0.2:
            previous = joined[-1]
            joined[-1] = previous._replace(end=stall.end, lost_s=previous.lost_s + stall.lost_s)
        else:
            joined.append(stall)
    return Spans(
        (stall.start - min(ONSET_S, stall.lost_s), stall.end + aftermath_s(stall.lost_s)) for stall in joined
    )

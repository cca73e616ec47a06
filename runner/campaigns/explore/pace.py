"""Measures how fast a network recovers and elects a leader, and stretches schedules to match. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from math import ceil, log2
from statistics import median
from typing import Any, NamedTuple

from faults.node_references import resolve_node_reference
from runner.campaigns.explore.search_space import Schedule, SearchSpace
from runner.judge.live import LiveJudge
from runner.judge.live_recovery import LiveRecovery
from runner.judge.state.occurrences import Event
from runner.predicates.snapshot import Snapshot
from runner.predicates.targets import Roster
from runner.records.verdict import FaultVerdict
from runner.scenario.model import Scenario

NOMINAL_S = 5.0
"""The slowest recovery or election that the default durations suit: a fault of 10 s lasts twice as long."""
OUTAGE_REACTIONS = 4
"""A long outage lasts at least this many recoveries or elections."""
MAX_SCALE = 8
MEASUREMENTS = 5
"""Only the first measurements count. Longer faults take longer to recover from, which would feed back."""
MIN_RECOVERIES = 3

Span = tuple[float, float]


class Timings(NamedTuple):
    """The recoveries of one trial as timeline intervals, and the durations of its elections in seconds."""

    recoveries: list[Span]
    elections: list[float]


@dataclass
class Pace:
    """A network's first recovery and election times, in seconds."""

    recoveries: list[float] = field(default_factory=list)
    elections: list[float] = field(default_factory=list)

    @property
    def recovery_s(self) -> float | None:
        """The median time from the end of a schedule to the recovery; None until it is known."""
        return median(self.recoveries) if len(self.recoveries) >= MIN_RECOVERIES else None

    @property
    def election_s(self) -> float | None:
        """The median time from a fault on the leader until another node leads; None until it is known."""
        return median(self.elections) if self.elections else None

    def is_final(self, *, has_leader: bool) -> bool:
        """Return whether further measurements would be ignored."""
        return len(self.recoveries) >= MEASUREMENTS and (
            len(self.elections) >= MEASUREMENTS or not has_leader
        )

    def scale(self, suited_s: float = NOMINAL_S) -> int:
        """Return the factor for durations that suit a recovery or election of ``suited_s``.

        It is a power of two, so that measurement noise rarely changes the schedules of a seed.
        """
        slowest_s = max(self.recovery_s or 0.0, self.election_s or 0.0, suited_s)
        return min(MAX_SCALE, 1 << ceil(log2(slowest_s / suited_s)))

    def scaled(self, steps: Schedule, space: SearchSpace) -> Schedule:
        """Stretch one round. Requested faults keep their durations."""
        if any(step.template not in space.defaults for step in steps):
            return steps
        outages = (space.duration_s(step) for step in steps if step.template in space.outages)
        scale = self.scale(max([NOMINAL_S, *(seconds / OUTAGE_REACTIONS for seconds in outages)]))
        return tuple(replace(step, scale=scale) for step in steps)

    def add(self, timings: Timings) -> None:
        """Add the times of a trial."""
        self.recoveries = [*self.recoveries, *(end - start for start, end in timings.recoveries)][
            :MEASUREMENTS
        ]
        self.elections = [*self.elections, *timings.elections][:MEASUREMENTS]

    def to_json(self) -> dict[str, Any]:
        """Serialize the medians and the factor of the short faults."""
        times = {"recovery_s": self.recovery_s, "election_s": self.election_s}
        return {**{k: None if s is None else round(s, 1) for k, s in times.items()}, "scale": self.scale()}


def measure(scenario: Scenario, events: Iterable[Event], rounds: Sequence[Sequence[FaultVerdict]]) -> Timings:
    """Time the recoveries and elections in a journal. ``rounds`` has the faults of each of its schedules."""
    after = [e for e in scenario.expect if e.phase == "after"]
    watch, found = LiveJudge(replace(scenario, expect=())), Timings([], [])
    spans = [span for faults in rounds if (span := _span(faults))]
    elections = _Elections([fault for faults in rounds for fault in faults])
    waiting: dict[float, list[LiveRecovery]] = {}
    for event in events:
        watch.feed(event)
        zero, now = watch.history.zero, watch.history.snapshot
        if event["event"] != "sample" or zero is None or now is None:
            continue
        while spans and zero + spans[0][1] <= now.t:
            start, end = spans.pop(0)
            waiting[end] = [watch.follow_recovery(expectation, start, end) for expectation in after]
        for end in [end for end, windows in waiting.items() if all(one.has_recovered for one in windows)]:
            met = max(one.hold.start or one.opens for one in waiting.pop(end))
            found.recoveries.append((end, max(end, met - zero)))
        found.elections.extend(elections.feed(now.t - zero, _leaders(now, watch.history.roster)))
    return found


def _leaders(now: Snapshot, roster: Roster) -> set[str]:
    """Return the nodes whose fact ``leader`` is true, or names themselves."""
    facts = {name: node.facts for name, node in now.nodes.items() if node.answers}
    named = resolve_node_reference("leader", facts, {node.name: node.address for node in roster.nodes})
    return {name for name, own in facts.items() if named.get(name, own.get("leader")) is True}


class _Elections:
    """Times the elections that one fault on the leader causes. Times are timeline seconds."""

    def __init__(self, faults: Sequence[FaultVerdict]) -> None:
        self._faults = [(span, fault.targets) for fault in faults if (span := _span([fault]))]
        self._leader = ""

    def feed(self, t: float, leaders: set[str]) -> list[float]:
        """Process the nodes that claim to lead, and return the duration of an election that just ended."""
        new = leaders - {self._leader}
        if len(new) != 1:
            return []
        old, self._leader = self._leader, new.pop()
        begun = [(span, targets) for span, targets in self._faults if span[0] <= t]
        (start, end), targets = max(begun, default=((0.0, 0.0), ()))
        # Another fault may have delayed the election. A deposed leader that still claims to lead is not new.
        is_alone = sum(span[1] > start for span, _ in begun) == 1
        is_caused = is_alone and t <= end and old in targets and self._leader not in targets
        if old in leaders and not is_caused:
            self._leader = old
        return [t - start] if is_caused else []


def _span(faults: Sequence[FaultVerdict]) -> Span | None:
    """Return the first start and the last end of some faults, or None if one is unknown."""
    times = [t for fault in faults for one in fault.intervals for t in (one.started_s, one.ended_s)]
    known = [t for t in times if t is not None]
    return (min(known), max(known)) if known and len(known) == len(times) else None

"""Measures how fast a network recovers and elects a leader, and stretches schedules to match. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from math import ceil, log2
from statistics import median
from typing import Any, NamedTuple

from faults.node_references import resolve_node_reference
from runner.campaigns.explore.search_space import Schedule, SearchSpace
from runner.evidence.decision.targets import Roster
from runner.evidence.observed.snapshot import Snapshot
from runner.judge.live.live_judge import LiveJudge
from runner.judge.live.live_recovery import LiveRecovery
from runner.records.verdict import FaultVerdict
from runner.scenario.model import Scenario
from runner.state.occurrences import Event

NOMINAL_S = 5.0
"""The slowest recovery or election that the default durations suit: a fault of 10 s lasts twice as long."""
OUTAGE_REACTIONS = 4
"""A long outage lasts at least this many recoveries or elections."""
MAX_SCALE = 8
MEASUREMENTS = 5
"""Only the first measurements count. Longer faults take longer to recover from, which would feed back."""
MIN_RECOVERIES = 3

Span = tuple[float, float]


class _FaultSpan(NamedTuple):
    """The first start and the last end of some faults, in timeline seconds."""

    start: float
    end: float


class Timings(NamedTuple):
    """The recoveries of one trial as timeline intervals, and the durations of its elections in seconds."""

    recoveries: list[Span]
    elections: list[float]


@dataclass
class Pace:
    """A network's first recovery and election times, in seconds."""

    recoveries: list[float] = field(default_factory=list)
    elections: list[float] = field(default_factory=list)
    outage_scale: int = 1
    """The least factor for a long outage, if the measured block interval has raised the limit."""

    @property
    def recovery_s(self) -> float | None:
        """The median time from the end of a schedule to the recovery; None until it is known."""
        return median(self.recoveries) if len(self.recoveries) >= MIN_RECOVERIES else None

    @property
    def election_s(self) -> float | None:
        """The median time from a fault on the leader until another node leads; None until it is known."""
        return median(self.elections) if self.elections else None

    def is_final(self, *, has_leader: bool) -> bool:
        """Return whether enough recoveries and elections have been timed, so that measuring can stop.

        Elections are needed only if the network has a leader.
        """
        return len(self.recoveries) >= MEASUREMENTS and (
            len(self.elections) >= MEASUREMENTS or not has_leader
        )

    def scale(self, suited_s: float = NOMINAL_S) -> int:
        """Return the factor by which to lengthen faults, so that a slow network has time to react to them.

        The original durations suit a network that recovers, or elects a leader, within ``suited_s``. For
        example, if that is 5 s and this network needs 15 s, the factor is 4. It is rounded up to a power of
        two, so that measurement noise rarely changes the schedules that a seed generates.
        """
        slowest_s = max(self.recovery_s or 0.0, self.election_s or 0.0, suited_s)
        doublings = ceil(log2(slowest_s / suited_s))
        return min(MAX_SCALE, 1 << doublings)  # 2 to the power of ``doublings``

    def scaled(self, steps: Schedule, space: SearchSpace) -> Schedule:
        """Return the schedule with its faults lengthened, so that this network has time to react to them.

        Each step gets the same factor, in its ``scale``. A schedule that has any of the user's own steps is
        returned unchanged.
        """
        if any(step.template not in space.defaults for step in steps):
            return steps
        # Find the slowest reaction (recovery or election) for which the schedule is already long enough.
        # That is normally ``NOMINAL_S``. A long outage may allow more, because it has to last only
        # ``OUTAGE_REACTIONS`` times as long as a reaction.
        outages_s = (space.duration_s(replace(s, for_s=0)) for s in steps if s.template in space.outages)
        suited_s = max([NOMINAL_S, *(seconds / OUTAGE_REACTIONS for seconds in outages_s)])
        has_outage = any(step.template in space.outages for step in steps)
        scale = max(self.scale(suited_s), self.outage_scale if has_outage else 1)
        return tuple(replace(step, scale=scale) for step in steps)

    def add(self, timings: Timings) -> None:
        """Add a trial's recovery and election times, keeping only the first ``MEASUREMENTS`` of each."""
        new_recoveries_s = [end - start for start, end in timings.recoveries]
        self.recoveries = [*self.recoveries, *new_recoveries_s][:MEASUREMENTS]
        self.elections = [*self.elections, *timings.elections][:MEASUREMENTS]

    def to_json(self) -> dict[str, Any]:
        """Serialize the median recovery and election times, and the factor that stretches fault durations."""
        times = {"recovery_s": self.recovery_s, "election_s": self.election_s}
        rounded = {name: None if seconds is None else round(seconds, 1) for name, seconds in times.items()}
        return {**rounded, "scale": self.scale()}


def measure(scenario: Scenario, events: Iterable[Event], rounds: Sequence[Sequence[FaultVerdict]]) -> Timings:
    """Replay a trial's journal to time its recoveries and leader elections.

    A trial runs several fault schedules in turn, called rounds; ``rounds`` has the faults of each. A recovery
    lasts from the end of a round's faults until all ``after`` expectations are met.

    The rounds' times count from ``timeline_start``, whereas a snapshot's time is on the run's clock.
    """
    recovery_expectations = [e for e in scenario.expect if e.phase == "after"]
    judge = LiveJudge(replace(scenario, expect=()))  # it judges only what ``follow_recovery`` adds below
    timings = Timings(recoveries=[], elections=[])
    upcoming_rounds = [span for faults in rounds if (span := fault_span(faults))]
    elections = _Elections([fault for faults in rounds for fault in faults])
    # The end of each round that has not recovered yet → one window per ``after`` expectation.
    waiting: dict[float, list[LiveRecovery]] = {}
    for event in events:
        judge.feed(event)
        timeline_start, snapshot = judge.history.zero, judge.history.snapshot
        if event["event"] != "sample" or timeline_start is None or snapshot is None:
            continue
        # Once a round's faults have ended, follow its recovery.
        while upcoming_rounds and timeline_start + upcoming_rounds[0].end <= snapshot.t:
            start, end = upcoming_rounds.pop(0)
            waiting[end] = [
                judge.recoveries.follow_recovery(expectation, start, end)
                for expectation in recovery_expectations
            ]
        timings.recoveries.extend(_pop_recovered(waiting, timeline_start))
        leaders = claimed_leaders(snapshot, judge.history.roster)
        timings.elections.extend(elections.feed(snapshot.t - timeline_start, leaders))
    return timings


def _pop_recovered(waiting: dict[float, list[LiveRecovery]], timeline_start: float) -> list[Span]:
    """Remove the rounds that have recovered from ``waiting``, and return the (start, end) of each recovery.

    A round is one schedule of faults. ``waiting`` maps the time at which its faults ended to the windows of
    its ``after`` expectations. The round has recovered once all of these have.

    The windows' times are on the run's clock. All other times count from ``timeline_start``.
    """
    recovered_rounds = [
        end for end, windows in waiting.items() if all(window.has_recovered for window in windows)
    ]
    recoveries = []
    for faults_end in recovered_rounds:
        # An expectation recovered when it began to hold, or else when its window opened.
        recovery_times = [window.state.start or window.opens for window in waiting.pop(faults_end)]
        recovered_at = max(recovery_times) - timeline_start
        recoveries.append((faults_end, max(faults_end, recovered_at)))
    return recoveries


def claimed_leaders(snapshot: Snapshot, roster: Roster) -> set[str]:
    """Return the responding nodes that claim to be the leader.

    Some networks report ``leader`` as a boolean. Others report the leader's name, ID or address; a node then
    claims to lead if that value names the node itself.
    """
    facts = {name: node.facts for name, node in snapshot.nodes.items() if node.answers}
    names_itself = resolve_node_reference("leader", facts, {node.name: node.address for node in roster.nodes})
    leaders = set()
    for name, node_facts in facts.items():
        # ``names_itself`` is empty if ``leader`` is a boolean.
        claims_to_lead = names_itself.get(name, node_facts.get("leader"))
        if claims_to_lead is True:
            leaders.add(name)
    return leaders


class _Elections:
    """Times the elections that one fault on the leader causes. Times are timeline seconds."""

    def __init__(self, faults: Sequence[FaultVerdict]) -> None:
        self._faults = [(span, fault.targets) for fault in faults if (span := fault_span([fault]))]
        self._leader = ""

    def feed(self, t: float, leaders: set[str]) -> list[float]:
        """Track the leader through one sample, and time the election if a fault caused a change of leader.

        ``leaders`` are the nodes that claim to lead at ``t``. Return a list with the seconds from the start
        of the fault to ``t``, or an empty list if there is no election to count.

        An election counts only if the latest fault clearly caused it. That fault must have hit the old leader
        but not the new one, still be active, and overlap no other fault.
        """
        new_leaders = leaders - {self._leader}
        if len(new_leaders) != 1:
            return []
        old_leader, new_leader = self._leader, new_leaders.pop()
        started_faults = [(span, targets) for span, targets in self._faults if span.start <= t]
        # The fault that started last. If none has started, a placeholder without targets stands in.
        latest, targets = max(started_faults, default=(_FaultSpan(0.0, 0.0), ()))
        # An overlapping fault may have delayed the election. The count includes the latest fault itself.
        is_only_fault = sum(span.end > latest.start for span, _ in started_faults) == 1
        hit_old_leader = old_leader in targets and new_leader not in targets
        if is_only_fault and t <= latest.end and hit_old_leader:
            self._leader = new_leader
            return [t - latest.start]
        # While the leader still claims to lead, the other claimant may be a deposed leader, not a new one.
        if old_leader not in leaders:
            self._leader = new_leader
        return []


def fault_span(faults: Sequence[FaultVerdict]) -> _FaultSpan | None:
    """Return the first start and the last end of some faults, or None if one is unknown."""
    times = [
        t for fault in faults for interval in fault.intervals for t in (interval.started_s, interval.ended_s)
    ]
    known_times = [t for t in times if t is not None]
    if not times or len(known_times) < len(times):
        return None
    return _FaultSpan(min(known_times), max(known_times))

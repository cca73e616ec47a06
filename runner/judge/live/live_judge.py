"""Evaluation during a live run: triggers, the steady state and pending expectations.

Feeding is cheap because samples are applied as deltas. Trigger expressions are evaluated on demand, at most
once per sample.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from math import inf
from typing import Any, Literal

from faults.fields import Duration
from faults.node_pool import Adjacency, ChoiceError
from runner.judge.claims.storage import last_crash_restart
from runner.judge.decision.observations import no_response
from runner.judge.decision.view import View
from runner.judge.excuses.other_faults import EDGE_S, OtherFaults, other_faults
from runner.judge.findings.share import grouped, names
from runner.judge.judge import view_of
from runner.judge.live.live_recovery import NOTHING_SEEN, SLACK_S, LiveRecovery
from runner.judge.observed.snapshot import Snapshot
from runner.judge.observed.stops import Stop
from runner.judge.observed.visibility import exceeds_resolution
from runner.judge.signals.expressions import (
    evaluate,
    facts_needing_interval,
    patterns,
    progress_due,
    random_facts,
    unchecked,
)
from runner.judge.standard.derivation import Derivation, last_rise
from runner.judge.standard.standard_frames import FaultGroup, fault_groups, in_effect_at, owed_recovery
from runner.judge.state.history import History
from runner.judge.state.node_life import BACK_OFF_S
from runner.judge.state.occurrences import Event, Occurrence
from runner.observers.peer_lists import OBSERVED_GRAPHS
from runner.predicates.connections.graph import adjacency
from runner.predicates.connections.reported import missing_lists
from runner.predicates.facts.node_bounds import comparable
from runner.predicates.predicate import Answer, Finding
from runner.scenario.checks.standard_checks import RECOVERY, RECOVERY_HOLD_S, STEADY, bind
from runner.scenario.checks.waivers import conditions, for_steps
from runner.scenario.checks.windows import BEFORE_WITHIN_S, WindowTimes, window_times, within_and_hold
from runner.scenario.model import All, Expectation, Scenario, That
from runner.scenario.observers.layers import declarations

LATER_S = 1.0
"""The judge opens a window later if nodes are slow to start."""
STOP_REPORT_S = 10.0
"""The time after a stop timeout in which the agent reports the end of the stop."""


@dataclass(frozen=True)
class SteadyStatus:
    """The status of the steady state: reached, failed or pending, with the reason.

    ``learnt`` holds the learned values for the ``steady`` event.
    """

    reached: bool
    failed: bool = False
    reason: str = ""
    learnt: Mapping[str, float] = field(default_factory=dict)


@dataclass(frozen=True)
class ExpectationStatus:
    """The provisional state of an expectation, with its latest result and reason."""

    name: str
    phase: str
    occurrence: str
    state: Literal["waits", "open", "held", "closed"]
    answer: Answer
    reason: str
    held_for_s: float = 0.0
    left_s: float | None = None
    """Seconds until the window closes."""


@dataclass(frozen=True)
class RecoveryStatus:
    """The state of the standard recovery from all the faults so far."""

    has_recovered: bool
    is_due: bool = False
    """Whether it is being checked, so that the verdict will have a result for it."""
    is_missed: bool = False
    unmet: str = ""


@dataclass
class _Streak:
    """Tracker of the time since which a condition has held continuously."""

    since: float | None = None
    last: Finding = NOTHING_SEEN
    broken_at: float = -inf
    unmet: Finding = NOTHING_SEEN

    def feed(self, t: float, finding: Finding) -> None:
        """Record a result. Anything but held ends the streak."""
        self.last = finding
        if finding.answer is not Answer.HELD:
            self.since, self.broken_at, self.unmet = None, t, finding
        elif self.since is None:
            self.since = t


class LiveJudge:
    """The evaluator of a live run. Feed it every journaled event."""

    def __init__(self, scenario: Scenario, *, derives: bool = False) -> None:
        """With ``derives``, the standard checks in ``scenario`` adapt to the network until it is steady."""
        self.scenario = scenario
        self.history = History(groups=declarations(scenario.network))
        self.history.memory.random_facts = random_facts(scenario)
        self._derivation = Derivation(scenario) if derives and scenario.standard else None
        self._before_streaks: defaultdict[str, _Streak] = defaultdict(_Streak)
        self._recoveries: dict[tuple[str, str], LiveRecovery] = {}
        """The ``after`` windows that have opened, by expectation and occurrence."""
        self._awaited_recoveries: list[LiveRecovery] = []
        """The windows that steps with ``after_recovery`` wait for."""
        self._cache: dict[tuple[int, float], tuple[That, Finding]] = {}
        """Results for the latest sample. Each entry keeps its expression so its ``id`` is not reused."""

    @property
    def _units(self) -> Mapping[str, float]:
        return self.scenario.network.units

    def feed(self, event: Event) -> None:
        """Process one journaled event."""
        for snapshot in self.history.feed(event):
            self._cache.clear()
            if self.history.zero is None:  # the timeline has not begun
                self._derive(snapshot)
                self._evaluate_before(snapshot)
            else:
                self._evaluate_after(snapshot)

    # -- queries from the engine

    def evaluate(self, that: That, *, since: float = 0.0) -> Finding:
        """Evaluate a trigger, a condition that the engine waits for, on the latest sample.

        ``since`` is when the wait began, in seconds from the timeline's start. The result is cached until the
        next sample.
        """
        snapshot = self.history.snapshot
        if snapshot is None:
            return NOTHING_SEEN
        key = (id(that), since)
        if key not in self._cache:
            timeline_start = self.history.zero or 0.0
            # A trigger has no fault of its own, so the start of the wait serves as the fault's start.
            waiting_since = timeline_start + since
            finding = self._evaluate(that, "trigger", since=waiting_since, fault_began_at=waiting_since)
            self._cache[key] = (that, finding)
        _, finding = self._cache[key]
        return finding

    def evaluate_recovery(self, that: That, began_s: float, ended_s: float) -> Finding:
        """Evaluate an ``after`` condition on the latest sample, for faults between these timeline times."""
        timeline_start = self.history.zero or 0.0
        return self._evaluate(that, "after", timeline_start + ended_s, timeline_start + began_s)

    def follow_recovery(self, expectation: Expectation, began_s: float, ended_s: float) -> LiveRecovery:
        """Start tracking the recovery that a step with ``after_recovery`` waits for; return the tracker.

        The ``after`` expectation defines the recovery. The faults lasted from ``began_s`` to ``ended_s``, in
        seconds from the timeline's start. Tracking begins with the next sample.
        """
        timeline_start = self.history.zero or 0.0
        fault_began_at, opens = timeline_start + began_s, timeline_start + ended_s
        times = self._times(expectation, fault_began_at, opens)
        recovery = LiveRecovery(expectation, times, fault_began_at, late_s=0.0)
        self._awaited_recoveries.append(recovery)
        return recovery

    def standard_recovery(self, now: float) -> RecoveryStatus:
        """Return whether the network has recovered at ``now`` (run clock); it has without standard checks."""
        expectation = next((one for one in self.scenario.expect if one.name == RECOVERY), None)
        groups = self._fault_groups(now) if expectation else []
        if expectation is None or not groups:
            return RecoveryStatus(has_recovered=True)
        if groups[-1].end > now:
            return RecoveryStatus(has_recovered=False)
        recovery = self._standard_tracker(expectation, groups)
        if recovery is None:
            return RecoveryStatus(has_recovered=now >= groups[-1].end + RECOVERY_HOLD_S)
        is_closed = recovery.is_closed(now - LATER_S)
        has_recovered = recovery.state.has_lasted if is_closed else self._has_outlasted_hold(recovery)
        # The verdict ignores a sample just before the next fault, and only frequent samples can spare it.
        if self.history.memory.sample_s > 2 * EDGE_S and not is_closed:
            has_recovered &= now > recovery.state.last_met + EDGE_S
        unmet = "" if recovery.last.answer is Answer.HELD else recovery.last.reason
        return RecoveryStatus(has_recovered, True, is_closed and not has_recovered, unmet)

    def _has_outlasted_hold(self, recovery: LiveRecovery) -> bool:
        """A halt shows only after the stall time, so it takes a later block to rule out one in the hold."""
        start, snapshot = recovery.state.start, self.history.snapshot
        if not recovery.has_recovered or start is None or snapshot is None:
            return False
        must_grow = any(one.predicate.required_rise() for one in conditions(recovery.expectation))
        return not must_grow or last_rise(self._timeline_view(snapshot)) >= start + RECOVERY_HOLD_S

    def awaits_own_recovery(self, now: float) -> bool:
        """Return whether an explicit ``after`` of a single step is still open, and has not been met."""
        return any(
            not (one.has_recovered or one.is_closed(now))
            for one in self._recoveries.values()
            if one.expectation.of != "faults"
        )

    def _fault_groups(self, now: float) -> list[FaultGroup]:
        begun = (one for one in self.history.occurrences.values() if one.start <= now)
        groups = fault_groups(
            (one, in_effect_at(one) if one.permanent else self._ended_at(one)) for one in begun
        )
        if groups and groups[-1].end < inf:  # the verdict's window opens when the nodes run again
            last, restarts = groups[-1], self.history.memory.restarts
            targets = {node for fault in last.faults for node in fault.targets}
            starts = (
                min((t for t in restarts.get(node, ()) if t > last.end), default=-inf) for node in targets
            )
            last.end = max([last.end, *(t for t in starts if t < last.end + BACK_OFF_S)])
            if now < last.end + BACK_OFF_S and any(self._is_being_replaced(node, now) for node in targets):
                last.end = inf
        return groups

    def _is_being_replaced(self, node: str, now: float) -> bool:
        memory = self.history.memory
        starts = memory.states.starts(node)[-1:] if memory.processes.awaits_start(node, now) else ()
        return any(start.interrupted == inf and start.began > now - LATER_S for start in starts)

    def _standard_tracker(self, expectation: Expectation, groups: list[FaultGroup]) -> LiveRecovery | None:
        group = groups[-1]
        key = expectation.name, group.last.name
        if key not in self._recoveries or abs(self._recoveries[key].opens - group.end) > LATER_S:
            owed = owed_recovery(expectation, groups, self.history.quorums, self.scenario.network)
            if owed is None:
                return None
            owed = replace(owed, hold=Duration(RECOVERY_HOLD_S + LATER_S / 2))
            self._recoveries[key] = self._recovery(owed, "", group.end, group.start)
        return self._recoveries[key]

    def _open_standard(self, expectation: Expectation, now: float) -> list[tuple[str, LiveRecovery]]:
        groups = self._fault_groups(now)
        recovery = self._standard_tracker(expectation, groups) if groups and groups[-1].end <= now else None
        return [(groups[-1].last.name, recovery)] if recovery else []

    def idle_from_s(self, name: str) -> float:
        """Return the timeline time from which a fault only waits for its step's end; inf if unknown."""
        occurrence = self.history.occurrences.get(name)
        if occurrence is None or occurrence.end is None:
            return inf
        idle_from = occurrence.end if occurrence.flaps else occurrence.last_planned_start
        if occurrence.restarts_at_crash_point:
            idle_from = last_crash_restart(self.history.index, occurrence)
        return idle_from - (self.history.zero or 0.0)

    def starting(self) -> list[str]:
        """Return the nodes that have not responded since a fault or restart ended."""
        snapshot = self.history.snapshot
        return (
            [name for name, node in snapshot.nodes.items() if node.status == "starting"] if snapshot else []
        )

    def facts(self) -> Mapping[str, Mapping[str, Any]]:
        """Return each responding node's latest facts, in the form that ``where`` bounds compare."""
        snapshot = self.history.snapshot
        if snapshot is None:
            return {}
        view = self._timeline_view(snapshot)
        return {name: comparable(view, name) for name, node in snapshot.nodes.items() if node.answers}

    def possibly_halted(self, is_alive: Mapping[str, bool], *, is_aborted: bool) -> list[str]:
        """Return the live nodes, the furthest behind first; none if the run has gone as expected."""
        snapshot = self.history.snapshot
        if snapshot is None:
            return []
        if not is_aborted and all(status.answer is Answer.HELD for status in self.pending(snapshot.t)):
            return []
        alive = (node for node in snapshot.nodes if is_alive.get(node, True))
        return sorted(alive, key=lambda node: self.history.memory.number("height", node, snapshot.t) or 0.0)

    def graph(self, name: str) -> Adjacency:
        """Return the latest graph of the running nodes. Raises ChoiceError if any part is unknown."""
        snapshot = self.history.snapshot
        problem = f"cannot select targets: the graph '{name}' is unknown"
        if snapshot is None:
            raise ChoiceError(f"{problem}: nothing was observed yet")
        view = self._timeline_view(snapshot)
        if name not in OBSERVED_GRAPHS and (missing := missing_lists(view, name)):
            raise ChoiceError(f"{problem}: there is no current peer list of {names(list(missing))}")
        edges = adjacency(view, name)
        if edges is None:
            raise ChoiceError(f"{problem}: it was not observed")
        return edges

    def patterns(self) -> dict[str, str]:
        """Map each declared log pattern to the regular expression to watch for."""
        return patterns(self.scenario)

    def learnt(self) -> dict[str, float]:
        """Return the learned hold time and, if known, the block interval, in seconds.

        The hold time is the default for how long a condition must stay met to count as recovered.
        """
        learned = {"hold_s": round(self.history.hold_s(), 3)}
        interval = self.history.interval_s()
        return learned if interval is None else {**learned, "interval_s": round(interval, 3)}

    @property
    def all_respond(self) -> bool:
        """Whether every node that should be running responds."""
        return self.history.snapshot is not None and self._all_respond().reached

    def steady(self, now: float) -> SteadyStatus:
        """Check whether all ``before`` expectations have held long enough at ``now`` (run clock)."""
        if self.history.snapshot is None:
            return SteadyStatus(False, reason="nothing was observed yet")
        expectations = [expectation for expectation in self.scenario.expect if expectation.phase == "before"]
        if not expectations:
            return self._steady_by_responses(now)
        pending_reasons = []
        for expectation in expectations:
            status = self._streak_status(expectation, self.history.snapshot.t, now)
            if status.failed:
                return status
            if not status.reached:
                pending_reasons.append(status.reason)
        if pending_reasons:
            return SteadyStatus(False, reason="; ".join(dict.fromkeys(pending_reasons)))
        # All have held. Allow up to the longest ``within`` for learning the block interval.
        limits = (within_and_hold(expectation, self._units) for expectation in expectations)
        allowance_s = max(within for within, _ in limits)
        still_learning = self._await_intervals(now, allowance_s)
        if still_learning is not None:
            return still_learning
        return SteadyStatus(reached=True, learnt=self.learnt())

    def _streak_status(self, expectation: Expectation, sampled_at: float, now: float) -> SteadyStatus:
        """Check whether one ``before`` expectation has held long enough, as of the sample at ``sampled_at``.

        It must hold without interruption for its ``hold`` time. It fails if that streak has not begun
        ``within`` its time limit, which counts from the first sample.
        """
        streak = self._before_streaks[expectation.name]
        within_s, hold_s = within_and_hold(expectation, self._units, self.history.hold_s())
        # The verdict examines the whole hold, so the slack must not admit the sample before the streak.
        is_clear = sampled_at - streak.broken_at > hold_s + SLACK_S / 10
        if streak.since is not None and sampled_at - streak.since >= hold_s - SLACK_S and is_clear:
            return SteadyStatus(reached=True)
        deadline = (self.history.first_sample or now) + within_s
        if now > deadline and (streak.since is None or streak.since > deadline):
            reason = f"{expectation.name}: not met within {within_s:g} s: {streak.unmet.reason}"
            if expectation.standard:
                reason = (
                    f"the standard checks were not met within {within_s:g} s: {streak.unmet.reason}; if that "
                    "is normal for this network, raise 'recovery', or add the check to 'waive'"
                )
            return SteadyStatus(reached=False, failed=True, reason=reason)
        if streak.since is None:
            return SteadyStatus(reached=False, reason=streak.last.reason)
        reason = f"{expectation.name} has held for {sampled_at - streak.since:.1f} s of {hold_s:g} s"
        return SteadyStatus(reached=False, reason=reason)

    def _steady_by_responses(self, now: float) -> SteadyStatus:
        """Check the steady state of a scenario without ``before`` expectations: all nodes must respond."""
        status = self._all_respond()
        if status.reached:
            # The steady state may still have to wait until the block interval has been learned.
            still_learning = self._await_intervals(now, allowance_s=BEFORE_WITHIN_S)
            return status if still_learning is None else still_learning
        deadline = (self.history.first_sample or now) + BEFORE_WITHIN_S
        if now > deadline:
            return replace(
                status, failed=True, reason=f"not met within {BEFORE_WITHIN_S:g} s: {status.reason}"
            )
        return status

    def _await_intervals(self, now: float, allowance_s: float) -> SteadyStatus | None:
        """Delay the steady state until Seatrial has learned how often the chain normally grows.

        Without that interval, a slow chain cannot be told from a halted one. Return a "not reached" status
        while an interval is unknown. Return None once all are known, or ``allowance_s`` after the first
        sample.
        """
        since = self.history.first_sample or now
        if self._derivation and self.history.snapshot:  # a chain that grows is worth waiting for
            since = max(since, last_rise(self._timeline_view(self.history.snapshot)))
        if now > since + allowance_s or now > (self.history.first_sample or now) + 10 * allowance_s:
            return None
        memory = self.history.memory
        # Each layer has its own intervals. A network without layers has a single history.
        histories = memory.by_layer.values() or (memory,)
        unlearned = []
        for fact in facts_needing_interval(self.scenario):
            for history in histories:
                estimators = history.interval_estimators
                if fact in estimators and not estimators[fact].is_established(now):
                    unlearned.append(fact)
        if not unlearned:
            return None
        return SteadyStatus(
            False, reason=f"learning how often {unlearned[0]} rises (declare 'interval' to skip)"
        )

    def pending(self, now: float) -> list[ExpectationStatus]:
        """Return the state of every expectation at ``now`` (run clock), for the live view."""
        return [status for expectation in self.scenario.expect for status in self._statuses(expectation, now)]

    # -- internals

    def _timeline_view(self, snapshot: Snapshot) -> View:
        """Return the view of a sample for use outside any expectation, as by triggers and target selection.

        There is no window and no fault, so the timeline's start stands in for the start of both.
        """
        timeline_start = self.history.zero or 0.0
        return view_of(
            self.history,
            snapshot,
            phase="trigger",
            since=timeline_start,
            begun=timeline_start,
            units=self._units,
        )

    def _evaluate(
        self,
        expression: That,
        phase: str,
        since: float,
        fault_began_at: float,
        *,
        onset: float | None = None,
        occurrence: str = "",
        deadline: float = inf,
    ) -> Finding:
        """Evaluate an expression on the latest sample; the result is unknown before the first sample."""
        snapshot = self.history.snapshot
        if snapshot is None:
            return NOTHING_SEEN
        view = view_of(
            self.history,
            snapshot,
            phase=phase,
            since=since,
            begun=fault_began_at,
            units=self._units,
            counted=onset,  # the fault's first effect
            onset=onset,  # its latest effect, which a live evaluation does not distinguish from the first
            occurrence=occurrence,
            deadline=deadline,
        )
        return evaluate(expression, view)

    def _all_respond(self) -> SteadyStatus:
        """Return a status that is reached unless a node that is not down failed to respond."""
        snapshot = self.history.snapshot
        assert snapshot is not None
        reasons = {}
        for node in snapshot.unresponsive:
            if node.answers is False and node.status != "down":
                _, reason = no_response(node)
                reasons[node.name] = reason
        if reasons:
            return SteadyStatus(False, reason=grouped(reasons))
        return SteadyStatus(True, learnt=self.learnt())

    def _derive(self, snapshot: Snapshot) -> None:
        if self._derivation is None:
            return
        first_sample_at = self.history.first_sample or snapshot.t
        view = view_of(
            self.history,
            snapshot,
            phase="before",
            since=first_sample_at,
            begun=first_sample_at,
            units=self._units,
        )
        derived = self._derivation.update(view, all_respond=self.all_respond)
        if derived != self.scenario.derived:
            if replace(derived, pause_s=0.0) != replace(self.scenario.derived, pause_s=0.0):
                self._before_streaks[STEADY] = _Streak(unmet=self._before_streaks[STEADY].unmet)
            self.scenario = bind(self.scenario, derived)

    def _evaluate_before(self, snapshot: Snapshot) -> None:
        for expectation in self.scenario.expect:
            if expectation.phase == "before":
                # No fault has begun, so the window's opening serves as the fault's start.
                first_sample_at = self.history.first_sample or snapshot.t
                finding = self._evaluate(expectation.that, "before", first_sample_at, first_sample_at)
                self._before_streaks[expectation.name].feed(snapshot.t, finding)

    def _evaluate_after(self, snapshot: Snapshot) -> None:
        for expectation in self.scenario.expect:
            if expectation.phase == "after":
                self._update_recovery_windows(expectation, snapshot.t)
        self._awaited_recoveries = [
            followed for followed in self._awaited_recoveries if not followed.is_closed(snapshot.t)
        ]
        for recovery in self._awaited_recoveries:
            if recovery.wants(snapshot.t):  # this sample can change the result
                self._feed(recovery, snapshot.t, "", OtherFaults())

    def _update_recovery_windows(self, expectation: Expectation, t: float) -> None:
        occurrences = self.history.occurrences
        if expectation.standard:
            for name, recovery in self._open_standard(expectation, t):
                if recovery.wants(t):
                    self._feed(recovery, t, name, OtherFaults())
            return
        for fault_name, opens, fault_began_at in self._opened_windows(expectation):
            recovery = self._recovery(expectation, fault_name, opens, fault_began_at)
            self._recoveries[expectation.name, fault_name] = recovery
            if not recovery.wants(t):  # this sample cannot change the result
                continue
            # The window of ``after: faults`` belongs to all faults.
            own_faults = occurrences if fault_name == "faults" else [fault_name]
            others = other_faults(occurrences.values(), own_faults, opens, expectation.despite)
            self._feed(recovery, t, fault_name, others)

    def _recovery(
        self, expectation: Expectation, occurrence: str, opens: float, fault_began_at: float
    ) -> LiveRecovery:
        """Return the tracker for the recovery from the fault ``occurrence``, creating it if necessary."""
        existing = self._recoveries.get((expectation.name, occurrence))
        if existing and abs(existing.opens - opens) <= LATER_S:
            return existing
        times = self._times(expectation, fault_began_at, opens)
        # The final verdict may date the fault's end a little later, so extend the deadline by ``LATER_S``.
        return LiveRecovery(expectation, times, fault_began_at, late_s=LATER_S)

    def _feed(self, recovery: LiveRecovery, t: float, occurrence: str, others: OtherFaults) -> None:
        expression = recovery.expectation.that
        finding = self._evaluate(
            expression,
            "after",
            since=recovery.opens,
            fault_began_at=recovery.fault_began_at,
            occurrence=occurrence,
            deadline=recovery.deadline,
        )
        recovery.feed(t, finding, self.history.memory.sample_s, others)

    def _stops(self, now: float) -> Iterator[Stop]:
        """Yield the stops so far, without those whose end is overdue because their host is lost."""
        for stop in self.history.memory.processes.stops:
            if stop.end < inf or now < stop.began + stop.limit_s + STOP_REPORT_S:
                yield stop

    def longest_stop_s(self, now: float) -> float:
        """Return the longest time that a node has spent stopping, by which later windows may be shifted."""
        return max((min(stop.end, now) - stop.began for stop in self._stops(now)), default=0.0)

    def stops_end(self, now: float, since: float = -inf, until: float = inf) -> float:
        """Return when the stops that were commanded in a period had ended; inf while one is in progress."""
        ends = (stop.end for stop in self._stops(now) if since - LATER_S <= stop.began <= until + LATER_S)
        return max(ends, default=-inf)

    @property
    def awaits_progress(self) -> bool:
        """Return whether the run must continue to see if the chain keeps growing.

        There are two reasons:

        - A recovery is undecided, because it needs more blocks or may be failing again.
        - A node has made no progress since the last fault, although an ``always`` expectation requires it by
          a deadline. The run must outlast that deadline by the resolution, so that a halt can be proved.
        """
        snapshot = self.history.snapshot
        if snapshot is None:
            return False
        explicit = (one for one in self._recoveries.values() if not one.expectation.standard)
        if any(recovery.is_undecided(snapshot.t) for recovery in explicit):
            return True
        return any(
            not exceeds_resolution(snapshot.t - deadline, self.history.memory.sample_s)
            for deadline in self._halt_deadlines(snapshot)
        )

    def _halt_deadlines(self, now: Snapshot) -> Iterator[float]:
        """Yield when a lack of progress since the last fault would violate a window that has no end."""
        for expectation in self.scenario.expect:
            phase = expectation.phase
            is_endless = phase == "during" and any(one.end is None for one in self._occurrences(expectation))
            if phase != "always" and not is_endless:
                continue
            view = view_of(self.history, now, phase=phase, since=0.0, begun=0.0, units=self._units)
            tolerate_s = expectation.tolerate.seconds(self._units) if expectation.tolerate else 0.0
            yield from progress_due(expectation.that, view, tolerate_s).values()

    def awaits_observation(self, expectations: Iterable[Expectation]) -> bool:
        """Return whether the run must continue, because a safety claim has not seen a node since a fault."""
        history, zero = self.history, self.history.zero
        if history.snapshot is None or zero is None:
            return False
        for expectation in expectations:
            windows = [("", zero, zero, inf)] if expectation.phase == "always" else []
            if expectation.phase == "after":
                windows = [
                    (name, opens, began, self._times(expectation, began, opens).closes or inf)
                    for name, opens, began in self._opened_windows(expectation)
                ]
            elif expectation.phase == "during":
                windows = [(o.name, o.start, o.start, o.end or inf) for o in self._occurrences(expectation)]
            for name, since, begun, until in windows:
                view = view_of(
                    history,
                    history.snapshot,
                    phase=expectation.phase,
                    since=since,
                    begun=begun,
                    units=self._units,
                    until=until,
                    occurrence=name,
                )
                if (finding := unchecked(expectation.that, view)) and finding.early:
                    return True
        return False

    @property
    def awaits_start(self) -> bool:
        """Return whether the run must continue to see if a restarted node comes back.

        A restarted node has a start-up grace period, in which it need not respond. A run that ended then
        could not tell a slow start from a failed one.

        With an ``always`` expectation, the run waits for every such node. With ``during`` expectations only,
        it waits just for a node whose grace period ``ready.within`` has extended.
        """
        snapshot, memory = self.history.snapshot, self.history.memory
        phases = {expectation.phase for expectation in self.scenario.expect}
        if snapshot is None:
            return False
        if "always" in phases:
            nodes_ever_down = memory.down
            return any(self._is_start_undecided(name, snapshot) for name in nodes_ever_down)
        return "during" in phases and bool(memory.states.slow_starts(snapshot.t))

    def _is_start_undecided(self, name: str, snapshot: Snapshot) -> bool:
        """Return whether it is too early to tell if a node that was down has come back.

        That is so while the node is starting or in its start-up grace. If it is still unresponsive or not
        ready after that, it remains so for one more resolution.
        """
        node = snapshot.nodes.get(name)
        if node is None:
            return False
        if node.status == "starting" or node.grace != "none":
            return True
        if node.answers and node.unready is None:
            return False
        memory = self.history.memory
        downtimes = memory.down[name]
        _, resumed_at = downtimes[-1] if downtimes else (None, None)
        return resumed_at is not None and not exceeds_resolution(snapshot.t - resumed_at, memory.sample_s)

    def _times(self, expectation: Expectation, begins: float, ends: float | None) -> WindowTimes:
        return window_times(expectation, self._units, begins, ends)

    def _occurrences(self, expectation: Expectation) -> list[Occurrence]:
        """Return the occurrences that an expectation refers to. ``faults`` means all temporary ones."""
        occurrences = self.history.occurrences.values()
        if expectation.of == "faults":
            return [occurrence for occurrence in occurrences if not occurrence.permanent]
        return [
            occurrence for occurrence in occurrences if expectation.of in (occurrence.step, occurrence.name)
        ]

    def _ended_at(self, occurrence: Occurrence) -> float | None:
        """Return when a fault actually ended, or None if it has not ended yet.

        ``occurrence.end`` is only the planned end. Healing the fault takes some time beyond that.
        """
        if occurrence.end is None:
            return None
        if "activity" in occurrence.claims:  # an activity is not healed; it ends when its result is journaled
            result = self.history.activities.get(occurrence.name)
            return None if result is None else float(result["t"])
        # The heal is the network change that was scheduled for the planned end.
        heal = self.history.model_timeline.near(occurrence.end)
        snapshot = self.history.snapshot
        if heal is not None:
            stopped = self.stops_end(snapshot.t, occurrence.start, heal.done) if snapshot else -inf
            return None if stopped == inf else max(heal.done, stopped)
        # Without a recorded change of the network, trust the planned end once a sample is 1 s past it.
        return occurrence.end if snapshot is not None and snapshot.t > occurrence.end + 1.0 else None

    def _opened_windows(self, expectation: Expectation) -> list[tuple[str, float, float]]:
        """Return the ``after`` windows opened so far, as (occurrence, opening time, fault start)."""
        occurrences = self._occurrences(expectation)
        ends = [(occurrence, self._ended_at(occurrence)) for occurrence in occurrences]
        # ``after: faults`` has one window, which opens once every step has been planned and has ended.
        if expectation.of == "faults":
            end_times = [end for _, end in ends if end is not None]
            have_all_ended = len(end_times) == len(occurrences)
            if not occurrences or self._has_unplanned_steps() or not have_all_ended:
                return []
            return [("faults", max(end_times), min(occurrence.start for occurrence in occurrences))]
        return [(occurrence.name, end, occurrence.start) for occurrence, end in ends if end is not None]

    def _has_unplanned_steps(self) -> bool:
        """Return whether any timeline step has fewer occurrences so far than the scenario specifies."""
        planned_counts = Counter(occurrence.step for occurrence in self.history.occurrences.values())
        return any(
            planned_counts[step.name] < (step.repeat.times if step.repeat else 1)
            for step in self.scenario.timeline
        )

    def _statuses(self, expectation: Expectation, now: float) -> list[ExpectationStatus]:
        if expectation.phase == "before":
            return [self._before_status(expectation, now)]
        if expectation.phase == "always":
            return [self._always_status(expectation)]
        if expectation.phase == "during":
            return [
                self._during_status(expectation, occurrence, now)
                for occurrence in self._occurrences(expectation)
            ]
        if expectation.standard:
            statuses = (
                self._after_status(name, one, now) for name, one in self._open_standard(expectation, now)
            )
            return [replace(one, left_s=0.0) if one.state == "held" else one for one in statuses]
        return [
            self._after_status(name, self._recovery(expectation, name, opens, began), now)
            for name, opens, began in self._opened_windows(expectation)
        ]

    def _before_status(self, expectation: Expectation, now: float) -> ExpectationStatus:
        """Return the status of a ``before`` expectation: open until the timeline begins, and then held."""
        streak = self._before_streaks[expectation.name]
        has_timeline_begun = self.history.zero is not None
        return ExpectationStatus(
            name=expectation.name,
            phase="before",
            occurrence="",
            state="held" if has_timeline_begun else "open",
            answer=streak.last.answer,
            reason=streak.last.reason,
            held_for_s=0.0 if streak.since is None else now - streak.since,
        )

    def _always_status(self, expectation: Expectation) -> ExpectationStatus:
        """Return the status of an ``always`` expectation: waiting until the timeline begins, then open."""
        name, timeline_start = expectation.name, self.history.zero
        if timeline_start is None:
            reason = "waits for the steady state"
            return ExpectationStatus(
                name, "always", occurrence="", state="waits", answer=Answer.UNKNOWN, reason=reason
            )
        begun = {one.step for one in self.history.occurrences.values()}
        that = for_steps(expectation, begun, self.scenario.network).that
        finding = NOTHING_SEEN
        if that != All(()):
            finding = self._evaluate(that, "always", since=timeline_start, fault_began_at=timeline_start)
        return ExpectationStatus(
            name, "always", occurrence="", state="open", answer=finding.answer, reason=finding.reason
        )

    def _during_status(
        self, expectation: Expectation, occurrence: Occurrence, now: float
    ) -> ExpectationStatus:
        """Return the status of a ``during`` window: waiting, closed, or open with its current result."""
        # The window opens ``EDGE_S`` late, because a sample's data can be that old.
        opens = self._times(expectation, occurrence.start, occurrence.end).opens + EDGE_S
        name = expectation.name
        if now < opens:
            return ExpectationStatus(
                name, "during", occurrence.name, "waits", Answer.UNKNOWN, f"waits for '{occurrence.name}'"
            )
        if occurrence.end is not None and now > occurrence.end:
            return ExpectationStatus(
                name, "during", occurrence.name, "closed", Answer.UNKNOWN, f"'{occurrence.name}' is over"
            )
        finding = self._evaluate(
            expectation.that,
            phase="during",
            since=opens,
            fault_began_at=occurrence.start,
            onset=occurrence.start,
            occurrence=occurrence.name,
        )
        remaining_s = None if occurrence.end is None else occurrence.end - now
        return ExpectationStatus(
            name, "during", occurrence.name, "open", finding.answer, finding.reason, left_s=remaining_s
        )

    def _after_status(self, occurrence: str, recovery: LiveRecovery, now: float) -> ExpectationStatus:
        """Return the status of an ``after`` window: open, held (recovered) or closed."""
        state: Literal["held", "closed", "open"] = "closed" if recovery.is_closed(now) else "open"
        if recovery.has_recovered:
            state = "held"
        met_since, finding = recovery.state.start, recovery.last
        held_s = 0.0 if met_since is None else now - met_since
        remaining_s = max(0.0, recovery.closes - now)
        return ExpectationStatus(
            recovery.expectation.name,
            "after",
            occurrence,
            state,
            finding.answer,
            finding.reason,
            held_for_s=held_s,
            left_s=remaining_s,
        )

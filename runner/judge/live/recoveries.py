"""The recovery windows of a run in progress."""

from __future__ import annotations

from dataclasses import dataclass, replace
from math import inf

from faults.fields import Duration
from runner.evidence.findings.finding import Answer
from runner.evidence.observed.snapshot import Snapshot
from runner.evidence.observed.visibility import resolution_s
from runner.judge.excuses.other_faults import EDGE_S, OtherFaults, other_faults
from runner.judge.live.live_recovery import LiveRecovery
from runner.judge.live.run_so_far import LATER_S, RunSoFar
from runner.judge.standard.derivation import last_rise
from runner.judge.standard.standard_frames import FaultGroup, fault_groups, in_effect_at, owed_recovery
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.scenario.checks.standard_checks import RECOVERY
from runner.scenario.checks.waivers import conditions
from runner.scenario.model import Expectation
from runner.state.node_life import BACK_OFF_S


@dataclass(frozen=True)
class RecoveryStatus:
    """The state of the standard recovery from all the faults so far."""

    has_recovered: bool
    is_due: bool = False
    """Whether it is being checked, so that the verdict will have a result for it."""
    is_missed: bool = False
    unmet: str = ""
    relapse_shows_by: float = -inf
    """The time by which a relapse that begins just before the deadline has become visible."""


class Recoveries:
    """Follows the samples after the timeline has begun."""

    def __init__(self, run: RunSoFar) -> None:
        self._run = run
        self._recoveries: dict[tuple[str, str], LiveRecovery] = {}
        """The ``after`` windows that have opened, by expectation and occurrence."""
        self._awaited_recoveries: list[LiveRecovery] = []
        """The windows that steps with ``after_recovery`` wait for."""
        self._awaits_turns_until = self._awaits_tie_until = -inf
        self._tied_since = inf

    def of(self, expectation: Expectation, now: float) -> list[tuple[str, LiveRecovery]]:
        """Return an expectation's windows that have opened, with their occurrences."""
        if expectation.standard:
            return self._open_standard(expectation, now)
        windows = self._run.opened_windows(expectation)
        return [(name, self._recovery(expectation, name, opens, began)) for name, opens, began in windows]

    @property
    def awaited(self) -> str:
        """What may yet turn a recovery into a violation; empty if nothing."""
        t = snapshot.t if (snapshot := self._run.history.snapshot) else inf
        if t <= self._awaits_turns_until:
            return "a validator has yet to propose"
        return "two blocks compete for one height" if t <= self._awaits_tie_until else ""

    def any_is_undecided(self, t: float) -> bool:
        """Return whether an explicit recovery needs more blocks, or may be failing again."""
        return any(one.is_undecided(t) for one in self._recoveries.values() if not one.expectation.standard)

    def follow_recovery(self, expectation: Expectation, began_s: float, ended_s: float) -> LiveRecovery:
        """Start tracking the recovery that a step with ``after_recovery`` waits for; return the tracker.

        The ``after`` expectation defines the recovery. The faults lasted from ``began_s`` to ``ended_s``, in
        seconds from the timeline's start. Tracking begins with the next sample.
        """
        timeline_start = self._run.history.zero or 0.0
        fault_began_at, opens = timeline_start + began_s, timeline_start + ended_s
        times = self._run.times(expectation, fault_began_at, opens)
        recovery = LiveRecovery(expectation, times, fault_began_at, late_s=0.0)
        self._awaited_recoveries.append(recovery)
        return recovery

    def standard_recovery(self, now: float) -> RecoveryStatus:
        """Return whether the network has recovered at ``now`` (run clock); it has without standard checks."""
        expectation = next((one for one in self._run.scenario.expect if one.name == RECOVERY), None)
        groups = self.groups(now) if expectation else []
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
        if self._run.history.memory.sample_s > 2 * EDGE_S and not is_closed:
            has_recovered &= now > recovery.recovered_at + EDGE_S
        unmet = "" if recovery.last.answer is Answer.HELD else recovery.last.reason
        if has_recovered and self.awaited:
            return RecoveryStatus(False, True, unmet=self.awaited)
        shows_by = recovery.deadline + self._run.history.hold_s()
        return RecoveryStatus(has_recovered, True, is_closed and not has_recovered, unmet, shows_by)

    def _has_outlasted_hold(self, recovery: LiveRecovery) -> bool:
        """A halt shows only after the stall time, so it takes a later block to rule out one in the hold."""
        start, snapshot = recovery.state.start, self._run.history.snapshot
        if not recovery.has_recovered or start is None or snapshot is None:
            return False
        must_grow = any(one.predicate.required_rise() for one in conditions(recovery.expectation))
        return not must_grow or last_rise(self._run.timeline_view(snapshot)) >= start + RECOVERY_HOLD_S

    def awaits_own_recovery(self, now: float) -> bool:
        """Return whether an explicit ``after`` of a single step is still open, and has not been met."""
        return any(
            not (one.has_recovered or one.is_closed(now))
            for one in self._recoveries.values()
            if one.expectation.of != "faults"
        )

    def groups(self, now: float) -> list[FaultGroup]:
        """Return the groups of the faults that have begun. One that is not over ends at inf."""
        begun = (one for one in self._run.history.occurrences.values() if one.start <= now)
        groups = fault_groups(
            (one, in_effect_at(one) if one.permanent else self._run.ended_at(one)) for one in begun
        )
        if groups and groups[-1].end < inf:  # the verdict's window opens when the nodes run again
            last, restarts = groups[-1], self._run.history.memory.restarts
            targets = {node for fault in last.faults for node in fault.targets}
            starts = (
                min((t for t in restarts.get(node, ()) if t > last.end), default=-inf) for node in targets
            )
            last.end = max([last.end, *(t for t in starts if t < last.end + BACK_OFF_S)])
            if now < last.end + BACK_OFF_S and any(self._is_being_replaced(node, now) for node in targets):
                last.end = inf
        return groups

    def _is_being_replaced(self, node: str, now: float) -> bool:
        memory = self._run.history.memory
        starts = memory.states.starts(node)[-1:] if memory.processes.awaits_start(node, now) else ()
        return any(start.interrupted == inf and start.began > now - LATER_S for start in starts)

    def _standard_tracker(self, expectation: Expectation, groups: list[FaultGroup]) -> LiveRecovery | None:
        group = groups[-1]
        key = expectation.name, group.last.name
        if key not in self._recoveries or abs(self._recoveries[key].opens - group.end) > LATER_S:
            owed = owed_recovery(expectation, groups, self._run.history.quorums, self._run.scenario.network)
            if owed is None:
                return None
            owed = replace(owed, hold=Duration(RECOVERY_HOLD_S + LATER_S / 2))
            self._recoveries[key] = self._recovery(owed, "", group.end, group.start)
        return self._recoveries[key]

    def _open_standard(self, expectation: Expectation, now: float) -> list[tuple[str, LiveRecovery]]:
        groups = self.groups(now)
        recovery = self._standard_tracker(expectation, groups) if groups and groups[-1].end <= now else None
        return [(groups[-1].last.name, recovery)] if recovery else []

    def feed(self, snapshot: Snapshot) -> None:
        """Evaluate the open windows on a sample."""
        if self._run.scenario.derived.turns:
            self._follow_turns(snapshot.t)
        for expectation in self._run.scenario.expect:
            if expectation.phase == "after":
                self._update_recovery_windows(expectation, snapshot.t)
        self._awaited_recoveries = [
            followed for followed in self._awaited_recoveries if not followed.is_closed(snapshot.t)
        ]
        for recovery in self._awaited_recoveries:
            if recovery.wants(snapshot.t):  # this sample can change the result
                self._feed(recovery, snapshot.t, "", OtherFaults())

    def _follow_turns(self, t: float) -> None:
        steps = {fault.step for group in self.groups(t)[-1:] for fault in group.faults}
        finding = self._run.standard_invariant("proposes", steps)
        if finding.failing_period:  # the verdict may need a few more samples than this for a violation
            self._awaits_turns_until = t + 2 * LATER_S
        elif finding.confirmed:
            self._awaits_turns_until = -inf

    def _follow_tie(self, recovery: LiveRecovery, t: float) -> None:
        """Every lasting fork begins as a tie, and must then outlast the resolution to be a violation."""
        checks = (one for one in conditions(recovery.expectation) if one.predicate.name == "agree")
        findings = (
            self._run.evaluate(one, "after", recovery.opens, recovery.fault_began_at) for one in checks
        )
        if any(one.answer is Answer.HELD and one.causes for one in findings):
            self._tied_since = min(self._tied_since, t)
            until = min(t, self._tied_since + recovery.deadline - recovery.opens)
            self._awaits_tie_until = until + 2 * resolution_s(self._run.history.memory.sample_s) + LATER_S
        elif t > self._awaits_tie_until:
            self._tied_since = inf

    def _update_recovery_windows(self, expectation: Expectation, t: float) -> None:
        occurrences = self._run.history.occurrences
        if expectation.standard:
            for name, recovery in self._open_standard(expectation, t):
                if recovery.wants(t):
                    self._feed(recovery, t, name, OtherFaults())
                if self._run.history.memory.random_facts:
                    self._follow_tie(recovery, t)
            return
        for fault_name, opens, fault_began_at in self._run.opened_windows(expectation):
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
        times = self._run.times(expectation, fault_began_at, opens)
        # The final verdict may date the fault's end a little later, so extend the deadline by ``LATER_S``.
        return LiveRecovery(expectation, times, fault_began_at, late_s=LATER_S)

    def _feed(self, recovery: LiveRecovery, t: float, occurrence: str, others: OtherFaults) -> None:
        expression = recovery.expectation.that
        finding = self._run.evaluate(
            expression,
            "after",
            since=recovery.opens,
            fault_began_at=recovery.fault_began_at,
            occurrence=occurrence,
            deadline=recovery.deadline,
        )
        recovery.feed(t, finding, self._run.history.memory.sample_s, others)

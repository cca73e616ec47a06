"""Whether a network is healthy, and known well enough, for its first fault."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from math import inf

from runner.evidence.decision.observations import no_response
from runner.evidence.decision.standstill import Standstill, standstill
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.logic import applicable, conjunction
from runner.evidence.findings.share import grouped
from runner.evidence.observed.snapshot import Snapshot
from runner.judge.judge import view_of
from runner.judge.live.live_recovery import NOTHING_SEEN, SLACK_S
from runner.judge.live.run_so_far import RunSoFar
from runner.judge.signals.expressions import (
    expressions,
    facts_needing_interval,
    predicates,
)
from runner.judge.standard.derivation import Derivation, last_rise
from runner.judge.standard.obstacles import check_name, waive_line
from runner.judge.standard.roles import Roles
from runner.judge.verdict.remedies import fitted
from runner.predicates.service.workload_coverage import CHECK_CHAIN
from runner.records.standard_checks import Derived, NotChecked
from runner.scenario.checks.standard_checks import STEADY, bind
from runner.scenario.checks.waivers import conditions
from runner.scenario.checks.windows import BEFORE_WITHIN_S, within_and_hold
from runner.scenario.model import Expectation

CHECK_NODES = "check the nodes' logs and 'seatrial probe'; if they only start slowly, raise 'recovery'"


@dataclass(frozen=True)
class SteadyStatus:
    """The status of the steady state: reached, failed or pending, with the reason.

    ``learnt`` holds the learned values for the ``steady`` event.
    """

    reached: bool
    failed: bool = False
    reason: str = ""
    learnt: Mapping[str, float] = field(default_factory=dict)
    standstill: Standstill | None = None
    remedy: str = ""
    was_never_met: bool = False


@dataclass
class _Streak:
    """Tracker of the time since which a condition has held continuously."""

    since: float | None = None
    last: Finding = NOTHING_SEEN
    broken_at: float = -inf
    unmet: Finding = NOTHING_SEEN
    was_met: bool = False

    def feed(self, t: float, finding: Finding) -> None:
        """Record a result. Anything but held ends the streak."""
        self.last = finding
        if finding.answer is not Answer.HELD:
            self.since, self.broken_at, self.unmet = None, t, finding
        elif self.since is None:
            self.since, self.was_met = t, True


class SteadyState:
    """Follows the samples before the timeline begins."""

    def __init__(self, run: RunSoFar, *, derives: bool) -> None:
        self._run = run
        self._derivation = Derivation(run.scenario) if derives and run.scenario.standard else None
        self._roles = Roles(run.scenario) if self._derivation else None
        self._derived = Derived()
        self._confirmed_at = -inf
        """When all expectations last held. Seatrial may go on measuring, so the deadline restarts then."""
        self._unmet_checks: list[NotChecked] = []
        self.streaks: defaultdict[str, _Streak] = defaultdict(_Streak)

    def feed(self, snapshot: Snapshot) -> None:
        """Adapt the standard checks to a sample, and evaluate the ``before`` expectations on it."""
        self._derive(snapshot)
        self._evaluate_before(snapshot)

    def learnt(self) -> dict[str, float]:
        """Return the learned hold time and, if known, the block interval, in seconds.

        The hold time is the default for how long a condition must stay met to count as recovered.
        """
        learned = {"hold_s": round(self._run.history.hold_s(), 3)}
        interval = self._run.history.interval_s()
        return learned if interval is None else {**learned, "interval_s": round(interval, 3)}

    @property
    def all_respond(self) -> bool:
        """Whether every node that should be running responds."""
        return self._run.history.snapshot is not None and self._all_respond().reached

    @property
    def awaits_connections(self) -> bool:
        """Whether it is too early to tell if the nodes keep connections."""
        return self._derivation is not None and self._derivation.awaits_connections

    def status(self, now: float) -> SteadyStatus:
        """Check whether all ``before`` expectations have held long enough at ``now`` (run clock)."""
        if self._run.history.snapshot is None:
            return SteadyStatus(False, reason="nothing was observed yet")
        expectations = [
            expectation for expectation in self._run.scenario.expect if expectation.phase == "before"
        ]
        if not expectations:
            return self._steady_by_responses(now)
        pending_reasons = []
        for expectation in expectations:
            status = self._streak_status(expectation, self._run.history.snapshot.t, now)
            if status.failed:
                return status
            if not status.reached:
                pending_reasons.append(status.reason)
        if pending_reasons:
            return SteadyStatus(False, reason="; ".join(dict.fromkeys(pending_reasons)))
        if self._derivation:
            self._confirmed_at = now
        # All have held. Allow up to the longest ``within`` for learning the block interval.
        limits = (within_and_hold(expectation, self._run.units) for expectation in expectations)
        allowance_s = max(within for within, _ in limits)
        still_learning = self._await_intervals(now, allowance_s)
        if still_learning is not None:
            return still_learning
        if self._derivation and self._derivation.awaited:
            return SteadyStatus(False, reason=self._derivation.awaited)
        if self._roles and self._roles.awaits_turns:
            return SteadyStatus(False, reason="learning which validators propose")
        return SteadyStatus(reached=True, learnt=self.learnt())

    def _streak_status(self, expectation: Expectation, sampled_at: float, now: float) -> SteadyStatus:
        """Check whether one ``before`` expectation has held long enough, as of the sample at ``sampled_at``.

        It must hold without interruption for its ``hold`` time. It fails if that streak has not begun
        ``within`` its time limit, which counts from the first sample.
        """
        streak = self.streaks[expectation.name]
        within_s, hold_s = within_and_hold(expectation, self._run.units, self._run.history.hold_s())
        # The verdict examines the whole hold, so the slack must not admit the sample before the streak.
        is_clear = sampled_at - streak.broken_at > hold_s + SLACK_S / 10
        if streak.since is not None and sampled_at - streak.since >= hold_s - SLACK_S and is_clear:
            return SteadyStatus(reached=True)
        deadline = max(self._run.history.first_sample or now, self._confirmed_at) + within_s
        if now > deadline and (streak.since is None or streak.since > deadline):
            failure = self._failure(expectation, streak.unmet, within_s)
            return replace(failure, was_never_met=not streak.was_met)
        if streak.since is None:
            return SteadyStatus(reached=False, reason=streak.last.reason)
        reason = f"{expectation.name} has held for {sampled_at - streak.since:.1f} s of {hold_s:g} s"
        return SteadyStatus(reached=False, reason=reason)

    def _failure(self, expectation: Expectation, unmet: Finding, within_s: float) -> SteadyStatus:
        halt = self._standstill() if self._run.scenario.workload else None
        seen = f"not met within {within_s:g} s: {f'{halt}; ' if halt else ''}{unmet.reason}"
        checks = self._unmet_checks if expectation.standard else []
        remedy = CHECK_CHAIN if halt else fitted(unmet.remedy, expectation, self._run.scenario)
        if any(one.check == "up" for one in checks):
            remedy = CHECK_NODES
        elif checks and not remedy:
            remedy = f"if that is normal, add this to the network file: {waive_line(checks)}"
        name = " and ".join(map(check_name, checks)) or expectation.name
        return SteadyStatus(False, failed=True, reason=f"{name}: {seen}", standstill=halt, remedy=remedy)

    def _standstill(self) -> Standstill | None:
        """Without a block interval, ``progress`` is only unknown, so a failing workload would hide it."""
        snapshot = self._run.history.snapshot
        return standstill(self._run.timeline_view(snapshot)) if snapshot else None

    def _steady_by_responses(self, now: float) -> SteadyStatus:
        """Check the steady state of a scenario without ``before`` expectations: all nodes must respond."""
        status = self._all_respond()
        if status.reached:
            # The steady state may still have to wait until the block interval has been learned.
            still_learning = self._await_intervals(now, allowance_s=BEFORE_WITHIN_S)
            return status if still_learning is None else still_learning
        deadline = (self._run.history.first_sample or now) + BEFORE_WITHIN_S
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
        since = self._run.history.first_sample or now
        if self._derivation and self._run.history.snapshot:  # a chain that grows is worth waiting for
            since = max(since, last_rise(self._run.timeline_view(self._run.history.snapshot)))
        if now > since + allowance_s or now > (self._run.history.first_sample or now) + 10 * allowance_s:
            return None
        memory = self._run.history.memory
        # Each layer has its own intervals. A network without layers has a single history.
        histories = memory.by_layer.values() or (memory,)
        unlearned = []
        checks = list(predicates(*expressions(self._run.scenario)))
        for fact in facts_needing_interval(self._run.scenario):
            for_s = max(
                (one.baseline_s() for one in checks if one.fact_to_pace(throughout=False) == fact),
                default=0.0,
            )
            for history in histories:
                estimators = history.interval_estimators
                if fact in estimators and not estimators[fact].is_settled(now, for_s):
                    unlearned.append(fact)
        if not unlearned:
            return None
        return SteadyStatus(
            False, reason=f"learning how often {unlearned[0]} rises (declare 'interval' to skip)"
        )

    def _all_respond(self) -> SteadyStatus:
        """Return a status that is reached unless a node that is not down failed to respond."""
        snapshot = self._run.history.snapshot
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
        if self._derivation is None or self._roles is None:
            return
        first_sample_at = self._run.history.first_sample or snapshot.t
        view = view_of(
            self._run.history,
            snapshot,
            phase="before",
            since=first_sample_at,
            begun=first_sample_at,
            units=self._run.units,
        )
        derived = self._derivation.update(view, all_respond=self.all_respond)
        if replace(derived, pause_s=0.0) != replace(self._derived, pause_s=0.0):
            streak = self.streaks[STEADY]
            self.streaks[STEADY] = _Streak(unmet=streak.unmet, was_met=streak.was_met)
        self._derived, derived = derived, self._roles.added_to(derived, view)
        if derived != self._run.scenario.derived:
            self._run.scenario = bind(self._run.scenario, derived)

    def _evaluate_before(self, snapshot: Snapshot) -> None:
        since = self._run.history.first_sample or snapshot.t
        evaluate = partial(self._run.evaluate, phase="before", since=since, fault_began_at=since)
        for expectation in (one for one in self._run.scenario.expect if one.phase == "before"):
            parts = conditions(expectation) if expectation.standard else []
            findings = [evaluate(part) for part in parts]
            joint = conjunction(applicable(findings)) if parts else evaluate(expectation.that)
            self.streaks[expectation.name].feed(snapshot.t, joint)
            if parts and joint.answer is not Answer.HELD:
                worst = (
                    NotChecked(part.predicate.name, "", fact=vars(part.predicate).get("fact", ""))
                    for part, own in zip(parts, findings, strict=True)
                    if (own.answer, own.neutral) == (joint.answer, joint.neutral)
                )
                self._unmet_checks = list(dict.fromkeys(worst))

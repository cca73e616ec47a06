"""Decides whether a run can end early because its verdict is certain."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Literal

from runner.engine.end_time import closes_at
from runner.evidence.findings.finding import Answer
from runner.judge.judge import judge
from runner.judge.live.early_result import is_proved
from runner.judge.live.live_judge import LiveJudge
from runner.judge.live.statuses import ExpectationStatus
from runner.judge.verdict.outcome import UNVERIFIED
from runner.plan.model import Plan
from runner.records.seriousness import LIVENESS, failure_rank
from runner.records.verdict import FaultVerdict, Verdict
from runner.scenario.checks.predicates import relative_bounds
from runner.scenario.model import Scenario
from runner.state.occurrences import Event

EarlyEndMode = Literal["", "violated", "decided", "unsafe"]
"""``violated``: end at a definitive violation. ``decided``: also end once only ``always`` remains.
``unsafe``: like ``decided``, but go on after a liveness failure, which must not hide a lost write.
"""
EVERY_S = 1.0
MAX_INTERVAL_S = 8.0
MAX_INTERVAL_SHARE = 0.05
"""In a long run, the interval may grow to this fraction of the time so far."""
AFTER_S = 2.0
"""Time allowed after the last fault for verifying its heal."""
EVIDENCE_S = 4.0
"""Time after a fault's end in which evidence of its effect may still arrive."""
HEAL_EVIDENCE_S = 10.0
"""Time after the last fault in which evidence of a heal may still arrive."""
UNREPORTED_S = 1.0
"""A host stall is reported this much later, so a liveness failure that is more recent is not certain."""


class EarlyEnd:
    """Checks every second whether the verdict is certain, backing off after false alarms."""

    def __init__(
        self,
        early: EarlyEndMode,
        scenario: Scenario,
        watch: LiveJudge,
        catch_up: Callable[[], bool] = lambda: True,
    ) -> None:
        """``catch_up`` journals what has arrived, and returns whether that is ready to be judged."""
        self._catch_up = catch_up
        self._mode: EarlyEndMode = "" if scenario.duration else early
        self._scenario, self._watch = scenario, watch
        self._next_check_at = 0.0
        self._every_s = EVERY_S
        self._outlasts_violation = False

    def check(
        self, plan: Plan, now: float, at: float, events: Iterable[Event], *, awaits_period: bool = False
    ) -> EarlyEndMode:
        """Return why the run can end now, or "" if it must continue.

        ``violated`` means that an expectation has definitely failed. ``decided`` means that all faults and
        recoveries are over, and that the verdict is certain.

        Judging the whole journal (``events``) is slow, so it is done only if the live statuses suggest one of
        these outcomes. ``now`` is the current time on the run clock, and ``at`` the same time on the
        timeline. With ``awaits_period``, a ``measure`` or ``watch`` goes on, so only a violation ends it.
        """
        if not self._mode or now < self._next_check_at:
            return ""
        self._next_check_at = now + self._every_s
        live_statuses = self._watch.pending(now)
        live_violations = [] if self._outlasts_violation else _possibly_final_violations(live_statuses)
        # Without expectations, ``closes_at`` gives a time just after the last fault's end.
        faults_end_s = closes_at(plan, ())
        if faults_end_s is not None:
            faults_end_s = max(faults_end_s, self._watch.stops_end(now) - (now - at))
        are_windows_finished = self._are_recovery_windows_finished(live_statuses)
        are_faults_over = (
            self._mode != "violated" and faults_end_s is not None and at > faults_end_s + AFTER_S
        )
        seems_decided = are_windows_finished and are_faults_over and not awaits_period
        if not (live_violations or seems_decided) or not self._catch_up():
            return ""

        # A very recent violation is not certain: a host stall that explains it may be yet to be reported.
        uncertain_s = UNREPORTED_S if live_violations else 0.0
        # The full judge may disagree with the live statuses, because it shifts windows for late restarts.
        verdict = judge(self._scenario, events, unreported_s=uncertain_s, stages=False)
        # The recovery window of an unfinished rolling step will open again, after its last batch.
        occurrences = plan.occurrences if faults_end_s is None else ()
        unfinished = {name for one in occurrences if one.pending for name in (one.name, "faults")}
        violated = [result for result in verdict.expectations if result.verdict == "violated"]
        if any(result.phase != "after" or result.of not in unfinished for result in violated):
            is_unsafe = any(failure_rank(result.causes) < LIVENESS for result in violated)
            if self._mode != "unsafe" or (is_unsafe and not seems_decided):
                return "violated"
            self._outlasts_violation, live_violations = True, []
        # A live violation of an ``always`` expectation may still be confirmed later, so keep running.
        may_fail = any(status.phase == "always" for status in live_violations)
        since_faults_s = at - (faults_end_s or 0.0)
        if seems_decided and not may_fail and _is_certain(verdict, at, since_faults_s):
            return "decided"
        # Judging a large network is slow, and takes longer as the run goes on.
        self._every_s = min(2 * self._every_s, max(MAX_INTERVAL_S, MAX_INTERVAL_SHARE * at))
        return ""

    def spares_final_reads(self, now: float, events: Iterable[Event]) -> bool:
        """Return whether a run that ends at its first violation has one, so that no read-back can matter."""
        if self._mode != "violated" or all(
            one.answer is not Answer.VIOLATED for one in self._watch.pending(now)
        ):
            return False
        return judge(self._scenario, events, unreported_s=UNREPORTED_S, stages=False).verdict == "violated"

    def _are_recovery_windows_finished(self, pending: Sequence[ExpectationStatus]) -> bool:
        """Return whether every ``after`` expectation has a window, and all of those have held or closed."""
        windows = [status for status in pending if status.phase == "after"]
        expected = {expectation.name for expectation in self._scenario.expect if expectation.phase == "after"}
        are_all_opened = expected <= {status.name for status in windows}
        # A leak meets a relative bound at first, so only the whole window can show it.
        awaited = {
            expectation.name for expectation in self._scenario.expect if relative_bounds(expectation.that)
        }
        if any(status.name in awaited and status.left_s for status in windows):
            return False
        return are_all_opened and all(status.state in ("held", "closed") for status in windows)


def _possibly_final_violations(statuses: Sequence[ExpectationStatus]) -> list[ExpectationStatus]:
    """Return the violations that can be final: of an ``always`` expectation, or in a closed window."""
    return [
        status
        for status in statuses
        if status.answer is Answer.VIOLATED and (status.phase == "always" or status.state == "closed")
    ]


def _is_certain(verdict: Verdict, timeline_s: float, since_faults_s: float) -> bool:
    """Return whether the verdict is final, so that running for longer cannot change it.

    It is final once the network has recovered, and no more evidence about the faults is expected.
    ``timeline_s`` is the current time on the timeline, and ``since_faults_s`` the time since the last fault
    ended.
    """
    recovery_expectations = (
        expectation for expectation in verdict.expectations if expectation.phase == "after"
    )
    # Each recovery must have held, or be unknown only because its fault is unverified.
    if not all(
        expectation.verdict == "held" or expectation.remedy == UNVERIFIED
        for expectation in recovery_expectations
    ):
        return False
    unverified = [fault for fault in verdict.faults if not is_proved(fault)]
    no_effect_seen = [fault for fault in unverified if not fault.effective]
    # A fault that was still active after its heal may yet be seen to end.
    if any(fault.healed is False for fault in verdict.faults):
        return False
    # The effect of a recent fault may still be reported.
    if not all(_is_past(fault, timeline_s) for fault in no_effect_seen):
        return False
    if not unverified:
        return True
    if no_effect_seen:
        return True  # that fault stays unverified, whatever other evidence arrives
    # Only the evidence of heals is missing, so wait a limited time for it.
    return since_faults_s > HEAL_EVIDENCE_S


def _is_past(fault: FaultVerdict, timeline_s: float) -> bool:
    """Return whether no more evidence of a fault's effect can arrive."""
    return all(
        interval.ended_s is not None and interval.ended_s + EVIDENCE_S < timeline_s
        for interval in fault.intervals
    )

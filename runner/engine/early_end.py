"""Decides whether a run can end early because its verdict is certain."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Literal

from runner.engine.end_time import closes_at
from runner.judge.early_result import is_proved
from runner.judge.judge import judge
from runner.judge.live import ExpectationStatus, LiveJudge
from runner.judge.outcome import UNVERIFIED
from runner.judge.state.occurrences import Event
from runner.plan.model import Plan
from runner.predicates.predicate import Answer
from runner.records.verdict import FaultVerdict, Verdict
from runner.scenario.model import Scenario

EarlyEndMode = Literal["", "violated", "decided"]
"""``violated``: end at a definitive violation. ``decided``: also end once only ``always`` remains."""
EVERY_S = 1.0
MAX_INTERVAL_S = 8.0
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

    def __init__(self, early: EarlyEndMode, scenario: Scenario, watch: LiveJudge) -> None:
        self._mode, self._scenario, self._watch = early, scenario, watch
        self._next_check_at = 0.0
        self._every_s = EVERY_S

    def check(self, plan: Plan, now: float, at: float, events: Iterable[Event]) -> EarlyEndMode:
        """Return ``violated`` or ``decided`` if the run can end now for that reason, or "" to continue.

        The live statuses serve as a cheap filter, and the full judge then confirms the result. ``now`` is on
        the run clock and ``at`` on the timeline; ``events`` is the journal so far.
        """
        if not self._mode or now < self._next_check_at:
            return ""
        self._next_check_at = now + self._every_s
        pending = self._watch.pending(now)
        violated = _possibly_final_violations(pending)
        # Without expectations, ``closes_at`` gives a time just after the last fault's end.
        faults_end_s = closes_at(plan, ())
        are_windows_finished = self._are_recovery_windows_finished(pending)
        # Only the mode ``decided`` may end a run that has no violation.
        are_faults_over = self._mode == "decided" and faults_end_s is not None and at > faults_end_s + AFTER_S
        seems_decided = are_windows_finished and are_faults_over
        if not (violated or seems_decided):
            return ""
        # Confirm with the full judge: unlike the live watch, it shifts windows for late restarts. A violation
        # in the last ``UNREPORTED_S`` is not certain, because a host stall may still explain it.
        verdict = judge(self._scenario, events, unreported_s=UNREPORTED_S if violated else 0.0, stages=False)
        if any(expectation.verdict == "violated" for expectation in verdict.expectations):
            return "violated"
        # The judge has not confirmed this live violation of an ``always`` expectation, but it still may.
        may_fail = any(status.phase == "always" for status in violated)
        since_faults_s = at - (faults_end_s or 0.0)
        if seems_decided and not may_fail and _is_certain(verdict, at, since_faults_s):
            return "decided"
        self._every_s = min(2 * self._every_s, MAX_INTERVAL_S)  # judging a large network is slow
        return ""

    def _are_recovery_windows_finished(self, pending: Sequence[ExpectationStatus]) -> bool:
        """Return whether every ``after`` expectation has a window, and all of those have held or closed."""
        windows = [status for status in pending if status.phase == "after"]
        expected = {expectation.name for expectation in self._scenario.expect if expectation.phase == "after"}
        are_all_opened = expected <= {status.name for status in windows}
        return are_all_opened and all(status.state in ("held", "closed") for status in windows)


def _possibly_final_violations(statuses: Sequence[ExpectationStatus]) -> list[ExpectationStatus]:
    """Return the violations that can be final: of an ``always`` expectation, or in a closed window."""
    return [
        status
        for status in statuses
        if status.answer is Answer.VIOLATED and (status.phase == "always" or status.state == "closed")
    ]


def _is_certain(verdict: Verdict, timeline_s: float, since_faults_s: float) -> bool:
    """Return whether waiting cannot change the verdict, ``since_faults_s`` after the last fault's end.

    ``timeline_s`` is the current time on the timeline.
    """
    recovery_expectations = (
        expectation for expectation in verdict.expectations if expectation.phase == "after"
    )
    # Each recovery must have held. One that is unknown only because a fault is unverified is just as final.
    if not all(
        expectation.verdict == "held" or expectation.remedy == UNVERIFIED
        for expectation in recovery_expectations
    ):
        return False
    unverified = [fault for fault in verdict.faults if not is_proved(fault)]
    no_effect = [fault for fault in unverified if not fault.effective]
    # A heal that is not complete, or the effect of a recent fault, may still be observed.
    if any(fault.healed is False for fault in verdict.faults):
        return False
    if not all(_is_past(fault, timeline_s) for fault in no_effect):
        return False
    if not unverified:
        return True
    if no_effect:
        return True  # that fault stays unverified, whatever other evidence arrives
    # Only the evidence of heals is missing, so wait a limited time for it.
    return since_faults_s > HEAL_EVIDENCE_S


def _is_past(fault: FaultVerdict, timeline_s: float) -> bool:
    """Return whether no more evidence of a fault's effect can arrive."""
    return all(
        interval.ended_s is not None and interval.ended_s + EVIDENCE_S < timeline_s
        for interval in fault.intervals
    )

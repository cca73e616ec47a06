"""Delays a step with ``after_recovery`` until the network has recovered from the steps above it."""

from __future__ import annotations

from itertools import takewhile
from math import inf

from runner.evidence.findings.finding import Answer
from runner.judge.live.live_judge import LiveJudge
from runner.judge.live.live_recovery import LiveRecovery
from runner.judge.live.run_so_far import LATER_S
from runner.plan.model import Plan, PlannedOccurrence

LATE_WINDOW_S = 5.0
"""Observation after a missed deadline. The judge opens the window later if nodes are slow to restart."""


def earlier_faults(plan: Plan, step: str) -> tuple[float, float] | None:
    """Return the first start and last end of the steps listed before ``step``; None if not all known.

    A fault without an end counts with its start. Without such steps, both times are 0.
    """
    earlier_steps, occurrences = _before(plan, step)
    # The times are unknown while a step has occurrences yet to be scheduled (``open_steps``), a rolling fault
    # has batches left (``pending``), or an activity has yet to finish (``awaited``).
    if earlier_steps.intersection(plan.open_steps) or any(
        occurrence.pending or occurrence.awaited for occurrence in occurrences
    ):
        return None
    first_start_s = min((occurrence.start_s for occurrence in occurrences), default=0.0)
    return first_start_s, max(map(_end_s, occurrences), default=0.0)


def last_action_s(plan: Plan, step: str, watch: LiveJudge) -> float:
    """Return the time from which the steps listed before ``step`` only wait for their ends."""
    _, earlier = _before(plan, step)
    return max((min(_end_s(one), watch.idle_from_s(one.name)) for one in earlier), default=0.0)


def late_recovery(unmet: str) -> str:
    """Describe a missed standard recovery, with the check that is still ``unmet``, if there is one."""
    return "the network did not recover in time" + (f" ({unmet})" if unmet else "")


def _before(plan: Plan, step: str) -> tuple[set[str], list[PlannedOccurrence]]:
    steps = set(takewhile(lambda name: name != step, plan.steps))
    return steps, [occurrence for occurrence in plan.occurrences if occurrence.step in steps]


def _end_s(occurrence: PlannedOccurrence) -> float:
    return occurrence.start_s if occurrence.end_s is None else occurrence.end_s


class RecoveryWait:
    """Follows the standard recovery and the ``after: faults`` expectations, from the faults' last action."""

    def __init__(
        self,
        plan: Plan,
        watch: LiveJudge,
        began_s: float,
        ended_s: float,
        acted_s: float = inf,
        *,
        only_standard: bool = False,
    ) -> None:
        self._timeline_start = watch.history.zero or 0.0
        self.unmet = ""
        """Why a condition did not hold at the latest sample; empty if all did."""
        self._watch, self._began_s = watch, began_s
        self._expectations = () if only_standard else plan.scenario.explicit
        self._ended_s = ended_s
        self._recoveries = self._follow_from(ended_s)
        if acted_s < ended_s - LATER_S:
            self._recoveries += self._follow_from(acted_s)

    def _follow_from(self, opens_s: float) -> list[LiveRecovery]:
        return [
            self._watch.recoveries.follow_recovery(expectation, self._began_s, opens_s)
            for expectation in self._expectations
            if (expectation.phase, expectation.of) == ("after", "faults")
        ]

    def check(self, now: float) -> tuple[bool, str]:
        """Return whether the network has recovered, and the reason to give up waiting, if there is one.

        The result is ``(True, "")`` once all expectations have recovered, ``(False, reason)`` if one has
        missed its deadline, and ``(False, "")`` while the wait goes on. ``now`` is in timeline seconds. This
        also updates ``unmet``, the reason for the wait.
        """
        if now < self._ended_s:
            return False, ""
        zero = self._timeline_start
        stopped_s = self._watch.stops_end(zero + now, zero + self._began_s, zero + self._ended_s) - zero
        if stopped_s == inf:
            self.unmet = "a node is still stopping"
            return False, ""
        if stopped_s > self._ended_s + LATER_S:
            self._ended_s, self._recoveries = stopped_s, self._follow_from(stopped_s)
        waiting = [recovery for recovery in self._recoveries if not recovery.has_recovered]
        failing = [recovery for recovery in waiting if recovery.state.start is None]
        self.unmet = failing[0].last.reason if failing else ""
        for recovery in waiting:
            # Give up only ``LATE_WINDOW_S`` after the deadline, because slow restarts may postpone the
            # window.
            if not recovery.is_closed(self._timeline_start + now - LATE_WINDOW_S):
                continue
            if not recovery.state.has_lasted:
                why = "" if recovery.last.answer is Answer.HELD else f" ({recovery.last.reason})"
                return False, f"'{recovery.expectation.name}' was not met in time{why}"
            # The expectation was met in time. It was failing when its window closed, but too briefly to undo
            # that, so stop waiting for it.
            self._recoveries.remove(recovery)
        if waiting or not self._watch.scenario.standard:
            return not waiting, ""
        standard = self._watch.recoveries.standard_recovery(zero + now)
        self.unmet = standard.unmet
        if standard.is_missed:
            return False, late_recovery(standard.unmet)
        return standard.has_recovered and not self._watch.recoveries.awaits_own_recovery(zero + now), ""

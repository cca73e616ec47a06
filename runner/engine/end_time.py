"""Computes when a run can end: after its last window has closed and its last fault has ended. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from runner.plan.model import Plan, PlannedOccurrence
from runner.plan.windows import occurrence_windows
from runner.scenario.checks.windows import AFTER_LAST_S
from runner.scenario.model import Expectation

RESULT_GRACE_S = 2.0
"""Time allowed after an activity's timeout for its result to arrive."""


def closes_at(plan: Plan, expectations: Iterable[Expectation]) -> float | None:
    """Return the timeline time at which the run may end; None while a fault is unscheduled.

    A fault without an end (``for: rest``) lasts until all other windows close. An unfinished activity is
    awaited until its timeout. The standard recovery may extend the run, but does not wait for its deadline.
    """
    if plan.open_steps or any(occurrence.pending for occurrence in plan.occurrences):
        return None
    latest_s = max(map(_occurrence_end, plan.occurrences), default=0.0)
    for expectation in (one for one in expectations if not one.standard):
        for window in occurrence_windows(plan, expectation):
            latest_s = max(latest_s, window.opens_s, window.closes_s or 0.0)
    return latest_s + AFTER_LAST_S


def _occurrence_end(occurrence: PlannedOccurrence) -> float:
    """Return a fault occurrence's end time, or the deadline of an unfinished activity."""
    # ``beside`` marks an activity, and ``awaited`` an occurrence whose end is not known yet.
    if occurrence.awaited and occurrence.fault.beside:
        return occurrence.start_s + occurrence.fault.longest_wait_s() + RESULT_GRACE_S
    return occurrence.start_s if occurrence.end_s is None else occurrence.end_s


def judged_at(plan: Plan, expectations: Iterable[Expectation], others: Iterable[Expectation]) -> float | None:
    """Return the timeline time from which ``expectations`` can be judged, or None if it is not known yet.

    That is shortly after their last window has closed. If ``expectations`` is empty, only the faults are to
    be judged, which is possible shortly after the last one has ended.

    A window or fault without an end lasts until the run ends. That time depends on ``others``, the run's own
    expectations.
    """
    latest_s = 0.0
    closed_s = closes_at(plan, others)
    run_end_s = None if closed_s is None else max(closed_s, plan.scenario.duration_s)
    selected = tuple(expectations)
    if not selected:
        has_endless_fault = any(
            occurrence.permanent or any(span.end_s is None for span in occurrence.spans)
            for occurrence in plan.occurrences
        )
        return run_end_s if has_endless_fault else closes_at(plan, expectations=())
    for expectation in selected:
        windows = occurrence_windows(plan, expectation)
        # Its windows are not scheduled, so wait for the end of the run.
        if not windows and expectation.phase != "before":
            return run_end_s
        for window in windows:
            # A window without an end closes with the run. An empty window may close before it opens.
            closes_s = (
                run_end_s if window.closes_s is None else max(window.opens_s, window.closes_s) + AFTER_LAST_S
            )
            if closes_s is None:
                return None
            latest_s = max(latest_s, closes_s)
    return latest_s

"""Warnings about faults that no expectation covers, and scenarios without expectations.

A verdict only reflects the behaviour that expectations check.
"""

from __future__ import annotations

import math
from collections.abc import Iterator

from runner.plan.model import Plan
from runner.plan.windows import occurrence_windows
from runner.scenario.model import Expectation


def all_warnings(plan: Plan) -> list[str]:
    """Return the plan's own warnings, followed by warnings about missing expectations."""
    return [*plan.warnings, *_missing_expectations(plan)]


def _missing_expectations(plan: Plan) -> Iterator[str]:
    """Warn if there are no expectations, and about faults that start after the last window."""
    if not plan.scenario.expect:
        yield "the scenario has no expectations, so the run checks nothing: add them under 'expect'"
        return
    last_check_s = max(_last_window_end(plan, expectation) for expectation in plan.scenario.expect)
    # Activities, which run outside the agents (``beside``), get no warning.
    unchecked_steps = [
        occurrence.step
        for occurrence in plan.occurrences
        if occurrence.start_s >= last_check_s and not occurrence.fault.beside
    ]
    for step in dict.fromkeys(unchecked_steps):
        yield (
            f"{step}: no expectation applies during or after this fault, so its impact is not checked: add"
            f" one with 'after: {step}' or 'always'"
        )


def _last_window_end(plan: Plan, expectation: Expectation) -> float:
    """Return when an expectation's last window closes; it cannot check a fault that starts later.

    The result is +inf if the expectation may check any fault, however late, and -inf if it checks none.
    """
    # ``of`` is the step that the expectation refers to, or "faults" for all steps.
    if expectation.phase == "always" or expectation.of == "faults":
        # ``before: faults`` closes before any fault starts.
        return -math.inf if expectation.phase == "before" else math.inf
    if expectation.of in plan.open_steps:
        return math.inf  # the step may start at any later time
    if expectation.phase == "before":  # each window closes when an occurrence of the step starts
        return max(
            (occurrence.start_s for occurrence in plan.index.by_name(expectation.of)), default=-math.inf
        )
    ends = [window.closes_s for window in occurrence_windows(plan, expectation)]
    return max((math.inf if end is None else end for end in ends), default=math.inf)

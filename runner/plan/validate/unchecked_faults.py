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
    """Return when an expectation's last window closes. It cannot cover faults that start later.

    The result is infinite if the expectation may cover any fault, and -inf if it covers none.
    ``expectation.of`` is the step that it refers to, or ``faults`` for all steps.
    """
    if expectation.phase == "always" or expectation.of == "faults":
        return -math.inf if expectation.phase == "before" else math.inf
    if expectation.of in plan.open_steps:
        return math.inf  # the step may start at any later time
    if expectation.phase == "before":
        return max(
            (occurrence.start_s for occurrence in plan.index.by_name(expectation.of)), default=-math.inf
        )
    ends = [window.closes_s for window in occurrence_windows(plan, expectation)]
    return max((math.inf if end is None else end for end in ends), default=math.inf)

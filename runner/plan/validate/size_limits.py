"""Limits on how far a timeline expands."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from contextlib import suppress

from faults.fault import Undecided
from runner.plan import times
from runner.plan.model import PlanError, PlanProblem
from runner.scenario.model import Step

MAX_OCCURRENCES = 10_000
"""Steps times their repeats times their flaps."""
MAX_SPANS = 100_000
"""Intervals once rolls, onsets, gradual heals and churn are laid out too."""


def check_occurrences(steps: Sequence[Step], units: Mapping[str, float]) -> None:
    """Raise PlanError at the step that exceeds the limit on fault occurrences, without planning them."""
    total = 0
    for step in steps:
        total += (step.repeat.times if step.repeat else 1) * _flaps(step, units)
        if total > MAX_OCCURRENCES:
            remedy = "shorten 'for' or flap less often" if step.flap else "repeat less often"
            text = (
                f"the timeline reaches {total:,} faults here, and the limit is {MAX_OCCURRENCES:,}: {remedy}"
            )
            raise PlanError([PlanProblem(text, step.name, step.line)])


def check_spans(step: Step, total: int) -> None:
    """Raise PlanError if ``total``, the number of intervals planned so far, is over the limit."""
    if total > MAX_SPANS:
        text = f"the timeline exceeds the limit of {MAX_SPANS:,} fault intervals here: repeat less often"
        raise PlanError([PlanProblem(text, step.name, step.line)])


def _flaps(step: Step, units: Mapping[str, float]) -> int:
    """Return how many times a flapping step turns its fault on: its duration divided by its period.

    For example, a step that lasts 10 s and flaps every 3 s gives 4. Return 1 if the step does not flap, has
    no fixed duration, or has invalid times.
    """
    if step.flap is not None and step.lasting is not None and step.lasting != "rest":
        with suppress(times.TimeError, Undecided, ZeroDivisionError):  # the planner reports invalid times
            cycles = times.seconds(step.lasting, units) / times.seconds(step.flap.every, units)
            finite_cycles = min(1e18, cycles)  # ``ceil`` rejects infinity
            return math.ceil(round(finite_cycles, 6))  # so that 3.0000000001 gives 3 and not 4
    return 1

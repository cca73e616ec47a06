"""Estimated start times for displaying steps that are scheduled at run time. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import takewhile

from runner.plan import planner, times
from runner.plan.model import Plan, PlanError, PlannedOccurrence
from runner.plan.periods import expected_period_s
from runner.plan.render.worst_case import WORST_CASE_NOTE, worst_case_plan
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.scenario.model import Step

RECOVERY_S = RECOVERY_HOLD_S + 1
"""The assumed wait between two steps on a network that recovers at once."""


@dataclass(frozen=True)
class Estimate:
    """A plan in which open steps have assumed start times."""

    plan: Plan
    steps: frozenset[str]
    """The steps whose times are estimates."""
    assumptions: tuple[str, ...]
    rejected: Mapping[str, str]
    """Step → why the run would reject it at its estimated time."""

    @property
    def occurrences(self) -> tuple[PlannedOccurrence, ...]:
        """The fault occurrences whose times are estimates."""
        return tuple(occurrence for occurrence in self.plan.occurrences if occurrence.step in self.steps)

    def times(self) -> set[float]:
        """Return the estimated times at which faults begin or end."""
        spans = (span for occurrence in self.occurrences for span in occurrence.spans)
        return {at for span in spans for at in (span.start_s, span.end_s) if at is not None}


def estimate(plan: Plan) -> Estimate:
    """Give an assumed start time to each open step, so that the whole timeline can be displayed.

    An open step is scheduled only at run time, for example when a condition becomes true. These steps are
    scheduled here one by one, earliest first, except those whose targets depend on observations. The result
    also has the assumptions behind the times, and the steps that the planner rejects at those times.
    """
    # A step that waits for an activity gets its time by assuming that the activity runs until its timeout.
    # ``WORST_CASE_NOTE`` states that assumption, and is added whenever it changes the open steps.
    estimated = worst_case_plan(plan)
    tried = set(plan.next_draws)  # skip the open steps that have already had an occurrence
    assumptions = [WORST_CASE_NOTE] if estimated.open_steps != plan.open_steps else []
    rejected: dict[str, str] = {}
    # Scheduling one step can give others a start time, so look for candidates again each time.
    while start_by_step := _assumed_starts(estimated, skip=tried):
        name = min(start_by_step, key=start_by_step.__getitem__)
        tried.add(name)
        try:
            started = planner.activate(estimated, name, start_by_step[name])
        except PlanError as error:
            rejected[name] = str(error)
            continue
        if started.index.by_name(name):  # it has no occurrence yet if its targets depend on facts
            estimated = worst_case_plan(started)
            assumptions += _assumptions(estimated, name)
            if estimated.open_steps != started.open_steps:
                assumptions.append(WORST_CASE_NOTE)
    scheduled_before = {occurrence.step for occurrence in plan.occurrences}
    scheduled_now = frozenset(occurrence.step for occurrence in estimated.occurrences)
    return Estimate(estimated, scheduled_now - scheduled_before, tuple(dict.fromkeys(assumptions)), rejected)


def _assumed_starts(plan: Plan, skip: set[str]) -> dict[str, float]:
    """Return step → assumed start for the unscheduled steps that have one, except those in ``skip``."""
    return {
        name: start_s
        for name in plan.open_steps
        if name not in skip and (start_s := _start_s(plan, name)) is not None
    }


def _start_s(plan: Plan, name: str) -> float | None:
    """Return the assumed start of an unscheduled step; None while it depends on another such step.

    A step with ``after_recovery`` is assumed to wait for the end of the steps listed before it, and then for
    the longest ``within`` of the ``after: faults`` expectations, and for the period of the step above it.
    """
    # The step's earliest start, assuming that protocol time (such as epochs) begins at 0 s.
    opens_s = planner.opens_at(plan, name, genesis_s=0.0)
    if opens_s is None:
        return None
    if not plan.steps[name].after_recovery:
        return max(opens_s, 0.0)
    ended_s = _end_of_earlier_steps(plan, name)
    if ended_s is None:
        return None
    *_, above = None, *takewhile(lambda step: step.name != name, plan.steps.values())
    period_s = expected_period_s(above, plan.scenario.network.units) if above else 0.0
    return max(opens_s, ended_s + _longest_recovery_s(plan, plan.steps[name]) + period_s)


def _end_of_earlier_steps(plan: Plan, name: str) -> float | None:
    """Return when the steps listed before a step have all ended; None if any is not fully scheduled yet.

    A fault that has no end counts with its start.
    """
    earlier_steps = set(takewhile(lambda step: step != name, plan.steps))
    occurrences = [occurrence for occurrence in plan.occurrences if occurrence.step in earlier_steps]
    if earlier_steps.intersection(plan.open_steps) or any(occurrence.pending for occurrence in occurrences):
        return None
    return max(
        (occurrence.start_s if occurrence.end_s is None else occurrence.end_s for occurrence in occurrences),
        default=0.0,
    )


def _longest_recovery_s(plan: Plan, step: Step) -> float:
    """Return the longest ``within`` of the ``after: faults`` expectations, or a healthy network's wait."""
    if step.follows_recovery and plan.scenario.standard:
        return RECOVERY_S
    recoveries = (
        expectation
        for expectation in plan.scenario.expect
        if (expectation.phase, expectation.of) == ("after", "faults")
    )
    units = plan.scenario.network.units
    return max(
        (times.seconds(expectation.within, units) for expectation in recoveries if expectation.within),
        default=0.0,
    )


def _assumptions(plan: Plan, name: str) -> list[str]:
    """Return the assumptions on which a step's estimated start time rests."""
    step = plan.steps[name]
    candidates = {
        "protocol time is assumed to begin at 0s": step.at is not None and step.at.anchor in ("next", "nth"),
        "conditions are assumed to hold at once": step.when is not None,
        "recoveries are assumed to take until their deadline": step.after_recovery
        and not step.follows_recovery,
        "the network is assumed to recover at once": step.follows_recovery,
    }
    return [text for text, applies in candidates.items() if applies]

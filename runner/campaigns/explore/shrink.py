"""Shrinks a failing schedule: first to fewer steps, then to simpler ones. Pure.

Steps keep their start times as long as possible, because some networks fail only after running for a while.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import combinations

from runner.campaigns.explore.search_space import GeneratedStep, Schedule, from_start

FailureFinder = Callable[[Sequence[Schedule]], "Schedule | None"]
"""Runs schedules, in parallel if possible, and returns the first that breaks the network."""


def shrink_schedule(schedule: Schedule, breaks: FailureFinder) -> Schedule:
    """Return the smallest variant of a schedule that was seen to break the network."""
    for size in range(1, len(schedule)):
        found = breaks(list(combinations(schedule, size)))
        if found is not None:
            schedule = found
            break
    simple = from_start([replace(step, picks=(0,) * len(step.picks)) for step in schedule])
    found = breaks([simple]) if simple != schedule else None
    if found is not None:
        return found
    for number in range(len(schedule)):
        for choice in range(len(schedule[number].picks)):
            if schedule[number].picks[choice]:
                schedule = breaks([_simpler(schedule, number, choice)]) or schedule
    at_once = from_start(schedule)
    return (breaks([at_once]) if at_once != schedule else None) or schedule


def _simpler(schedule: Schedule, number: int, choice: int) -> Schedule:
    """Return the schedule with one choice of one step set to its first option."""

    def changed(step: GeneratedStep) -> GeneratedStep:
        return replace(step, picks=(*step.picks[:choice], 0, *step.picks[choice + 1 :]))

    return tuple(changed(step) if i == number else step for i, step in enumerate(schedule))

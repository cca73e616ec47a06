"""Shrinks a failing schedule: to fewer rounds, then to fewer steps, then to simpler ones. Pure.

Steps keep their start times as long as possible, because some networks fail only after running for a while.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from runner.campaigns.explore.search_space import (
    GeneratedStep,
    Schedule,
    from_start,
    in_rounds,
    is_aged,
    keeping,
    rounds_of,
)

MAX_SHRUNK_ROUNDS = 3
CHUNK = 4
"""A round with more steps loses this many at once, then half as many, before single steps are tried."""

Edit = Callable[[Schedule], Schedule]
FailureFinder = Callable[[Sequence[Schedule]], "Schedule | None"]
"""Runs schedules, in parallel if possible, and returns the first that breaks the network."""


def shrink_schedule(
    schedule: Schedule, breaks: FailureFinder, jobs: int = 1, *, each_choice: bool = True
) -> Schedule:
    """Return the smallest variant of a schedule that was seen to break the network.

    ``breaks`` runs variants, up to ``jobs`` at once. If the simplest values do not fail together,
    ``each_choice`` tries them one at a time, which is too slow for live trials.
    """
    schedule = _fewer_rounds(schedule, breaks)
    rounds = len(rounds_of(schedule))
    if rounds > MAX_SHRUNK_ROUNDS:
        return schedule
    if rounds == 1 and len(schedule) > CHUNK:  # it may be a long outage that fails by itself
        schedule = breaks([schedule[:1]]) or schedule
    for size in (CHUNK, CHUNK // 2, 1):
        if size == 1 or len(schedule) > CHUNK:
            chunks = [schedule[max(0, end - size) : end] for end in range(len(schedule), 0, -size)]
            removals = [partial(_without, removed=chunk) for chunk in chunks]
            schedule = _keep_failing_edits(removals, schedule, breaks, jobs)
    if is_aged(schedule):
        schedule = breaks([tuple(replace(step, aged=False) for step in schedule)]) or schedule
    if len(rounds_of(schedule)) > 1:
        return schedule
    # Option 0 of each choice is the simplest.
    simplest = from_start([replace(step, picks=(0,) * len(step.picks)) for step in schedule])
    failing = breaks([simplest]) if simplest != schedule else None
    return failing or (_simpler_choices(schedule, breaks, jobs) if each_choice else schedule)


def _simpler_choices(schedule: Schedule, breaks: FailureFinder, jobs: int) -> Schedule:
    choices = [
        (step_index, choice) for step_index, step in enumerate(schedule) for choice in range(len(step.picks))
    ]
    simplifications = [partial(_with_first_option, step_index=i, choice=choice) for i, choice in choices]
    schedule = _keep_failing_edits(simplifications, schedule, breaks, jobs)
    shifted_to_start = from_start(schedule)
    if shifted_to_start == schedule:
        return schedule
    return breaks([shifted_to_start]) or schedule


def _fewer_rounds(schedule: Schedule, breaks: FailureFinder) -> Schedule:
    """Remove rounds for as long as the schedule still fails.

    The last round is the likeliest cause, but a lost write may be noticed much later.
    """
    rounds = rounds_of(schedule)
    while len(rounds) > 1:
        half = len(rounds) // 2
        # A role, such as the leader, may select another node once the earlier rounds are gone. So also try
        # the last round without its roles, in case the failure depends on the node.
        last_without_roles = tuple(replace(step, role="") for step in rounds[-1])
        candidates = (rounds[-1:], [last_without_roles], rounds[-2:], rounds[half:], rounds[:half])
        shorter_schedules = [in_rounds(candidate) for candidate in candidates if len(candidate) < len(rounds)]
        failing = breaks(shorter_schedules)
        if failing is None:
            break
        schedule = failing
        rounds = rounds_of(schedule)
    return schedule


def _keep_failing_edits(
    edits: Sequence[Edit], schedule: Schedule, breaks: FailureFinder, jobs: int
) -> Schedule:
    """Try ``edits`` in batches of ``jobs``, and keep those after which the schedule still fails."""
    while True:
        # Drop the edits that would empty the schedule, or that no longer change it.
        edits = [edit for edit in edits if edit(schedule) not in ((), schedule)]
        if not edits:
            return schedule
        batch = edits[:jobs]
        schedule = breaks([edit(schedule) for edit in batch]) or schedule
        # An edit has been kept if applying it again changes nothing. The batch's other trials may then have
        # been cancelled, so their edits stay in the list. Otherwise the whole batch is discarded.
        was_edit_kept = any(edit(schedule) == schedule for edit in batch)
        if not was_edit_kept:
            edits = edits[jobs:]


def _without(schedule: Schedule, removed: Schedule) -> Schedule:
    """Return the schedule without some steps, whose victims may have changed since."""
    identities = {(step.tag, step.template, step.at_s) for step in removed}
    return keeping(schedule, lambda step: (step.tag, step.template, step.at_s) not in identities)


def _with_first_option(schedule: Schedule, step_index: int, choice: int) -> Schedule:
    """Return the schedule with one choice of one step set to its first option."""

    def changed(step: GeneratedStep) -> GeneratedStep:
        return replace(step, picks=(*step.picks[:choice], 0, *step.picks[choice + 1 :]))

    return tuple(changed(step) if i == step_index else step for i, step in enumerate(schedule))

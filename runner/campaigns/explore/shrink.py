"""Shrinks a failing schedule: to fewer rounds, then to fewer steps, then to simpler ones. Pure.

Steps keep their start times as long as possible, because some networks fail only after running for a while.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from itertools import combinations

from runner.campaigns.explore.search_space import GeneratedStep, Schedule, from_start, in_rounds, rounds_of

MAX_SHRUNK_ROUNDS = 3

Edit = Callable[[Schedule], Schedule]
FailureFinder = Callable[[Sequence[Schedule]], "Schedule | None"]
"""Runs schedules, in parallel if possible, and returns the first that breaks the network."""


def shrink_schedule(schedule: Schedule, breaks: FailureFinder, jobs: int = 1) -> Schedule:
    """Return the smallest variant of a schedule that was seen to break the network.

    A schedule may consist of several rounds: sub-schedules that run in turn on one network. First reduce the
    number of rounds, then the number of steps, and finally simplify the remaining steps.

    ``breaks`` runs variants, up to ``jobs`` at once, and returns the first that fails, or None.
    """
    schedule = _fewer_rounds(schedule, breaks)
    # If the failure needs several rounds, only try to remove single steps, and only from a few rounds.
    if len(rounds_of(schedule)) > 1:
        is_affordable = len(rounds_of(schedule)) <= MAX_SHRUNK_ROUNDS
        removals = [partial(_without, tag=step.tag) for step in schedule] if is_affordable else []
        return _keep_failing_edits(removals, schedule, breaks, jobs)
    # Find the smallest subset of the steps that fails.
    for size in range(1, len(schedule)):
        failing = breaks(list(combinations(schedule, size)))
        if failing is not None:
            schedule = failing
            break
    return _simpler_steps(schedule, breaks, jobs)


def _simpler_steps(schedule: Schedule, breaks: FailureFinder, jobs: int) -> Schedule:
    """Return the schedule with the simplest settings and the earliest start with which it was seen to fail.

    A step's ``picks`` has the index of the chosen option for each of its choices; option 0 is the simplest.
    ``breaks`` runs variants, up to ``jobs`` at once, and returns the first that fails, or None.
    """
    # Simplify all choices at once or, if that does not fail, one at a time.
    simplest = from_start([replace(step, picks=(0,) * len(step.picks)) for step in schedule])
    failing = breaks([simplest]) if simplest != schedule else None
    if failing is not None:
        return failing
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
    """Remove rounds from a failing schedule for as long as it still fails, and return the result.

    Rounds are sub-schedules that run in turn on one network. The last round is the likeliest cause, so it is
    tried alone first. A lost write may be noticed much later, so the last two rounds and each half are tried
    too. ``breaks`` runs the candidates and returns the first that fails, or None.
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
    """Try simplifying ``edits`` on a failing schedule, and keep those after which it still fails.

    Return the schedule with the kept edits applied. The edits are tried in batches of ``jobs``. ``breaks``
    runs the edited schedules of a batch, and returns the first that fails, or None.
    """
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


def _without(schedule: Schedule, tag: int) -> Schedule:
    """Return the schedule without the step that has this tag."""
    return tuple(step for step in schedule if step.tag != tag)


def _with_first_option(schedule: Schedule, step_index: int, choice: int) -> Schedule:
    """Return the schedule with one choice of one step set to its first option."""

    def changed(step: GeneratedStep) -> GeneratedStep:
        return replace(step, picks=(*step.picks[:choice], 0, *step.picks[choice + 1 :]))

    return tuple(changed(step) if i == step_index else step for i, step in enumerate(schedule))

"""Determines a gate's remaining trials and their order. Pure.

Inconclusive trials are retried within the rules' limit. Series are interleaved, so that each gets early
results; control trials come first.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from runner.campaigns.gate.tally import Tally
from runner.campaigns.model import Gate, GateTrial, Result

MAX_INCONCLUSIVE_ATTEMPTS = 3
"""A series is abandoned after this many inconclusive trials without a conclusive one."""


def remaining_trials(
    gate: Gate,
    tallies: Sequence[Tally],
    results: Sequence[Result],
    running: Collection[GateTrial] = (),
    *,
    whole: bool = False,
) -> list[GateTrial]:
    """Return the trials that the gate still has to start, in the order in which to start them.

    Each series needs a number of control trials and of trials with faults. Its finished trials (``results``)
    and those that are ``running`` are subtracted. Control trials come first, and the series take turns.

    A series that has already passed may stop early. With ``whole``, it still gets its remaining trials.
    """
    inconclusive_count = sum(result.uses_allowance for result in results)
    replaces_inconclusive = inconclusive_count <= gate.rules.allowed_inconclusive(gate.trials())
    # An entry is (sort key, position of the series in the gate, trial).
    ordered: list[tuple[float, int, GateTrial]] = []
    for position, tally in enumerate(tallies):
        name = tally.series.name
        series_results = [
            one for one in results if one.trial.series == name and not (one.unhealthy or one.starved)
        ]
        if _is_abandoned(series_results):
            continue
        required_with_faults = _required_with_faults(gate, tally, whole=whole)
        for is_control, required in ((True, gate.undisturbed), (False, required_with_faults)):
            tried = [result for result in series_results if result.trial.undisturbed == is_control]
            # Inconclusive trials are repeated, as long as their number is within the gate's limit.
            done = sum(result.counts for result in tried) if replaces_inconclusive else len(tried)
            running_numbers = _trial_numbers(running, name, is_control)
            used_numbers = _trial_numbers((result.trial for result in results), name, is_control)
            next_number = max(running_numbers | used_numbers, default=0) + 1
            # There is one sort key for each trial that has yet to start.
            started = done + len(running_numbers)
            sort_keys = _sort_keys(started, required, is_control=is_control)
            for number, sort_key in enumerate(sort_keys, start=next_number):
                ordered.append((sort_key, position, gate.trial(tally.series, number, is_control)))
    return [trial for _, _, trial in sorted(ordered)]


def _is_abandoned(series_results: Sequence[Result]) -> bool:
    """Return whether a series has used up its attempts without a single conclusive result."""
    has_conclusive_trial = any(result.counts for result in series_results)
    return len(series_results) >= MAX_INCONCLUSIVE_ATTEMPTS and not has_conclusive_trial


def _required_with_faults(gate: Gate, tally: Tally, *, whole: bool) -> int:
    """Return how many trials with faults the series in ``tally`` needs in total, or 0 if it needs no more.

    A series that has passed needs no more, unless ``whole`` is set or the gate's rule ``never`` or ``slower``
    uses further trials.
    """
    can_stop_early = tally.passes and gate.rules.depends_only_on_counts and not whole
    return 0 if can_stop_early else tally.wanted


def _sort_keys(started: int, required: int, *, is_control: bool) -> Iterator[float]:
    """Yield a sort key for each trial of a series that has yet to start, so that the series take turns.

    The key is the series' progress before that trial. For example, if 1 of 4 ``required`` trials has
    ``started``, the keys are 0.25, 0.5 and 0.75. Control trials get negative keys, so that they come before
    all others.
    """
    for earlier_count in range(started, required):
        progress = earlier_count / required
        yield progress - 1 if is_control else progress


def _trial_numbers(trials: Iterable[GateTrial], series: str, undisturbed: bool) -> set[int]:
    """Return the numbers of a series' control trials, or of its trials with faults."""
    return {trial.number for trial in trials if trial.series == series and trial.undisturbed == undisturbed}

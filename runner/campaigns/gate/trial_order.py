"""Determines a gate's remaining trials and their order. Pure.

Inconclusive trials are retried within the rules' limit. Series are interleaved, so that each gets early
results. A trial that confirms a suspected difference comes first, and then the control trials.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from math import inf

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
    replaces_inconclusive = _replaces_inconclusive(gate, results)
    # An entry is (sort key, position of the series in the gate, trial).
    ordered: list[tuple[float, int, GateTrial]] = []
    for position, tally in enumerate(tallies):
        name = tally.series.name
        series_results = _attempts(name, results)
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
                trial = gate.trial(tally.series, number, is_control)
                ordered.append((-inf if tally.needs_further_trial else sort_key, position, trial))
    return [trial for _, _, trial in sorted(ordered)]


def can_start(gate: Gate, series: str, results: Sequence[Result], required: int) -> bool:
    """Return whether a series lacks some of ``required`` trials with faults, and may still try one."""
    attempts = _attempts(series, results)
    tried = [result for result in attempts if not result.trial.undisturbed]
    done = sum(result.counts for result in tried) if _replaces_inconclusive(gate, results) else len(tried)
    return done < required and not _is_abandoned(attempts)


def _replaces_inconclusive(gate: Gate, results: Sequence[Result]) -> bool:
    used = sum(result.uses_allowance and not result.trial.is_extra for result in results)
    return used <= gate.rules.allowed_inconclusive(gate.trials())


def _attempts(series: str, results: Sequence[Result]) -> list[Result]:
    own = (one for one in results if one.trial.series == series and not one.trial.is_extra)
    return [one for one in own if not (one.unhealthy or one.starved)]


def _is_abandoned(series_results: Sequence[Result]) -> bool:
    """Return whether a series has used up its attempts without a single conclusive result."""
    has_conclusive_trial = any(result.counts for result in series_results)
    return len(series_results) >= MAX_INCONCLUSIVE_ATTEMPTS and not has_conclusive_trial


def _required_with_faults(gate: Gate, tally: Tally, *, whole: bool) -> int:
    """Return how many trials with faults the series in ``tally`` needs in total, or 0 if it needs no more.

    A series that has passed needs no more, unless ``whole`` is set or the gate's rule ``never`` or ``slower``
    uses further trials.
    """
    can_stop_early = (
        tally.passes and gate.rules.depends_only_on_counts and not (whole or tally.series.compares)
    )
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

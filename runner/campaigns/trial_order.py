"""Determines a gate's remaining trials and their order. Pure.

Inconclusive trials are retried within the rules' limit. Series are interleaved, so that each gets early
results; control trials come first.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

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
    """Return the trials that could still change the decision, in order, excluding ``running``.

    With ``whole``, a series that has already passed still gets its remaining trials.

    A result ``counts`` if it is conclusive, and is ``unhealthy`` if the trial found the network unhealthy.
    An ``undisturbed`` trial is a control trial, without faults.
    """
    inconclusive_count = sum(not result.counts and not result.unhealthy for result in results)
    replaces_inconclusive = inconclusive_count <= gate.rules.allowed_inconclusive(gate.trials())
    # An entry is (sort key, position of the series in the gate, trial).
    ordered: list[tuple[float, int, GateTrial]] = []
    for position, tally in enumerate(tallies):
        name = tally.series.name
        series_results = [
            result for result in results if result.trial.series == name and not result.unhealthy
        ]
        has_conclusive_trial = any(result.counts for result in series_results)
        if len(series_results) >= MAX_INCONCLUSIVE_ATTEMPTS and not has_conclusive_trial:
            continue  # the series is abandoned
        # A series that has passed needs no more trials with faults, unless the rule ``never`` or ``slower``
        # uses them.
        has_passed = tally.passes and gate.rules.depends_only_on_counts and not whole
        required_with_faults = 0 if has_passed else tally.wanted
        for undisturbed, required in ((True, gate.undisturbed), (False, required_with_faults)):
            tried = [result for result in series_results if result.trial.undisturbed == undisturbed]
            # While the allowance lasts, inconclusive trials do not count as done, and so are replaced.
            done = sum(result.counts for result in tried) if replaces_inconclusive else len(tried)
            running_numbers = _trial_numbers(running, name, undisturbed)
            used_numbers = _trial_numbers((result.trial for result in results), name, undisturbed)
            next_number = max(running_numbers | used_numbers, default=0) + 1
            started = done + len(running_numbers)
            for number, earlier_count in enumerate(range(started, required), next_number):
                # Sorting by progress, from 0 to 1, interleaves the series. Control trials get a negative key,
                # so that they come before all others.
                progress = earlier_count / required
                sort_key = progress - 1 if undisturbed else progress
                ordered.append((sort_key, position, GateTrial(name, number, undisturbed)))
    return [trial for _, _, trial in sorted(ordered)]


def _trial_numbers(trials: Iterable[GateTrial], series: str, undisturbed: bool) -> set[int]:
    """Return the numbers of a series' control trials, or of its trials with faults."""
    return {trial.number for trial in trials if trial.series == series and trial.undisturbed == undisturbed}

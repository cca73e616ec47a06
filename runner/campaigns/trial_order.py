"""Determines a gate's remaining trials and their order. Pure.

Inconclusive trials are retried within the rules' limit. Series are interleaved, so that each gets early
results; control trials come first.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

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
    """
    inconclusive_count = sum(not r.counts and not r.unhealthy for r in results)
    replaces_inconclusive = inconclusive_count <= gate.rules.allowed_inconclusive(gate.trials())
    ordered: list[tuple[float, int, GateTrial]] = []
    for position, tally in enumerate(tallies):
        name = tally.series.name
        series_results = [r for r in results if r.trial.series == name and not r.unhealthy]
        if len(series_results) >= MAX_INCONCLUSIVE_ATTEMPTS and not any(r.counts for r in series_results):
            continue
        has_passed = tally.passes and gate.rules.depends_only_on_counts and not whole
        for undisturbed, required in ((True, gate.undisturbed), (False, 0 if has_passed else tally.wanted)):
            tried = [r for r in series_results if r.trial.undisturbed == undisturbed]
            done = sum(r.counts for r in tried) if replaces_inconclusive else len(tried)
            running_numbers = {t.number for t in running if (t.series, t.undisturbed) == (name, undisturbed)}
            used_numbers = {
                r.trial.number
                for r in results
                if (r.trial.series, r.trial.undisturbed) == (name, undisturbed)
            }
            next_number = max(running_numbers | used_numbers, default=0) + 1
            for index in range(done + len(running_numbers), required):
                number = next_number + index - done - len(running_numbers)
                # Sorting by progress interleaves the series; control trials get negative keys.
                ordered.append(
                    (index / required - undisturbed, position, GateTrial(name, number, undisturbed))
                )
    return [trial for _, _, trial in sorted(ordered)]

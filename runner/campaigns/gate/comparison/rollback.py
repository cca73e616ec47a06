"""Pools the rollbacks of a gate's trials. A single failure shows that there is no safe way back. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from runner.campaigns.gate.comparison.pooling import Trials
from runner.campaigns.model import Result
from runner.records.comparison import ROLLBACK, Comparison


def rollback_trials(results: Sequence[Result]) -> Trials:
    """Return the conclusive trials in which the previous version ran on the candidate's data."""
    compared = ((one.run, one.comparison) for one in results if one.counts and one.comparison)
    return [(run, own) for run, own in compared if any(one.measure == ROLLBACK for one in own.examined)]


def pool_rollbacks(trials: Trials) -> list[Comparison]:
    """Return the comparison, unless there is no such trial."""
    if failures := {run: change.text for run, trial in trials for change in trial.changes}:
        text = f"the previous version fails on the candidate's data: {next(iter(failures.values()))}"
        return [Comparison(ROLLBACK, ROLLBACK, "", "different", ROLLBACK, text, trials=tuple(failures))]
    text, runs = "the previous version took over again", tuple(run for run, _ in trials)
    return [Comparison(ROLLBACK, ROLLBACK, "", "same", ROLLBACK, text, trials=runs)] if runs else []

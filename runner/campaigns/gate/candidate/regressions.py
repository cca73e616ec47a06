"""Compares the candidate's failed trials with their repeats on the previous version. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal

from runner.campaigns.gate.candidate.rules import STOPS, overdue_stops
from runner.campaigns.model import Gate, Result

Comparison = Literal["new", "same", "different", "unknown"]


def first_failures(gate: Gate, results: Sequence[Result]) -> dict[str, Result]:
    """Return each series' first failed trial, if there is a previous version to repeat it on."""
    failures: dict[str, Result] = {}
    if gate.candidate and gate.candidate.versions:
        for result in results:
            if result.outcome == "violated" or result.damage or overdue_stops(gate.candidate, result):
                failures.setdefault(result.trial.series, result)
    return failures


def compare(failure: Result, repeat: Result | None) -> Comparison:
    """Return whether the previous version passed, failed in the same way, or failed otherwise."""
    if repeat is None:
        return "unknown"
    # A waiver for the upgrade also covers the restart that replaces it, and so hides how that stop failed.
    symptoms = _symptoms(repeat)
    if failure.overdue_stops and "forced" in repeat.stop_outcomes:
        symptoms.add(STOPS)
    if symptoms:
        new_damage = {one.kind for one in failure.damage} - symptoms
        is_other = failure.failures and repeat.failures and failure.failures.isdisjoint(repeat.failures)
        return "same" if symptoms & _symptoms(failure) and not (new_damage or is_other) else "different"
    may_be_same_crash = "no_crash" in failure.failed_checks and "crashed" in repeat.stop_outcomes
    return "new" if repeat.held and not may_be_same_crash else "unknown"


def _symptoms(result: Result) -> set[str]:
    return {
        *result.failed_checks,
        *(one.kind for one in result.damage),
        *(STOPS for _ in result.overdue_stops),
    }


def to_json(gate: Gate, results: Sequence[Result], repeats: Sequence[Result]) -> dict[str, Any]:
    """Return the ``regressions`` of ``gate.json``, with an entry for each failed series."""
    by_series = {repeat.trial.series: repeat for repeat in repeats}
    entries = [
        {
            "scenario": name,
            "failure": compare(failure, repeat := by_series.get(name)),
            "run": repeat.run if repeat else "",
        }
        for name, failure in first_failures(gate, results).items()
    ]
    return {"regressions": entries} if entries else {}

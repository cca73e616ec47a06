"""Compares the candidate's failed trials with their repeats on the previous version. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import product, starmap
from typing import Any, Literal

from runner.campaigns.gate.candidate.rules import STOPS, overdue_stops
from runner.campaigns.model import Gate, Result

Comparison = Literal["passed", "same", "different", "unknown"]
"""How one repeat on the previous version went."""
Novelty = Literal["new", "same", "different", "intermittent", "unknown"]
RUNS_PER_VERSION = 3
"""If both versions are alike, three failures and three passes fall on different sides once in 20 times."""
NEAR_MISS = 0.9
"""A recovery that takes this fraction of its deadline would miss it in other runs."""
MIN_CUT_CHARS = 100


@dataclass(frozen=True)
class Repeats:
    """A failed trial, and the other runs of its scenario with its seed."""

    failure: Result
    candidate_failed: int
    """The number of failed runs on the candidate, including ``failure``."""
    candidate_passed: int
    previous: Sequence[Result] = ()
    with_more_time: Sequence[Result] = ()
    """The runs on the previous version that had a longer deadline."""

    def _compared(self, *comparisons: Comparison) -> list[Result]:
        return [one for one in self.previous if compare(self.failure, one) in comparisons]

    @property
    def shared(self) -> Result | None:
        """A run in which the previous version failed in the same way."""
        return self.failure if self.failure.has_previous_failed else next(iter(self._compared("same")), None)

    @property
    def example(self) -> Result | None:
        """The run on the previous version that best shows the ``novelty``."""
        runs = (*self._compared("different"), *self._compared("passed"), *self.previous)
        return self.shared or next(iter(runs), None)

    @property
    def previous_failed(self) -> int:
        """The number of runs in which the previous version failed in any way."""
        return len(self._compared("same", "different"))

    @property
    def counts(self) -> dict[str, dict[str, int]]:
        """The failed and the comparable runs of each version."""
        passed = len(self._compared("passed"))
        return {
            "candidate": {
                "failed": self.candidate_failed,
                "of": self.candidate_failed + self.candidate_passed,
            },
            "previous": {"failed": self.previous_failed, "of": self.previous_failed + passed},
        }

    @property
    def novelty(self) -> Novelty:
        """Whether the failure is new. Only enough runs of both versions show that."""
        if self.previous_failed:
            return "same" if self.shared else "different"
        if self.candidate_passed:
            return "intermittent"
        return (
            "new"
            if min(self.candidate_failed, len(self._compared("passed"))) >= RUNS_PER_VERSION
            else "unknown"
        )

    @property
    def missed_deadline_s(self) -> float:
        """The recovery deadline, if more time may be all that both versions lack; otherwise 0."""
        controls = [self.failure] if self.failure.has_previous_failed else self.previous
        if not (_is_late(self.failure) and any(_is_late(one) or _is_nearly_late(one) for one in controls)):
            return 0.0
        return max(one.within_s or 0.0 for one in self.failure.recoveries.values())

    @property
    def meets_deadline(self) -> Result | None:
        """The run in which the previous version held with a longer deadline."""
        return next((one for one in self.with_more_time if one.held and not _is_marred(one)), None)


def slowest_s(result: Result) -> float:
    """Return a held run's longest recovery time."""
    return max((own.seconds or 0.0 for own in result.recoveries.values()), default=0.0)


def needed_more_time(held: Result, missed_s: float) -> bool:
    """Return whether a run shows that a deadline is too short. A quick one shows an intermittent failure."""
    return slowest_s(held) >= NEAR_MISS * missed_s > 0


def _is_marred(result: Result) -> bool:
    return bool(result.damage or result.overdue_stops)


def _is_late(result: Result) -> bool:
    has_failed = result.outcome == "violated" or result.has_previous_failed
    return (
        has_failed
        and not _is_marred(result)
        and any(one.seconds is None for one in result.recoveries.values())
    )


def _is_nearly_late(result: Result) -> bool:
    timed = (one for one in result.recoveries.values() if one.within_s and not one.is_failover)
    return result.held and any((one.seconds or 0.0) >= NEAR_MISS * (one.within_s or 0.0) for one in timed)


def failures_of(gate: Gate, results: Sequence[Result], on_previous: Sequence[Result]) -> list[Repeats]:
    """Return each series' first failed trial with its repeats, if there is a previous version.

    A series without a conclusive trial stands here with the one in which the previous version failed.
    """
    candidate = gate.candidate
    if not (candidate and candidate.versions):
        return []
    failed = [
        one for one in results if one.outcome == "violated" or one.damage or overdue_stops(candidate, one)
    ]
    decided = {one.trial.series for one in results if one.counts}
    failures: dict[str, Result] = {}
    for one in (
        *failed,
        *(one for one in results if one.has_previous_failed and one.trial.series not in decided),
    ):
        failures.setdefault(one.trial.series, one)

    def with_repeats(failure: Result) -> Repeats:
        own, previous = (
            [one for one in runs if one.trial.series == failure.trial.series]
            for runs in (results, on_previous)
        )
        # A repeat without a verdict has no seed.
        own, previous = (
            [one for one in runs if one.seed in (failure.seed, None)] for runs in (own, previous)
        )
        return Repeats(
            failure,
            sum(one in failed for one in own),
            sum(one.held and one not in failed for one in own),
            [one for one in previous if one.trial.recovery_s is None],
            [one for one in previous if one.trial.recovery_s is not None],
        )

    return [*map(with_repeats, failures.values())]


def compare(failure: Result, repeat: Result) -> Comparison:
    """Return whether the previous version passed, failed in the same way, or failed otherwise."""
    # A waiver for the upgrade also covers the restart that replaces it, and so hides how that stop failed.
    symptoms = _symptoms(repeat)
    if failure.overdue_stops and "forced" in repeat.stop_outcomes:
        symptoms.add(STOPS)
    if symptoms:
        new_damage = {one.kind for one in failure.damage} - symptoms
        pairs = list(product(failure.failures, repeat.failures))
        is_other = pairs and not any(starmap(_are_alike, pairs))
        return "same" if symptoms & _symptoms(failure) and not (new_damage or is_other) else "different"
    may_be_same_crash = "no_crash" in failure.failed_checks and "crashed" in repeat.stop_outcomes
    return "passed" if repeat.held and not may_be_same_crash else "unknown"


def _are_alike(one: tuple[str, str, str], other: tuple[str, str, str]) -> bool:
    """A long message is cut, at a place that depends on the paths and numbers in it."""
    shorter, longer = sorted((one[2].rstrip("…"), other[2].rstrip("…")), key=len)
    is_cut = len(shorter) >= MIN_CUT_CHARS and longer.startswith(shorter)
    return one[:2] == other[:2] and (shorter == longer or is_cut)


def _symptoms(result: Result) -> set[str]:
    return {
        *result.failed_checks,
        *(one.kind for one in result.damage),
        *(STOPS for _ in result.overdue_stops),
    }


def to_json(gate: Gate, results: Sequence[Result], on_previous: Sequence[Result]) -> dict[str, Any]:
    """Return the ``regressions`` and ``deadlines`` of ``gate.json``, by failed series."""
    failures = failures_of(gate, results, on_previous)
    regressions = [
        {
            "scenario": one.failure.trial.series,
            "failure": one.novelty,
            "run": one.example.run if one.example else "",
            **one.counts,
        }
        for one in failures
        if not one.failure.has_previous_failed
    ]
    deadlines = [
        {
            "scenario": one.failure.trial.series,
            "missed_s": one.missed_deadline_s,
            "met_s": held.trial.recovery_s,
            "recovered_s": slowest_s(held),
            "run": held.run,
        }
        for one in failures
        if (held := one.meets_deadline) and needed_more_time(held, one.missed_deadline_s)
    ]
    return {key: rows for key, rows in (("regressions", regressions), ("deadlines", deadlines)) if rows}

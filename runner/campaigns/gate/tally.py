"""Count the trials of one series, and compare their recovery times with a baseline. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from faults.name_lists import abbreviate
from runner.campaigns.model import Baseline, Gate, Recovery, Result, Series
from runner.campaigns.statistics import Comparison, compare, wilson_interval
from runner.campaigns.trial_identity import Identity, differences, with_outputs


@dataclass(frozen=True)
class Tally:
    """The results of one series. ``passes`` is None while the ``held`` rule can still go either way."""

    series: Series
    held: int
    violated: int
    inconclusive: int
    unhealthy: int
    wanted: int
    passes: bool | None
    undisturbed: tuple[int, int] = (0, 0)
    """Trials without faults: held, violated."""
    recoveries: Mapping[str, Sequence[float]] = field(default_factory=dict)
    comparisons: Mapping[str, Comparison] = field(default_factory=dict)
    unmeasured: int = field(default=0, kw_only=True)
    """The number of conclusive trials in which some recovery or failover time is unknown."""
    exact_s: float = 0.0
    """The sampling interval, which is the resolution of recovery times."""
    identity: Identity = field(default_factory=Identity)
    timed: Mapping[str, Recovery] = field(default_factory=dict)
    """One recovery of each expectation, for its deadline and kind."""
    extra: tuple[int, int] = field(default=(0, 0), kw_only=True)
    """The trials that ``--budget`` added, which no other field counts: held, violated."""

    @property
    def total_held(self) -> int:
        """The number of trials that held, including the extra ones."""
        return self.held + self.extra[0]

    @property
    def total_violated(self) -> int:
        """The number of trials that were violated, including the extra ones."""
        return self.violated + self.extra[1]

    @property
    def share(self) -> tuple[float, float]:
        """The 95% confidence interval of the fraction of trials that hold."""
        return wilson_interval(self.total_held, self.total_held + self.total_violated)

    @property
    def is_complete(self) -> bool:
        """Whether the required number of trials was conclusive."""
        return self.held + self.violated >= self.wanted

    @property
    def needs_further_trial(self) -> bool:
        """Whether the comparison of the versions needs a trial beyond the series' ``times``."""
        return self.series.times <= self.held + self.violated < self.wanted

    @property
    def is_flaky(self) -> bool:
        """Whether some trials held and others were violated."""
        return bool(self.total_held and self.total_violated)


def tally(
    gate: Gate, series: Series, own: Sequence[Result], baseline: Baseline | None, wanted: int | None = None
) -> Tally:
    """Summarize the trials of one series: count their outcomes, and decide whether the series passes.

    ``own`` has the results of the series. Control trials, which have no faults, are counted separately.
    Recovery times are compared with the ``baseline``, if there is a comparable one. ``wanted`` replaces the
    series' ``times``, if the comparison has needed further trials.
    """
    wanted = series.times if wanted is None else wanted
    extra = [result for result in own if result.trial.is_extra]
    own = [result for result in own if not result.trial.is_extra]
    faulted = [result for result in own if not result.trial.undisturbed]
    controls = [result for result in own if result.trial.undisturbed]
    conclusive = [result for result in faulted if result.counts]
    held, violated = _count_held_and_violated(faulted)
    recoveries, identity = recoveries_of(faulted), identity_of(own)
    # Recovery times are only as exact as the longest sampling interval.
    resolution_s = max((result.sampled_s for result in conclusive), default=0.0)
    comparisons: dict[str, Comparison] = {}
    # ``incomparable`` returns the reason why no comparison is possible, or an empty string.
    if baseline and not incomparable(baseline, series.name, identity):
        comparisons = _compare_recoveries(gate, recoveries, baseline.recoveries[series.name], resolution_s)
    return Tally(
        series=series,
        held=held,
        violated=violated,
        inconclusive=sum(result.uses_allowance for result in faulted),
        unhealthy=sum(result.unhealthy for result in own),
        wanted=wanted,
        passes=_passes(gate, required_trials=wanted, held=held, violated=violated),
        extra=_count_held_and_violated(extra),
        undisturbed=_count_held_and_violated(controls),
        recoveries=recoveries,
        comparisons=comparisons,
        unmeasured=sum(bool(result.unmeasured) for result in conclusive),
        exact_s=resolution_s,
        identity=identity,
        timed={name: one for result in conclusive for name, one in result.recoveries.items()},
    )


def _count_held_and_violated(results: Sequence[Result]) -> tuple[int, int]:
    """Return how many trials held, and how many were conclusive (``counts``) but did not hold."""
    held = sum(result.held for result in results)
    violated = sum(result.counts and not result.held for result in results)
    return held, violated


def _passes(gate: Gate, *, required_trials: int, held: int, violated: int) -> bool | None:
    """Return whether enough trials of a series held; None if the remaining ones can decide either way."""
    allowed_failures = gate.rules.allowed_failures(required_trials)
    if violated > allowed_failures:
        return False
    must_go_on = gate.rules.built_in.all_trials and held + violated < required_trials
    if held >= required_trials - allowed_failures and not must_go_on:
        return True
    return None


def _compare_recoveries(
    gate: Gate,
    recoveries: Mapping[str, Sequence[float]],
    baseline_times: Mapping[str, Sequence[float]],
    resolution_s: float,
) -> dict[str, Comparison]:
    """Compare each expectation's recovery times with the baseline's, if the baseline has any."""
    tolerated_slowdown = math.inf if gate.rules.slower is None else gate.rules.slower
    return {
        name: compare(times, baseline_times[name], slower=tolerated_slowdown, exact_s=resolution_s)
        for name, times in recoveries.items()
        if baseline_times.get(name)
    }


def recoveries_of(results: Sequence[Result]) -> dict[str, list[float]]:
    """Return each expectation's recovery times in seconds; infinity for a missed deadline.

    Inconclusive trials are left out: a fault that had no effect looks like an instant recovery.
    """
    recoveries: dict[str, list[float]] = {}
    conclusive_with_faults = (result for result in results if result.counts and not result.trial.undisturbed)
    for result in conclusive_with_faults:
        for name, recovery in result.recoveries.items():
            recoveries.setdefault(name, []).append(math.inf if recovery.seconds is None else recovery.seconds)
    return recoveries


def identity_of(results: Sequence[Result]) -> Identity:
    """Return the identity of a series: the scenario, files and programs that its trials used.

    It shows whether the series can be compared with a baseline. Some trials record less than others, so it is
    taken from the conclusive trial with the most complete record.
    """
    identities = [result.identity for result in results if result.counts and not result.failed_start]
    most_complete = max(
        identities,
        key=lambda identity: (bool(identity.programs), identity.files is not None),
        default=Identity(),
    )
    # A file that a trial wrote is an output, and not an input. Any trial that ran can reveal that.
    trials_that_ran = [result.identity for result in results if result.counts or result.began]
    return with_outputs(most_complete, trials_that_ran)


def incomparable(baseline: Baseline, series: str, identity: Identity) -> str:
    """Return why a series cannot be compared with the baseline, or an empty string."""
    if baseline.problem:
        return baseline.problem
    if series not in baseline.recoveries:
        return "the baseline has no scenario of this name"
    changes = differences(baseline.identities.get(series, Identity()), identity, ignore_release=True)
    return f"the baseline differs in more than the release: {short_list(changes)}" if changes else ""


def short_list(items: Sequence[str]) -> str:
    """Join the first three items, and count the rest."""
    return abbreviate(items, 3)

"""Confidence intervals, quantiles and the regression test for recovery times.

These are pure numeric functions; ``decision`` applies their results.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby
from statistics import NormalDist, median

MIN_TRIALS = 5
"""Minimum trials per side; with fewer, the test cannot reach p < 0.01."""
SIGNIFICANCE_LEVEL = 0.01
"""The significance level."""


def wilson_interval(part: int, whole: int, *, confidence: float = 0.95) -> tuple[float, float]:
    """Return the Wilson (1927) confidence interval for ``part`` successes in ``whole`` trials."""
    if not whole:
        return 0.0, 1.0
    z = NormalDist().inv_cdf(0.5 + confidence / 2)
    proportion = part / whole
    z_squared_per_trial = z * z / whole
    centre = (proportion + z_squared_per_trial / 2) / (1 + z_squared_per_trial)
    margin = (
        z
        * math.sqrt(proportion * (1 - proportion) / whole + z_squared_per_trial / (4 * whole))
        / (1 + z_squared_per_trial)
    )
    # With no successes, or only successes, a bound is exact despite rounding errors.
    low = max(0.0, centre - margin) if part else 0.0
    high = min(1.0, centre + margin) if part < whole else 1.0
    return low, high


def quantile(values: Sequence[float], share: float) -> float:
    """Return the nearest-rank quantile at the fraction ``share``; infinity represents a missed deadline."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(share * len(ordered)) - 1)]


@dataclass(frozen=True)
class Comparison:
    """Recovery times compared with a baseline.

    Medians are in seconds, and infinite if most trials never recovered. ``chance`` is the p-value of a
    one-sided Mann–Whitney U test. ``is_slower`` marks a regression.
    """

    now_s: float
    before_s: float
    chance: float
    trials: tuple[int, int]
    is_slower: bool

    @property
    def ratio(self) -> float:
        """The current median divided by the baseline's; 1 if both are zero."""
        if self.before_s:
            return self.now_s / self.before_s
        return math.inf if self.now_s else 1.0

    @property
    def has_enough_trials(self) -> bool:
        """Whether there were enough trials to compare."""
        return min(self.trials) >= MIN_TRIALS


def compare(now: Sequence[float], before: Sequence[float], *, slower: float, exact_s: float) -> Comparison:
    """Test recovery times for a regression.

    The median must rise by more than the fraction ``slower`` and by more than the resolution ``exact_s``,
    with p < ``SIGNIFICANCE_LEVEL`` and ``MIN_TRIALS`` trials on each side.
    """
    median_now, median_before = median_of(now), median_of(before)
    p_value = mann_whitney(now, before)
    exceeds_limits = median_now > median_before * (1 + slower) and median_now - median_before > exact_s
    has_enough = min(len(now), len(before)) >= MIN_TRIALS
    return Comparison(
        median_now,
        median_before,
        p_value,
        (len(now), len(before)),
        is_slower=has_enough and exceeds_limits and p_value < SIGNIFICANCE_LEVEL,
    )


def median_of(values: Sequence[float]) -> float:
    """Return the median: infinite if either middle value is, and NaN for no values."""
    return float(median(values)) if values else math.nan


def median_interval(values: Sequence[float], *, confidence: float = 0.95) -> tuple[float, float, float]:
    """Return (low, high, actual confidence): a confidence interval for the median of any distribution.

    The bounds are two of the values themselves. Start with the minimum and the maximum, and move both inwards
    as long as the interval keeps the required ``confidence``. With few values, even the widest interval falls
    short: five values give only 93.75%.
    """
    ordered, n = sorted(values), len(values)
    if not n:
        return math.nan, math.nan, 0.0
    # Each value is equally likely to lie below or above the true median, which gives 2**n outcomes. In
    # ``tail_outcomes`` of them, at most ``rank`` values lie below it, so that ``ordered[rank]`` is too high.
    rank, tail_outcomes = 0, 1
    while True:
        next_tail_outcomes = tail_outcomes + math.comb(n, rank + 1)
        # The factor 2 counts the same error at the upper bound.
        keeps_confidence = 2 * next_tail_outcomes / 2**n <= 1 - confidence
        if not keeps_confidence:
            break
        rank, tail_outcomes = rank + 1, next_tail_outcomes
    error_probability = 2 * tail_outcomes / 2**n
    return ordered[rank], ordered[n - 1 - rank], max(1 - error_probability, 0.0)


def mann_whitney(now: Sequence[float], before: Sequence[float]) -> float:
    """Return the one-sided p-value for ``now`` being greater than ``before``.

    This is the U test of Mann and Whitney (1947), using the normal approximation with tie and continuity
    corrections.
    """
    n, m = len(now), len(before)
    if not n or not m:
        return 1.0
    rank_sum, ties = _rank_sum_and_ties(now, before)
    u_statistic = rank_sum - n * (n + 1) / 2
    u_excess = u_statistic - n * m / 2  # above its mean under the null hypothesis
    sigma = math.sqrt(n * m / 12 * ((n + m + 1) - ties / ((n + m) * (n + m - 1))))
    if not sigma:  # all values are equal
        return 1.0
    z_score = (u_excess - 0.5) / sigma  # 0.5 is the continuity correction
    return 1 - NormalDist().cdf(z_score)


def _rank_sum_and_ties(now: Sequence[float], before: Sequence[float]) -> tuple[float, int]:
    """Rank both samples together from 1, and return the sum of the ranks of ``now`` and the tie correction.

    The tie correction is the sum of t³ - t over all groups of t equal values.
    """
    ordered = sorted([(value, True) for value in now] + [(value, False) for value in before])
    rank_sum, ties, ranked_count = 0.0, 0, 0
    for _, equal_values in groupby(ordered, key=lambda pair: pair[0]):
        from_now = [is_from_now for _, is_from_now in equal_values]
        group_size = len(from_now)
        mean_rank = ranked_count + (group_size + 1) / 2  # equal values share it
        rank_sum += from_now.count(True) * mean_rank
        ties += group_size**3 - group_size
        ranked_count += group_size
    return rank_sum, ties

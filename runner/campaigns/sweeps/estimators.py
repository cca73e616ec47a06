"""Means and quantiles of the values of several trials, with 95% confidence intervals. Pure.

Trials are independent, but the values of one trial are not. So each trial has the same weight, and an
interval's width comes from the differences between trials. Infinity is a censored value.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections.abc import Sequence
from functools import cache
from itertools import accumulate
from statistics import NormalDist, fmean, stdev

Trials = Sequence[Sequence[float]]
CONFIDENCE = 0.95
MIN_FOR_MEAN, MIN_FOR_QUANTILE = 3, 5
"""Fewer trials give no interval. They too often agree by chance."""
_TAIL = (1 - CONFIDENCE) / 2
_TOLERANCE = 1e-9


def mean(trials: Trials) -> float:
    """Return the mean of the trials' means."""
    return fmean(map(fmean, trials))


def mean_interval(trials: Trials, *, maximum: float = math.inf) -> tuple[float, float] | None:
    """Return Student's interval for the mean of finite values, or None if the trials show no spread.

    Times are skewed, and few trials tend to miss the long tail. So the end that faces away from the values'
    limit, which is ``maximum`` or else 0, is taken on a logarithmic scale.
    """
    means = [fmean(trial) for trial in trials]
    if len(means) < MIN_FOR_MEAN or min(means) == max(means):
        return None
    if maximum < math.inf:
        mirrored = mean_interval([[maximum - one] for one in means])
        return mirrored and (max(0.0, maximum - mirrored[1]), maximum - mirrored[0])
    centre, margin = fmean(means), _student(len(means) - 1) * stdev(means) / math.sqrt(len(means))
    if min(map(min, trials)) < 0:
        return centre - margin, centre + margin
    return max(0.0, centre - margin), centre * math.exp(margin / centre)


def quantile(trials: Trials, share: float) -> float:
    """Return the value below which ``share`` of the weight lies; between two values, their mean."""
    weighted = sorted((value, 1 / len(trial) / len(trials)) for trial in trials for value in trial)
    cumulative = list(accumulate(weight for _, weight in weighted))
    return fmean(
        weighted[min(bisect_left(cumulative, share + error), len(weighted) - 1)][0]
        for error in (-_TOLERANCE, _TOLERANCE)
    )


def quantile_interval(trials: Trials, share: float) -> tuple[float, float, float] | None:
    """Return a quantile's (low, high, confidence), or None if the trials cannot bound it.

    The bounds are order statistics, whose ranks follow from the binomial distribution.
    """
    if len(trials) < MIN_FOR_QUANTILE:
        return None
    # Few trials reach into a tail, so their dependence shows more reliably at the median.
    size, confidence = min(_effective_size(trials, one) for one in {share, 0.5}), CONFIDENCE
    low_rank, high_rank = _lowest_rank(size, share), size + 1 - _lowest_rank(size, 1 - share)
    if share == 0.5 and not low_rank:  # the range of five values falls just short
        low_rank, high_rank, confidence = 1, size, 1 - 2 / 2**size
    if low_rank < 1 or high_rank > size:
        return None
    return quantile(trials, (low_rank - 0.5) / size), quantile(trials, (high_rank - 0.5) / size), confidence


def _effective_size(trials: Trials, share: float) -> int:
    """Return how many independent values would locate a quantile as well: at least one for each trial.

    This is the effective sample size of survey statistics, reduced for the error of its own estimate.
    """
    count = len(trials)
    if min(map(min, trials)) == max(map(max, trials)):
        return count
    point = quantile(trials, share)
    # Values that equal the quantile may belong on either side of it.
    spread = max(
        stdev(fmean(value < point for value in trial) for trial in trials),
        stdev(fmean(value <= point for value in trial) for trial in trials),
    )
    independent = count / fmean(1 / len(trial) for trial in trials)
    size = min(independent, count * share * (1 - share) / spread**2) if spread else independent
    return max(count, int(size * (NormalDist().inv_cdf(1 - _TAIL) / _student(count - 1)) ** 2))


def _lowest_rank(size: int, share: float) -> int:
    """Return the highest rank, from 1, whose value is confidently below the quantile; 0 if there is none."""
    log_chance, total = size * math.log1p(-share), 0.0  # that exactly ``below`` values are below it
    for below in range(size):
        total += math.exp(log_chance)
        if total > _TAIL:
            return below
        log_chance += math.log((size - below) / (below + 1) * share / (1 - share))
    return size


@cache
def _student(freedom: int) -> float:
    """Return the two-sided critical value of Student's t distribution."""
    # With t = sqrt(freedom) * tan(angle), the density of the angle is proportional to a power of its cosine.
    steps = 20_000
    step = math.pi / 2 / steps
    areas = [0.0, *accumulate(math.cos((n + 0.5) * step) ** (freedom - 1) for n in range(steps))]
    wanted = CONFIDENCE * areas[-1]
    end = bisect_left(areas, wanted)
    angle = step * (end - (areas[end] - wanted) / (areas[end] - areas[end - 1]))
    return math.sqrt(freedom) * math.tan(angle)

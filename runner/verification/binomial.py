"""Exact binomial confidence intervals (Clopper and Pearson 1934). Pure."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import lru_cache

_STEPS = 60


@lru_cache(maxsize=4096)
def confidence_interval(count: int, of: int, level: float = 0.99) -> tuple[float, float]:
    """Return the confidence interval for a probability, given ``count`` successes in ``of`` trials.

    Without trials, the interval is (0, 1).
    """
    if of <= 0:
        return 0.0, 1.0
    count = min(max(count, 0), of)
    tail_probability = (1 - level) / 2
    # At the lower bound, ``count`` or more successes have the tail probability. At the upper bound, ``count``
    # or fewer have it, so ``count + 1`` or more have its complement.
    low = 0.0 if count == 0 else _solve(lambda p: _at_least(count, of, p) > tail_probability)
    high = 1.0 if count == of else _solve(lambda p: _at_least(count + 1, of, p) > 1 - tail_probability)
    return low, high


def _solve(is_over: Callable[[float], bool]) -> float:
    """Find by bisection the probability at which ``is_over`` becomes true."""
    low, high = 0.0, 1.0
    for _ in range(_STEPS):
        middle = (low + high) / 2
        low, high = (low, middle) if is_over(middle) else (middle, high)
    return (low + high) / 2


def _at_least(count: int, trials: int, p: float) -> float:
    """Return P(X >= count) for X ~ Binomial(trials, p), where 1 <= count <= trials and 0 < p < 1."""
    if count > trials * p:
        return _upper_tail(count, trials, p)
    # At or below the mean the terms would increase, so sum the complement: too many failures.
    return 1 - _upper_tail(trials - count + 1, trials, 1 - p)


def _upper_tail(count: int, trials: int, p: float) -> float:
    """Sum the upper binomial tail from ``count``. The terms must decrease from the first."""
    log_combinations = math.lgamma(trials + 1) - math.lgamma(count + 1) - math.lgamma(trials - count + 1)
    term = math.exp(log_combinations + count * math.log(p) + (trials - count) * math.log1p(-p))
    total = term
    for successes in range(count, trials):
        term *= (trials - successes) / (successes + 1) * p / (1 - p)
        total += term
        if term < total * 1e-12:
            break
    return total

"""Statistics against known reference values, and the error rate of the regression test."""

import math
import random

import pytest

from runner.campaigns.statistics import compare, mann_whitney, median_of, quantile, wilson_interval


@pytest.mark.parametrize(
    ("part", "whole", "low", "high"),
    [(19, 20, 0.764, 0.991), (20, 20, 0.839, 1.0), (0, 20, 0.0, 0.161), (5, 10, 0.237, 0.763), (0, 0, 0, 1)],
)
def test_wilson_interval_matches_reference_values(part, whole, low, high):
    assert wilson_interval(part, whole) == pytest.approx((low, high), abs=0.001)


def test_mann_whitney_matches_reference_values():
    """For two samples of five, p is 1/252 if one is entirely above the other; identical samples give 1."""
    low, high = [1, 2, 3, 4, 5], [6, 7, 8, 9, 10]
    assert mann_whitney(high, low) == pytest.approx(1 / 252, abs=0.003)
    assert mann_whitney(low, high) > 0.99
    assert mann_whitney([1, 1, 1], [1, 1, 1]) == 1.0


def test_never_recovering_ranks_as_an_infinite_recovery_time():
    assert quantile([1.0, math.inf, 2.0], 0.5) == 2.0
    assert median_of([1.0, math.inf, math.inf]) == math.inf
    never = compare([math.inf] * 5, [3.0, 3.1, 3.2, 3.3, 3.4], slower=0.5, exact_s=0.5)
    assert never.is_slower
    assert never.ratio == math.inf


def recoveries(rng, middle, sampled=0.5):
    """Twenty recoveries around ``middle`` seconds, as samples show them."""
    return [math.ceil(middle * rng.lognormvariate(0, 0.35) / sampled) * sampled for _ in range(20)]


def test_doubled_recovery_time_is_a_regression_and_an_equal_one_is_not():
    rng = random.Random(11)
    comparisons = [
        compare(recoveries(rng, 20), recoveries(rng, 10), slower=0.5, exact_s=0.5) for _ in range(100)
    ]
    blamed = [compare(recoveries(rng, 10), recoveries(rng, 10), slower=0.5, exact_s=0.5) for _ in range(1000)]
    assert sum(c.is_slower for c in comparisons) >= 95
    assert sum(c.is_slower for c in blamed) == 0


def test_difference_within_one_sampling_interval_is_not_a_regression():
    assert not compare([1.0] * 20, [0.5] * 20, slower=0.5, exact_s=0.5).is_slower


def test_too_few_trials_do_not_show_a_regression():
    assert not compare([20.0] * 4, [10.0] * 20, slower=0.5, exact_s=0.5).is_slower

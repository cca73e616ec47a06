"""Intervals contain the true mean or quantile, even if the values of a trial depend on each other."""

import math
import random
from statistics import NormalDist

import pytest

from runner.campaigns.statistics import median_interval
from runner.campaigns.sweeps import estimators


def clustered(rng, trials, size, correlation):
    """Draw log-normal values with a sigma of 0.5, of whose variance a trial shares ``correlation``."""
    shifts = [rng.gauss(0, 0.5 * math.sqrt(correlation)) for _ in range(trials)]
    own = 0.5 * math.sqrt(1 - correlation)
    return [[rng.lognormvariate(shift, own) for _ in range(size or rng.randint(2, 30))] for shift in shifts]


def coverage(share, trials, size, correlation, studies):
    """Return the fractions of studies whose interval misses the truth, and that have an interval."""
    rng = random.Random(1)
    samples = (clustered(rng, trials, size, correlation) for _ in range(studies))
    if share is None:
        truth, intervals = math.exp(0.125), [*map(estimators.mean_interval, samples)]
    else:
        truth = math.exp(0.5 * NormalDist().inv_cdf(share))
        intervals = [estimators.quantile_interval(sample, share) for sample in samples]
    given = [interval for interval in intervals if interval]
    return sum(not low <= truth <= high for low, high, *_ in given) / studies, len(given) / studies


@pytest.mark.parametrize(("share", "trials"), [(None, 4), (0.5, 6), (0.8, 20)])
def test_intervals_of_dependent_values_contain_the_truth(share, trials):
    missed, given = coverage(share, trials, 10, 0.5, studies=300)
    assert missed < 0.08
    assert given > 0.95


@pytest.mark.full
@pytest.mark.parametrize("share", [None, 0.5, 0.9])
@pytest.mark.parametrize("trials", [3, 5, 10])
@pytest.mark.parametrize("size", [1, 20, None])
@pytest.mark.parametrize("correlation", [0, 0.3, 0.9])
def test_intervals_contain_the_truth_for_any_number_and_size_of_trials(share, trials, size, correlation):
    assert coverage(share, trials, size, correlation, studies=500)[0] < 0.08


def test_too_few_or_identical_trials_give_no_interval():
    two = [range(100), range(1, 101)]
    assert (estimators.mean_interval(two), estimators.quantile_interval(two, 0.5)) == (None, None)
    same = [[0] * 100] * 5
    assert (estimators.mean_interval(same), estimators.quantile_interval(same, 0.6)) == (None, None)
    assert estimators.quantile_interval(same, 0.5) == (0, 0, 0.9375)
    assert estimators.quantile_interval([[n] for n in range(35)], 0.9) is None
    assert estimators.quantile_interval([[n] for n in range(36)], 0.9) == (28, 35, 0.95)


@pytest.mark.parametrize("count", [6, 9, 17, 100])
def test_single_values_get_the_exact_interval_of_their_median(count):
    low, high, _ = estimators.quantile_interval([[n] for n in range(count)], 0.5)
    assert (low, high) == median_interval(range(count))[:2]


@pytest.mark.parametrize(("values", "margin"), [([-1, 0, 1], 2.48414), (range(-5, 6), 2.22814)])
def test_values_of_either_sign_get_the_textbook_interval(values, margin):
    assert estimators.mean_interval([[one] for one in values]) == pytest.approx((-margin, margin), abs=1e-4)


def test_the_interval_of_a_percentage_stays_within_its_range():
    low, high = estimators.mean_interval([[100], [100], [97]], maximum=100)
    assert (0 <= low < 97, high) == (True, 100)


def test_a_trial_with_many_values_counts_once():
    trials = [[1] * 100, [4], [7]]
    assert (estimators.mean(trials), estimators.quantile(trials, 0.5)) == (4, 4)

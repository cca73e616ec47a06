"""The stall time follows the spread of the block gaps, and no single gap or fault-made halt lengthens it."""

import bisect
import itertools
import random
from dataclasses import replace

import pytest

from faults.fields import parse_duration
from runner.judge.judge import judge
from runner.scenario.observers.observe import preset
from tests.builders.journals import Journal, World, chain, expect, names, scenario

pytestmark = pytest.mark.long

N = names(3)


def journal(times, until, zero=5.0):
    facts = lambda t, node: chain(bisect.bisect(times, t) + 2)  # noqa: E731
    return Journal(World(list(N), facts), until=until, zero=zero)


def poisson(seed, mean_s, until):
    dice = random.Random(seed)
    gaps = (dice.expovariate(1 / mean_s) for _ in itertools.count())
    return list(itertools.takewhile(lambda t: t < until, itertools.accumulate(gaps)))


def always(events, **fields):
    expectation = expect("always", {"progress": {"fact": "height", **fields}})
    return judge(scenario(expectation), events.events()).expectations[0]


@pytest.mark.sampled(1)
@pytest.mark.parametrize("seed", range(8))
def test_random_block_intervals_of_a_proof_of_work_chain_do_not_violate_progress(seed):
    events = journal(poisson(seed, 2.0, 200), 200)
    assert always(events, interval="2s").verdict != "violated"
    assert always(events, interval="2s", random=True).verdict == "held"


@pytest.mark.parametrize("seed", range(4))
def test_variance_of_block_intervals_is_learned_from_a_long_steady_state(seed):
    assert always(journal(poisson(seed, 2.0, 300), 300, zero=120.0)).verdict == "held"


@pytest.mark.parametrize("declared", [{}, {"random": True}])
def test_permanent_halt_of_a_proof_of_work_chain_violates_progress(declared):
    assert always(journal(poisson(1, 2.0, 100), 200), interval="2s", **declared).verdict == "violated"


def test_repeated_halts_violate_progress_and_are_not_mistaken_for_random_block_intervals():
    times = [t for t in range(1, 120) if not (t > 10 and t % 15 < 5)]
    assert always(journal(times, 120), interval="1s").verdict == "violated"


def test_repeated_halts_violate_progress_even_if_the_chain_catches_up_after_each_halt():
    times = [t if t % 15 < 8 else t - t % 15 + 14 + (t % 15 - 8) / 7 for t in range(1, 60)]
    assert always(journal(times, 60), interval="1s").verdict == "violated"


def test_single_long_block_gap_is_not_learned_as_the_block_interval():
    times = [*(n / 2 for n in range(1, 10)), *(14 + n / 2 for n in range(12)), *range(32, 40)]
    assert always(journal(times, 40, zero=17.0)).verdict == "violated"


def test_progress_condition_can_override_the_random_block_intervals_declared_by_a_preset():
    events = journal([t for t in range(1, 40) if not 20 < t < 27], 40).events()
    for fields, expected in (({}, "held"), ({"random": False}, "violated")):
        plain = scenario(expect("always", {"progress": {"fact": "height", "interval": "1s", **fields}}))
        mined = replace(plain, network=replace(plain.network, observe=preset("bitcoind").queries))
        assert judge(mined, events).expectations[0].verdict == expected


@pytest.mark.parametrize(
    ("fields", "tolerate", "halt_s"), [({}, 0, 3), ({}, 4, 7), ({"random": True}, 0, 12)]
)
def test_reported_longest_tolerated_halt_matches_the_actual_threshold(fields, tolerate, halt_s):
    def found(pause_s):
        condition = {"progress": {"fact": "height", "interval": "1s", **fields}}
        expectation = expect("always", condition, tolerate=parse_duration(f"{tolerate}s"))
        events = journal([t for t in range(1, 60) if not 20 < t < 20 + pause_s], 60).events()
        return judge(scenario(expectation), events).expectations[0]

    assert [limit.longest_halt_s for limit in found(0).progress_limits] == [halt_s]
    assert (found(halt_s - 1).verdict, found(halt_s + 1).verdict) == ("held", "violated")

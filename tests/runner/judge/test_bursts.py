"""A burst of blocks before the steady state, such as a first sync, sets no learned value."""

import pytest

from runner.evidence.observed.block_interval import IntervalEstimator
from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from tests.builders.journals import Journal, World, expect, names, scenario

NODES = names(4)
STEADY, FAULT, HEAL = 14, 15, 20
PACE = expect("after", {"progress": {"fact": "height", "rate": "45%"}}, of="split", within="20s", hold="3s")
BEHIND = {
    "most nodes sync": lambda t, node: 75 * max(0, 10 - t) * (node != "n1"),
    "all nodes premine": lambda t, node: 75 * max(0, 8 - t),
    "one jump": lambda t, node: 40 * (t < 13),
}


def events(behind, later_speed=2.0):
    def facts(t, node):
        made = 2 * min(t, FAULT) + later_speed * max(0, t - FAULT)
        return {"height": int(1000 + made - behind(t, node))}

    journal = Journal(World(NODES, facts), until=50, zero=STEADY)
    return journal.split(FAULT, HEAL, [NODES[:2], NODES[2:]]).events()


@pytest.mark.parametrize("burst", BEHIND)
@pytest.mark.parametrize(("later_speed", "expected"), [(2.0, "held"), (0.5, "violated")])
def test_the_usual_pace_is_that_of_new_blocks(burst, later_speed, expected):
    [result] = judge(scenario(PACE), events(BEHIND[burst], later_speed)).expectations
    assert result.verdict == expected


def test_a_scenario_with_a_pace_begins_only_after_a_burst_that_is_shorter_than_its_baseline():
    live = LiveJudge(scenario(PACE))
    for event in events(BEHIND["all nodes premine"]):
        if event["t"] < STEADY and event["event"] != "steady":
            live.feed(event)
            assert event["event"] != "sample" or not live.steady(event["t"]).reached


def after_burst(gaps, *, is_steady=False):
    estimator = IntervalEstimator()
    for n in range(17):
        estimator.record(n / 2, 40 * n)
    if is_steady:
        estimator.freeze(8)
    for n in range(1, len(gaps) + 1):
        estimator.record(8 + sum(gaps[:n]), 640 + n)
    return estimator


def test_the_interval_and_the_mean_gap_are_those_after_the_burst():
    estimator = after_burst([2] * 4)
    assert estimator.interval() == (2, 2)
    assert estimator.average() == (2, 3)


def test_the_end_of_a_burst_delays_the_steady_state():
    assert after_burst([]).is_settled(8, 0)
    assert not after_burst([0.5]).is_settled(8.5, 0)


def test_a_slowdown_after_the_steady_state_does_not_become_usual():
    estimator = after_burst([2] * 8, is_steady=True)
    assert estimator.interval().rise_s == 0.5
    assert estimator.burst_ended_at < 0

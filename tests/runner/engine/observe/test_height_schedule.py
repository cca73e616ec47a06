"""The choice of block heights to query."""

import random

from runner.engine.observe.height_schedule import CommonHeights


def test_nodes_at_different_heights_are_queried_for_a_common_height():
    reported = {"a": {100}, "b": {103}, "c": {98}}
    assert CommonHeights().choose({"a": 100, "b": 103, "c": 98}, reported) == {"a": 98, "b": 98}


def test_node_is_not_queried_for_heights_it_has_reported_or_not_reached():
    common = CommonHeights()
    reported = {"a": {5}, "b": {5, 7}}
    assert common.choose({"a": 5, "b": 7}, reported) == {}
    assert CommonHeights().choose({}, {}) == {}


def test_common_height_stays_recent_on_a_fast_chain_despite_a_lagging_node():
    rng = random.Random(4)
    common = CommonHeights()
    tips = {"a": 1000, "b": 1000, "c": 1000, "slow": 10}
    reported = {name: set() for name in tips}
    latest = []
    for turn in range(40):
        for name in tips:
            tips[name] += rng.randint(40, 60) if name != "slow" else 15
            reported[name].add(tips[name])
        for name, height in common.choose(tips, reported).items():
            assert height <= tips[name]
            reported[name].add(height)
        shared = reported["a"] & reported["b"] & reported["c"]
        latest.append(tips["a"] - max(shared, default=0))
        if turn > 3:
            assert reported["a"] & reported["slow"], "the slow one can be compared too"
    assert max(latest[4:]) < 5 * 60


def test_previous_tip_is_queried_again_after_a_node_advances():
    """A reorg may have replaced the former tip."""
    common, reported = CommonHeights(), {"a": {5, 6}}
    assert common.choose({"a": 5}, reported) == {}
    assert common.choose({"a": 6}, reported) == {"a": 5}
    assert common.choose({"a": 6}, reported) == {}, "once is enough"


def test_queries_to_an_advancing_node_cover_both_its_earlier_tips_and_heights_shared_with_peers():
    common, reported, requested = CommonHeights(), {"a": set(), "b": set()}, []
    for tip in range(10, 100, 10):
        for name, behind in (("a", 0), ("b", 3)):
            reported[name].add(tip - behind)
        found = common.choose({"a": tip, "b": tip - 3}, reported)
        requested.append("again" if found.get("a") in reported["a"] else "in common")
        reported["a"] |= {found["a"]} if "a" in found else set()
    assert {"again", "in common"} <= set(requested[1:])
    assert requested[1:].count("again") >= 3

"""A workload's averaging period does not widen the bounds that another condition gives a recovery."""

import pytest

from runner.judge.judge import judge
from tests.builders.journals import Journal, World, chain, expect, names, scenario
from tests.builders.workload_events import Load

NODES, HEAL = names(4), 25.0


@pytest.mark.parametrize("rate", [4, 10, 50])
@pytest.mark.parametrize("stall_s", [3.2, 5.2, 8.7])
def test_a_stall_is_timed_to_about_one_poll(rate, stall_s):
    world = World(NODES, lambda t, node: chain(2 * (20 if 20 < t < HEAL + stall_s else t)))
    journal = Journal(world, until=55).split(20, HEAL, [NODES[:2], NODES[2:]])
    Load(NODES, 55, rate=rate).write(journal)
    recovery = expect("after", {"progress": "height"}, "serves", of="split", within="15s", hold="3s")
    (result,) = judge(scenario(recovery), journal.events()).expectations
    low_s, high_s = result.recovery_range_s
    assert stall_s - 1.1 <= low_s <= stall_s <= high_s + 0.1

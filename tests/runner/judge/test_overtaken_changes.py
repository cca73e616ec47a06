"""A slow change is journalled when it is done, which may be after changes that started later."""

import pytest

from runner.judge.judge import judge
from runner.reports.run_state import RunState
from tests.builders.journals import Journal, World, chain, expect, names, scenario

DOWN = {"status": {"n3": {"is": "down", "signal": "kill", "wipe": False}}}


def events(done):
    """n3 is down from 10 s to 15 s, and stuck afterwards. Another change starts at 14.8 s."""
    world = World(list(names(4)))
    world.facts = lambda t, node: chain(t) if node != "n3" or t < 10 else "refused" if t < 16 else chain(10)
    journal = Journal(world, until=45).kill(10, 15, ["n3"])
    return journal.add("model", done, state=DOWN, asked=14.8, at=14.8, done=done, key="slow").events()


@pytest.mark.parametrize("done", [14.9, 16])
def test_stuck_node_is_a_violation_even_if_the_start_of_a_fault_is_journalled_after_its_heal(done):
    verdict = judge(
        scenario(expect("after", {"agree": "head"}, of="crash", within="10s"), steps=("crash",)), events(done)
    )
    assert verdict.expectations[0].verdict == "violated"


def test_reports_order_fault_states_by_start_time_rather_than_journal_order():
    state = RunState()
    for event in events(16):
        if event["t"] < 20:
            state.feed(event)
    assert state.state == {}

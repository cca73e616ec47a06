"""Finished steps leave a running plan, and return unchanged when something needs them."""

import pytest

from runner.networks.drivers import nodes_of
from runner.plan import edits
from runner.plan.planner import make
from runner.plan.retired_steps import RetiredSteps
from runner.scenario import load

NETWORK = {"driver": "local", "nodes": {"count": 9, "use": "devnet"}}
STEPS = [
    {"name": "split", "at": "1s", "for": "rest", "partition": "halves"},
    {"name": "active", "at": "2s", "for": "rest", "pause": {"pick": 1}},
    {"name": "crash", "at": "3s", "for": "1s", "kill": {"of": "split.a", "pick": 1}},
    {"name": "nap", "at": "5s", "for": "1s", "pause": {"pick": 1}},
    {"name": "rolls", "at": "7s", "restart": ["n1", "n2"], "roll": "1s"},
]


@pytest.fixture
def plan():
    scenario = load({"seatrial": 2, "network": NETWORK}).scenario
    return edits.cancel_steps(
        edits.with_steps(make(scenario, nodes_of(scenario.network), 5), STEPS), ["split"], 6
    )


@pytest.mark.parametrize(
    ("until_s", "keep", "left"),
    [
        (3.5, [], ["split", "active", "crash", "nap", "rolls"]),
        (10, [], ["active", "rolls"]),
        (20, [], ["active"]),
        (20, ["crash"], ["split", "active", "crash"]),
    ],
)
def test_only_steps_that_still_matter_stay(plan, until_s, keep, left):
    assert list(RetiredSteps().retire(plan, until_s, keep=keep, upcoming=[]).steps) == left


@pytest.mark.parametrize(
    ("step", "needed"),
    [
        ({"at": "30s", "restart": "n1"}, ["active"]),
        ({"at": "30s", "restart": "crash"}, ["split", "active", "crash"]),
        ({"at": "end of nap + 30s", "restart": {"of": "split.b", "pick": 1}}, ["split", "active", "nap"]),
        ({"at": "30s", "after_recovery": True, "restart": "n1"}, [step["name"] for step in STEPS]),
    ],
)
def test_a_step_is_planned_as_if_none_had_been_retired(plan, step, needed):
    retired, step = RetiredSteps(), {**step, "name": "new"}
    small = retired.retire(plan, 20, keep=[], upcoming=[])
    small = retired.retire(small, 20, keep=[], upcoming=[step])
    assert list(small.steps) == needed
    whole, expected = retired.restore(edits.with_steps(small, [step])), edits.with_steps(plan, [step])
    assert (whole.occurrences, whole.open_steps) == (expected.occurrences, expected.open_steps)
    timelines = (edits.with_actual_durations(one).resolved["timeline"] for one in (whole, expected))
    assert next(timelines) == next(timelines)

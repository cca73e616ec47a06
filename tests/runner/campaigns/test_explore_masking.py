"""A default search avoids schedules in which one fault hides the effect of another."""

import pytest
import yaml

from runner.campaigns.explore.documents import plan_timeline
from runner.campaigns.explore.masking import masked_step
from runner.campaigns.explore.schedule_queue import Budget, ScheduleQueue
from runner.campaigns.explore.search_space import GeneratedStep, SearchSpace
from tests.runner.campaigns.test_explore_strategy import store

SLOW_LINKS = "{at: 0s, for: 4s, link: {of: nodes, delay: 1s}, name: hidden}"
CRASH_POINT = "{at: 0s, for: 3s, crash_point: n1, name: hidden}"
SKEW = "{at: 1s, for: 2s, clock: {of: n1, offset: +2s}, name: hidden}"
PAUSE = "{at: 0s, for: 2s, pause: n1, name: hidden}"


def masked(*steps, may_share_target=lambda name, other: False):
    plan, why = plan_timeline(store(), [yaml.safe_load(step) for step in steps], 1)
    assert plan is not None, why
    return masked_step(plan, may_share_target)


@pytest.mark.parametrize(
    ("step", "hiding", "harmless"),
    [
        (SLOW_LINKS, "{at: 1s, for: 9s, isolate: n1}", "{at: 7s, for: 9s, isolate: n1}"),
        (SLOW_LINKS, "{at: 2s, restart: n1}", "{at: 3s, restart: n1}"),
        (SLOW_LINKS, "{at: 3s, for: 9s, partition: thirds}", "{at: 3s, for: 9s, pause: n1}"),
        (SLOW_LINKS, "{at: 0s, for: 9s, link: {of: nodes, loss: 20%}}", "{at: 0s, for: 9s, kill: n1}"),
        (CRASH_POINT, "{at: 1s, for: 9s, isolate: n1}", "{at: 1s, for: 9s, isolate: n2}"),
        (CRASH_POINT, "{at: 0s, for: 9s, kill: [n2, n3, n4]}", "{at: 0s, for: 9s, kill: [n2, n3]}"),
        (SKEW, "{at: 0s, for: 9s, kill: n1}", "{at: 0s, for: 9s, pause: n1}"),
        (PAUSE, "{at: 0.3s, for: 9s, kill: n1}", "{at: 1s, for: 9s, kill: n1}"),
    ],
    ids=[
        "cut links",
        "short phases",
        "cut heal",
        "second link fault",
        "no peers",
        "no quorum",
        "no process",
        "killed while paused",
    ],
)
def test_fault_is_masked_if_an_overlapping_fault_leaves_no_time_to_observe_the_effect(step, hiding, harmless):
    assert masked(step, hiding) == "hidden"
    assert masked(step, harmless) == ""


def test_a_pause_cannot_begin_on_a_node_that_is_down():
    assert masked(PAUSE, "{at: 0s, for: 0.5s, kill: n1}") == "hidden"


@pytest.mark.parametrize(("at", "expected"), [("0s", ""), ("1.3s", "hidden"), ("3.1s", "")])
def test_a_restart_cannot_hit_a_node_that_is_down(at, expected):
    assert masked("{at: 1s, for: 2s, kill: n1}", f"{{at: {at}, restart: nodes, name: hidden}}") == expected


def test_a_step_whose_target_is_chosen_at_run_time_may_mask_a_fault_on_any_node():
    steps = (CRASH_POINT, "{at: 0s, for: 9s, kill: n2}")
    assert masked(*steps, may_share_target=lambda name, other: name != other) == "hidden"
    leader = GeneratedStep(0, (), 0, tag=1, role="leader")
    assert GeneratedStep(0, (), 1, tag=2).may_share_target(leader)
    assert not GeneratedStep(0, (), 1, tag=2, spares=1).may_share_target(leader)


@pytest.mark.parametrize(("defaults", "longest"), [({0}, 1), (set(), 2)], ids=["default", "requested"])
def test_schedule_with_a_masked_fault_is_rejected_unless_the_user_requested_the_fault(defaults, longest):
    too_short = {"for": "2s", "link": {"of": "nodes", "delay": "1s"}}
    links = SearchSpace([too_short], 2, defaults=frozenset(defaults))
    queue = ScheduleQueue(store(), links, 1, Budget(1, None, lambda: 0.0))
    assert [len(trial) for trial in queue.trials(1, 1)] == [longest]


@pytest.mark.parametrize("seed", range(3))
def test_requested_faults_do_not_stop_a_node_that_is_already_stopped(seed):
    space = SearchSpace([{"for": "1s", "pause": "n1"}, {"for": "1s", "kill": "n1"}], 2)
    trials = ScheduleQueue(store(), space, seed, Budget(20, None, lambda: 0.0)).trials(1, 1)
    overlaps = {tuple(map(space.kind, steps)) for steps in trials if 0 < steps[-1].at_s < 1}
    assert overlaps == {("pause", "kill")}

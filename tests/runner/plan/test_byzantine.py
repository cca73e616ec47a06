"""Byzantine nodes in a plan: they count against f, the quorum and its limit."""

import pytest

from runner.networks.base import describe_nodes
from runner.plan.changes import phases
from runner.plan.model import PlanError
from runner.plan.planner import make
from runner.plan.render.formats import as_json
from runner.scenario import load


def loaded(*timeline, honest=9, **evil):
    groups = [{"group": "good", "count": honest, "run": ["node"]}]
    groups.append({"group": "evil", "byzantine": True, "run": ["node"], **evil})
    network = {"driver": "local", "nodes": groups}
    return load({"seatrial": 2, "network": network, "timeline": list(timeline)})


def planned(*timeline, seed=1, **network):
    scenario = loaded(*timeline, **network).scenario
    return make(scenario, describe_nodes(scenario.network), seed)


def pause(pick, at="5s"):
    return {"at": at, "for": "1s", "pause": {"pick": pick}}


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(
    ("pick", "stake", "count"), [("f", 1, 2), ("f+1", 1, 3), ("f", 2, 1), ("f+1", 3, 1), (9, 1, 9)]
)
def test_pick_chooses_honest_nodes_and_counts_the_byzantine_stake_towards_f(pick, stake, count, seed):
    (fault,) = planned(pause(pick), stake=stake, seed=seed).occurrences
    assert len(fault.chosen.targets) == count
    assert "evil" not in fault.chosen.targets


def test_a_step_counts_from_its_start():
    plan = planned(pause("f", "1s"), {"at": "3s", "byzantine": "n1"}, pause("f"))
    assert [len(one.chosen.targets) for one in plan.occurrences] == [2, 1, 1]
    assert [phase.votes for phase in phases(plan)] == [(9,), (7,), (9,), (8,), (7,), (8,)]
    assert as_json(plan)["byzantine"] == ["n1", "evil"]


def test_a_side_of_f_leaves_the_other_side_an_honest_quorum():
    plan = planned({"at": "1s", "for": "1s", "partition": {"sides": {"a": "f", "b": "rest"}}})
    assert phases(plan)[1].votes == (7,)


def test_pick_f_is_rejected_if_the_byzantine_nodes_use_it_up():
    (problem,) = loaded(pause("f"), honest=3).problems
    assert "Byzantine stake (1 of 4)" in str(problem)


@pytest.mark.parametrize(
    ("step", "fix"),
    [({"for": "1s", "kill": "n1"}, "lose_quorum"), ({"byzantine": "good"}, "no honest node")],
)
def test_a_step_must_leave_enough_honest_nodes(step, fix):
    with pytest.raises(PlanError, match=fix):
        planned(step, honest=3)


def test_a_network_needs_an_honest_group():
    network = {"driver": "local", "nodes": {"count": 4, "run": ["node"], "byzantine": True}}
    (problem,) = load({"seatrial": 2, "network": network, "timeline": [pause(1)]}).problems
    assert "no honest node" in str(problem)

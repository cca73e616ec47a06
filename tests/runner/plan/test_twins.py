"""``twins`` steps: validation, key copies, the schedule and the bound f."""

import pytest

from runner.networks.base import describe_nodes
from runner.plan.changes import changes, phases
from runner.plan.descriptions import describe_byzantine
from runner.plan.planner import make
from runner.scenario import load

TEXT = """seatrial: 2
network:
  driver: local
  nodes:
    - {count: 4, run: [node]}
    - {group: spares, names: t, count: 2, waits: true, helper: true, run: [node]}
timeline: [{at: 2s, for: 9s, twins: {of: [n4], spares: spares, keys: [key]}}]
"""


def planned(text):
    scenario = load(text, file="x.yaml").scenario
    return make(scenario, describe_nodes(scenario.network), 1)


def test_a_twin_copies_the_keys_of_its_original_and_starts_partitioned_from_it():
    plan = planned(TEXT)
    (copy,) = plan.scenario.network.setup
    assert (copy.of, copy.copy_, copy.to) == (("t1",), "$n4.data/key", "$data/key")
    cut, start, heal = changes(plan)
    assert (cut.at_s, start.at_s, heal.at_s) == (2, 3, 11)
    assert start.events == ({"do": "start", "nodes": ["t1"]},)
    assert start.model.is_cut("t1", "n4")
    assert not heal.model.is_cut("t1", "n4")


@pytest.mark.parametrize(
    ("old", "new", "quorums", "bound"),
    [
        ("", "", 1, "does not exceed f"),
        ("[n4]", "[n3, n4]", 2, "exceeds f"),
        ("count: 4", "count: 4, stake: [1, 1, 1, 4]", 2, "exceeds f"),
    ],
)
def test_plan_reports_whether_the_twins_exceed_the_fault_bound_f(old, new, quorums, bound):
    plan = planned(TEXT.replace(old, new))
    assert bound in describe_byzantine(plan)[-1]
    assert max(len(phase.quorate) for phase in phases(plan)) == quorums


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("[n4]", "[n9]", "cannot duplicate 'n9'"),
        ("[n4]", "[n2, n3, n4]", "it needs 3"),
        ("spares: spares", "spares: other", "there is no group 'other'"),
        ("waits: true, ", "", "add 'waits: true'"),
        ("[key]", "[../key]", "inside the node's data folder"),
        ("9s", "rest", "fixed duration"),
    ],
)
def test_invalid_twins_are_rejected(old, new, message):
    (problem,) = load(TEXT.replace(old, new), file="x.yaml").problems
    assert message in str(problem)

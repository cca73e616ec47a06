"""The portable keys become ordinary steps and settings, in any scenario."""

import json

import pytest

from runner.scenario import load
from runner.scenario.checks.waivers import waivers_of

VERSIONS = {"version": "old", "versions": {"x": {"run": ["x"]}, "new": {"run": ["new"]}}}
A = {"group": "a", "names": "a", "count": 4, "run": ["node", "$data"]}
B = {"group": "b", "names": "b", "count": 2, "run": ["node", "$data"], "stake": 0}
KILL = {"for": "3s", "kill": {"pick": 1}}


def loaded(*steps, nodes=(A, B), network=None, **keys):
    network = {"driver": "local", "observe": "cometbft", "nodes": [*nodes], **(network or {})}
    return load(json.dumps({"seatrial": 2, "network": network, "timeline": steps, **keys}, indent=1))


def targets(*steps, **keys):
    return {step.name: step.fault.of for step in loaded(*steps, **keys).scenario.timeline}


def test_adjacent_steps_are_repeated_together_and_later_ones_mean_all():
    first = KILL | {"at": "5s", "each": "group", "role": "first", "name": "down"}
    second = {"at": "end of down + 1s", "restart": "down", "each": "group", "name": "again"}
    timeline = loaded(first, second, {"restart": "down", "name": "last"}).scenario.timeline
    assert [(step.name, step.fault.of, step.at and step.at.name) for step in timeline] == [
        ("down", ("a1",), ""),
        ("again", ("down",), "down"),
        ("down-b", ("b1",), None),
        ("again-b", ("down-b",), "down-b"),
        ("last", ("down", "down-b"), None),
    ]


def test_a_waiver_covers_all_repetitions():
    waive = {"check": "connected", "steps": "down", "reason": "by design"}
    scenario = loaded(KILL | {"each": "group", "name": "down-$group"}, waive=waive).scenario
    assert [one.steps for one in waivers_of(scenario) if one.source == "scenario"] == [("down-a", "down-b")]


def test_a_group_without_the_role_is_left_out_with_a_note():
    result = loaded(KILL | {"each": "group", "role": "heaviest"}, nodes=(A | {"stake": [1, 2, 1, 1]}, B))
    assert ([step.fault.of for step in result.scenario.timeline], len(result.notes)) == ([("a2",)], 1)


@pytest.mark.parametrize(("count", "names"), [(3, ["one"]), (4, ["one", "two"])])
def test_a_step_is_left_out_without_its_requirement(count, names):
    steps = KILL | {"name": "one"}, KILL | {"name": "two", "only_if": "spare_validator"}
    assert [*targets(*steps, nodes=(A | {"count": count}, B))] == names


@pytest.mark.parametrize("workload", ["cometbft", ["cometbft"], {"send": "cometbft"}])
def test_an_expendable_node_gets_no_writes(workload):
    scenario = loaded(KILL | {"role": "expendable"}, nodes=(A,), workload=workload).scenario
    assert (scenario.timeline[0].fault.of, scenario.workload[0].to.of) == (("a4",), ("a1", "a2", "a3"))


def test_each_group_gets_its_own_last_version():
    nodes = A | VERSIONS, B | {"versions": {"other": {"run": ["other"]}}}
    timeline = loaded({"upgrade": {"to": "last version"}}, nodes=nodes).scenario.timeline
    assert [(step.fault.of, step.fault.to) for step in timeline] == [(("a",), "new"), (("b",), "other")]


def test_a_stored_scenario_has_only_ordinary_keys_and_loads_as_the_same():
    keys = {
        "setup": [{"run": ["sync", 1.10]}],
        "extra_recovery": "1m",
        "pace": {"rate": "45%"},
        "needs": "data",
    }
    network = {"recovery": "10s", "setup": {"run": ["init"]}}
    scenario = loaded(KILL | {"role": "proposer"}, network=network, **keys).scenario
    assert scenario.resolved.keys().isdisjoint(keys)
    for one in (scenario, load(scenario.resolved).scenario):
        assert [step.run for step in one.network.setup] == [("init",), ("sync", "1.1")]
        assert (one.recovery.seconds(), str(one.timeline[0].fault.where)) == (70, "proposes")
        assert [check.that.predicate.rate for check in one.explicit] == [0.45]


@pytest.mark.parametrize(
    ("step", "keys", "word"),
    [
        (KILL, {"needs": ["peers", "leeder"]}, "leeder"),
        (KILL, {"needs": ["peers", "epoch"]}, "epoch"),
        (KILL, {"extra_recovery": "2 epochs"}, "extra_recovery"),
        (KILL, {"pace": {"rate": 45}}, "rate"),
        (KILL, {"setup": [{"rnu": ["x"]}]}, "rnu"),
        (KILL | {"each": "node"}, {}, "each"),
        (KILL | {"role": "heaviest"}, {}, "role"),
        ({"for": "3s", "kill": "a1", "role": "any"}, {}, "role"),
        ({"for": "3x", "kill": {"pick": 1}, "each": "group"}, {}, "3x"),
        ({"upgrade": {"to": "last version"}}, {}, "upgrade"),
        ({"request": {"operation": "any removal"}}, {}, "request"),
        (KILL | {"role": "any"}, {"network": {"quorum": "most"}}, "most"),
    ],
)
def test_a_mistake_is_one_error_at_its_line(step, keys, word):
    network = {"driver": "local", "nodes": [A, B], **keys.pop("network", {})}
    timeline = [KILL | {"each": "group"}, {"restart": "a1"}, step]
    text = json.dumps({"seatrial": 2, "network": network, "timeline": timeline, **keys}, indent=1)
    (problem,) = load(text).problems
    assert word in text.splitlines()[problem.line - 1]

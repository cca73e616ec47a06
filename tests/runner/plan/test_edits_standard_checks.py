"""Edits keep the standard checks, the waivers and the deadline of a scenario in format 2."""

import pytest

from runner.networks.drivers import nodes_of
from runner.plan import edits
from runner.plan.planner import make
from runner.scenario import load

TEXT = """\
seatrial: 2
network:
  driver: local
  nodes: {count: 4, use: devnet}
  waive: {check: up, nodes: crash, reason: r}
recovery: 20s
waive: [{check: no_crash, nodes: [crash, n2], reason: r}]
timeline: [{for: 5s, kill: {pick: 1}, name: crash}]
"""


def after_heal_and_injection(scenario):
    plan = edits.clear_faults(make(scenario, nodes_of(scenario.network), 1), 30.0)
    return edits.with_steps(plan, [{"at": "40s", "for": "1s", "pause": "n1"}]).scenario


@pytest.mark.parametrize("edit", [edits.without_timeline, edits.without_steps, after_heal_and_injection])
def test_waivers_lose_only_the_targets_of_removed_steps(edit):
    scenario = load(TEXT).scenario
    edited = edit(scenario)
    assert ([one.nodes for one in edited.waive], edited.network.waive) == ([("n2",)], ())
    assert edited.standard == scenario.standard


def test_a_single_expectation_keeps_the_deadline_as_a_unit():
    only = edits.with_only(load(TEXT).scenario, [{"after": "crash", "within": "0.5 deadlines", "that": "up"}])
    for scenario in (only, load(only.resolved).scenario):
        [expectation] = scenario.expect
        assert expectation.within.seconds(scenario.network.units) == 10


def test_skipping_a_hypothesis_keeps_the_standard_checks():
    scenario = load(TEXT + "expect: [{always: up}]\n").scenario
    skipped = edits.with_expectations(scenario, [], skipped=True)
    assert (skipped.explicit, skipped.standard) == ((), scenario.standard)

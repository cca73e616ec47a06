"""A control trial keeps the schedule and targets, and injects nothing."""

import pytest

import faults.fault
from faults.model import NetworkModel
from runner.networks.drivers import nodes_of
from runner.plan.changes import changes
from runner.plan.control_trial import without_faults
from runner.plan.planner import make
from runner.scenario import load

SCENARIO = """seatrial: 2
network: {driver: local, nodes: {count: 9, use: devnet}}
limits: {lose_quorum: true}
timeline:
  - {at: 1s, for: 5s, partition: halves, name: split}
  - {at: 2s, for: 5s, clock: {of: split.a, pick: 1, offset: -2s..+2s}, name: smeared}
  - {at: end of split, for: 5s, flap: 1s, isolate: {pick: 1}, name: flaps}
  - {at: 20s, for: 9s, churn: {leave: 100%/m, join: 100%/m}, name: come}
  - {at: 30s, restart: {of: split.b}, roll: 1s, name: rolled}
  - {at: 50s, for: 5s, kill: {pick: 2}, name: crash}
expect:
  - {during: split, that: components == 2}
  - {after: crash, within: 5s, that: [connected, {agree: {fact: head, of: split.a}}]}
"""


def test_control_trial_keeps_targets_and_schedule_but_injects_nothing():
    scenario = load(SCENARIO).scenario
    nodes = nodes_of(scenario.network)
    full, quiet = make(scenario, nodes, 7), make(without_faults(scenario), nodes, 7)
    assert [(t.name, t.chosen, t.spans) for t in quiet.occurrences] == [
        (t.name, t.chosen, t.spans) for t in full.occurrences
    ]
    healthy = NetworkModel(tuple(n.name for n in nodes))
    assert any(c.model != healthy for c in changes(full))
    assert all(c.model == healthy and not c.events for c in changes(quiet))
    assert [e.name for e in quiet.scenario.explicit] == ["after crash"]
    assert quiet.warnings == ()


def test_control_trial_starts_late_nodes_and_expects_no_upgraded_version():
    scenario = load("""seatrial: 2
network:
  driver: local
  nodes:
    - {group: early, count: 3, use: devnet, version: v1, versions: {v2: {}}}
    - {group: late, names: j, count: 1, use: devnet, waits: true}
timeline:
  - {at: 1s, start: late, name: join}
  - {at: 2s, upgrade: {of: early, to: v2}, name: new}
expect:
  - {after: new, within: 5s, that: [connected, version == v2]}
  - {after: new, within: 5s, that: {up: {where: version == v2}}}
""").scenario
    control = without_faults(scenario)
    assert [step.fault.claims() for step in control.timeline] == [{"started"}, {"undisturbed"}]
    assert [one.that.parts for one in control.explicit] == [scenario.expect[0].that.parts[:1]]


@pytest.mark.parametrize("kind", [k for k, f in faults.fault.catalogue().items() if not f.beside])
def test_fault_catalogue_lists_the_real_faults_and_not_their_no_op_versions_for_control_trials(kind):
    """No-op faults are not registered, so scenarios cannot use them."""
    assert faults.fault.catalogue()[kind].__module__ == f"faults.{kind}"

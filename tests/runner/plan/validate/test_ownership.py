"""Only a disposable network may lose its data, or go down as a whole."""

import pytest

from runner.campaigns.explore.hazards import hazards
from runner.campaigns.explore.inputs import load_space
from runner.networks.drivers import nodes_of
from runner.plan.edits import with_steps
from runner.plan.model import PlanError
from runner.plan.planner import activate, make
from runner.plan.validate.ownership import NotDisposable
from runner.scenario import load

EXISTING = "driver: attach, nodes: {count: 3, find: {netns: $name}, data: /srv/$name, run: [node]}"
OBSERVE = "observe: {http: /, ports: {api: 80}, facts: {height: height}}"
DESTRUCTIVE = [
    "{for: 1s, kill: {pick: 1, wipe: true}}",
    "{restart: {of: n1, wipe: true}}",
    "{for: 60s, churn: {leave: 1/m}}",
    "{when: height > 9, within: 9s, for: 1s, kill: {where: height > 3, wipe: true}}",
    "{for: 1s, kill: nodes}",
    "{for: 1s, pause: nodes}",
    "{restart: {of: nodes, signal: term}}",
    "{restart: nodes, roll: {every: 1s}}",
    "{for: 100ms, kill: nodes, roll: {every: 1s}}",
    "{for: 1s, starve: {of: nodes, memory: 1MiB}}",
    "{at: 1s, for: 9s, starve: {of: [n1, n2], disk: full}}, {at: 2s, restart: n3}",
    "{for: 9s, kill: nodes, onset: {over: 3s}}",
    "{at: 1s, for: 9s, kill: [n1, n2]}, {at: 2s, restart: n3}",
    "{at: 1s, for: 9s, pause: [n1, n2]}, {at: 2s, for: 1s, kill: n3}",
    "{for: 1s, isolate: n1}, {for: 1s, kill: nodes}",
    "{when: height > 9, within: 9s, for: 1s, kill: nodes}",
]
HARMLESS = [
    "{for: 1s, kill: [n1, n2]}",
    "{for: 60s, churn: {leave: 1/m, wipe: false}}",
    "{restart: nodes, roll: {}}",
    "{restart: nodes, roll: {every: 5s}}",
    "{at: 1s, for: 1s, kill: [n1, n2]}, {at: 9s, for: 1s, kill: n3}",
    "{for: 1s, partition: thirds}",
    "{for: 1s, starve: {of: nodes, cpu: 10%}}",
    "{for: 1s, kill: {where: height > 3}}",
]


def scenario(steps, network=EXISTING):
    limits = "limits: {lose_quorum: true}"
    loaded = load(f"seatrial: 2\nnetwork: {{{network}, {OBSERVE}}}\n{limits}\ntimeline: [{steps}]")
    assert loaded.problems == []
    return loaded.scenario


def plan(steps, network=EXISTING):
    loaded = scenario(steps, network)
    return make(loaded, nodes_of(loaded.network), seed=1)


def refusals(planning, *arguments, **options):
    with pytest.raises(PlanError) as refused:
        planning(*arguments, **options)
    return {type(problem) for problem in refused.value.problems}


@pytest.mark.parametrize("steps", DESTRUCTIVE)
def test_destructive_step_needs_a_network_that_is_created_or_declared_disposable(steps):
    assert refusals(plan, steps) == {NotDisposable}
    assert plan(steps, f"{EXISTING}, disposable: true").steps
    assert plan(steps, "driver: local, nodes: {count: 3, run: [node]}").steps


@pytest.mark.parametrize("steps", HARMLESS)
def test_step_that_keeps_the_data_and_one_voter_needs_no_line(steps):
    assert plan(steps).steps


def test_network_is_down_if_only_nodes_without_stake_are_left():
    network = EXISTING.replace("count: 3", "count: 3, stake: [1, 1, 0]")
    assert refusals(plan, "{for: 1s, kill: [n1, n2]}", network) == {NotDisposable}


def test_targets_that_the_run_selects_are_checked_before_the_injection():
    planned = plan("{for: 1s, kill: {where: height > 3}, name: tall}")
    facts = {name: {"height": 5} for name in ("n1", "n2", "n3")}
    assert refusals(activate, planned, "tall", 1.0, facts=facts) == {NotDisposable}


def test_injection_by_hand_lifts_the_limits_but_not_the_ownership():
    step = {"at": "9s", "for": "1s", "kill": "nodes"}
    assert refusals(with_steps, plan("{for: 1s, isolate: n1}"), [step], unlimited=True) == {NotDisposable}


@pytest.mark.parametrize("disposable", [False, True])
def test_search_draws_wipes_only_for_a_disposable_network(disposable):
    network = f"{EXISTING}, disposable: {str(disposable).lower()}"
    space = load_space(None, 1, scenario("{for: 1s, isolate: n1}", network))
    assert ("disk wipe" in hazards(space.templates)) == disposable

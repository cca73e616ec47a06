"""``without`` drops facts of a preset, and verdicts list them as not checked."""

import pytest

from runner.judge.standard.omissions import unused_facts
from runner.scenario import load
from runner.scenario.checks.standard_checks import standard_checks
from runner.scenario.observers.observe import facts_of, preset, presets

NETWORK = "seatrial: 2\nnetwork:\n  driver: local\n  nodes: {count: 4, run: [x]}\n  observe: "


def unchecked(scenario):
    return {one.fact for one in unused_facts(scenario, standard_checks(scenario))}


@pytest.mark.parametrize(
    ("fact", "gone", "lost_queries"),
    [("synced", {"synced"}, 0), ("proposer", {"proposer", "proposes"}, 2), ("finalized", {"finalized"}, 0)],
)
def test_a_fact_is_dropped_with_those_derived_from_it_and_is_listed(fact, gone, lost_queries):
    whole = preset("cometbft").queries
    scenario = load(f"{NETWORK}{{use: cometbft, without: {fact}}}").scenario
    for one in (scenario, load(scenario.resolved).scenario):
        assert facts_of(whole) - facts_of(one.network.observe) == gone == unchecked(one)
        assert len(one.network.observe) == len(whole) - lost_queries


def test_a_fact_that_is_defined_again_is_not_listed():
    own = "{http: /tip, ports: {rpc: 26657}, facts: {height: h}}"
    scenario = load(f"{NETWORK}[{{use: cometbft, without: [height, peers]}}, {own}]").scenario
    assert unchecked(scenario) == {"peers"}


@pytest.mark.parametrize("name", presets())
def test_the_query_that_shows_a_response_always_stays(name):
    whole = preset(name).queries
    facts = ", ".join(sorted(facts_of(whole)))
    first = load(f"{NETWORK}{{use: {name}, without: [{facts}]}}").scenario.network.observe[0]
    assert (first.http, first.rpc, first.calls) == (whole[0].http, whole[0].rpc, whole[0].calls)


@pytest.mark.parametrize(
    "observe",
    [
        "{use: etcd, without: [leder]}",
        "{use: devnet, without: [height]}",
        "{http: /, ports: {api: 80}, facts: {height: h}, without: [height]}",
        "{use: etcd, without: leader}\ntimeline: [{for: 1s, kill: {where: leader}}]",
    ],
)
def test_a_mistake_is_one_problem(observe):
    assert len(load(NETWORK + observe).problems) == 1

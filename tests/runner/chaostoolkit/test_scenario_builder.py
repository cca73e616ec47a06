"""The scenario that the control puts together from an experiment."""

import pytest

from runner.chaostoolkit.scenario_builder import scenario_of
from runner.chaostoolkit.translation.exporter import export
from runner.networks.drivers import nodes_of
from runner.plan.planner import make
from runner.scenario import load
from tests.system.conftest import SCENARIOS

NETWORK = {"seatrial": 2, "network": {"driver": "local", "nodes": {"count": 4, "use": "devnet"}}}


def action(func, name="one", **arguments):
    provider = {
        "type": "python",
        "module": "runner.chaostoolkit.actions",
        "func": func,
        "arguments": arguments,
    }
    return {"type": "action", "name": name, "provider": provider}


def expect(name="expected", **arguments):
    provider = {
        "type": "python",
        "module": "runner.chaostoolkit.probes",
        "func": "expect",
        "arguments": arguments,
    }
    return {"type": "probe", "name": name, "provider": provider}


@pytest.mark.parametrize("file", sorted(SCENARIOS.glob("*.yaml")), ids=lambda f: f.stem)
def test_exported_scenario_gives_the_same_plan(file):
    """The same steps target the same nodes at the same times."""
    scenario = load(file).scenario
    experiment = export(scenario).experiment
    carried = experiment["controls"][0]["provider"]["arguments"]["scenario"]
    document, problems = scenario_of(
        carried, experiment["method"], experiment["steady-state-hypothesis"]["probes"]
    )
    assert problems == []
    again = load(document, file="x").scenario
    plans = [make(one, nodes_of(one.network), 7) for one in (scenario, again)]
    trials = [{t.name: (t.chosen, t.spans, t.start_s, t.end_s) for t in plan.occurrences} for plan in plans]
    assert trials[0] == trials[1]
    assert [(e.phase, e.of, e.that) for e in again.expect] == [
        (e.phase, e.of, e.that) for e in scenario.expect
    ]


def test_actions_without_a_start_time_and_their_dependents_are_not_planned():
    method = [
        action("partition", name="split", shape="halves", for_="2s"),
        action("kill", name="crash", of="n1", for_="1s", at="1s"),
        action("pause", name="nap", of="split.a", for_="1s", at="2s"),
        action("pause", name="later", of="n4", for_="1s", at="end of nap"),
        action("restart", of="n4", at="9s"),
    ]
    probes = [
        expect(after="split", within="3s", that="connected"),
        expect(after="crash", within="3s", that="up"),
    ]
    for activity in method[:4]:
        activity["provider"]["arguments"]["name"] = activity["name"]
    document, problems = scenario_of(NETWORK, method, probes)
    assert problems == []
    assert [s["name"] for s in document["timeline"]] == ["crash"]
    assert [e["after"] for e in document["expect"]] == ["crash"]


def test_string_that_happens_to_equal_a_step_name_is_not_a_dependency():
    """A shape or a string with that name is not a dependency; a definition that refers to the step is."""
    called = [action("partition", shape="halves", for_="2s"), action("kill", of="n1", for_="1s", at="1s")]
    called += [action("partition", shape="halves", for_="2s", at="end of crash + 1s")]
    for activity, name in zip(called, ("halves", "crash", "again"), strict=True):
        activity["provider"]["arguments"]["name"] = name
    probes = [
        expect(after="crash", within="3s", that="connected", name="halves"),
        expect(after="crash", within="3s", that="whole"),
    ]
    network = {**NETWORK, "define": {"whole": {"up": {"of": "halves"}}}}
    document, problems = scenario_of(network, called, probes)
    assert problems == []
    assert [s["name"] for s in document["timeline"]] == ["crash", "again"]
    assert [e["that"] for e in document["expect"]] == ["connected"]


def test_every_validation_error_names_the_activity_that_caused_it():
    method = [action("partition", name="cut it", shape="halfs", for_="2s"), action("kill", of="n9", for_="5")]
    problems = scenario_of(
        NETWORK, method, [expect(name="later", after="splt", within="2s", that="connected")]
    )[1]
    assert len(problems) == 4, problems
    assert [p.split(": ")[0] for p in problems] == ["cut it", "one", "one", "later"]
    assert "halves" in problems[0]
    assert "splt" in problems[3]


def test_dollar_sign_in_an_argument_is_kept_literally():
    that = {"log": {"match": "^panic: .*$"}}
    document, problems = scenario_of(NETWORK, [], [expect(always={"not": that})])
    assert problems == []
    [expectation] = load(document, file="x").scenario.explicit
    assert expectation.that.inner.predicate.match == "^panic: .*$"

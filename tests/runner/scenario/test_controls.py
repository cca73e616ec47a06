"""Steps on zero nodes, and trials of a fixed length, before they run."""

import pytest

from runner.campaigns.gate.gate_file import read_gate
from runner.networks.drivers import nodes_of
from runner.plan.control_trial import without_control_targets
from runner.plan.planner import make
from runner.scenario import load
from tests.runner.scenario.scenario_texts import marked, scenario


def planned(**parts):
    loaded = load(scenario(**parts))
    assert loaded.problems == []
    return make(loaded.scenario, nodes_of(loaded.scenario.network), seed=1)


@pytest.mark.parametrize(
    "fault",
    [
        "kill: {pick: 0}",
        "pause: {pick: 0%, where: height > 3}",
        "kill: {pick: 0}, roll: 1s",
        "isolate: {pick: 0, by: degree}, heal: 1s",
        "partition: {sides: [0%, rest]}",
        "cut: {from: {pick: 0}, to: n1}",
        "churn: {leave: 1, pick: 0}",
    ],
)
def test_zero_nodes_make_a_control_with_the_times_of_the_fault(fault):
    plan = planned(step=f"{{at: 1s, for: 2s, {fault}}}")
    (one,) = plan.occurrences
    assert (one.kind, one.chosen.targets, one.start_s, one.end_s) == ("control", (), 1, 3)
    assert (one.fault.claims(), plan.warnings) == ({"undisturbed"}, ())


@pytest.mark.parametrize("fault", ["kill: {of: [n1, n2], pick: f}", "kill: {pick: 5%}"])
def test_an_amount_that_only_comes_to_zero_is_no_control(fault):
    assert load(scenario(step=f"{{for: 2s, {fault}}}")).problems


def test_the_targets_of_a_control_are_nobody_and_its_rest_is_everybody():
    plan = planned(
        step="{at: 9s, restart: again}\n{at: 1s, for: 2s, isolate: {pick: 0}, name: out}\n"
        "{at: 5s, restart: out, name: again}\n{at: 7s, restart: out.rest}",
        expect="{during: out, that: {up: {of: out}}, name: gone}\n"
        "{during: out, that: [{up: {of: out}}, {up: {of: out.rest}}, {up: {but: out}}], name: kept}",
    )
    assert [len(one.chosen.targets) for one in plan.occurrences] == [0, 0, 0, 5]
    (kept,) = without_control_targets(plan.scenario).explicit
    assert (kept.name, len(kept.that.parts)) == ("kept", 2)


def test_a_gate_takes_a_control_only_beside_a_fault(tmp_path):
    more = "parameters: {down: 0}\nsweep: {down: [0, 1]}\n"
    steps = "{for: 2s, kill: {pick: $down}}"
    (tmp_path / "crash.yaml").write_text(scenario(more=more, step=steps))
    (tmp_path / "mixed.yaml").write_text(scenario(more=more, step=steps + "\n{restart: n1}"))

    def read(entry, **params):
        (file := tmp_path / "gate.yaml").write_text(f"seatrial: 2\ngate: g\nscenarios: [{entry}]\n")
        return read_gate(file, params=params).gate

    assert [one.has_faults for one in read("{file: crash.yaml, sweep: true}").series] == [False, True]
    assert read("{file: mixed.yaml}", down="1")
    assert not read("{file: mixed.yaml}")
    assert not read("{file: crash.yaml, sweep: true}", down="0")


@pytest.mark.parametrize(
    "more",
    [
        "duration: 11s",
        "duration: «10s",
        "«duration: 20s\nwatch: 1m",
        "duration: «20s\nlimits: {time: 15s}",
        "duration: «20 eons",
    ],
)
def test_a_duration_must_be_reachable_and_contain_the_windows(more):
    expect = "{after: faults, within: 5s, hold: 1s, that: up}"
    text, positions = marked(scenario(more=more + "\n", step="{at: 1s, for: 3s, kill: n1}", expect=expect))
    assert [(one.line, one.column) for one in load(text).problems] == positions

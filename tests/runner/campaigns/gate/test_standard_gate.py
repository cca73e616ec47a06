"""A gate in format 2 refuses damage, and the standard gate adapts to its network."""

import json
from fractions import Fraction
from pathlib import Path

import pytest

from runner.campaigns.gate import damage
from runner.campaigns.gate.candidate.shared_trials import scenario_names
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.gate.trial_order import remaining_trials
from runner.records.blind_spots import Incident
from runner.records.standard_checks import NotChecked
from runner.scenario import load
from runner.scenario.standard.deadline import deadline_of
from tests.runner.campaigns.builders import gate, results

STANDARD = Path(__file__).parents[4] / "scenarios/standard"
RELEASED = Path(__file__).parents[3] / "released/7b8be64c/standard"
CONFLICT = (Incident("conflict", 3.0, ("n1", "n2"), "two blocks at height 7"),)


def network_file(folder, nodes, **keys):
    (file := folder / "network.yaml").write_text(
        json.dumps({"driver": "local", "nodes": {"run": ["true"], **nodes}, **keys})
    )
    return file


@pytest.mark.parametrize("mark", "+-?")
@pytest.mark.parametrize(("format", "answer"), [(1, "do not launch"), (2, "do not launch")])
def test_no_allowance_excuses_damage(mark, format, answer):
    trials = [*results("s", mark, damage=CONFLICT), *results("s", "++", first=2)]
    assert decide(gate(("s", 2), held="1/2", inconclusive=1, format=format), trials).answer == answer


@pytest.mark.parametrize(("format", "answer", "remaining"), [(1, "launch", 0), (2, "cannot tell", 2)])
def test_the_trials_that_may_fail_are_still_run_to_look_for_damage(format, answer, remaining):
    lenient, trials = gate(("s", 4), held="1/2", format=format), results("s", "++")
    decision = decide(lenient, trials)
    assert (decision.answer, len(remaining_trials(lenient, decision.tallies, trials))) == (answer, remaining)


def test_a_network_that_did_no_work_is_not_launched():
    assert decide(gate("s", format=2), results("s", "+", is_idle=True)).answer == "cannot tell"


@pytest.mark.parametrize(("cause", "answer"), [("impaired", "cannot tell"), ("unobserved", "launch")])
def test_a_network_that_halted_under_slow_links_is_not_launched(cause, answer):
    trials = results("s", "+", not_checked=(NotChecked("available", "no new block", cause),))
    assert decide(gate("s", format=2), trials).answer == answer


@pytest.mark.parametrize("outcome", "-?")
def test_no_allowance_excuses_a_halt_under_slow_links(outcome):
    lenient = gate(("s", 2), held="1/2", inconclusive=Fraction(1), format=2)
    others = results("s", "+" if outcome == "-" else "++", first=2)
    halt = (NotChecked("available", "no new block", "impaired"),)
    assert decide(lenient, results("s", outcome) + others).answer == "launch"
    assert decide(lenient, results("s", outcome, not_checked=halt) + others).answer == "cannot tell"


@pytest.mark.parametrize(("cause", "answer"), [("suspected", "cannot tell"), ("left_out", "launch")])
def test_no_repeat_replaces_a_trial_with_suspected_damage(cause, answer):
    first = results("s", "?", not_checked=(NotChecked("final blocks", "lost, or replayed", cause),))
    assert decide(gate("s", inconclusive=1, format=2), first + results("s", "+", first=2)).answer == answer


def test_a_copy_of_the_released_gate_tries_each_version(tmp_path):
    nodes = {"count": 3, "versions": {"b": {"run": ["b"]}, "c": {"run": ["c"]}}}
    standard = read_gate(RELEASED / "gate.yaml", network=network_file(tmp_path, nodes, observe="etcd")).gate
    names = {series.name for series in standard.series}
    assert names >= {"upgrade version=b", "upgrade version=c", "pause-leader", "crash-f"}
    assert "pause-any-node" not in names
    assert not standard.left_out
    decision = decide(standard, [one for name in names for one in results(name, "+")])
    assert decision.answer == "launch"


def test_what_the_network_cannot_support_is_left_out(tmp_path):
    standard = read_gate(STANDARD / "gate.yaml", network=network_file(tmp_path, {"count": 2})).gate
    assert set(standard.left_out) >= {"partition-f", "partition-thirds", "crash-f", "pause-leader", "upgrade"}
    names = scenario_names(series.name for series in standard.series)
    assert set(names) >= {"crash-all", "pause-any-node", "rolling-restart"}


def test_a_broken_network_file_is_an_error_and_no_reason_to_leave_anything_out(tmp_path):
    loaded = read_gate(STANDARD / "gate.yaml", network=network_file(tmp_path, {"cuont": 3}))
    assert loaded.gate is None


@pytest.mark.parametrize("recovery", ["10s", "40s", "10m"])
@pytest.mark.parametrize("name", ["partition-f", "crash-f", "pause-any-node", "clock-skew"])
def test_a_fault_that_leaves_a_quorum_lasts_long_enough_to_show_an_outage(tmp_path, name, recovery):
    network = network_file(tmp_path, {"count": 4}, recovery=recovery)
    scenario = load(STANDARD / f"{name}.yaml", network=str(network)).scenario
    assert scenario.timeline[0].lasting.seconds(scenario.network.units) > deadline_of(scenario).outage_s + 2


def test_a_halt_under_slow_links_counts_in_an_interrupted_trial():
    halted = results("s", "?", first=2, not_checked=(NotChecked("available", "no new block", "impaired"),))
    assert decide(gate("s", format=2), results("s", "+"), interrupted=halted).answer == "cannot tell"


def test_a_check_that_one_scenario_examined_is_no_gap():
    untested = results("s", "+", not_checked=(NotChecked("available", "no quorum", "unexamined"),))
    assert [len(damage.to_json(one)["not_checked"]) for one in (untested, untested + results("t", "+"))] == [
        1,
        0,
    ]

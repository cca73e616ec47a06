"""``--only`` runs a part of a gate, which never launches. A refusal prints that command."""

import json
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from runner.campaigns.errors import SetupError
from runner.campaigns.gate import folder
from runner.campaigns.gate.candidate.scope import standard_gate
from runner.campaigns.gate.commands import GateCommands
from runner.campaigns.gate.comparison.differences import Differences
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.gate.preparation import resumed_scenarios
from runner.records.comparison import Comparison
from runner.reports.gate import render_text
from tests.runner.campaigns.builders import gate, results
from tests.runner.campaigns.gate.planned_faults import NODES


def read(tmp_path, *only, observe="cometbft"):
    network = tmp_path / "network.yaml"
    network.write_text(json.dumps({"driver": "local", "observe": observe, "nodes": NODES}))
    return read_gate(standard_gate(), network=network, only=only)


@pytest.mark.parametrize(
    ("only", "series"),
    [
        (["crash-f-plus-one"], ["crash-f-plus-one"]),
        (["restart-isolated", "crash-all"], ["crash-all+restart-isolated"]),
        (["upgrade+slow-links"], ["upgrade+slow-links"]),
        (["compare-halves"], ["compare-halves", "compare-swapped"]),
        (["pause-leader"], ["pause-leader"]),
        (["pause-any-node"], ["pause-any-node"]),
    ],
)
def test_only_the_named_scenarios_run(tmp_path, only, series):
    part = read(tmp_path, *only).gate
    assert ([one.name for one in part.series], part.left_out) == (series, {})


def test_an_unknown_scenario_is_an_error_of_the_flag(tmp_path):
    assert [one.file for one in read(tmp_path, "crash-al").problems] == ["--only crash-al"]


@pytest.mark.parametrize(("marks", "answer"), [("+", "cannot tell"), ("-", "do not launch")])
def test_a_part_never_launches_even_from_its_folder(marks, answer):
    stored = folder.gate_of(json.loads(json.dumps(folder.definition(gate("a", only=("a",))))))
    assert decide(stored, results("a", marks)).answer == answer


def test_a_resumed_gate_keeps_its_scenarios():
    assert resumed_scenarios(gate("a", only=("a",)), ()) == ("a",)
    with pytest.raises(SetupError):
        resumed_scenarios(gate("a", "b"), ["a"])


def advice(standard, decision, trials):
    commands = GateCommands(standard, Path("runs/g"), {"allow_exec": True, "budget": "30m"})
    return commands.to_investigate(decision, trials)


def test_a_refusal_prints_the_commands_that_repeat_its_failure():
    standard = gate("a+b", "c", file="gate.yaml", params={"new": "./node"})
    trials = results("a+b", "-", seed=7) + results("c", "+")
    commands = advice(standard, decision := decide(standard, trials), trials)
    assert {key: " ".join(shlex.split(text)[1:]) for key, text in commands.items()} == {
        "only": "gate gate.yaml --param new=./node --only a --only b --allow-exec",
        "keep": "run runs/g/trials/run-1/scenario.yaml --seed 7 --fail-early --keep-on-violation "
        "--allow-exec",
    }
    data = folder.to_json(standard, decision, trials, is_over=True) | {"to_investigate": commands}
    assert all(text in render_text(data, directory="runs") for text in commands.values())


def test_a_difference_is_repeated_by_the_scenarios_that_showed_it():
    standard, trials = gate("a", "b", file="gate.yaml"), results("a", "+") + results("b", "+", first=2)
    launch = decide(standard, trials)
    different = Comparison("cost", "cpu", "", "different", "CPU", "", trials=("run-2",))
    refusal = replace(
        launch, answer="do not launch", differences=Differences(comparisons=((different, None),))
    )
    assert advice(standard, launch, trials) == {}
    assert advice(standard, refusal, trials) == {"only": "seatrial gate gate.yaml --only b --allow-exec"}


def test_a_shared_trial_keeps_the_roll_of_its_first_scenario(tmp_path):
    (scenario,) = read(tmp_path, "upgrade", "slow-links").scenarios.values()
    assert [(step.kind, bool(step.roll)) for step in scenario.timeline] == [
        ("upgrade", True),
        ("link", False),
    ]

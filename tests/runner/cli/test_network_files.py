"""``check``, ``plan`` and ``up`` with a network file, and ``plan`` with a gate."""

import json

import pytest

from runner.campaigns.gate.gate_file import read_gate
from runner.cli.shared import trial_runner
from tests.runner.cli.conftest import FakeEngine

NETWORK = "driver: local\nnodes: {count: 4, use: devnet, layer: 500ms}\n"
OWN_PROGRAM = """\
driver: local
nodes: {count: $size, run: [sleep, 1000, $data], ready: {port: 8000}}
observe: {http: /, ports: {api: 8000}, facts: {height: height}}
"""


@pytest.fixture(autouse=True)
def network(folder):
    (folder / "net.yaml").write_text(NETWORK)
    (folder / "own.yaml").write_text(OWN_PROGRAM)


def preview(call, *arguments):
    done = call("plan", *arguments, "--json")
    assert done.exit_code == 0, done.output
    return json.loads(done.stdout)


def test_check_validates_a_network_file_with_the_standard_gate(call, folder):
    assert call("check", "net.yaml").exit_code == 0
    (folder / "bad.yaml").write_text(NETWORK + "skip: {crash-al: too slow}\n")
    problems = json.loads(call("check", "bad.yaml", "--json").stdout)["problems"]
    assert [(one["file"], one["line"]) for one in problems] == [(str(folder / "bad.yaml"), 3)]


def test_a_scenario_without_its_header_is_not_taken_for_a_network(call, folder):
    (folder / "bare.yaml").write_text("timeline: [{for: 1s, kill: n1}]\n")
    done = call("check", "bare.yaml", "--json")
    assert {one["file"] for one in json.loads(done.stdout)["problems"]} == {"bare.yaml"}


@pytest.mark.parametrize("arguments", [["deployed.yaml"], ["good.yaml", "--network", "deployed.yaml"]])
def test_check_warns_of_a_missing_deployment_file(call, folder, arguments):
    def named():
        warnings = json.loads(call("check", *arguments, "--json").stdout)["warnings"]
        return sum("absent.yaml" in one["text"] for one in warnings)

    text = "driver: docker\ndeploy: {compose: absent.yaml}\nnodes: {find: {service: node}}\n"
    (folder / "deployed.yaml").write_text(text)
    assert named() == 1
    (folder / "absent.yaml").touch()
    assert named() == 0


def test_plan_shows_what_the_standard_gate_runs_and_leaves_out(call, folder):
    (folder / "net.yaml").write_text(NETWORK + "skip: {clock-skew: no clock}\n")
    data = preview(call, "net.yaml")
    names = {name for one in data["scenarios"] for name in one["name"].split("+")}
    assert {"crash-f", "long"} <= names
    assert "no clock" in data["left_out"]["clock-skew"]
    assert names.isdisjoint(data["left_out"])
    assert not data["gaps"]


def test_plan_shows_why_the_gate_could_not_tell(call):
    assert [gap["cause"] for gap in preview(call, "own.yaml", "--param", "size=4")["gaps"]] == ["no_quorum"]
    assert "quorum: 1/2" in call("plan", "own.yaml", "--param", "size=4").stdout


def test_expected_time_counts_every_trial_and_the_steps_that_have_no_time_yet(call, folder):
    def expected_s(second_step, times):
        steps = f"[{{for: 10s, kill: n1}}, {second_step}]"
        (folder / "two.yaml").write_text(f"seatrial: 2\nnetwork: net.yaml\ntimeline: {steps}\n")
        entry = f"{{file: two.yaml, times: {times}}}"
        (folder / "gate.yaml").write_text(f"seatrial: 2\ngate: own\nscenarios: [{entry}]\n")
        return preview(call, "gate.yaml")["expected_s"]

    short = expected_s("{for: 10s, pause: n2}", 1)
    assert expected_s("{for: 110s, pause: n2}", 1) == short + 100
    assert expected_s("{for: 10s, pause: {where: height > 0, pick: 1}}", 1) == short
    assert expected_s("{for: 10s, pause: n2}", 3) == 3 * short


@pytest.mark.parametrize("command", ["check", "plan"])
def test_an_option_that_a_gate_would_ignore_is_refused(call, command):
    assert call(command, "net.yaml", "--set", "seed=1").exit_code == 2


def test_a_network_file_in_place_of_a_gate_is_one_error(folder):
    assert [one.line for one in read_gate(folder / "net.yaml").problems] == [1]


def test_plan_names_a_step_that_the_network_does_without(call, folder):
    (folder / "net.yaml").write_text(NETWORK.replace("count: 4", "count: 3"))
    assert any("pause-others" in text for text in preview(call, "net.yaml")["caveats"])


def test_up_starts_a_network_file(call, monkeypatch):
    monkeypatch.setattr(trial_runner, "engine", engine := FakeEngine())
    assert call("up", "own.yaml", "--param", "size=3", "--allow-exec").exit_code == 0
    ((scenario, options),) = engine.asked
    assert (len(scenario.network.groups[0].members), scenario.timeline, options.keep) == (3, (), "always")


def test_an_unmet_need_is_an_error_unless_a_gate_that_is_checked_too_leaves_the_scenario_out(call, folder):
    steps = "timeline: [{for: 1s, kill: n1}]"
    (folder / "led.yaml").write_text(f"seatrial: 2\nnetwork: net.yaml\nneeds: leader\n{steps}\n")
    (folder / "any.yaml").write_text(f"seatrial: 2\nnetwork: net.yaml\n{steps}\n")
    entries = "[{file: any.yaml}, {file: led.yaml, optional: true}]"
    (folder / "gate.yaml").write_text(f"seatrial: 2\ngate: own\nscenarios: {entries}\n")
    assert call("check", "led.yaml").exit_code == 2
    assert call("check", "led.yaml", "gate.yaml").exit_code == 0

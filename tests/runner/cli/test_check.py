"""``seatrial check``: errors, warnings and JSON output."""

import json

from tests.builders.formats import OWN_CHECKS_YAML
from tests.runner.cli.valid_scenario import GOOD


def test_check_counts_activities_separately_from_faults(call, folder):
    step = "  - {at: 1s, activity: {provider: {type: process, path: echo}}}\n"
    text = (folder / "good.yaml").read_text()
    for steps, message in ((1, "1 fault, 1 activity, "), (2, "1 fault, 2 activities, ")):
        (folder / "both.yaml").write_text(text.replace("timeline:\n", "timeline:\n" + step * steps))
        assert message in call("check", "both.yaml").stdout


def test_check_prints_node_fault_and_expectation_counts(call):
    done = call("check", "good.yaml")
    assert done.exit_code == 0
    assert done.output == "good.yaml: ok (4 nodes, 1 fault, 1 expectation, 6 standard checks)\n"


def test_check_reports_both_valid_and_invalid_files(call, folder):
    (folder / "bad.yaml").write_text(GOOD.replace("halves", "halfs"))
    done = call("check", "bad.yaml", "good.yaml")
    assert done.exit_code == 2
    assert "good.yaml: ok" in done.stdout
    assert done.stderr.startswith("bad.yaml:6:")


def test_check_reports_planning_errors(call, folder):
    (folder / "nobody.yaml").write_text(GOOD.replace("partition: halves", "kill: {of: n1, but: n1}"))
    done = call("check", "nobody.yaml")
    assert done.exit_code == 2
    assert done.stderr.startswith("nobody.yaml:6:")


def test_check_json_lists_problems_and_warnings(call, folder):
    (folder / "bad.yaml").write_text(GOOD.replace("halves", "halfs"))
    done = call("check", "bad.yaml", "--json")
    problem = json.loads(done.stdout)["problems"][0]
    assert (problem["file"], problem["line"], done.exit_code) == ("bad.yaml", 6, 2)
    assert json.loads(call("check", "good.yaml", "--json").stdout) == {"problems": [], "warnings": []}


def test_check_warns_about_ineffective_faults_and_missing_expectations(call, folder):
    text = (folder / "good.yaml").read_text()
    (folder / "idle.yaml").write_text(text.replace("partition: halves", "clock: {of: n1, offset: +0s}"))
    (folder / "mute.yaml").write_text(text[: text.index("expect:")] + OWN_CHECKS_YAML)
    done = call("check", "idle.yaml", "mute.yaml")
    assert done.exit_code == 0
    idle, mute = done.stderr.splitlines()
    assert idle.startswith("idle.yaml: warning: split: the fault has no effect")
    assert mute.startswith("mute.yaml: warning: the scenario has no expectations")
    report = json.loads(call("check", "mute.yaml", "--json").stdout)["warnings"]
    assert [(w["file"], "the scenario has no expectations" in w["text"]) for w in report] == [
        ("mute.yaml", True)
    ]
    assert "  ! the scenario has no expectations" in call("plan", "mute.yaml").stdout


def test_check_warns_about_a_repeated_param_option_and_names_the_value_used(call, folder):
    text = "params: {lasting: 2s}\n" + (folder / "good.yaml").read_text()
    (folder / "asks.yaml").write_text(text)
    done = call("check", "asks.yaml", "--param", "lasting=3s", "--param", "lasting=4s")
    assert "--param lasting is given more than once: using '4s'" in done.stderr
    assert "more than once" not in call("check", "asks.yaml", "--param", "lasting=3s").stderr


def test_control_characters_in_error_messages_are_escaped(call, folder):
    (folder / "bad.yaml").write_text(GOOD.replace("halves", '"a\\nb\\e[2J"'))
    done = call("check", "bad.yaml")
    assert "\x1b" not in done.stderr
    assert len(done.stderr.splitlines()) == 1


def test_check_plans_the_scenarios_of_a_gate_on_the_given_network(call, folder):
    (folder / "three.yaml").write_text(
        GOOD.replace("partition: halves", "kill: {pick: 3}") + "limits: {hit: 100%, lose_quorum: true}\n"
    )
    (folder / "gate.yaml").write_text("seatrial: 2\ngate: g\nscenarios: [{file: three.yaml, times: 1}]\n")
    assert call("check", "gate.yaml").exit_code == 0
    (folder / "small.yaml").write_text("driver: local\nnodes: {count: 2, use: devnet}\n")
    done = call("check", "gate.yaml", "--network", "small.yaml", "--json")
    assert (done.exit_code, [p["file"] for p in json.loads(done.stdout)["problems"]]) == (
        2,
        [str(folder / "three.yaml")],
    )

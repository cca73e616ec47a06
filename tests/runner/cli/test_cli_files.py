"""Commands about files: check, plan, schema, init, list, explain."""

import json

import pytest
import yaml
from good_file import GOOD, ROOT

from runner.scenario.explain import explain


def test_activities_are_no_faults(call, folder):
    step = "  - {at: 1s, activity: {provider: {type: process, path: echo}}}\n"
    text = (folder / "good.yaml").read_text()
    for steps, said in ((1, "1 fault, 1 activity, "), (2, "1 fault, 2 activities, ")):
        (folder / "both.yaml").write_text(text.replace("timeline:\n", "timeline:\n" + step * steps))
        assert said in call("check", "both.yaml").stdout


def test_a_plan_with_a_drawn_seed_says_how_to_run_it(call, folder):
    for command in (["plan"], ["run", "--dry-run"]):
        said = call(*command, "good.yaml").stdout
        seed = said.partition("seed ")[2].split()[0]
        assert f"'seatrial run … --seed {seed}' reproduces this plan" in said
        assert "reproduces this plan" not in call(*command, "good.yaml", "--seed", 3).stdout
    (folder / "good.yaml").write_text("seed: 4\n" + (folder / "good.yaml").read_text())
    assert "reproduces this plan" not in call("plan", "good.yaml").stdout


def test_check_says_what_is_there(call):
    done = call("check", "good.yaml")
    assert (done.exit_code, done.output) == (0, "good.yaml: ok (4 nodes, 1 fault, 1 expectation)\n")


def test_check_tells_good_files_beside_bad_ones(call, folder):
    (folder / "bad.yaml").write_text(GOOD.replace("halves", "halfs"))
    done = call("check", "bad.yaml", "good.yaml")
    assert done.exit_code == 2
    assert "good.yaml: ok" in done.stdout
    assert done.stderr.startswith("bad.yaml:6:")


def test_check_plans_too(call, folder):
    (folder / "nobody.yaml").write_text(GOOD.replace("partition: halves", "kill: {of: n1, but: n1}"))
    done = call("check", "nobody.yaml")
    assert done.exit_code == 2
    assert done.stderr.startswith("nobody.yaml:6:")


def test_check_as_json(call, folder):
    (folder / "bad.yaml").write_text(GOOD.replace("halves", "halfs"))
    done = call("check", "bad.yaml", "--json")
    problem = json.loads(done.stdout)["problems"][0]
    assert (problem["file"], problem["line"], done.exit_code) == ("bad.yaml", 6, 2)
    assert json.loads(call("check", "good.yaml", "--json").stdout) == {"problems": [], "warnings": []}


def test_check_warns_of_what_is_doubtful(call, folder):
    text = (folder / "good.yaml").read_text()
    (folder / "idle.yaml").write_text(text.replace("partition: halves", "clock: {of: n1, offset: +0s}"))
    (folder / "mute.yaml").write_text(text[: text.index("expect:")])
    done = call("check", "idle.yaml", "mute.yaml")
    assert done.exit_code == 0
    idle, mute = done.stderr.splitlines()
    assert idle.startswith("idle.yaml: warning: split: it changes nothing")
    assert mute.startswith("mute.yaml: warning: nothing is expected")
    told = json.loads(call("check", "mute.yaml", "--json").stdout)["warnings"]
    assert [(w["file"], "nothing is expected" in w["text"]) for w in told] == [("mute.yaml", True)]
    assert "  ! nothing is expected" in call("plan", "mute.yaml").stdout


def test_a_plan_says_what_control_groups_here_cannot_do(call, folder, monkeypatch):
    text = (folder / "good.yaml").read_text().replace("partition: halves", "starve: {of: n1, cpu: 20%}")
    (folder / "tight.yaml").write_text(text)
    monkeypatch.setattr("faults.agent.holds.limits.groups.find", list)
    said = " ".join(call("plan", "tight.yaml").stdout.split())
    assert "split: this machine cannot inject the fault: this machine has no control groups for cpu" in said


def test_of_two_values_of_one_parameter_it_is_told_which_counts(call, folder):
    text = "params: {lasting: 2s}\n" + (folder / "good.yaml").read_text()
    (folder / "asks.yaml").write_text(text)
    done = call("check", "asks.yaml", "--param", "lasting=3s", "--param", "lasting=4s")
    assert "--param lasting is given more than once: '4s' counts" in done.stderr
    assert "more than once" not in call("check", "asks.yaml", "--param", "lasting=3s").stderr


def test_problems_do_not_forge_lines(call, folder):
    (folder / "bad.yaml").write_text(GOOD.replace("halves", '"a\\nb\\e[2J"'))
    done = call("check", "bad.yaml")
    assert "\x1b" not in done.stderr
    assert len(done.stderr.splitlines()) == 1


def test_plan(call, folder):
    done = call("plan", "good.yaml", "--seed", 3, "--svg", "plan.svg")
    assert done.exit_code == 0
    assert "seed 3" in done.stdout
    assert "split" in done.stdout
    assert (folder / "plan.svg").read_text().startswith("<svg")
    again = call("plan", "good.yaml", "--seed", 3).stdout
    assert again == done.stdout
    assert json.loads(call("plan", "good.yaml", "--seed", 3, "--json").stdout)["seed"] == 3


def test_schema(call):
    assert json.loads(call("schema").stdout)["type"] == "object"


def test_init_writes_a_scenario_that_checks_and_overwrites_nothing(call, folder):
    assert call("init", "my.yaml").exit_code == 0
    assert call("check", "my.yaml").exit_code == 0
    before = (folder / "my.yaml").read_text()
    done = call("init", "my.yaml")
    assert (done.exit_code, done.stderr) == (
        2,
        "seatrial: my.yaml already exists and was not overwritten; choose another file, or '-' for standard output\n",
    )
    assert (folder / "my.yaml").read_text() == before
    assert call("init", "-").stdout == before
    assert call("init", "no/folder/my.yaml").exit_code == 2


def test_list_shipped(call):
    done = call("list")
    assert "halves.yaml" in done.stdout
    assert "(no description)" not in done.stdout
    rows = json.loads(call("list", "--json").stdout)["scenarios"]
    files = [path for path in (ROOT / "scenarios").rglob("*.yaml") if "seatrial: 1" in path.read_text()]
    assert len(rows) == len(files) > 20


def test_list_region_sets_with_their_source(call):
    said = call("list").stdout
    for row in json.loads(call("list", "--json").stdout)["regions"]:
        assert f"regions '{row['name']}': {row['about']}\n    {row['source']}\n" in said
        assert "round trips" in row["source"]
    assert "regions" not in call("list", ".").stdout


def test_list_runs_and_broken_files(call, engine, folder):
    engine.runs = [("violated", 1)]
    call("run", "good.yaml")
    (folder / "runs/run-1/scenario.yaml").write_text(GOOD)
    (folder / "runs/cut-short").mkdir()
    (folder / "runs/cut-short/journal.jsonl").write_text("")
    done = call("list", "runs")
    assert done.stdout == "runs/cut-short: no verdict\nruns/run-1: violated, seed 7\n"
    (folder / "bad.yaml").write_text("[")
    assert "bad.yaml" in call("list", ".").stdout
    assert call("list", "nowhere").exit_code == 2


def test_explain(call):
    everything = call("explain").stdout
    for word in ("partition", "connected", "duration", "devnet"):
        assert word in everything
    assert "``" not in everything
    assert max(map(len, everything.splitlines())) <= 80
    page = call("explain", "clock").stdout
    assert "offset" in page
    assert max(map(len, page.splitlines())) <= 80


@pytest.mark.parametrize("topic", ["activity", "probe", "partition", "upgrade"])
def test_examples_can_be_copied_however_narrow_the_terminal(call, topic):
    shown = call("explain", topic).stdout
    assert max(map(len, shown.splitlines())) <= 80
    (copied,) = yaml.safe_load("timeline:\n" + shown.partition("Example:\n")[2])["timeline"]
    assert copied == yaml.safe_load(explain(topic)["example"])
    assert shown.count("\n  - ") == 1


def test_explain_for_machines(call):
    bugs = json.loads(call("explain", "devnet", "--json").stdout)["bugs"]
    assert len(bugs) >= 10
    assert set(bugs[0]) == {"name", "about", "caught_by", "expectation", "reason_has"}
    assert json.loads(call("explain", "kill", "--json").stdout)["short"] == "of"


def test_explain_what_is_not_there(call):
    done = call("explain", "partitoin")
    assert done.exit_code == 2
    assert "did you mean 'partition'" in done.stderr

"""External programs need ``--allow-exec``, in every command and in the engine."""

import json
from pathlib import Path

import pytest
import typer

from runner.engine.run import RunOptions, run_scenario
from runner.records.run_directory import RunDirectory
from runner.scenario import load
from tests.runner.cli.valid_scenario import GOOD

PROBE = "{probe: {name: api, tolerance: 200, provider: {type: http, url: 'http://127.0.0.1:1'}}}"
WITH_ACTIVITY = (
    GOOD.replace(
        "expect:\n", "  - {at: 3s, activity: {provider: {type: process, path: ./drain.sh}}}\nexpect:\n"
    )
    + f"  - {{before: faults, that: {PROBE}}}\n"
)
PLACES = ["beside.yaml:7:14: activity 'activity-2'", "beside.yaml:10:29: probe 'api'"]


@pytest.fixture(autouse=True)
def activity_scenario(folder):
    (folder / "beside.yaml").write_text(WITH_ACTIVITY)


@pytest.fixture
def recorded(folder):
    directory = RunDirectory.create(folder / "runs", "pair")
    directory.write_scenario(load(folder / "beside.yaml").scenario)
    header = {"t": 0.0, "event": "run", "schema": 0, "seed": 7, "nodes": [], "scenario": {"name": "pair"}}
    directory.journal.write_text(json.dumps(header) + "\n")
    return directory.path


@pytest.mark.parametrize("command", ["run", "up"])
def test_scenario_with_external_programs_starts_only_with_allow_exec(call, engine, command):
    done = call(command, "beside.yaml")
    assert (done.exit_code, engine.asked) == (2, [])
    lines = done.stderr.splitlines()
    assert [line.split(" runs external")[0] for line in lines] == PLACES
    assert all(line.endswith("allow it with --allow-exec") for line in lines)
    assert "(./drain.sh)" in lines[0]
    assert call(command, "beside.yaml", "--allow-exec").exit_code == 0
    assert [options.allow_exec for _, options in engine.asked] == [True]


@pytest.mark.parametrize("undisturbed", [False, True])
def test_engine_refuses_external_programs_by_default_even_if_it_is_called_directly(folder, undisturbed):
    scenario = load(Path("beside.yaml")).scenario
    outcome = run_scenario(scenario, out=folder / "runs", options=RunOptions(undisturbed=undisturbed))
    assert outcome.exit_code == 2
    assert [problem.split(" runs external")[0] for problem in outcome.problems] == PLACES
    assert not (folder / "runs").exists()


def test_run_without_allow_exec_lists_the_external_programs_of_all_scenario_files_at_once(
    call, engine, folder
):
    (folder / "other.yaml").write_text(WITH_ACTIVITY)
    done = call("run", "good.yaml", "beside.yaml", "other.yaml")
    assert (done.exit_code, len(done.stderr.splitlines()), engine.asked) == (2, 4, [])


def test_replay_requires_allow_exec(call, engine, recorded):
    done = call("replay", recorded)
    assert (done.exit_code, engine.asked) == (2, [])
    assert "allow it with --allow-exec" in done.stderr
    assert call("replay", recorded, "--allow-exec", "--out", "again").exit_code == 0
    assert engine.asked[0][1].allow_exec


def test_check_plan_dry_run_and_judge_do_not_require_allow_exec(call, engine, recorded):
    for command in (["check"], ["plan"], ["run", "--dry-run"]):
        assert call(*command, "beside.yaml").exit_code == 0
    assert "inconclusive" in call("judge", recorded, "--json").stdout
    assert engine.asked == []


def test_allow_exec_is_forwarded_to_parallel_trials(call, monkeypatch):
    from runner.cli.shared import parallel_trials

    recorded = []
    monkeypatch.setattr(
        parallel_trials,
        "run_all",
        lambda *_, template, **rest: recorded.append(template.options.allow_exec) or [],
    )
    call("run", "beside.yaml", "good.yaml", "--jobs", 2, "--allow-exec")
    call("run", "good.yaml", "good.yaml", "--jobs", 2)
    assert recorded == [True, False]


def test_allow_exec_is_forwarded_to_in_cluster_trials(call, monkeypatch):
    from runner.cli.shared import cluster_trial

    def send(scenario, options, words, **rest):
        raise typer.Exit(len(words) + 10)

    monkeypatch.setattr(cluster_trial, "run", send)
    sent = call("run", "beside.yaml", "--in-cluster", "--allow-exec", "--seed", 4)
    assert sent.exit_code == 13, "--seed 4 --allow-exec"
    assert call("run", "good.yaml", "--in-cluster").exit_code == 10


def test_local_scripts_and_modules_of_activities_are_uploaded_to_the_cluster(folder):
    from runner.campaigns.cluster import uploads

    (folder / "drain.sh").touch()
    (folder / "mine.py").touch()
    network = "{driver: kubernetes, namespace: x, observe: devnet, nodes: {group: a, find: {statefulset: a}}}"
    activities = ["{type: process, path: ./drain.sh}", "{type: python, module: mine, func: f}"]
    activities += ["{type: process, path: echo}", "{type: python, module: json, func: loads}"]
    steps = "".join(f"  - {{at: 1s, activity: {{provider: {a}}}}}\n" for a in activities)
    (folder / "far.yaml").write_text(f"seatrial: 2\nnetwork: {network}\ntimeline:\n{steps}")
    sent = uploads.select(load(folder / "far.yaml").scenario)
    assert sent == [str(folder / "drain.sh"), str(folder / "mine.py")]

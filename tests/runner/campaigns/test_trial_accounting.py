"""``sweep``, ``explore`` and ``watch`` account for every trial, and never mix inputs silently."""

import itertools
import json
from pathlib import Path

import pytest

from runner.campaigns import scheduler
from runner.campaigns.explore.investigation import FOUND
from runner.campaigns.model import Series
from runner.campaigns.watch.error_budget import ErrorBudget
from runner.campaigns.watch.history import History
from runner.campaigns.watch.pacing import Pace
from runner.campaigns.watch.scheduler import WatchScheduler
from runner.cli.main import main
from tests.runner.campaigns.scripted_project import SCENARIO, Project, ScriptedTrials


class Trials(ScriptedTrials):
    """Also serves a watch, which names no folder."""

    def begin(self, trial, series, *, out, words, run=""):
        super().begin(trial, series, out=out, words=words, run=run or str(trial.number))


def script(project, kinds):
    """Yield the kinds, the last one forever. ``rebuild`` edits the node program between two trials."""
    for kind in itertools.chain(kinds, itertools.repeat(kinds[-1])):
        if kind == "rebuild":
            project.toggle("node")
        else:
            yield kind


@pytest.fixture
def project(tmp_path):
    instance = Project(tmp_path, None)
    (tmp_path / "s.yaml").write_text(SCENARIO + "parameters: {a: 1}\nabout: case $a\n")
    return instance


@pytest.fixture
def call(project, monkeypatch, capsys):
    monkeypatch.chdir(project.path)
    monkeypatch.setattr(scheduler, "TrialProcesses", lambda *_, **__: Trials(project))

    def run(command, *kinds):
        project.script = script(project, kinds).__next__
        with pytest.raises(SystemExit) as ended:
            main(command.split())
        return ended.value.code, "".join(capsys.readouterr())

    return run


@pytest.mark.parametrize(
    ("kinds", "code", "message"),
    [
        (["held"], 0, "(3 held)"),
        (["down", "held"], 0, "(2 held, 1 inconclusive)"),
        (["down"], 3, "most trials were inconclusive: down"),
        (["held", "unobserved"], 3, "(1 held, 2 inconclusive)"),
        (["held", "rebuild", "held"], 4, "inputs changed during the search: node program"),
        (["held", "held", "rebuild", "unobserved"], 4, "inputs changed during the search: node program"),
        (["fork", "interrupted"], 4, f"{FOUND} in that folder has a failing schedule"),
        (["held", "interrupted"], 4, "never ran: "),
        (["fork"], 1, "3 of 3"),
    ],
)
def test_a_search_exits_0_only_if_enough_of_its_trials_held(call, project, kinds, code, message):
    ended, output = call("explore s.yaml --budget 3 --per-network 1 --seed 1", *kinds)
    assert (ended, message in output) == (code, True), output
    assert len(list(Path().glob("runs/*/attempts/*"))) == len(project.started)


@pytest.mark.parametrize(
    ("kinds", "code", "files"),
    [
        (["fork", "held"], 1, ["found.yaml"]),
        (["held"], 1, ["found.yaml"]),
        (["rebuild", "fork", "held"], 1, ["found.yaml"]),
        (["rebuild", "held"], 0, ["resolved-1.yaml"]),
        (["rebuild", "unobserved", "held"], 0, ["resolved-1.yaml"]),
        (["rebuild", *["unobserved"] * 4, "held"], 3, ["earlier-1.yaml"]),
        (["rebuild", "held", "held", "held", "late"], 1, ["found.yaml", "resolved-1.yaml"]),
    ],
)
def test_a_continued_search_drops_a_finding_only_if_changed_inputs_fixed_it(call, kinds, code, files):
    command = "explore s.yaml --budget 1 --steps 1 --seed 1"
    assert call(command, "fork")[0] == 1
    [folder] = Path("runs").iterdir()
    ended, output = call(f"{command} --out {folder}", *kinds)
    assert (ended, sorted(file.name for file in folder.glob("*.yaml"))) == (code, files), output
    assert json.loads((folder / "search.json").read_text())["earlier_trials"] == 4


def test_a_continued_search_gives_the_reproduction_rate_of_the_changed_program(call):
    command = "explore s.yaml --budget 1 --steps 1 --seed 1"
    call(command, "fork")
    [folder] = Path("runs").iterdir()
    call(f"{command} --out {folder}", "rebuild", "fork", "held")
    [finding] = json.loads((folder / "search.json").read_text())["findings"]
    assert finding["confirmed"] == {"broke": 1, "tried": 3}


def test_a_continued_search_cannot_pass_on_earlier_trials_or_with_a_damaged_state(call):
    assert call("explore s.yaml --budget 3 --steps 1 --per-network 1", "held")[0] == 0
    [folder] = Path("runs").iterdir()
    command = f"explore s.yaml --budget 1 --steps 1 --out {folder}"
    assert call(command, "rebuild", "unobserved")[0] == 3
    assert call(f"explore {folder}")[0] == 2
    (folder / "search.json").write_text('{"cases": [1]}')
    assert call(command)[0] == 2


def test_a_search_without_trials_is_inconclusive(call):
    assert call("explore s.yaml --budget 0")[0] == 3


SWEEP = "sweep s.yaml --sweep a=1 --times 3"


@pytest.mark.parametrize("edited", ["node", "node.toml"])
def test_sweep_resumes_from_its_trial_folders_only_if_its_inputs_are_unchanged(call, project, edited):
    assert call(SWEEP, "fork", "interrupted")[0] == 4
    (file,) = Path().glob("runs/*/sweep.json")
    file.write_text(json.dumps(json.loads(file.read_text()) | {"trials": []}))
    project.toggle(edited)
    code, output = call(f"sweep {file.parent}", "held")
    assert (code, f"file {edited} " in output) == (2, True), output
    project.toggle(edited)
    code, output = call(f"sweep {file.parent}", "held")
    assert (code, "2 of 3" in output) == (0, True), output


@pytest.mark.parametrize(("kinds", "code"), [(["down"], 3), (["held", "rebuild", "held"], 4)])
def test_a_sweep_without_usable_results_does_not_exit_0(call, kinds, code):
    assert call(SWEEP, *kinds)[0] == code


@pytest.mark.parametrize("damage", [{"times": 0}, {"times": "x"}, {"times": 10**12}, {"values": [1]}])
def test_a_damaged_sweep_is_refused(call, damage):
    call(SWEEP, "interrupted")
    (file,) = Path().glob("runs/*/sweep.json")
    data = json.loads(file.read_text())
    file.write_text(json.dumps(data | {"sweep": data["sweep"] | damage}))
    code, output = call(f"sweep {file.parent}")
    assert (code, "sweep.json" in output) == (2, True)


def test_watch_command_records_a_change_of_the_node_binary_between_trials(project):
    project.script = script(project, ["fork", "rebuild", "held", "fork"]).__next__
    history = History(project.path / "watch", "testnet")
    options = {"budgets": [ErrorBudget(3600, violated=2)], "trials": lambda: Trials(project)}
    watch = WatchScheduler([Series("crash", "s.yaml")], history, Pace(0), **options)
    watch.run()
    history.close()
    changes = [json.loads(line)["changes"] for line in history.file.read_text().splitlines()]
    assert [bool(one) for one in changes] == [False, True, False]
    assert "inputs changed" in watch.spent

"""Old campaign folders are converted as they are read, and keep what their release decided."""

import json
import shutil
import tarfile
from pathlib import Path

import pytest

from runner.campaigns.gate import state
from runner.campaigns.trials import trial_records
from runner.campaigns.trials.history import read_history
from runner.campaigns.trials.trial_pool import TrialPool
from runner.campaigns.trials.trial_processes import Processes
from runner.records.built_in_rules import ALL_RULES, BuiltInRules

pytestmark = pytest.mark.long

FIRST = "655a1e8"
"""The release whose folders have neither ``attempts/`` nor ``definition.json``."""


def unpack(release, kind, into):
    with tarfile.open(Path(__file__).parent / release / "campaigns.tar.xz") as archive:
        archive.extractall(into, [one for one in archive if one.name.startswith(f"campaigns/{kind}/")])
    (folder,) = (into / "campaigns" / kind).iterdir()
    return folder


def edit(file, change):
    data = json.loads(file.read_text())
    change(data)
    file.write_text(json.dumps(data))


@pytest.mark.parametrize(
    ("release", "rules"), [(FIRST, BuiltInRules()), ("540d88a0", BuiltInRules()), ("7b8be64c", ALL_RULES)]
)
def test_a_gate_keeps_its_rules_and_its_files(release, rules, tmp_path):
    folder = unpack(release, "gate", tmp_path)
    before = {path: path.stat().st_mtime_ns for path in folder.rglob("*")}
    stored = state.load(folder)
    assert (stored.decision.answer, stored.gate.rules.built_in) == ("launch", rules)
    assert {path: path.stat().st_mtime_ns for path in folder.rglob("*")} == before


@pytest.mark.parametrize(("release", "answer"), [("540d88a0", "launch"), ("7b8be64c", "do not launch")])
def test_a_crash_does_not_change_the_decision_of_a_gate_that_had_no_rule_on_it(release, answer, tmp_path):
    folder = unpack(release, "gate", tmp_path)
    crash = {"kind": "crash", "at_s": 1, "nodes": ["n1"], "text": "n1 crashed"}
    edit(min(folder.glob("trials/*/verdict.json")), lambda verdict: verdict.update(incidents=[crash]))
    assert state.load(folder).decision.answer == answer


@pytest.mark.parametrize(("slower", "answer"), [(False, "launch"), (True, "do not launch")])
def test_a_comparison_without_the_figures_of_its_baseline_keeps_its_outcome(slower, answer, tmp_path):
    def compare(gate):
        gate["baseline"] = "/gone"
        gate["pass"]["slower"] = 0.5
        gate["series"][0]["recoveries"]["after split"]["slower"] = slower

    edit((folder := unpack(FIRST, "gate", tmp_path)) / "gate.json", compare)
    assert state.load(folder).decision.answer == answer


def test_a_held_trial_of_the_first_release_confirms_the_never_rule(tmp_path):
    folder = unpack(FIRST, "gate", tmp_path)
    (run := min(folder.glob("trials/*"))).joinpath("scenario.yaml").unlink()
    assert state.load(folder).decision.answer == "launch"
    (run / "inputs.json").write_text("{}")
    assert state.load(folder).decision.answer == "cannot tell"


def test_rebuilt_records_give_the_same_results_once_a_resume_has_stored_them(tmp_path):
    folder = unpack(FIRST, "interrupted", tmp_path)
    edit(folder / "gate.json", lambda gate: gate["trials"][0].update(left_unwell=True))
    before = read_history(folder)
    assert ([one.held for one in before.results], len(before.interrupted)) == ([False, True], 1)
    TrialPool(Processes(), folder=folder).recover()
    assert (folder / trial_records.FOLDER).is_dir()
    assert read_history(folder) == before

    def as_earlier_releases_stored_it(attempt):
        assessment = attempt.pop("assessment")
        attempt.update(network="", imported=[assessment["unhealthy"], assessment["left_unhealthy"]])

    for file in folder.glob("attempts/*.json"):
        edit(file, as_earlier_releases_stored_it)
    assert read_history(folder) == before


@pytest.mark.parametrize("text", ["{", "[]", '{"trials": [{}]}', '{"trials": [3]}'])
def test_a_damaged_list_of_trials_is_a_problem_if_there_are_no_records(text, tmp_path):
    folder = unpack(FIRST, "sweep", tmp_path)
    assert not read_history(folder).problems
    (folder / "sweep.json").write_text(text)
    assert read_history(folder).problems


def test_a_listed_trial_that_is_gone_prevents_a_launch(tmp_path):
    folder = unpack(FIRST, "gate", tmp_path)
    shutil.rmtree(min(folder.glob("trials/*")))
    assert state.load(folder).decision.answer == "cannot tell"

"""Run summaries read released formats, report damaged folders and pool only identical conditions."""

import json
import shutil
import tarfile
from pathlib import Path

import pytest
import typer

from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.model import GateTrial, Result
from runner.campaigns.sweeps import run_discovery
from runner.campaigns.sweeps.run_discovery import find
from runner.campaigns.sweeps.summary import summarize
from runner.cli.summary import summary
from runner.reports.trials_table import notes
from tests import released
from tests.runner.campaigns.builders import gate, put

ARCHIVE = Path(released.__file__).parent / "87fb3c1" / "runs.tar.xz"


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    folder = tmp_path_factory.mktemp("released")
    with tarfile.open(ARCHIVE) as archive:
        archive.extractall(folder)
    return folder / "runs"


@pytest.fixture
def run(stored, tmp_path):
    """Copies a released run under another name, with other texts in its scenario."""

    def copy(name, *changes, of="devnet-halves"):
        folder = tmp_path / "runs" / name
        shutil.copytree(stored / of, folder)
        put(folder / "verdict.json", '"run": "', f'"run": "{name}-')
        text = (folder / "scenario.yaml").read_text()
        for before, after in changes:
            assert before in text
            text = text.replace(before, after)
        (folder / "scenario.yaml").write_text(text)
        return folder

    return copy


def groups(folder):
    return [(g["values"], g["trials"], g["held"]) for g in summarize(find([folder]))["groups"]]


def test_runs_in_released_formats_are_summarized(stored):
    found = summarize(find([stored]))
    assert (len(found["trials"]), found["unread"]) == (36, [])
    first = next(g for g in found["groups"] if g["scenario"] == "first")
    assert (first["trials"], first["held"], len(first["recoveries"]["after split"]["each_s"])) == (2, 2, 2)
    never = [g for g in found["groups"] if any(r["never"] for r in g["recoveries"].values())]
    assert [(g["violated"], g["recoveries"]["after split"]["each_s"]) for g in never] == [(1, [None])]


def test_unreadable_runs_are_listed_without_aborting_the_summary(run, tmp_path):
    run("whole")
    (run("unfinished") / "verdict.json").unlink()
    (run("damaged") / "verdict.json").write_text('{"schema": 0}')
    (run("other") / "verdict.json").write_text("[1")
    verdict = json.loads((run("wrong") / "verdict.json").read_text())
    verdict["expectations"][0]["recovery_s"] = "soon"
    (tmp_path / "runs" / "wrong" / "verdict.json").write_text(json.dumps(verdict))
    (run("torn") / "journal.jsonl").write_text('{"t": 1.0, "event": \n{"t": 2.0, "event": "end"}\n')
    (run("bomb") / "scenario.yaml").write_text("a: &a [x, x]\nb: [*a, *a]\n")
    found = summarize(find([tmp_path, tmp_path / "runs" / "whole", tmp_path / "nowhere"]))
    assert len(found["trials"]) == 1
    assert {Path(u["path"]).name for u in found["unread"]} == {
        "unfinished", "damaged", "other", "torn", "bomb", "wrong", "nowhere", "whole",
    }  # fmt: skip
    assert "seatrial judge" in next(u["why"] for u in found["unread"] if "unfinished" in u["path"])


def test_runs_with_different_scenario_settings_are_summarized_in_separate_groups(run, tmp_path):
    run("a")
    run("b")
    run("c", ("count: 9", "count: 20"))
    assert groups(tmp_path) == [({"network.nodes.count": "9"}, 2, 2), ({"network.nodes.count": "20"}, 1, 1)]


def test_groups_are_labelled_by_parameter_and_not_by_the_fields_that_use_the_parameter(run, tmp_path):
    for name, lasting in (("a", "30s"), ("b", "8s"), ("c", "2m")):
        run(name, ("for: 8s", f"for: {lasting}"), ("parameters: {}", f"parameters: {{lasting: {lasting}}}"))
    assert groups(tmp_path) == [({"lasting": value}, 1, 1) for value in ("8s", "30s", "2m")]


def test_different_scenarios_with_the_same_name_are_not_grouped(run, tmp_path):
    run("a")
    run("b", ("partition: halves", "isolate: n1"), ("for: 8s", "for: 3s"), ("at: 2s", "at: 3s"), ("9", "5"))
    assert [(list(values), trials) for values, trials, _ in groups(tmp_path)] == [(["conditions"], 1)] * 2


def test_summary_takes_trial_results_from_the_gate_result_file_if_that_file_is_valid(run, tmp_path):
    run("first")
    run("second")
    put(run("cut-off") / "verdict.json", '"verdict": "held"', '"verdict": "inconclusive"')
    known = [
        Result(GateTrial("halves", 1), "first", "held", left_unhealthy=True),
        Result(GateTrial("halves", 2), "second", "held"),
        Result(GateTrial("halves", 3), "", "inconclusive", reasons=("no way to the place",)),
    ]
    definition = gate(("halves", 3))
    GateFolder(tmp_path).write(definition, decide(definition, known), known, is_over=False)
    (tmp_path / "trials").mkdir()
    for name in ("first", "second", "cut-off"):
        next(tmp_path.rglob(name)).rename(tmp_path / "trials" / name)
    found = summarize(find([tmp_path]))
    assert [t["verdict"] for t in found["trials"]] == ["violated", "held"]
    reasons = {u["path"].rpartition("/")[2]: u["why"] for u in found["unread"]}
    assert reasons["cut-off"] == "the trial was interrupted or is still running"
    assert "no way to the place" in reasons.values()
    (tmp_path / "gate.json").write_text("{}")
    assert len(summarize(find([tmp_path]))["trials"]) == 3


def test_node_programs_are_read_from_the_journal_even_if_recorded_after_steady_state(run):
    folder = run("a")
    journal = (folder / "journal.jsonl").read_text().splitlines(keepends=True)
    steady = next(i for i, line in enumerate(journal) if '"event":"steady"' in line)
    programs = [{"group": "nodes", "program": "mynode", "sha256": "ab12", "version": None, "why": None}]
    journal.insert(steady + 5, json.dumps({"t": 3.0, "event": "programs", "programs": programs}) + "\n")
    (folder / "journal.jsonl").write_text("".join(journal))
    assert find([folder]).records[0].header["programs"] == programs
    assert run_discovery.PROGRAMS_LOOKAHEAD > 5


def built_from(folder, sha256):
    programs = [{"group": "nodes", "program": "mynode", "sha256": sha256}]
    with (folder / "journal.jsonl").open("a") as journal:
        journal.write(json.dumps({"t": 99.0, "event": "programs", "programs": programs}) + "\n")


def test_runs_of_different_node_releases_are_summarized_in_separate_groups(run, tmp_path):
    run("a-unrecorded")
    for name, sha256 in (("b", "aaaa"), ("c", "bbbb"), ("d", "aaaa")):
        built_from(run(name), sha256)
    assert groups(tmp_path) == [({"inputs": "#1"}, 3, 3), ({"inputs": "#2"}, 1, 1)]
    changed, unrecorded = summarize(find([tmp_path]))["warnings"]
    assert "mynode aaaa → mynode bbbb" in changed
    assert "1 of 4 trials did not record" in unrecorded


def test_summary_labels_groups_with_an_input_set_number_if_each_parameter_value_ran_a_different_binary(
    run, tmp_path
):
    for lasting, sha256 in (("8s", "aaaa"), ("30s", "bbbb")):
        built_from(run(lasting, ("parameters: {}", f"parameters: {{lasting: {lasting}}}")), sha256)
    assert {values["inputs"] for values, _, _ in groups(tmp_path)} == {"#1", "#2"}


def test_a_summary_of_inconclusive_runs_does_not_exit_0(run):
    file = run("a") / "verdict.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"verdict": "inconclusive"}))
    with pytest.raises(typer.Exit) as ended:
        summary([file.parent])
    assert ended.value.exit_code == 3


def test_copies_of_a_run_count_once(run, tmp_path):
    copy = shutil.copytree(run("a"), tmp_path / "z")
    assert groups(tmp_path) == [({}, 1, 1)]
    assert "copy of" in find([tmp_path]).unread[str(copy)]
    put(copy / "verdict.json", '"verdict": "held"', '"verdict": "violated"')
    assert groups(tmp_path) == [({}, 1, 0)]


def test_a_sweep_that_stopped_after_one_combination_names_it(run, tmp_path):
    run("only")
    summary = summarize(find([tmp_path]))
    summary["groups"][0]["values"] = {"loss": "5%"}
    assert not any("loss=5%" in note for note in notes(summary))
    assert any("loss=5%" in note for note in notes({**summary, "ended_by": "interrupted"}))


def test_trials_ended_early_by_the_brief_option_cause_a_warning(run, tmp_path):
    run("full")
    put(run("brief") / "journal.jsonl", '"event":"end","why":"plan"', '"event":"end","why":"decided"')
    (warning,) = summarize(find([tmp_path]))["warnings"]
    assert "1 of 2 trials" in warning

"""The allowance for inconclusive trials does not excuse an unreadable journal, or a possible crash."""

import json

import pytest

from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.rules import never
from runner.campaigns.model import GateTrial
from runner.campaigns.trials.trial_results import read_result
from tests.builders.simulated_engine import simulated_run
from tests.runner.campaigns.builders import gate, results

RUN = {"event": "run", "schema": 0}
END = {"event": "end", "why": "plan"}
FAILED = {"event": "end", "why": "error"}
JOURNALS = {
    "restarted": ([{"event": "crashed", "node": "a", "certain": False, "in_deployment": True}, END], 1),
    "released, compose": ([{**FAILED, "detail": "a ended before it was ready (exit code 1)"}], 1),
    "released, pod": ([{**FAILED, "detail": "crash loop: container 'a' exited with code 3 (Error)"}], 1),
    "released, image pull": ([{**FAILED, "detail": "image pull failed for a"}], 0),
    "quoted output": ([{**FAILED, "detail": "set-up: the job ended by itself", "cause": ""}], 0),
    "killed": ([{"event": "exited", "node": "a", "expected": True}, END], 0),
}


def store(folder, events):
    verdict = {"seatrial": "", "schema": 0, "run": "r", "scenario": {"name": "s"}, "seed": 1}
    verdict |= {"verdict": "inconclusive", "exit_code": 3, "reasons": ["cause"], "expectations": []}
    (folder / "verdict.json").write_text(json.dumps(verdict))
    (folder / "journal.jsonl").write_text("".join(json.dumps({"t": 1, **event}) + "\n" for event in events))


def gaps_of(folder):
    result = read_result(GateTrial("s", 1), folder, never=["no_crash", "no_conflict"])
    assert never("no_conflict", [], [result]).gaps == []
    return len(never("no_crash", [], [result]).gaps)


@pytest.mark.parametrize(("events", "gaps"), JOURNALS.values(), ids=JOURNALS)
def test_an_unexpected_exit_in_an_inconclusive_trial_counts_as_a_possible_crash(tmp_path, events, gaps):
    store(tmp_path, [RUN, *events])
    assert gaps_of(tmp_path) == gaps
    (tmp_path / "verdict.json").unlink()
    assert gaps_of(tmp_path) == gaps


DAMAGES = {
    "deleted": lambda file: file.unlink(),
    "emptied": lambda file: file.write_text(""),
    "garbled": lambda file: file.write_text("\0\0\0\n" + file.read_text()),
    "corrupt archive": lambda file: file.rename(f"{file}.xz"),
}


@pytest.mark.parametrize("damage", DAMAGES.values(), ids=DAMAGES)
def test_an_unreadable_journal_counts_as_a_possible_crash(tmp_path, damage):
    store(tmp_path, [RUN, END])
    damage(tmp_path / "journal.jsonl")
    assert gaps_of(tmp_path) == 1


BEYOND_REPAIR = DAMAGES | {
    "truncated": lambda file: file.write_text(file.read_text().splitlines(keepends=True)[0]),
    "last line": lambda file: file.write_text(file.read_text() + "garbage\n"),
    "event without a field": lambda file: file.write_text(file.read_text() + '{"t": 2, "event": "exited"}\n'),
}


def answer_with(folder):
    lost = read_result(GateTrial("s", 1), folder)
    return decide(gate("s", inconclusive=1), [lost, *results("s", "+", first=2)]).answer


@pytest.mark.parametrize("damage", BEYOND_REPAIR.values(), ids=BEYOND_REPAIR)
def test_an_unreadable_journal_blocks_the_launch_even_if_inconclusive_trials_are_allowed(tmp_path, damage):
    store(tmp_path, [RUN, END])
    assert answer_with(tmp_path) == "launch"
    damage(tmp_path / "journal.jsonl")
    assert answer_with(tmp_path) == "cannot tell"


@pytest.mark.parametrize(
    ("journal", "answer"),
    [("", "launch"), ('{"t"', "launch"), ('RUN{"t": 1, "ev', "launch"), ("RUN\0\nRUN", "cannot tell")],
)
def test_corrupt_journal_line_blocks_the_launch_unless_it_is_the_last_line(tmp_path, journal, answer):
    (tmp_path / "journal.jsonl").write_text(journal.replace("RUN", json.dumps({"t": 0, **RUN}) + "\n"))
    assert answer_with(tmp_path) == answer


@pytest.mark.parametrize(
    ("events", "held", "answer"),
    [
        ([{**FAILED, "cause": "node_exited"}], "1", "cannot tell"),
        (JOURNALS["restarted"][0], "1", "cannot tell"),
        ([{**FAILED, "cause": "node_exited"}], "1/2", "launch"),
        ([{**FAILED, "cause": ""}], "1", "launch"),
        ([{"event": "steady", "zero": 0}, {**END, "why": "abort"}], "1", "cannot tell"),
        ([{"event": "steady", "zero": 0}, {**END, "why": "abort"}], "1/2", "launch"),
        ([{"event": "steady", "zero": 0}, {**END, "why": "abort", "cause": "unrecovered"}], "1", "launch"),
        ([{"event": "steady", "zero": 0}, {**END, "why": "error"}], "1", "launch"),
    ],
)
def test_crash_at_start_up_or_abort_blocks_the_launch_unless_the_gate_tolerates_a_violated_trial(
    tmp_path, events, held, answer
):
    store(tmp_path, [RUN, *events])
    found = [read_result(GateTrial("s", 1), tmp_path), *results("s", "++", first=2)]
    assert decide(gate(("s", 2), held=held, inconclusive=1), found).answer == answer


def test_a_journal_cut_short_by_a_killed_runner_does_not_count_as_a_possible_crash(tmp_path):
    (tmp_path / "journal.jsonl").write_text('{"t": 0, "event": "run", "schema": 0}\n{"t": 1, "ev')
    assert gaps_of(tmp_path) == 0


def test_a_node_exit_before_the_steady_state_counts_as_a_possible_crash(monkeypatch, tmp_path):
    with simulated_run(monkeypatch, tmp_path, expect=[{"before": "faults", "that": "height < 0"}]) as run:
        monkeypatch.setattr(run.hosts, "_members", lambda nodes: {n: [] for n in nodes})
        run.clock.at(1.0, lambda: run.hosts.emit("exited", node="n2", code=1))
        run.end()
    store(tmp_path, [RUN, {**run.events("end")[0], "detail": "reworded"}])
    assert gaps_of(tmp_path) == 1

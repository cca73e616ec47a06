"""The repeats of a failed trial show whether its failure is new, and which deadline would be met."""

from dataclasses import replace
from fractions import Fraction

import pytest

from runner.campaigns.gate import folder
from runner.campaigns.gate.candidate.regressions import failures_of, to_json
from runner.campaigns.gate.candidate.repeats import next_repeat
from runner.campaigns.gate.decision import decide
from runner.campaigns.model import Candidate, Recovery
from runner.records.blind_spots import Incident
from runner.reports.digest.gate import gate_digest
from runner.reports.html.campaign import render_gate_report
from tests.runner.campaigns.builders import gate, results

GATE = gate("a", format=2, candidate=Candidate({"nodes": "new"}, "old", ["n1"]))
FAILED = {"failures": frozenset({("agree", "split", "")})}
LATE = {"recoveries": {"split": Recovery(None, 25.0)}}


def run(mark, symptoms):
    fields = {"-": FAILED | symptoms, "+": {"recoveries": {"split": Recovery(28.0, 50.0)}}, "?": {}}[mark]
    return replace(*results("a", mark), seed=7, took_s=60.0, **fields)


def repeated(candidate, previous, *, own=GATE, left_s=300.0, **symptoms):
    """Run the repeats, whose outcomes are the marks of each version, and return the ``gate.json``."""
    marks = {False: iter(candidate), True: iter(previous)}
    trials, on_previous, started = [run("-", symptoms)], [], []
    while trial := next_repeat(own, *failures_of(own, trials, on_previous), started, left_s):
        started.append(trial := replace(trial, number=len(started) + 2))
        is_previous = trial.role == "previous"
        result = replace(run(next(marks[is_previous]), symptoms), trial=trial)
        (on_previous if is_previous else trials).append(result)
    assert [[*one] for one in marks.values()] == [[], []]
    decision = replace(decide(own, trials), on_previous=tuple(on_previous))
    assert decision.answer == "do not launch"
    return folder.to_json(own, decision, trials, is_over=True)


@pytest.mark.parametrize(
    ("candidate", "previous", "failure", "counts"),
    [
        ("--", "+++", "new", (3, 3, 0, 3)),
        ("", "-", "same", (1, 1, 1, 1)),
        ("++", "+++", "intermittent", (1, 3, 0, 3)),
        ("+", "+-", "same", (1, 2, 1, 2)),
        ("--", "+?+", "unknown", (3, 3, 0, 2)),
        ("-?", "+++", "unknown", (2, 2, 0, 3)),
    ],
)
def test_only_three_runs_of_each_version_make_a_failure_new(candidate, previous, failure, counts):
    (row,) = repeated(candidate, previous)["regressions"]
    assert (row["failure"], (*row["candidate"].values(), *row["previous"].values())) == (failure, counts)


def test_the_named_repeat_is_the_one_that_failed():
    other = replace(run("-", {"failures": frozenset({("serves", "split", "")})}), run="failed")
    (row,) = to_json(GATE, [run("-", {})], [run("+", {}), other])["regressions"]
    assert (row["failure"], row["run"]) == ("different", "failed")


def test_the_page_accounts_for_the_repeats(tmp_path):
    data = repeated("--", "+++")
    data["trials"].append({**data["trials"][0], "number": 9, "verdict": "inconclusive"})
    (previous := tmp_path / "trials/20270101-120000-a-previous").mkdir(parents=True)
    (previous / "journal.jsonl").touch()
    page = render_gate_report(data, tmp_path)
    for text in ("0 of 4 trials held, 1 inconclusive", "the 2 repeats", "a · repeat on the previous version"):
        assert text in page
    assert "nothing was compared" not in page


def test_without_time_there_is_one_repeat_which_does_not_make_a_failure_new():
    assert repeated("", "+", left_s=59.0)["regressions"][0]["failure"] == "unknown"


def test_the_candidate_is_not_repeated_if_held_trials_could_outweigh_a_failure():
    repeated("", "+++", own=replace(GATE, rules=replace(GATE.rules, held=Fraction(1, 2))))


@pytest.mark.parametrize(
    ("previous", "lines"), [("-+", ["recovery: 50s"]), ("--+", ["recovery: 150s"]), ("---", [])]
)
def test_a_deadline_that_the_previous_version_misses_is_replaced_by_one_that_it_met(previous, lines):
    data = repeated("", previous, **LATE)
    assert data["regressions"][0]["previous"] == {"failed": 1, "of": 1}
    assert [line for item in gate_digest(data).items for line in item.code] == lines


@pytest.mark.parametrize(("recovery_s", "deadline_s"), [(24.9, 50), (10.0, None)])
def test_a_deadline_that_the_previous_version_barely_meets_counts_as_missed(recovery_s, deadline_s):
    repeat = replace(run("+", {}), recoveries={"split": Recovery(recovery_s, 25.0)})
    (known,) = failures_of(GATE, [run("-", LATE)], [repeat])
    assert next_repeat(GATE, known, [replace(repeat.trial, role="previous")], 300.0).recovery_s == deadline_s


def test_damage_gets_no_longer_deadline():
    assert "deadlines" not in repeated("", "-", **LATE, damage=(Incident("conflict", 1.0, (), "forked"),))


@pytest.mark.parametrize(("recovered_s", "is_advised"), [(28.0, True), (3.0, False)])
def test_a_longer_deadline_is_advised_only_if_the_previous_version_needed_it(recovered_s, is_advised):
    held = replace(run("+", {}), recoveries={"split": Recovery(recovered_s, 50.0)})
    held = replace(held, trial=replace(held.trial, recovery_s=50))
    assert ("deadlines" in to_json(GATE, [run("-", LATE)], [run("-", LATE), held])) == is_advised

"""Every symptom is a finding, the worst is first, and its report says what the evidence supports."""

import json
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from runner.campaigns.explore.findings import Counterexample
from runner.campaigns.explore.search import Search
from runner.campaigns.explore.search_space import GeneratedStep, SearchSpace, in_rounds
from runner.campaigns.explore.shrink import shrink_schedule
from runner.campaigns.explore.symptoms import REPLICA, Symptom, symptoms_of
from runner.campaigns.explore.trials import Trial
from runner.campaigns.explore.upstream_report import upstream_report
from runner.campaigns.model import GateTrial, Result
from runner.judge.judge import judge
from runner.records.cause import Cause
from runner.records.verdict import ExpectationVerdict, FaultVerdict, Interval, Verdict
from runner.scenario import load
from tests.builders.journals import ZERO, Journal, World, expect, names, scenario
from tests.builders.workload_events import Load
from tests.runner.campaigns.reference_model import KillTrials
from tests.runner.campaigns.scripted_project import Project
from tests.runner.campaigns.test_explore import KILL, MISSING, kinds
from tests.runner.campaigns.test_explore_evidence import PAUSE
from tests.runner.campaigns.test_explore_strategy import AFTER, store
from tests.runner.predicates.service.test_linearizable import recorded, stale

pytestmark = pytest.mark.long

RESTART = {"restart": {"pick": 1}}
PHASES = {"up": "after", "agree": "after"}


class Buggy(Search):
    """``bugs(kinds of fault)`` returns the violated predicates. Those of one phase share an expectation."""

    def _run_schedules(self, schedules):
        for schedule in schedules:
            self.trials += 1
            faults = tuple(
                FaultVerdict(
                    self.space.name(s), self.space.kind(s), ("n1",), (Interval(0, 0),), "plan", True, True
                )
                for s in schedule
            )
            broken = self.bugs({fault.kind for fault in faults})
            expectations = tuple(
                ExpectationVerdict(
                    phase, phase, "violated", "; ".join(c.reason for c in causes), causes=causes
                )
                for phase in ("after", "always")
                if (causes := tuple(Cause(b, reason=b) for b in broken if PHASES.get(b, "always") == phase))
            )
            outcome = "violated" if broken else "held"
            verdict = Verdict("", "", {}, 1, outcome, 0, ("",), expectations, faults)
            yield Trial(
                schedule, schedule, Result(GateTrial("explore", self.trials), "", outcome, 0, ("",)), verdict
            )


def by_kind(**bugs):
    return lambda used: [bug for kind in bugs if kind in used for bug in bugs[kind].split()]


def investigated(folder, bugs, *rounds, network=None):
    search = Buggy(network or load(MISSING).scenario, SearchSpace([KILL, PAUSE, RESTART]), folder, 7)
    search.bugs = bugs
    steps = [
        [GeneratedStep(n, (), 2 * i, tag=10 * r + i + 1) for i, n in enumerate(one)]
        for r, one in enumerate(rounds)
    ]
    list(search._trials([in_rounds(steps)], is_new=True))
    search._investigate()
    return search


def test_shrinking_begins_with_the_last_schedule_that_had_an_effect_before_the_failure(tmp_path):
    search = Buggy(load(MISSING).scenario, SearchSpace([KILL, PAUSE, RESTART]), tmp_path, 7)
    rounds = [(GeneratedStep(n, (), 0, tag=n + 1),) for n in range(3)]
    schedule = in_rounds(rounds)
    faults = tuple(
        FaultVerdict(search.space.name(step), "", (), (Interval(10 * n, None),), "plan", n < 2 or None, True)
        for n, step in enumerate(schedule)
    )
    verdict = Verdict("", "", {}, 1, "violated", 1, ("",), (), faults)
    trial = Trial(schedule, schedule, Result(GateTrial("explore", 1), "", "violated", 1, ("",)), verdict)
    suspects = search._suspects(trial, Symptom("", "", rank=2, at_s=21))
    assert list(dict.fromkeys(suspects)) == [in_rounds(rounds[1:2]), in_rounds(rounds[:2])]


def test_rare_failures_leave_most_of_a_time_budget_to_new_schedules(tmp_path):
    search = Buggy(load(MISSING).scenario, SearchSpace([KILL, PAUSE, RESTART]), tmp_path, 7, keep_going=True)
    search._clock = SimpleNamespace(now=lambda: 60.0 * search.trials)
    search.bugs = lambda used: [] if search._close.is_running else ["no_crash", "no_conflict"]

    def close(case):
        close.is_running = True
        Buggy._close(search, case)
        close.is_running = False

    search._close, close.is_running = close, False
    search.run(most=None, within_s=3600)
    assert search.coverage.schedules >= 33
    assert [case.was_investigated for case in search._cases] == [True, True]
    assert search.trials == 60


def test_the_schedules_before_an_early_violation_run_again_to_read_their_writes_back(tmp_path):
    class Crashing(Buggy):
        def _run_schedules(self, schedules):
            for trial in super()._run_schedules(schedules):
                yield replace(trial, result=replace(trial.result, ended="violated" * trial.failed))

    search = Crashing(store(), SearchSpace([KILL, PAUSE], 1), tmp_path, 7)
    search.bugs = by_kind(pause="no_crash")
    rounds = [(GeneratedStep(n, (), 0, tag=n + 1),) for n in range(2)]
    [trial] = search._trials([in_rounds(rounds)], is_new=True)
    search._rerun_unread_rounds(trial)
    assert list(search._take_reruns()) == [in_rounds(rounds[:1])]


def test_a_history_without_a_valid_order_is_dated_by_its_anomaly():
    events, one = list(recorded(stale(20.0, 20.2)).events()), scenario(expect("always", "linearizable"))
    [symptom] = symptoms_of(one, judge(one, events), events)
    assert symptom.at_s == pytest.approx(20.1 - ZERO, abs=0.1)


def found(search):
    return [(f.reason, kinds(f.timeline), f.reproductions) for f in search.findings]


@pytest.mark.sampled(3)
@pytest.mark.parametrize("rounds", [[[0], [1]], [[1], [2], [0]], [[2, 1, 0]]])
@pytest.mark.parametrize(
    ("first", "second"), [("linearizable", "up"), ("no_conflict", "no_crash"), ("no_crash", "available")]
)
def test_each_symptom_of_a_trial_is_shrunk_by_itself_and_the_worst_is_first(tmp_path, rounds, first, second):
    search = investigated(tmp_path, by_kind(pause=second, kill=first), *rounds)
    assert found(search) == [
        (f"always: {first}", {"kill"}, 3),
        (f"{PHASES.get(second, 'always')}: {second}", {"pause"}, 3),
    ]
    assert [load(tmp_path / name).scenario.timeline[0].kind for name in ("found.yaml", "found-2.yaml")] == [
        "kill",
        "pause",
    ]


def test_a_symptom_that_only_a_shrinking_trial_shows_is_a_finding(tmp_path):
    search = investigated(
        tmp_path, lambda used: {2: ["up"], 1: ["no_crash"] * ("pause" in used)}[len(used)], [0, 1]
    )
    assert found(search) == [("always: no_crash", {"pause"}, 3), ("after: up", {"kill", "pause"}, 3)]


def test_a_safety_failure_that_never_recurs_stays_first(tmp_path):
    once = ["linearizable"]
    search = investigated(tmp_path, lambda used: ["up", *([once.pop()] if once else [])], [0], [1])
    assert [(f.reason, f.reproductions) for f in search.findings] == [
        ("always: linearizable", 0),
        ("after: up", 3),
    ]
    assert "after: up" in search.findings[0].report.read_text()


def test_conditions_of_one_recovery_are_one_finding_only_if_one_schedule_breaks_them(tmp_path):
    search = investigated(tmp_path, by_kind(kill="up agree no_crash"), [0])
    assert found(search) == [("always: no_crash", {"kill"}, 3), ("after: up; agree", {"kill"}, 3)]
    assert search.trials == 4, "a minimal schedule is only confirmed, once for all its symptoms"
    assert len(investigated(tmp_path, by_kind(kill="up", pause="agree"), [0, 1]).findings) == 2


def test_a_violation_in_a_cancelled_trial_is_a_finding(tmp_path):
    script = iter(["late", "fork"])
    project = Project(tmp_path, lambda: next(script, "held"))
    (tmp_path / "trials").mkdir()

    class Together(KillTrials):
        def wait(self, within_s=0):
            return super().wait() if len(project.started) > 1 else []

    search = Search(
        project.scenario(), SearchSpace([KILL], 1), tmp_path, 1, 2, processes=lambda: Together(project)
    )
    search.run(most=2, within_s=None)
    assert [finding.reason for finding in search.findings] == ["safe: ", "recovers: "]


@pytest.mark.parametrize("stated", ["", ", {always: {available: 9s}}"])
def test_a_limit_that_the_search_chose_is_labelled_and_does_not_end_it(tmp_path, stated):
    search = Buggy(store(AFTER + stated, seatrial=1), SearchSpace([KILL, PAUSE], 1), tmp_path, 7)
    search.bugs = by_kind(kill="available", pause="available")
    finding = search.run(most=5, within_s=None)
    assert (bool(finding.limit), search.coverage.schedules) == ((False, 1) if stated else (True, 5))


@pytest.mark.parametrize(("size", "needed", "most"), [(4, {1, 2, 3}, 4), (12, {0}, 1), (12, {0, 5, 6}, 14)])
def test_shrinking_ends_once_no_step_can_be_removed(size, needed, most):
    tried = []

    def breaks(schedules):
        tried.extend(schedules)
        return next((s for s in schedules if needed <= {step.template for step in s}), None)

    smallest = shrink_schedule(tuple(GeneratedStep(n, (), 0) for n in range(size)), breaks, each_choice=False)
    assert {step.template for step in smallest} == needed
    assert len(tried) <= most


@pytest.mark.parametrize(
    ("lacks", "expected"),
    [
        (lambda reader, number: reader == "n2" and number > 9, [(REPLICA, "missing at n2")]),
        (lambda reader, number: reader != "n1" and number == 5, [(2, "lost: 3 of")]),
        (
            lambda reader, number: number == 5 or reader == "n2",
            [(2, "lost: 3 of"), (REPLICA, "missing at n2")],
        ),
    ],
)
def test_a_write_that_a_quorum_still_has_is_not_called_lost(lacks, expected):
    journal = Journal(World(names(3)), until=20.0)
    Load(names(3), until=18.0, stored=lambda reader, node, number, due: not lacks(reader, number)).write(
        journal
    )
    verdict = judge(scenario(expect("always", "nothing_lost")), journal.events())
    symptoms = symptoms_of(load(MISSING).scenario, verdict, journal.events())
    assert [symptom.rank for symptom in symptoms] == [rank for rank, _ in expected]
    for symptom, (rank, text) in zip(symptoms, expected, strict=True):
        assert text in symptom.reason
        assert ("lost" in symptom.reason + symptom.title) == (rank != REPLICA)


@pytest.mark.parametrize(
    "observe", ["{command: [cat, x], facts: {a: a}}", "{http: /, ports: {api: 1}, facts: {a: a}}"]
)
def test_the_command_in_a_report_allows_external_programs_only_if_there_are_any(tmp_path, observe):
    network = load(MISSING.replace("local,", f"local, observe: {observe},")).scenario
    [finding] = investigated(tmp_path, by_kind(kill="up"), [0], network=network).findings
    assert ("`seatrial run found.yaml --allow-exec`" in finding.report.read_text()) == ("command" in observe)


def test_a_report_quotes_the_logged_version_and_the_redacted_lines_around_the_failure(tmp_path):
    events = [
        {"t": 0, "wall": "2026-01-01T10:00:00+00:00", "event": "run", "schema": 0, "nodes": [{"name": "n1"}]},
        {"t": 5, "event": "steady", "zero": 5},
    ]
    (tmp_path / "journal.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    (tmp_path / "logs").mkdir()
    lines = [
        "Go Version: go1.19.8",
        "store version: 3.4.23",
        *(f"tick {n}. token=hunter2" for n in range(2, 60)),
    ]
    (tmp_path / "logs/n1.log").write_text(
        "".join(f"2026-01-01 10:00:{n:02} {text}\n" for n, text in enumerate(lines))
    )
    finding = Counterexample(Path("found.yaml"), [], "", 3, 3, run=tmp_path)
    text = upstream_report(replace(finding, symptom=Symptom("", "", at_s=25)))
    shown = [
        part
        for part in ("go1.19", "3.4.23", "tick 10.", "tick 28.", "tick 33.", "tick 59.", "hunter2")
        if part in text
    ]
    assert shown == ["3.4.23", "tick 28.", "tick 33."]

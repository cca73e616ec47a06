"""``no crash`` on logs that the agent's real code has searched."""

from contextlib import closing
from dataclasses import replace

import pytest

from runner.judge.judge import judge
from runner.judge.signals.expressions import patterns
from runner.records.verdict import Verdict
from runner.scenario import load
from runner.scenario.checks.standard_checks import bind
from runner.scenario.model import Scenario
from tests.builders.followed_logs import FollowedLog
from tests.runner.judge.standard.test_roles import BASE, HEAL
from tests.truth.phrases.recording import events_of, journal_of, scenario_of
from tests.truth.phrases.world import Script

pytestmark = pytest.mark.long

SCRIPT, END = Script(defect="", **BASE), HEAL + 10
PUSH = 'Exception in thread "metrics-push" java.net.ConnectException\n'
SYNC = 'Exception in thread "sync" java.lang.IllegalStateException\n'
PANIC = "thread 'rpc' panicked at a.rs:1:1:\n"
ALLOW = {"check": "no_crash", "line": '"metrics-push"', "reason": "there is no collector"}
FINAL_STOP = [
    ("final_stop", END + 1, {"nodes": ["n1"]}),
    ("stopping", END + 1, {"node": "n1", "signal": "term", "timeout_s": 10}),
    ("stopped", END + 3, {"node": "n1", "forced": False, "code": 0, "text": "", "thread_died": False}),
]


@pytest.fixture
def run(tmp_path):
    """Judge a healthy run in which only n1 has a log."""

    def run(*writes, extra=(), read_until=END + 4, is_old=False, judged: Scenario | None = None, **keys):
        scenario, journal = scenario_of(SCRIPT, **keys), replace(journal_of(SCRIPT), until=END)
        watched = patterns(bind(scenario, scenario.derived))
        with closing(FollowedLog(tmp_path / "n1.log", watched)) as log:
            for t, text in writes:
                log.write(t, text)
            log.read(read_until)
        header, *events, end = events_of(scenario, journal)
        header["log_patterns"] = [name for name in watched if not (is_old and name == "no_crash:thread")]
        added = [*log.events, *({"event": kind, "t": t, **fields} for kind, t, fields in extra)]
        events = sorted(
            [*(one for one in events if one["event"] != "log_read"), *added], key=lambda e: e["t"]
        )
        return judge(judged or scenario, [header, *events, end | {"t": END + 5, "over": END}], stages=False)

    return run


def unheld(verdict):
    return {one.name: one.verdict for one in verdict.expectations if one.verdict != "held"}


def test_nodes_without_a_log_are_not_checked(run):
    verdict = run((HEAL, "INFO fine\n"), extra=FINAL_STOP)
    assert verdict.verdict == "held"
    assert "panics" in {one.check for one in verdict.not_checked}


@pytest.mark.sampled(2)
@pytest.mark.parametrize("line", [SYNC, PANIC, "level=fatal msg=x\n"])
@pytest.mark.parametrize("t", [1.0, HEAL + 2, END - 0.1])
def test_a_report_is_a_crash_at_any_time(run, t, line):
    assert unheld(run((t, line))) == {"no crash": "violated"}


@pytest.mark.parametrize(
    ("line", "verdict"),
    [(SYNC, "violated"), ("panic: nil map\n", "violated"), ("level=fatal msg=closed\n", "held")],
)
def test_a_dead_thread_in_the_final_stop_is_a_crash_but_a_fatal_level_is_not(run, line, verdict):
    assert run((END + 2, line), extra=FINAL_STOP).verdict == verdict


@pytest.mark.parametrize(("is_old", "verdict"), [(False, "violated"), (True, "held")])
def test_a_forbidden_line_counts_in_the_final_stop(run, is_old, verdict):
    expect = [{"always": {"not": {"log": {"text": "corrupt", "of": "n1"}}}}]
    assert run((END + 2, "corrupt\n"), extra=FINAL_STOP, expect=expect, is_old=is_old).verdict == verdict


def gap(t, node="n1", cause="truncated", **fields):
    return "log_gap", t, {"node": node, "from": t - 0.5, "cause": cause, **fields}


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "unread",
    [
        {"read_until": END - 0.2},
        {"read_until": END + 1, "extra": FINAL_STOP},
        {"extra": [gap(1.0)]},
        {"extra": [gap(HEAL + 2)]},
        {"extra": [gap(HEAL + 2, cause="unsearchable", pattern="no_crash:fatal")]},
        {"extra": [gap(END, "n2", "unreadable")]},
    ],
)
def test_an_unread_part_of_a_log_prevents_held_except_in_an_older_journal(run, unread):
    verdict = run(**unread)
    assert verdict.verdict == "inconclusive"
    assert unheld(verdict) == {"no crash": "unknown"}
    assert run(**unread, is_old=True).verdict == "held"


@pytest.mark.parametrize("recovered", ["panic: x (recovered)\n", PANIC + "recovered from panic\n"])
@pytest.mark.parametrize(("hidden", "verdict"), [("", "held"), (PANIC.replace("rpc", "sync"), "violated")])
def test_many_recovered_panics_hide_no_other(run, recovered, hidden, verdict):
    assert run((HEAL + 2, recovered * 50 + hidden + recovered * 50)).verdict == verdict


def test_an_allowed_line_is_no_crash_and_the_verdict_lists_it(run):
    verdict = run((HEAL + 2, PUSH * 500), waive=ALLOW)
    assert verdict.verdict == "held"
    assert "no crash" in {one.name for one in verdict.expectations}
    assert [one.line for one in Verdict.from_json(verdict.to_json()).waivers] == [ALLOW["line"]]


@pytest.mark.parametrize("t", [HEAL + 2, END + 2])
def test_allowed_lines_hide_no_other(run, t):
    verdict = run((t, PUSH * 500 + SYNC + PUSH * 500), waive=ALLOW, extra=FINAL_STOP)
    assert unheld(verdict) == {"no crash": "violated"}


def test_an_allowed_line_excuses_no_exit(run):
    restart = [
        ("exited", HEAL + 2.1, {"node": "n1", "pid": 8, "code": 1, "expected": False, "text": PUSH}),
        ("started", HEAL + 2.2, {"node": "n1", "pid": 9, "why": "supervisor"}),
    ]
    verdict = run((HEAL + 2, PUSH), waive=ALLOW, extra=restart)
    assert unheld(verdict) == {"no crash": "violated"}
    assert not any(one.waived for one in verdict.incidents)


def test_an_allowed_line_is_a_crash_if_the_run_is_judged_without_the_waiver(run):
    assert run((HEAL + 2, PUSH), waive=ALLOW, judged=scenario_of(SCRIPT)).verdict == "violated"


@pytest.mark.parametrize(
    "change", [{"check": "up"}, {"steps": "kill"}, {"nodes": "n1"}, {"line": " "}, {"line": "a\nb"}]
)
def test_a_line_waiver_needs_one_line_and_no_other_scope(change):
    loaded = load({**scenario_of(SCRIPT).resolved, "waive": ALLOW | change})
    assert loaded.scenario is None
    assert len(loaded.problems) == 1

"""Days of ``seatrial watch``, with fake trials, a fake clock and a real history folder."""

import json
import os
import random
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from runner.campaigns.model import Series
from runner.campaigns.scheduler import TrialProcesses
from runner.campaigns.trials.trial_processes import ProcessExit
from runner.campaigns.watch import options, retention
from runner.campaigns.watch.history import History, HistoryError
from runner.campaigns.watch.pacing import Pace
from runner.campaigns.watch.quiet_hours import QuietHours
from runner.campaigns.watch.retention import Retention
from runner.campaigns.watch.scheduler import WatchScheduler
from runner.records.journal import Reader

MORNING = datetime(2026, 12, 24, 8, tzinfo=UTC)
TOOK_S = 600
PACE = Pace(1800)
CODES = {"held": 0, "violated": 1, "stays": 5, "gone": 2}


class Testnet(TrialProcesses):
    """Ends trials with scripted outcomes and advances the clock.

    Sends a signal when the script is exhausted.
    """

    __test__ = False

    def __init__(self, outcomes):
        self.outcomes, self.now = list(outcomes), MORNING
        self.began, self.words = [], []
        self.stopped, self._trial = "", None

    def __enter__(self):
        self.stopped = ""
        return self

    def __exit__(self, *_):
        pass

    def begin(self, trial, series, *, out, words, run=""):
        self.began.append(self.now)
        self.words.append(words)
        self._trial = trial, out

    def wait(self, within_s=0.2):
        if self._trial is None:
            self.now += timedelta(seconds=within_s)
            return []
        (trial, out), self._trial = self._trial, None
        outcome = self.outcomes.pop(0)
        self.now += timedelta(seconds=TOOK_S)
        self.stopped = "" if self.outcomes else "SIGTERM"
        if outcome == "gone":
            return [ProcessExit(trial, 2, "", "n1: it does not run\nseatrial: nothing was touched\n")]
        run = out / f"{self.now:%Y%m%d-%H%M%S}"
        run.mkdir()
        header = {"event": "run", "schema": 0, "text": random.randbytes(50_000).hex(), "t": float(TOOK_S)}
        (run / "journal.jsonl").write_text(json.dumps(header))
        before = "unknown" if outcome == "unwell" else "held"
        verdict = outcome if outcome in ("held", "violated") else "inconclusive"
        data = {"seatrial": "", "schema": 0, "run": run.name, "scenario": {}, "seed": 1, "verdict": verdict}
        data |= {"exit_code": CODES.get(outcome, 3), "reasons": [outcome]}
        data["expectations"] = [{"name": "before", "phase": "before", "verdict": before, "reason": ""}]
        (run / "verdict.json").write_text(json.dumps(data))
        return [ProcessExit(trial, CODES.get(outcome, 3), json.dumps({"run": run.name}), "")]


@pytest.fixture
def run(tmp_path):
    """Runs the course over outcomes, in the same folder each time."""

    def call(outcomes, *, now=MORNING, pace=PACE, **how):
        testnet, notes = Testnet(outcomes), []
        testnet.now = now
        history = History(tmp_path / "watch", "a testnet")
        scheduler = WatchScheduler(
            [Series("a", "a.yaml")], history, pace,
            note=notes.append, now=lambda: testnet.now, trials=lambda: testnet, **how,
        )  # fmt: skip
        scheduler.run()
        history.close()
        return scheduler, testnet, notes

    return call


def outcomes(tmp_path):
    lines = (tmp_path / "watch" / "trials.jsonl").read_text().splitlines()
    return [json.loads(line)["verdict"] for line in lines]


def test_watch_resumes_from_its_history_folder(run, tmp_path):
    scheduler, first, _ = run(["held", "violated"])
    assert scheduler.ended_by == "interrupted (SIGTERM)"
    with (tmp_path / "watch" / "trials.jsonl").open("a") as file:
        file.write('{"began": "20')  # the machine went down just then
    _, second, _ = run(["held", "held"], now=first.now)
    assert (second.began[0] - first.now).total_seconds() > 1500
    assert outcomes(tmp_path) == ["held", "violated", "held", "held"]


def test_exhausted_error_budget_stops_watch_even_after_a_restart(run):
    budgets = [options.error_budget("2 in 24h")]
    scheduler, testnet, _ = run(["violated", "held", "violated", "held"], budgets=budgets)
    assert "2 violated in 24h" in scheduler.spent
    assert testnet.outcomes == ["held"]
    assert run(["held"], now=testnet.now, budgets=budgets)[1].began == []
    assert run(["held"], now=testnet.now + timedelta(days=1), budgets=budgets)[1].began


def test_watch_suspends_faults_on_an_unhealthy_network_and_logs_the_pause_and_the_resume(run):
    _, testnet, notes = run(["held", "unwell", "gone", "held", "held"])
    pauses = [
        (b - a).total_seconds() - TOOK_S for a, b in zip(testnet.began, testnet.began[1:], strict=False)
    ]
    assert pauses[1:3] == [60, 60]
    assert min(pauses[0], pauses[3]) > 1500
    network_notes = [n for n in notes if "the network" in n]
    assert network_notes == [
        "the network failed its health check, so no fault was injected: unwell",
        "the network is healthy again; resuming trials",
    ]


def test_reason_for_waiting_between_trials_is_reported(run):
    waits = []
    pace = Pace(1800, QuietHours(UTC, ((9 * 60 + 30, 11 * 60),)))
    run(
        ["held", "unwell", "held", "held"],
        pace=pace,
        waits=lambda until, why, detail: waits.append((why, detail)),
    )
    assert waits == [("pause", ""), ("unwell network", "unwell"), ("quiet hours", "")]


def test_failed_health_check_names_the_missing_node(run):
    notes = run(["gone", "held"])[2]
    assert (
        notes[0] == "the network failed its health check: n1: it does not run; seatrial: nothing was touched"
    )


def test_no_trial_extends_into_quiet_hours(run):
    pace = Pace(1800, QuietHours(UTC, ((9 * 60, 11 * 60),)))
    _, testnet, _ = run(["held", "held", "held"], pace=pace, limits={"a": 7200.0})
    assert [f"{b:%H}" for b in testnet.began] == ["08", "08", "11"]
    assert testnet.words[0] == ["--timeout", "3570.000s"]
    assert run(["held"], now=testnet.now, pace=pace, limits={"a": 60.0})[1].words == [[]]


def test_old_journals_are_compressed_then_deleted_and_verdicts_are_kept(run, tmp_path):
    run(["held"] * 7, kept=Retention(most_bytes=250_000))
    folders = sorted((tmp_path / "watch" / "trials").iterdir())
    journals = [next((p.name for p in f.glob("journal*")), "") for f in folders]
    assert journals == ["", "", *["journal.jsonl.xz"] * 4, "journal.jsonl"]
    assert all((f / "verdict.json").exists() for f in folders)
    assert outcomes(tmp_path) == ["held"] * 7
    assert [e["event"] for e in Reader(folders[3] / "journal.jsonl")] == ["run"]


@pytest.mark.parametrize(("checks", "tried"), [(4, 1), (5, 2)])
def test_full_runner_disk_is_not_blamed_on_the_network(run, tmp_path, monkeypatch, checks, tried):
    """The disk fills either before the second trial or after that trial has failed."""
    free = iter([*[10**9] * checks, *[0] * 99])
    began = []
    monkeypatch.setattr(
        Testnet, "begin", lambda *a, begin=Testnet.begin, **how: began.append(begin(*a, **how))
    )
    monkeypatch.setattr(retention.shutil, "disk_usage", lambda _: SimpleNamespace(free=next(free)))
    with pytest.raises(HistoryError, match="not enough disk space for another trial"):
        run(["held", "gone", "held"])
    assert (len(began), outcomes(tmp_path)) == (tried, ["held"])


def test_retention_deletes_the_folders_of_old_failed_health_checks_but_keeps_their_history(run, tmp_path):
    run(["held", *["unwell"] * 20, "held"], kept=Retention(most_bytes=250_000))
    assert len(outcomes(tmp_path)) == 22
    assert len(list((tmp_path / "watch" / "trials").iterdir())) < 8


def test_old_journals_are_deleted_even_if_compression_fails(run, tmp_path, monkeypatch):
    def full(file):
        raise OSError(28, "No space left on device", str(file))

    monkeypatch.setattr(retention, "compress", full)
    notes = run(["held"] * 5, kept=Retention(most_bytes=250_000))[2]
    folders = sorted((tmp_path / "watch" / "trials").iterdir())
    assert [(f / "journal.jsonl").exists() for f in folders] == [False, False, True, True, True]
    assert any("old trials could not be compressed or deleted: No space left on device" in n for n in notes)


def test_watch_starts_no_further_trial_after_a_trial_leaves_a_fault_unhealed(run):
    scheduler, testnet, _ = run(["stays", "held"])
    assert scheduler.left_fault
    assert len(testnet.began) == 1


def test_history_folder_cannot_be_used_for_another_network_or_by_a_second_watch_process(run, tmp_path):
    run(["held"])
    with pytest.raises(HistoryError, match="another network"):
        History(tmp_path / "watch", "production")
    held = History(tmp_path / "watch", "a testnet")
    with pytest.raises(HistoryError, match="another 'seatrial watch'"):
        History(tmp_path / "watch", "a testnet")
    held.close()


def test_a_violation_left_unrecorded_by_a_killed_watch_counts_against_the_error_budget(run, tmp_path):
    _, first, _ = run(["held", "violated"])
    lines = tmp_path / "watch" / "trials.jsonl"
    lines.write_text(lines.read_text().splitlines(keepends=True)[0])
    for verdict in tmp_path.rglob("verdict.json"):
        os.utime(verdict, (first.now.timestamp(),) * 2)
    for _ in range(2):
        scheduler, second, _ = run(["held"], now=first.now, budgets=[options.error_budget("1 in 24h")])
        assert (bool(scheduler.spent), second.began, outcomes(tmp_path)) == (True, [], ["held", "violated"])


def test_a_trial_killed_after_writing_its_verdict_is_still_counted(run, tmp_path, monkeypatch):
    wait = Testnet.wait
    monkeypatch.setattr(Testnet, "wait", lambda *a: [ProcessExit(e.key, -9, "", "") for e in wait(*a)])
    run(["violated", "held"])
    assert outcomes(tmp_path) == ["violated", "held"]

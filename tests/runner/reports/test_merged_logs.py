"""The report's logs: dated on the run's clock, ranked, bounded and redacted."""

import pytest

from runner.engine.observe.log_archive import LogArchive
from runner.redaction import REGISTRY, register
from runner.reports.html import merged_logs
from runner.reports.html.log_reading import MAX_LINE_CHARS, NodeLogs
from runner.reports.html.log_text import CRASH, ERROR, INFO, WARNING, compact, level_of
from runner.reports.html.merged_logs import Focus, merge_logs

NODES = ("n1", "n2")
FOCUS = Focus(at_s=30.0, fault_s=10.0, healed_s=20.0, nodes=frozenset({"n2"}))


def write_logs(folder, lines):
    """Append (time, node, text) to the logs while an archive watches them."""
    now = 0.0
    archive = LogArchive(folder, lambda: now)
    assert all(archive.watch(node, folder / f"{node}.log") for node in NODES)
    for t, node, text in lines:
        now = t - 0.05
        archive.poll_if_due()
        with (folder / f"{node}.log").open("a") as file:
            file.write(text + "\n")
        now = t + 0.05
        archive.poll_if_due()
    archive.close()
    archive.close()  # a run tears down again when it leaves its context


def merged(folder, *events):
    logs = NodeLogs(folder)
    list(logs.observe([{"t": 0.0, "event": "run", "wall": "2026-01-01T23:59:50+00:00"}, *events]))
    return merge_logs(logs, NODES, 0.0, FOCUS)


def timed(data):
    return [(line[0], line[4]) for line in data["lines"]]


def ranked(data):
    return [data["lines"][kind[0]][4] for kind in data["kinds"]]


def test_log_lines_are_ordered_by_when_they_were_written_even_if_node_clocks_are_skewed(tmp_path):
    write_logs(tmp_path, [(1, "n2", "00:03:00 ahead"), (2, "n1", "23:59:52.02 exact"), (3, "n2", "undated")])
    assert timed(merged(tmp_path)) == [(1, "ahead"), (2.02, "exact"), (3, "undated")]
    assert not merged(tmp_path)["estimated"]


@pytest.mark.parametrize(("skew_s", "shown"), [(120, "00:02:05"), (-60, "23:59:05"), (86400, "00:00:05")])
def test_log_timestamps_are_corrected_for_skew_and_time_zone_if_write_times_were_not_recorded(
    tmp_path, skew_s, shown
):
    (tmp_path / "times.json").write_text('{"n1": [[1, NaN, 2]]}')
    (tmp_path / "n1.log").write_text("05:30:06 in India\n")
    (tmp_path / "n2.log").write_text(f"23:59:55 before\n{shown} skewed\n00:00:15 after\npanic: boom\n")
    data = merged(
        tmp_path,
        {"t": 10.0, "event": "clock", "node": "n2", "expected_ns": skew_s * 10**9},
        {"t": 20.0, "event": "clock", "node": "n2", "restored": True},
        {"t": 29.0, "event": "exited", "node": "n2", "expected": False, "logged": 59},
    )
    assert timed(data) == [
        (5, "before"),
        (15, "skewed"),
        (16, "in India"),
        (25, "after"),
        (29, "panic: boom"),
    ]
    assert data["estimated"]


def test_log_templates_are_ranked_by_novelty_then_severity_then_failing_node(tmp_path):
    lines = [
        (1, "n1", "ERROR no peer 7"),
        (2, "n1", "INFO block 1"),
        (11, "n2", "ERROR no peer 9"),
        (12, "n2", "INFO block 2"),
        (13, "n1", "INFO election"),
        (14, "n1", "ERROR dial timeout"),
        (15, "n2", "ERROR worker 1 died\n\tat worker.go:3"),
        (16, "n2", "ERROR worker 2 died"),
    ]
    write_logs(tmp_path, lines)
    assert ranked(merged(tmp_path)) == [
        "ERROR worker 1 died",
        "ERROR dial timeout",
        "INFO election",
        "ERROR no peer 9",
    ]


def test_long_log_is_truncated_but_keeps_an_error_that_was_logged_after_the_heal(tmp_path, monkeypatch):
    monkeypatch.setattr(merged_logs, "READ_BYTES", 20_000)
    monkeypatch.setattr(merged_logs, "MAX_LINES", 50)
    noise = "\n".join(["INFO tick"] * 100)
    write_logs(tmp_path, [(t, "n2", "ERROR " + "x" * 900 if t == 21 else noise) for t in range(1, 90)])
    data = merged(tmp_path)
    assert (len(data["lines"]), data["partial"]) == (50, True)
    assert ranked(data) == ["ERROR ".ljust(MAX_LINE_CHARS, "x") + "…"]


def test_redaction_does_not_shift_the_timestamps_of_log_lines(tmp_path):
    secret = register("Zq81-kkPw0-77ab-Xy19-mm3Q")
    try:
        write_logs(tmp_path, [(1, "n1", f"token {secret}"), (2, "n1", "\x1b[31mred\u202e"), (3, "n1", "end")])
    finally:
        REGISTRY.clear()
    assert timed(merged(tmp_path)) == [(1, "token ***"), (2, "red"), (3, "end")]


@pytest.mark.parametrize(
    "line", ["-rpcpassword=%s ok", 'got "api_key": "%s"', "Authorization: Bearer %s", "redis://me:%s@db"]
)
def test_labelled_secrets_are_masked(tmp_path, line):
    write_logs(tmp_path, [(1, "n1", line % "hunter2")])
    assert timed(merged(tmp_path)) == [(1, line.removesuffix("@db") % "***")]


def test_symlinked_log_is_ignored_and_its_lines_come_from_the_agent_or_the_journal_instead(tmp_path):
    (tmp_path / "outside").write_text("not redacted\n")
    for node in NODES:
        (tmp_path / f"{node}.log").symlink_to(tmp_path / "outside")
    archive = LogArchive(tmp_path, lambda: 50.0)
    assert not archive.watch("n1", tmp_path / "n1.log")
    archive.add_excerpt("n1", [{"ages": [28.0, 28.0], "text": ["one", "two"]}], 40.0)
    archive.close()
    data = merged(tmp_path, {"t": 13.0, "event": "log", "node": "n2", "text": "matched"})
    assert timed(data) == [(12, "one"), (12, "two"), (13, "matched")]


@pytest.mark.parametrize(
    ("line", "level", "shown"),
    [
        ('{"level":"warn","ts":1,"a":2,"msg":"slow","error":"EOF"}', WARNING, "warn slow error=EOF a=2"),
        ('{"level":"info","msg":"no error in a long li…', INFO, "info no error in a long li…"),
        ("E[2026-12-25|08:36:20.311] bad vote", ERROR, "E bad vote"),
        ("[13] 2026/12/25 08:46:47.303106 [FTL] bye", CRASH, "[FTL] bye"),
        ("16:S 25 Dec 2026 08:45:17.992 # lost", WARNING, "# lost"),
        ("the lease ends at 08:45:17 today", INFO, "the lease ends at 08:45:17 today"),
    ],
)
def test_common_log_formats_yield_a_level_and_a_compact_line(line, level, shown):
    assert (level_of(line), compact(line)) == (level, shown)

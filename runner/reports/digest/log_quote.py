"""Chooses the log lines to quote for a run that did not hold."""

from __future__ import annotations

from pathlib import Path

from runner.records.checks import SELF_CONTAINED
from runner.records.journal import JournalError, Reader
from runner.reports.digest.model import Record
from runner.reports.digest.violation import causes_of, distinct_violations, failing_nodes
from runner.reports.html.log_reading import NodeLogs
from runner.reports.html.merged_logs import Focus, telling_lines

MAX_CHARS = 230


def log_quotes(verdict: Record, folder: Path | None) -> list[str]:
    """Return the most telling new lines in a run's logs, if the nodes may have caused its result."""
    violations = distinct_violations(verdict)
    has_suspects = violations or {"early_end", "forced_stop"} & set(verdict.get("gaps", ()))
    if not (has_suspects and folder and (folder / "logs").is_dir()):
        return []
    main = causes_of(violations[0][0])[:1] if violations else ()
    if any(cause.output or cause.condition in SELF_CONTAINED for cause in main):
        return []  # these quote their own evidence
    logs = NodeLogs(folder / "logs")
    try:
        events = logs.observe(Reader(folder / "journal.jsonl").events(brief=lambda: True))
        last = {event["event"]: event for event in events}
    except JournalError:
        return []
    if "sample" not in last or "steady" not in last:
        return []
    zero, row = last["steady"]["zero"], violations[0][0] if violations else {}
    at_s = row.get("failed_s", last.get("heal", last["sample"])["t"] - zero)
    focus = Focus.at(at_s, verdict, failing_nodes(row) if row else ())
    return [
        f"{line.node}: {_whole_words(line.text)}" + (f" (×{times})" if times > 1 else "")
        for line, times in telling_lines(logs, [node["name"] for node in last["run"]["nodes"]], zero, focus)
    ]


def _whole_words(text: str) -> str:
    text = " ".join(text.split())
    end = text.find(" ", MAX_CHARS)
    return text if end < 0 else f"{text[:end]} …"

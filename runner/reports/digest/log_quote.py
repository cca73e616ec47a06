"""Quotes the leads of a run that did not hold: log lines, and the reasons for rejected requests."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from math import inf
from pathlib import Path
from typing import NamedTuple

from runner.records.checks import SELF_CONTAINED
from runner.records.journal import JournalError, Reader
from runner.reports.digest.model import Record
from runner.reports.digest.violation import causes_of, distinct_violations, failing_nodes
from runner.reports.html.log_ranking import Contrast, Focus, Kind, kinds_of, leads_among, says_the_same
from runner.reports.html.log_reading import NodeLogs
from runner.reports.html.log_text import DEFECT, compact
from runner.reports.html.merged_logs import read_lines

MAX_CHARS = 160
MAX_CHARS_WITH_CAUSE = 300
MAX_TOTAL_CHARS = 560
"""With more, the weakest lead would push the others off the first screen."""
_CHARS_AFTER_CAUSE = 50


class _Run(NamedTuple):
    """A stored run. Without a steady state, ``zero`` is None."""

    logs: NodeLogs
    names: list[str]
    zero: float | None
    end: float


def log_quotes(verdict: Record, folder: Path | None, previous: Path | None = None) -> list[str]:
    """Return up to three leads, earliest first, if the nodes may have caused the run's result.

    ``previous`` is the folder of a run in which the previous version passed the same scenario.
    """
    violations = distinct_violations(verdict)
    row = violations[0][0] if violations else {}
    main = causes_of(row)[:1] if row else []
    has_suspects = violations or {"early_end", "forced_stop"} & set(verdict.get("gaps", ()))
    if not has_suspects or any(cause.condition in SELF_CONTAINED for cause in main):
        return []
    if not (run := _read(folder)):
        return []
    zero = run.zero or 0.0
    at_s = row.get("failed_s")
    focus = Focus.at(run.end - zero if at_s is None else at_s, verdict, failing_nodes(row) if row else ())
    if run.zero is None:
        focus = replace(focus, fault_s=-inf, last_fault_s=-inf)
    contrast = Contrast(focus, run.logs.context, zero, run.names, _templates(previous, focus))
    leads = leads_among(kinds_of(read_lines(run.logs, run.names, zero, focus), contrast))
    quoted = " ".join(one.text for cause in main for one in cause.seen) or " ".join(
        verdict.get("reasons", ())[:1]
    )
    quotes = [
        (lead.example.t, _quote(lead)) for lead in leads if not says_the_same(lead.wording, quoted, 0.9)
    ]
    while len(quotes) > 1 and sum(len(text) for _, text in quotes) > MAX_TOTAL_CHARS:
        quotes.pop()
    return [text for _, text in sorted(quotes)]


def passing_repeat(gate: Record, trial: Record, folder: Path | None) -> Path | None:
    """Return the folder of a run in which the previous version passed the scenario of a gate's trial."""
    runs = (
        one["run"]
        for one in gate.get("regressions", ())
        if one["scenario"] == trial["series"] and one.get("run") and not one.get("previous", {}).get("failed")
    )
    return next((folder / "trials" / Path(run).name for run in runs), None) if folder else None


def _read(folder: Path | None) -> _Run | None:
    if not folder:
        return None
    logs = NodeLogs(folder / "logs")
    try:
        events = logs.observe(Reader(folder / "journal.jsonl").events(brief=lambda: True))
        last = {event["event"]: event for event in events}
    except JournalError:
        return None
    end = last.get("heal") or last.get("sample") or last.get("end") or last["run"]
    return _Run(
        logs, [node["name"] for node in last["run"]["nodes"]], last.get("steady", {}).get("zero"), end["t"]
    )


def _templates(folder: Path | None, focus: Focus) -> Counter[str]:
    run = _read(folder)
    lines = read_lines(run.logs, run.names, run.zero or 0.0, focus) if run else ()
    return Counter(line.template for line in lines)


def _quote(lead: Kind) -> str:
    """Quote the start of a line as the page shows it, so that the page's search finds it."""
    text = " ".join(compact(lead.example.text).split())
    cause = DEFECT.search(text, 0, MAX_CHARS_WITH_CAUSE)
    limit = MAX_CHARS_WITH_CAUSE if lead.example.requests else MAX_CHARS
    end = text.find(" ", max(limit, cause.end() + _CHARS_AFTER_CAUSE if cause else 0))
    text = text if end < 0 else f"{text[:end]} …"
    return f"{lead.example.node}: {text}" + (f" (×{lead.times})" if lead.times > 1 else "")

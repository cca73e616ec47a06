"""Quotes the leads of a run that did not hold: log lines, and the reasons for rejected requests."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path
from typing import NamedTuple

from runner.records.checks import SELF_CONTAINED
from runner.records.journal import JournalError, Reader
from runner.reports.digest.model import Record
from runner.reports.digest.violation import causes_of, deciding_time, distinct_violations, failing_nodes
from runner.reports.html.log_ranking import Contrast, Focus, Kind, kinds_of, leads_among
from runner.reports.html.log_reading import NodeLogs
from runner.reports.html.log_text import DEFECT, compact
from runner.reports.html.merged_logs import read_lines

USUAL_CHARS, MAX_CHARS = 180, 330
"""A quote is longer than usual if it is a node's reason for a rejection, or names a cause near its end."""
MAX_TOTAL_CHARS = 600
"""With more, the weakest lead would push the others off the first screen."""
_CHARS_AFTER_CAUSE = 70
_ERROR_FIELD = re.compile(r"\b(?:err|error|reason)[=:]")


class _Run(NamedTuple):
    """A stored run. Without a steady state, ``zero`` is its start, so that every line counts as new."""

    logs: NodeLogs
    names: list[str]
    zero: float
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
    at_s = deciding_time(row) if row else None
    focus = Focus.at(run.end - run.zero if at_s is None else at_s, verdict, failing_nodes(row) if row else ())
    contrast = Contrast(focus, run.logs.context, run.zero, run.names, _templates(previous, focus))
    kinds = kinds_of(read_lines(run.logs, run.names, run.zero, focus), contrast)
    quoted = [one.text for cause in main for one in cause.seen] or verdict.get("reasons", ())[:1]
    leads = leads_among(kinds, " ".join(quoted))
    quotes = [(lead.example.t, _quote(lead, is_partial=run.logs.partial)) for lead in leads]
    while len(quotes) > 1 and sum(len(text) for _, text in quotes) > MAX_TOTAL_CHARS:
        quotes.pop()
    return [text for _, text in sorted(quotes, key=lambda quote: quote[0])]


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
        names = [node["name"] for node in last["run"]["nodes"]]
    except JournalError, KeyError, ValueError:
        return None
    end = last.get("heal") or last.get("sample") or last.get("end") or last["run"]
    return _Run(logs, names, last.get("steady", {}).get("zero", 0.0), end["t"])


def _templates(folder: Path | None, focus: Focus) -> Counter[str]:
    run = _read(folder)
    lines = read_lines(run.logs, run.names, run.zero, focus) if run else ()
    return Counter(line.template for line in lines)


def _quote(lead: Kind, *, is_partial: bool) -> str:
    """Quote the start of a line as the page shows it, so that the page's search finds it."""
    text = " ".join(compact(lead.example.text).split())
    causes = (
        found.end() for pattern in (DEFECT, _ERROR_FIELD) for found in pattern.finditer(text, 0, MAX_CHARS)
    )
    limit = max(causes, default=0) + _CHARS_AFTER_CAUSE
    end = text.find(" ", min(MAX_CHARS, max(limit, MAX_CHARS if lead.example.requests else USUAL_CHARS)))
    text = text if end < 0 else f"{text[:end]} …"
    return f"{lead.example.node}: {text}" + (
        f" (×{lead.times}{' or more' * is_partial})" if lead.times > 1 else ""
    )

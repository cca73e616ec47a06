"""A finding as a Markdown report for the issue tracker of the system under test."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import islice
from pathlib import Path

from runner.advised_commands import command
from runner.campaigns.explore.continuation import RESOLVED
from runner.campaigns.explore.findings import Counterexample
from runner.campaigns.explore.search_space import kind_of
from runner.records.journal import JournalError, Reader
from runner.reports.digest.run import stored_failures
from runner.reports.digest.text import fenced, markdown_block
from runner.reports.html.log_reading import NodeLogs, printable
from runner.state.occurrences import Event

MAX_NODES = 5
MAX_LINES = 8
MAX_FATAL_LINES = 20
"""The first frames of a stack trace often belong to the logging library."""
MAX_WARNINGS = 3
MAX_LINE_CHARS = 400
LINES_AROUND = 8
"""The log lines that are quoted from before a failure, and as many from after it."""
LOG_BYTES = 1 << 18
START_UP_LINES = 200
_VERSION = re.compile(r"(?i)(?<!go.)(?<!api.)(?<!protocol.)version\W{1,4}v?\d+\.\d+|\bv\d+\.\d+\.\d+")
_FATAL = re.compile(r"\b(?:panic|fatal|FATAL|FTL|CRIT|Caused by)\b|\bC \|")
_ERROR = re.compile(r'\b(?:ERROR|ERR|\w*Exception)\b|level"?[=:] ?"?error|^E\[|\bE \|')
_WARNING = re.compile(r'\b(?:WARN|WARNING|WRN)\b|level"?[=:] ?"?warn|\bW \|')
_UNPRINTABLE = re.compile(r"\x1b\[[0-9;]*m|[\x00-\x08\x0b-\x1f\x7f-\x9f]")


def error_lines(run: Path) -> dict[str, list[str]]:
    """Return each node's first fatal log lines or, without any, its last errors and any later warnings.

    Nodes that crashed come first, then those with fatal lines.
    """
    nodes_with_fatal: dict[str, list[str]] = {}
    nodes_with_errors: dict[str, list[str]] = {}
    nodes_with_warnings: dict[str, list[str]] = {}
    summary = _summarize(_events(run))
    for node in summary.nodes:
        log = (run / "logs" / f"{node}.log").absolute()
        fatal_lines, last_errors, warnings = _notable_lines(log, log.stat().st_size if log.exists() else 0)
        if fatal_lines:
            nodes_with_fatal[node] = fatal_lines
        elif last_errors:
            nodes_with_errors[node] = [*last_errors, *warnings]
        elif warnings:
            nodes_with_warnings[node] = warnings
    by_severity = nodes_with_fatal | nodes_with_errors | nodes_with_warnings
    crashed = {node: by_severity[node] for node in summary.crashed if node in by_severity}
    return crashed | by_severity  # the keys of the left operand come first


@lru_cache(maxsize=1024)
def _notable_lines(log: Path, _size: int) -> tuple[list[str], list[str], list[str]]:
    """Return a log's first fatal lines, its last errors, and the last warnings after those errors."""
    fatal_lines: list[str] = []
    last_errors: deque[str] = deque(maxlen=MAX_LINES)
    warnings: deque[str] = deque(maxlen=MAX_WARNINGS)
    for line in _raw_lines(log):
        # The lines that follow a fatal one are kept too, because they hold its stack trace.
        if len(fatal_lines) < MAX_FATAL_LINES and (fatal_lines or _FATAL.search(line, 0, MAX_LINE_CHARS)):
            fatal_lines.append(line)
        elif _ERROR.search(line, 0, MAX_LINE_CHARS):
            last_errors.append(line)
            warnings.clear()
        elif _WARNING.search(line, 0, MAX_LINE_CHARS):
            warnings.append(line)
    return _quotable(fatal_lines), _quotable(last_errors), _quotable(warnings)


def _raw_lines(log: Path) -> Iterator[str]:
    with suppress(OSError), log.open(errors="replace") as stream:
        yield from (_UNPRINTABLE.sub("", line) for line in stream)


def _quotable(lines: Iterable[str]) -> list[str]:
    """Redact and truncate lines. This is too slow for a whole log."""
    return [printable(line)[:MAX_LINE_CHARS] for line in lines]


@dataclass
class _Summary:
    """What a report needs from a journal. ``zero`` is the start of the timeline on the run's clock."""

    nodes: list[str] = field(default_factory=list)
    crashed: dict[str, float] = field(default_factory=dict)
    programs: list[str] = field(default_factory=list)
    reported_versions: set[str] = field(default_factory=set)
    zero: float = 0.0
    end: float = 0.0


def _events(run: Path) -> Iterator[Event]:
    with suppress(JournalError, OSError):
        yield from Reader(run / "journal.jsonl")


def _summarize(journal: Iterable[Event]) -> _Summary:
    summary = _Summary()
    for event in journal:
        if event["event"] == "run":
            summary.nodes = [node["name"] for node in event.get("nodes", ())]
        elif event["event"] == "programs":
            rows = ({**row, "program": Path(row["program"]).name} for row in event["programs"])
            summary.programs = [", ".join(f"{k}: {v}" for k, v in row.items() if v) for row in rows]
        elif event["event"] == "exited" and event.get("expected") is False:
            summary.crashed.setdefault(event["node"], event["t"])
        elif event["event"] == "steady":
            summary.zero = event["zero"]
        elif event["event"] == "sample":
            summary.end = event["t"]
            versions = (entry.get("facts", {}).get("version") for entry in event["nodes"].values())
            summary.reported_versions.update(str(version) for version in versions if version)
    return summary


def upstream_report(finding: Counterexample) -> str:
    """Format a finding, with evidence from its trial's folder."""
    kinds = ", ".join(dict.fromkeys(map(kind_of, finding.timeline)))
    failures = stored_failures(finding.run) if finding.run else []
    parts = [
        f"# {finding.symptom.title} (faults: {kinds})",
        finding.readable(markdown_block(failures) if failures else fenced(finding.reason)),
        f"The failure was {finding.status}." + (f" Note: {finding.limit}." if finding.limit else ""),
    ]
    if finding.file.name.startswith(RESOLVED):
        parts.append("**A later search, with changed inputs, no longer reproduced it.**")
    if others := [reason for reason in finding.violations if reason != finding.reason and not failures]:
        parts += ["## Other violations in the same run", fenced("\n".join(others))]
    repeat = command("run", finding.file.name, allow_exec=finding.needs_exec)
    reproduction = [
        "## Reproduction",
        f"Save this scenario as `{finding.file.name}` beside the files that it names, and run `{repeat}`.",
        fenced(finding.text, "yaml"),
    ]
    if run := finding.run:
        logs = NodeLogs(run / "logs")
        summary = _summarize(logs.observe(_events(run)))
        parts += [*_versions(run, summary), *reproduction, *_log_sections(finding, run, summary, logs)]
    else:
        parts += reproduction
    return "\n\n".join(parts) + "\n"


def _versions(run: Path, summary: _Summary) -> list[str]:
    """Format the programs, and the version that the nodes reported or logged, as those may be wrappers."""
    versions = [f"the nodes report: {version}" for version in sorted(summary.reported_versions)]
    for node in () if versions else summary.nodes[:1]:
        start_up = _quotable(islice(_raw_lines(run / "logs" / f"{node}.log"), START_UP_LINES))
        versions += [f"{node} logs: {line}" for line in islice(filter(_VERSION.search, start_up), 2)]
    hint = [] if versions else ["The nodes reported no version. Add it, if these names do not show it."]
    return ["## Versions", fenced("\n".join([*versions, *summary.programs])), *hint]


def _log_sections(finding: Counterexample, run: Path, summary: _Summary, logs: NodeLogs) -> Iterator[str]:
    """Format each node's lines around its crash or the failure, and any errors that are not among them."""
    at_s = finding.symptom.at_s
    failed_at = summary.end if at_s is None else summary.zero + at_s
    errors, words = error_lines(run), set(re.findall(r"[\w-]+", finding.reason))
    named = [node for node in summary.nodes if node in words]
    for node in list(dict.fromkeys([*summary.crashed, *named, *errors, *summary.nodes]))[:MAX_NODES]:
        t = summary.crashed.get(node, failed_at)
        lines_before = MAX_FATAL_LINES if node in summary.crashed else LINES_AROUND
        dated = sorted(logs.read(node, LOG_BYTES, [t]), key=lambda pair: pair[0])
        before = sum(line_t <= t for line_t, _ in dated)
        around = [line for _, line in dated[max(0, before - lines_before) : before + LINES_AROUND]]
        if around:
            yield f"## Log of `{node}` around {t - summary.zero:.1f} s"
            yield fenced("\n".join(around))
        if not {*errors.get(node, ())} <= {line[:MAX_LINE_CHARS] for line in around}:
            yield f"## Errors in the log of `{node}`"
            yield fenced("\n".join(errors[node]))

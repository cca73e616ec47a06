"""A finding as a Markdown report for the issue tracker of the system under test."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from runner.campaigns.explore.findings import Counterexample
from runner.records.journal import JournalError, Reader

MAX_NODES = 5
MAX_LINES = 8
MAX_FATAL_LINES = 20
"""The first frames of a stack trace often belong to the logging library."""
MAX_WARNINGS = 3
MAX_LINE_CHARS = 400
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
    nodes, _ = _nodes_and_programs(run)
    for node in nodes:
        fatal_lines, last_errors, warnings = _notable_lines(run / "logs" / f"{node}.log")
        if fatal_lines:
            nodes_with_fatal[node] = fatal_lines
        elif last_errors:
            nodes_with_errors[node] = [*last_errors, *warnings]
        elif warnings:
            nodes_with_warnings[node] = warnings
    by_severity = nodes_with_fatal | nodes_with_errors | nodes_with_warnings
    crashed = {node: by_severity[node] for node in _crashed(run) if node in by_severity}
    return crashed | by_severity  # the keys of the left operand come first


def _notable_lines(log: Path) -> tuple[list[str], list[str], list[str]]:
    """Return a log's first fatal lines, its last errors, and the last warnings after those errors."""
    fatal_lines: list[str] = []
    last_errors: deque[str] = deque(maxlen=MAX_LINES)
    warnings: deque[str] = deque(maxlen=MAX_WARNINGS)
    for line in _lines(log):
        # The lines that follow a fatal one are kept too, because they hold its stack trace.
        if len(fatal_lines) < MAX_FATAL_LINES and (fatal_lines or _FATAL.search(line)):
            fatal_lines.append(line)
        elif _ERROR.search(line):
            last_errors.append(line)
            warnings.clear()
        elif _WARNING.search(line):
            warnings.append(line)
    return fatal_lines, list(last_errors), list(warnings)


def _crashed(run: Path) -> Iterator[str]:
    """Yield the node of each unexpected exit in a run."""
    with suppress(JournalError, OSError):
        for event in Reader(run / "journal.jsonl"):
            if event["event"] == "exited" and event.get("expected") is False:
                yield event["node"]


def _lines(log: Path) -> Iterator[str]:
    """Yield a log's lines, truncated and without control characters; nothing if it is unreadable."""
    with suppress(OSError), log.open(errors="replace") as stream:
        yield from (_UNPRINTABLE.sub("", line.rstrip()[:MAX_LINE_CHARS]) for line in stream)


def _nodes_and_programs(run: Path) -> tuple[list[str], list[str]]:
    """Read a run's node names and one description per program from its journal.

    A list is empty if the journal cannot be read as far as the event that has it.
    """
    nodes: list[str] = []
    with suppress(JournalError, OSError):
        for event in Reader(run / "journal.jsonl"):
            if event["event"] == "run":
                nodes = [node["name"] for node in event.get("nodes", ())]
            elif event["event"] == "programs":
                return nodes, [
                    ", ".join(f"{key}: {value}" for key, value in program.items() if value)
                    for program in event["programs"]
                ]
            elif event["event"] == "steady":
                break  # programs are journalled at start-up, so the rest need not be read
    return nodes, []


def upstream_report(finding: Counterexample, scenario_text: str, run: Path | None) -> str:
    """Format a finding. ``run`` is the folder of a trial that showed it."""
    parts = [
        "# Violation under injected faults",
        _fenced(finding.reason),
        f"The failure was {finding.status}.",
    ]
    programs: list[str] = []
    if run:
        _, programs = _nodes_and_programs(run)
    if programs:
        parts += ["## Versions", _fenced("\n".join(programs))]
        parts.append("If these are wrappers, add the version of the program that they start.")
    parts += [
        "## Reproduction",
        f"Save this scenario as `{finding.file.name}` beside the files that it names, "
        f"and run `seatrial run {finding.file.name}`.",
        _fenced(scenario_text, "yaml"),
    ]
    lines_by_node = error_lines(run) if run else {}
    for node, lines in list(lines_by_node.items())[:MAX_NODES]:
        parts += [f"## Errors in the log of `{node}`", _fenced("\n".join(lines))]
    return "\n\n".join(parts) + "\n"


def _fenced(text: str, language: str = "text") -> str:
    """Return a Markdown code block whose fence is longer than any run of backticks in the text."""
    longest_backtick_run = max(map(len, re.findall("`+", text)), default=0)
    fence = "`" * max(3, longest_backtick_run + 1)
    return f"{fence}{language}\n{text.rstrip()}\n{fence}"

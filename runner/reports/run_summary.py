"""Formats the verdict of one run, and the table of several runs, for the terminal."""

from __future__ import annotations

import statistics
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from runner.advised_commands import command
from runner.reports.digest.log_quote import log_quotes
from runner.reports.digest.model import Detail, Item, Mark
from runner.reports.digest.omissions import damage_headline, left_out
from runner.reports.digest.run import run_digest
from runner.reports.digest.text import WIDTH, digest_lines, item_lines
from runner.reports.formatting import (
    Paint,
    clean,
    count,
    format_recovered,
    format_sampled,
)
from runner.reports.html import FILE
from runner.reports.run_details import detail_lines
from runner.reports.text_table import table_rows

Verdict = Mapping[str, Any]


def summary(
    verdict: Verdict,
    *,
    directory: str,
    width: int = WIDTH,
    height: int = 24,
    paint: Paint | None = None,
    verbose: bool = False,
    allow_exec: bool = False,
) -> str:
    """Format a run's digest, its details if ``verbose``, and where to go next. ``height`` has no effect.

    ``allow_exec`` is whether a replay needs that flag.
    """
    paint = paint or Paint()
    lines = digest_lines(run_digest(verdict, log_quotes(verdict, Path(directory))), width, paint)
    lines += detail_lines(verdict, width, paint) if verbose else []
    report, run = Path(directory, FILE), clean(directory)
    is_missing = report.parent.is_dir() and not report.exists()
    lines.append(f"Report: {command('report', run)}" if is_missing else f"Report: {clean(report)}")
    if verdict["verdict"] != "held":
        lines.append(f"Repeat: {command('replay', run, allow_exec=allow_exec)}")
    return "\n".join(lines) + "\n"


def one_line(verdict: Verdict, directory: str, paint: Paint) -> str:
    """Format a one-line result: ``halves: HELD (seed 7, recovered after 2.4 s; runs/…)``.

    A run that did not hold also gets its first reason.
    """
    outcome = str(verdict["verdict"]).upper()
    name = clean(verdict.get("scenario", {}).get("name", ""))
    slowest = _slowest(verdict)
    recovered = f", recovered after {format_recovered(slowest)}" if slowest else ""
    detail = "" if outcome == "HELD" or not verdict.get("reasons") else f": {clean(verdict['reasons'][0])}"
    detail += "".join(f"; {clean(one['text'])}" for one in verdict.get("incidents", ())[:2])
    outcome_text = f"{paint.verdict(outcome)} {damage_headline(verdict)}".rstrip()
    return f"{name}: {outcome_text}{detail} (seed {verdict.get('seed')}{recovered}; {clean(directory)})"


def runs_table(
    verdicts: Sequence[tuple[str, Verdict | None, int, str]], *, paint: Paint | None = None
) -> str:
    """Format a table of runs, followed by verdict counts and minimum, median and maximum recovery.

    Each item is (file or name, verdict or None, exit code, message). A failed run also shows its directory
    and reason.
    """
    paint = paint or Paint()
    cells = [_run_cells(label, verdict, code) for label, verdict, code, _ in verdicts]
    heading = ("run", "verdict", "recovered", "seed", "exit")
    lines, *rows = table_rows([heading, *cells], WIDTH, paint, labels=(0, 1))
    omitted: list[Item] = []
    for row, (_, verdict, code, message) in zip(rows, verdicts, strict=True):
        items = run_digest(verdict).items if verdict else [Item(Mark.UNKNOWN, message)] * bool(message)
        problems = [item for item in items if item.mark in (Mark.FAILED, Mark.UNKNOWN)][:1]
        if code and verdict and verdict.get("run"):
            problems = [
                replace(one, details=[*one.details, Detail("run", [verdict["run"]])]) for one in problems
            ]
        problems += [item for item in items if item.mark is Mark.WARNING]
        lines += [*row, *(f"  {line}" for line in item_lines(problems, WIDTH - 2, paint))]
        omitted += [item for item in left_out(verdict or {}) if item not in omitted]
    lines += ["", *item_lines(omitted, WIDTH, paint), "  " + counts([verdict for _, verdict, *_ in verdicts])]
    return "\n".join(lines) + "\n"


def _run_cells(label: str, verdict: Verdict | None, exit_code: int) -> tuple[str, ...]:
    if verdict is None:
        return label, "no verdict", "–", "–", str(exit_code)
    seed = "–" if verdict.get("seed") is None else str(verdict["seed"])
    return label, verdict["verdict"], format_recovered(_slowest(verdict)), seed, str(exit_code)


def counts(verdicts: Sequence[Verdict | None]) -> str:
    """Format the verdict counts (``4 runs: 3 held, 1 violated``) and recovery statistics."""
    outcomes = [verdict["verdict"] if verdict else "without a verdict" for verdict in verdicts]
    tally = [
        f"{outcomes.count(outcome)} {outcome}"
        for outcome in ("held", "violated", "inconclusive", "without a verdict")
        if outcome in outcomes
    ]
    text = f"{count(len(verdicts), 'run')}: {', '.join(tally)}"
    times = [
        seconds for verdict in verdicts if verdict and (seconds := slowest_recovery(verdict)) is not None
    ]
    if times:
        resolution_s = max(verdict.get("sampled_s") or 0.0 for verdict in verdicts if verdict)
        figures = [format_sampled(pick(times), resolution_s) for pick in (min, statistics.median, max)]
        text += f"\n  recovered after {' / '.join(figures)} (min / median / max)"
    return text


def slowest_recovery(verdict: Verdict) -> float | None:
    """Return the longest recovery or else failover time in seconds; None unless all recovered."""
    return _slowest(verdict).get("recovery_s")


def _slowest(verdict: Verdict) -> Mapping[str, Any]:
    rows = [row for row in verdict["expectations"] if row.get("phase") == "after"]
    rows = rows or [
        row
        for row in verdict["expectations"]
        if row.get("recovery_range_s") or (row.get("within_s") and row.get("verdict") == "unknown")
    ]
    if any(row.get("recovery_s") is None for row in rows):
        return {}
    return max(rows, key=lambda row: float(row["recovery_s"]), default={})

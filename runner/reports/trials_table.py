"""Formats a summary of many runs as text or Markdown, by trial group and expectation."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.reports.formatting import Paint, clean, count, format_duration, truncate
from runner.reports.gate import escape_markdown
from runner.reports.parameter_values import varied_factors

HEADING = ("trials", "held", "pass rate", "expectation", "recovered after", "never")
MAX_SKIPPED = 8


def render_text(summary: Mapping[str, Any], *, width: int = 80, paint: Paint | None = None) -> str:
    """Format the table as text, followed by notes and unreadable runs."""
    paint = paint or Paint()
    table = rows(summary)
    held_width = max(8, *(len(row[1]) for row in [HEADING, *table]))
    room = width - 48 - held_width
    sizes = [
        min(max(len(r[i]) for r in [HEADING, *table]), most) for i, most in ((0, room * 3 // 5), (3, room))
    ]
    expected = min(sizes[1], max(room - sizes[0], 12))

    def line(row: Sequence[str]) -> str:
        name, held, holds, of, recovered, never = row
        return (
            f"  {truncate(name, sizes[0]):<{sizes[0]}}  {held:>{held_width}}  {holds:>9}  "
            f"{truncate(of, expected):<{expected}}  {recovered:>21}  {never:>5}"
        ).rstrip()

    lines = [paint(line(HEADING), "dim"), *map(line, table)] if table else []
    said = notes(summary)
    unread = [f"skipped: {clean(u['path'])}: {clean(u['why'])}" for u in summary["unread"]]
    if len(unread) > MAX_SKIPPED:
        unread = [
            *unread[: MAX_SKIPPED - 1],
            f"… and {len(unread) - MAX_SKIPPED + 1} more; use --json to list all",
        ]
    return "\n".join([*lines, *([""] if table and (said or unread) else []), *said, *unread]) + "\n"


def markdown(summary: Mapping[str, Any]) -> str:
    """Format the table and its notes as Markdown."""
    lines = [f"| {' | '.join(HEADING)} |", "|---" * len(HEADING) + "|"]
    lines += [f"| {' | '.join(map(escape_markdown, row))} |" for row in rows(summary)]
    said = [*notes(summary), *(f"skipped: {u['path']}: {u['why']}" for u in summary["unread"])]
    return (
        "\n".join([*lines, *([""] if said else []), *(f"- {escape_markdown(note)}" for note in said)]) + "\n"
    )


def label(group: Mapping[str, Any], shown: Sequence[str], *, alone: bool) -> str:
    """Return a group's label: its scenario, if there are several, and its varied parameters."""
    values = [f"{name}={group['values'].get(name) or '–'}" for name in shown if name in group["values"]]
    words = [*([] if alone and values else [group["scenario"]]), *values]
    return clean(" ".join([*words, *(["undisturbed"] if group["undisturbed"] else [])]))


def rows(summary: Mapping[str, Any]) -> list[tuple[str, ...]]:
    """Return the table's rows, matching ``HEADING``."""
    groups = summary["groups"]
    shown = [f.name for f in varied_factors(g["values"] for g in groups)]
    alone = len({g["scenario"] for g in groups}) == 1
    out: list[tuple[str, ...]] = []
    for group in groups:
        conclusive = group["held"] + group["violated"]
        holds = f"{group['holds']['low']:.0%}–{group['holds']['high']:.0%}" if conclusive else "–"
        left_out = f" +{group['inconclusive']}" if group["inconclusive"] else ""
        first = (label(group, shown, alone=alone), f"{group['held']} of {conclusive}{left_out}", holds)
        found = [
            (clean(name), _median_with_interval(r), str(r["never"] or "–"))
            for name, r in group["recoveries"].items()
        ]
        for row in found or [("–", "–", "–")]:
            out.append((*first, *row))
            first = ("", "", "")
    return out


def _median_with_interval(recovery: Mapping[str, Any]) -> str:
    """Format the median recovery time and its confidence interval."""
    middle = _time(recovery["median_s"])
    if recovery["trials"] < 2:
        return middle
    return f"{middle} ({_time(recovery['low_s'])}–{_time(recovery['high_s'])})"


def _time(seconds: float | None) -> str:
    return "never" if seconds is None else format_duration(seconds)


def notes(summary: Mapping[str, Any]) -> list[str]:
    """Return the table's footnotes."""
    groups = summary["groups"]
    silent = sum(g["inconclusive"] for g in groups)
    sampled = max((g["sampled_s"] for g in groups), default=0.0)
    several = [r["confidence"] for g in groups for r in g["recoveries"].values() if r["trials"] > 1]
    out = [clean(text) for text in summary.get("warnings", ())]
    out += [
        clean(f"gate {g['folder']}: {g['answer']}: {'; '.join(g['reasons'][:2])}")
        for g in summary.get("gates", ())
    ]
    if several:
        out.append(f"recovered after: median and its confidence interval (at least {min(several):.0%})")
    if sampled:
        out.append(f"recovery times are accurate to the sampling interval, {format_duration(sampled)}")
    if silent:
        out.append(f"inconclusive: {count(silent, 'trial')}, shown as +N and left out of all figures")
    return out

"""Formats a summary of many runs as text or Markdown, by trial group and expectation."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.reports import quantity_table
from runner.reports.formatting import Paint, clean, count, format_duration, truncate
from runner.reports.gate import escape_markdown
from runner.reports.parameter_values import varied_factors
from runner.reports.quantities import Metric, estimates, percent, precision_notes, recovery_notes, select

HEADING = ("trials", "held", "pass rate", "expectation", "recovered after", "never")
MAX_SKIPPED = 8


def render_text(
    summary: Mapping[str, Any], *, width: int = 80, paint: Paint | None = None, quantities: Sequence[str] = ()
) -> str:
    """Format the tables as text, followed by notes and unreadable runs. Raises QuantityError."""
    paint = paint or Paint()
    table = rows(summary)
    held_width = max(8, *(len(row[1]) for row in [HEADING, *table]))
    free_width = width - 48 - held_width
    sizes = [
        min(max(len(r[i]) for r in [HEADING, *table]), limit)
        for i, limit in ((0, free_width * 3 // 5), (3, free_width))
    ]
    name_width = min(sizes[1], max(free_width - sizes[0], 12))

    def line(row: Sequence[str]) -> str:
        name, held, holds, expectation, recovered, never = row
        return (
            f"  {truncate(name, sizes[0]):<{sizes[0]}}  {held:>{held_width}}  {holds:>9}  "
            f"{truncate(expectation, name_width):<{name_width}}  {recovered:>21}  {never:>5}"
        ).rstrip()

    lines = [paint(line(HEADING), "dim"), *map(line, table)] if table else []
    for title, body in quantity_tables(summary, quantities).items():
        heading, *figures = _align([("", *quantity_table.HEADING), *body], width)
        lines += ["", f"  {paint(title, 'bold')}", paint(heading, "dim"), *figures]
    footnotes = notes(summary, quantities=quantities)
    unread = [f"skipped: {clean(u['path'])}: {clean(u['why'])}" for u in summary["unread"]]
    if len(unread) > MAX_SKIPPED:
        unread = [
            *unread[: MAX_SKIPPED - 1],
            f"… and {len(unread) - MAX_SKIPPED + 1} more; use --json to list all",
        ]
    return "\n".join([*lines, *([""] if table and (footnotes or unread) else []), *footnotes, *unread]) + "\n"


def _align(table: Sequence[Sequence[str]], width: int) -> list[str]:
    """Align a label and figures in columns, shortening the label if the line would be too long."""
    first, *sizes = (max(map(len, column)) for column in zip(*table, strict=True))
    first = min(first, max(width - 2 - sum(size + 2 for size in sizes), 12))
    return [
        f"  {truncate(name, first):<{first}}  " + "  ".join(map(str.rjust, figures, sizes))
        for name, *figures in table
    ]


def markdown(summary: Mapping[str, Any], *, quantities: Sequence[str] = ()) -> str:
    """Format the tables and their notes as Markdown. Raises QuantityError."""
    lines = _markdown_table(HEADING, rows(summary))
    for title, body in quantity_tables(summary, quantities).items():
        lines += ["", *_markdown_table((escape_markdown(title), *quantity_table.HEADING), body)]
    footnotes = notes(summary, quantities=quantities)
    footnotes += [f"skipped: {u['path']}: {u['why']}" for u in summary["unread"]]
    return (
        "\n".join(
            [*lines, *([""] if footnotes else []), *(f"- {escape_markdown(note)}" for note in footnotes)]
        )
        + "\n"
    )


def _markdown_table(heading: Sequence[str], body: Sequence[Sequence[str]]) -> list[str]:
    lines = [f"| {' | '.join(heading)} |", "|---" * len(heading) + "|"]
    return [*lines, *(f"| {' | '.join(map(escape_markdown, row))} |" for row in body)]


def quantity_tables(
    summary: Mapping[str, Any], quantities: Sequence[str] = ()
) -> dict[str, list[tuple[str, ...]]]:
    """Return a table per metric, by title. Each row has a group's label and ``quantity_table.HEADING``."""
    groups, metrics = summary["groups"], _tabulated(summary, quantities)
    shown = [f.name for f in varied_factors(g["values"] for g in groups)]
    one_scenario = len({g["scenario"] for g in groups}) == 1
    tables = {}
    for metric in metrics:
        scenarios = {g["scenario"] for g in groups if metric in estimates(g)}
        tables[metric.title(metrics)] = [
            (label(g, shown, alone=one_scenario), *quantity_table.cells(g, metric))
            for g in groups
            if g["scenario"] in scenarios
        ]
    return tables


def _tabulated(summary: Mapping[str, Any], quantities: Sequence[str]) -> list[Metric]:
    """Select the metrics that get a table of their own. The main table already has the recovery times."""
    return [m for m in select(summary["groups"], quantities) if quantities or m.name != "recovery"]


def label(group: Mapping[str, Any], shown: Sequence[str], *, alone: bool) -> str:
    """Return a group's label: its scenario, if there are several, and its varied parameters."""
    values = [f"{name}={group['values'].get(name) or '–'}" for name in shown if name in group["values"]]
    words = [*([] if alone and values else [group["scenario"]]), *values]
    return clean(" ".join([*words, *(["undisturbed"] if group["undisturbed"] else [])]))


def rows(summary: Mapping[str, Any]) -> list[tuple[str, ...]]:
    """Return the table's rows, matching ``HEADING``."""
    groups = summary["groups"]
    shown = [f.name for f in varied_factors(g["values"] for g in groups)]
    one_scenario = len({g["scenario"] for g in groups}) == 1
    table: list[tuple[str, ...]] = []
    for group in groups:
        conclusive = group["held"] + group["violated"]
        holds = f"{group['holds']['low']:.0%}–{group['holds']['high']:.0%}" if conclusive else "–"
        left_out = f" +{group['inconclusive']}" if group["inconclusive"] else ""
        first = (label(group, shown, alone=one_scenario), f"{group['held']} of {conclusive}{left_out}", holds)
        recoveries = [
            (clean(name), _median_with_interval(r), str(r["never"] or "–"))
            for name, r in group["recoveries"].items()
        ]
        for row in recoveries or [("–", "–", "–")]:
            table.append((*first, *row))
            first = ("", "", "")
    return table


def _median_with_interval(recovery: Mapping[str, Any]) -> str:
    """Format the median recovery time and its confidence interval."""
    middle = _time(recovery["median_s"])
    if recovery["trials"] < 2:
        return middle
    return f"{middle} ({_time(recovery['low_s'])}–{_time(recovery['high_s'])})"


def _time(seconds: float | None) -> str:
    return "never" if seconds is None else format_duration(seconds)


def notes(summary: Mapping[str, Any], *, quantities: Sequence[str] = ()) -> list[str]:
    """Return the tables' footnotes."""
    groups = summary["groups"]
    silent = sum(g["inconclusive"] for g in groups)
    sampled = max((g["sampled_s"] for g in groups), default=0.0)
    several = [r["confidence"] for g in groups for r in g["recoveries"].values() if r["trials"] > 1]
    lines = [clean(text) for text in summary.get("warnings", ())]
    lines += [
        clean(f"gate {g['folder']}: {g['answer']}: {'; '.join(g['reasons'][:2])}")
        for g in summary.get("gates", ())
    ]
    if several:
        lines.append(
            f"recovered after: median and its confidence interval (at least {percent(min(several))})"
        )
    if sampled and any(g["recoveries"] for g in groups):
        lines.append(f"recovery times are accurate to the sampling interval, {format_duration(sampled)}")
    lines += _quantity_notes(groups, _tabulated(summary, quantities))
    if 0 < (empty := sum(not g["held"] + g["violated"] for g in groups)) < len(groups):
        lines.append(f"incomplete: {empty} of {len(groups)} combinations had no conclusive trial")
    if silent:
        lines.append(f"inconclusive: {count(silent, 'trial')}, shown as +N and left out of all figures")
    return lines


def _quantity_notes(groups: Sequence[Mapping[str, Any]], metrics: Sequence[Metric]) -> list[str]:
    measured = [(m, one) for g in groups for m, one in estimates(g).items() if m in metrics]
    lines = [
        text[0].lower() + text[1:] for text in (*recovery_notes(groups), *precision_notes(groups, metrics))
    ]
    if several := [one["confidence"] for _, one in measured if one["trials"] > 1]:
        lines.append(
            f"interval: confidence interval of the median over trials (at least {percent(min(several))})"
        )
    censored = dict.fromkeys(m.quantity for m, one in measured if one["censored"])
    return [*lines, *(f"censored {quantity.label}: {quantity.censored}" for quantity in censored)]

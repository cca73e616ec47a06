"""Plots measured quantities against sweep parameters, as a self-contained SVG for print.

One parameter is the x axis, a second selects the series, and any others select panels. Each quantity has a
row. Different scenarios are plotted side by side.
"""

from __future__ import annotations

import itertools
import math
import textwrap
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from runner.reports.formatting import format_duration
from runner.reports.parameter_values import Factor, factor, varied_factors
from runner.reports.plot_axes import XAxis, x_axis
from runner.reports.plot_panel import CHAR_WIDTH, LEFT, MAX_SERIES, RIGHT, Cell, Drawing, Panel, Row, draw
from runner.reports.quantities import (
    Estimate,
    Metric,
    estimates,
    percent,
    precision_notes,
    recovery_notes,
    select,
)
from runner.reports.svg_canvas import escape_svg
from runner.reports.trials_table import label

WIDTH, HEIGHT, COLUMNS = 336.0, 190.0, 3
"""Panel size and panels per line. One panel fills a journal column (89 mm)."""
CATEGORY = 17.0
Group = Mapping[str, Any]


@dataclass(frozen=True)
class _Figure:
    """The layout: the x-axis parameter, rows of panels, and series names."""

    over: Factor
    rows: Sequence[Row]
    series: Sequence[str]


def plot(summary: Mapping[str, Any], *, quantities: Sequence[str] = (), caption: bool = True) -> str:
    """Render the SVG document, or a placeholder if there are no trials. Raises QuantityError.

    Without ``quantities``, plot the main ones that were measured, and the pass rate if it is informative.
    """
    text = plot_caption(summary, quantities=quantities) if caption else ""
    return _document(_layout(summary, quantities), text, _name(summary))


def plot_rows(summary: Mapping[str, Any]) -> list[str]:
    """Render each row of the default plot as a document of its own, without the caption."""
    figure = _layout(summary, ())
    return [_document(replace(figure, rows=[row]), "", row.measured) for row in figure.rows]


def _name(summary: Mapping[str, Any]) -> str:
    return " ".join(dict.fromkeys(str(g["scenario"]) for g in summary["groups"] if not g["undisturbed"]))


def _layout(summary: Mapping[str, Any], quantities: Sequence[str]) -> _Figure:
    groups, metrics = _selection(summary, quantities)
    if len({g["scenario"] for g in groups}) > 1:
        return _side_by_side(groups, metrics)
    return _over_parameter(groups, metrics, has_pass_rate=not quantities and _has_pass_rate(groups, metrics))


def _has_pass_rate(groups: Sequence[Group], metrics: Sequence[Metric]) -> bool:
    """Return whether the default plot shows the pass rate."""
    is_informative = not metrics or any(g["violated"] for g in groups)
    return is_informative and len({g["scenario"] for g in groups}) == 1


def _selection(summary: Mapping[str, Any], quantities: Sequence[str]) -> tuple[list[Group], list[Metric]]:
    """Return the groups and metrics to plot. Control runs without faults appear only in tables."""
    groups = [g for g in summary["groups"] if not g["undisturbed"]]
    return groups, select(groups, quantities)


def _side_by_side(groups: Sequence[Group], metrics: Sequence[Metric]) -> _Figure:
    """Lay out a row per quantity, with one category per scenario and expectation, pattern or workload."""
    shown = [f.name for f in varied_factors(g["values"] for g in groups)]
    rows = []
    for name, phase in dict.fromkeys((m.name, m.phase) for m in metrics):
        matching = [m for m in metrics if (m.name, m.phase) == (name, phase)]
        measured = [(g, m, one) for g in groups for m, one in estimates(g).items() if m in matching]
        cells = [_estimate_cell(one, f"{label(g, shown, alone=False)}: {m.of}") for g, m, one in measured]
        title = Metric(name, "", phase).title(())
        rows.append(_row(title, matching[0], [one for _, _, one in measured], [Panel("", [(0, cells)])]))
    names = dict.fromkeys(cell.at for row in rows for cell in row.panels[0].cells)
    return _Figure(Factor("", tuple(names), {}), rows, [])


def _over_parameter(groups: Sequence[Group], metrics: Sequence[Metric], *, has_pass_rate: bool) -> _Figure:
    factors = varied_factors(g["values"] for g in groups)
    name = groups[0]["scenario"] if groups else ""
    x_factor = max(factors, key=lambda f: (f.is_number, len(f.texts)), default=factor("", [name]))
    others = [f for f in factors if f is not x_factor]
    series = next((f for f in others if len(f.texts) <= MAX_SERIES), None)
    apart = [f for f in others if f is not series]
    rows = []
    for metric in [*metrics, *([None] if has_pass_rate else [])]:
        panels = []
        for chosen in itertools.product(*(f.texts for f in apart)):
            here = [
                g for g in groups
                if all(g["values"].get(f.name, "") == t for f, t in zip(apart, chosen, strict=True))
            ]  # fmt: skip
            title = ", ".join(f"{f.name} = {t or '–'}" for f, t in zip(apart, chosen, strict=True))
            if here:
                panels.append(_panel(here, metric, title, x_factor, series))
        if metric is None:
            rows.append(Row("trials that held (%)", panels, top=100.0))
        else:
            measured = [one for g in groups if (one := estimates(g).get(metric))]
            rows.append(_row(metric.title(metrics), metric, measured, panels))
    names = [f"{series.name} = {t or '–'}" for t in series.texts] if series else []
    return _Figure(x_factor, rows, names)


def _panel(
    groups: Sequence[Group], metric: Metric | None, title: str, x_factor: Factor, series: Factor | None
) -> Panel:
    all_series = []
    for style, value in enumerate(series.texts if series else [""]):
        series_groups = [g for g in groups if series is None or g["values"].get(series.name, "") == value]
        series_groups.sort(key=lambda g: x_factor.index_of(_at(g, x_factor)))
        cells = [c for g in series_groups if (c := _cell(g, metric, _at(g, x_factor)))]
        all_series.append((style, cells))
    return Panel(title, all_series)


def _row(title: str, metric: Metric, measured: Sequence[Estimate], panels: Sequence[Panel]) -> Row:
    """Build a row. Its censored trials are labelled with their limit if they all share one."""
    limits = {one["limit"] for one in measured if one["censored"]}
    top = 100.0 if metric.quantity.unit == "%" else None
    return Row(title, panels, limits.pop() if len(limits) == 1 else None, top)


def _at(group: Group, x_factor: Factor) -> str:
    return str(group["values"].get(x_factor.name, "") if x_factor.name else x_factor.texts[0])


def _cell(group: Group, metric: Metric | None, at: str) -> Cell | None:
    """Return a group's estimate of a metric or, without one, its pass rate."""
    if metric is not None:
        recovery = estimates(group).get(metric)
        return _estimate_cell(recovery, at) if recovery else None
    conclusive, holds = group["held"] + group["violated"], group["holds"]
    if not conclusive:
        return None
    return Cell(at, 100 * group["held"] / conclusive, 100 * holds["low"], 100 * holds["high"])


def _estimate_cell(estimate: Estimate, at: str) -> Cell:
    return Cell(
        at, estimate["median"], estimate["low"], estimate["high"], estimate["each"], estimate["trials"] > 1
    )


def plot_caption(summary: Mapping[str, Any], *, quantities: Sequence[str] = ()) -> str:
    """Explain the marks of ``plot``, and count the trials. Raises QuantityError."""
    groups, metrics = _selection(summary, quantities)
    if not groups:
        return "There are no trials to show."
    measured = [(m, one) for g in groups for m, one in estimates(g).items() if m in metrics]
    lines = [
        "Rings: trials; filled marks: medians" if measured else "Filled marks: percentage of trials that held"
    ]
    if several := [one["confidence"] for _, one in measured if one["trials"] > 1]:
        lines[0] += f" with confidence intervals (at least {percent(min(several))})"
    if not quantities and _has_pass_rate(groups, metrics):
        lines.append("The pass rate has 95% Wilson intervals")
    if censored := dict.fromkeys(m.quantity.censored for m, one in measured if one["censored"]):
        lines.append(f"Open triangles: {', or '.join(censored)}")
    trials = sorted({g["held"] + g["violated"] for g in groups} | {one["trials"] for _, one in measured})
    many = f"{trials[0]}" if len(trials) == 1 else f"{trials[0]} to {trials[-1]}"
    lines.append(f"{many} trials for each value" if trials != [1] else "One trial for each value")
    if inconclusive := sum(g["inconclusive"] for g in groups):
        lines.append(f"Inconclusive trials: {inconclusive}")
    sampled = max(g["sampled_s"] for g in groups)
    if sampled and any(m.name == "recovery" for m in metrics):
        lines.append(f"Sampling interval: {format_duration(sampled)}")
        lines += recovery_notes(groups)
    return ". ".join([*lines, *precision_notes(groups, metrics)]) + "."


def _document(figure: _Figure, caption: str, name: str) -> str:
    wide = max(WIDTH, LEFT + RIGHT + CATEGORY * len(figure.over.texts) if not figure.over.is_number else 0)
    lines = _lines(figure.rows, is_narrow=wide == WIDTH)
    width = wide * max(map(len, lines), default=1)
    turn, foot = _x_label_layout(figure.over, wide)
    on = Drawing()
    y = _legend(on, figure.series, width)
    for line in lines:
        for column, (row, panel) in enumerate(line):
            left, right = wide * column, wide * (column + 1) - RIGHT
            axis: XAxis = x_axis(figure.over, left + LEFT, right)
            draw(row, panel, on, axis, x=left, y=y, right=right, bottom=y + HEIGHT, turn=turn)
        y += HEIGHT + foot
    for text in textwrap.wrap(caption, int(width / CHAR_WIDTH)):
        y += 12
        on.text(4, y, text, "start", "#595959")
    body = "\n".join(on.parts)
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:.0f} {y + 8:.0f}" width="{width:.0f}" '
        f'height="{y + 8:.0f}" role="img" font-family="Helvetica, Arial, sans-serif" font-size="10">\n'
        f'<title>{escape_svg(name)}</title>\n<rect width="100%" '
        f'height="100%" fill="#ffffff"/>\n{body}\n</svg>\n'
    )


def _x_label_layout(x_factor: Factor, wide: float) -> tuple[bool, float]:
    """Return whether the x-axis labels need rotating, and the height that they take."""
    longest = max(map(len, x_factor.texts), default=0)
    if x_factor.is_number or longest * CHAR_WIDTH < (wide - LEFT - RIGHT) / max(len(x_factor.texts), 1):
        return False, 40.0
    return True, 16 + min(longest, 34) * CHAR_WIDTH * math.sin(math.radians(60))


def _legend(on: Drawing, names: Sequence[str], width: float) -> float:
    """Draw the legend; return the y coordinate at which the panels start."""
    x, y = LEFT, 12.0 if names else 0.0
    for style, name in enumerate(names):
        wide = 20 + len(name) * CHAR_WIDTH
        if x + wide > width and x > LEFT:
            x, y = LEFT, y + 14
        on.mark(x + 4, y - 3.5, style)
        on.text(x + 12, y, name, "start")
        x += wide
    return y + 4 if names else 0.0


def _lines(rows: Sequence[Row], *, is_narrow: bool) -> list[Sequence[tuple[Row, Panel]]]:
    """Arrange the panels in lines. Rows of one narrow panel are paired, which fills the width of a page."""
    runs, columns = [[(row, panel) for panel in row.panels] for row in rows], COLUMNS
    if is_narrow and all(len(run) == 1 for run in runs):
        runs, columns = [[one for run in runs for one in run]], 2
    return [run[start : start + columns] for run in runs for start in range(0, len(run), columns)]

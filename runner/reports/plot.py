"""Plots recovery time against sweep parameters, as a self-contained SVG for print.

One parameter is the x axis, a second selects the series, and any others select panels. Each ``after``
expectation has a row. Different scenarios are plotted side by side.
"""

from __future__ import annotations

import itertools
import math
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from runner.reports.formatting import format_duration
from runner.reports.parameter_values import Factor, factor, varied_factors
from runner.reports.plot_axes import XAxis, x_axis
from runner.reports.plot_panel import CHAR_WIDTH, LEFT, MAX_SERIES, RIGHT, Cell, Drawing, Panel, Row, draw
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


def plot(summary: Mapping[str, Any]) -> str:
    """Render the SVG document, or a placeholder if there are no trials."""
    groups = [g for g in summary["groups"] if not g["undisturbed"]]
    several = len({g["scenario"] for g in groups}) > 1
    figure = _side_by_side(groups) if several else _over_parameter(groups)
    return _document(figure, _notes(groups), " ".join(dict.fromkeys(str(g["scenario"]) for g in groups)))


def _side_by_side(groups: Sequence[Group]) -> _Figure:
    """Lay out one category per scenario and expectation."""
    shown = [f.name for f in varied_factors(g["values"] for g in groups)]
    cells = [
        _recovery_cell(r, f"{label(g, shown, alone=False)}: {name}")
        for g in groups
        for name, r in g["recoveries"].items()
    ]
    limits = [r for g in groups for r in g["recoveries"].values()]
    over = Factor("", tuple(dict.fromkeys(c.at for c in cells)), {})
    row = Row("recovery (s)", [Panel("", [(0, cells)])], _limit(limits))
    return _Figure(over, [row] if cells else [], [])


def _over_parameter(groups: Sequence[Group]) -> _Figure:
    factors = varied_factors(g["values"] for g in groups)
    name = groups[0]["scenario"] if groups else ""
    over = max(factors, key=lambda f: (f.is_number, len(f.texts)), default=factor("", [name]))
    others = [f for f in factors if f is not over]
    series = next((f for f in others if len(f.texts) <= MAX_SERIES), None)
    apart = [f for f in others if f is not series]
    rows = []
    for measured in _metrics(groups):
        panels = []
        for chosen in itertools.product(*(f.texts for f in apart)):
            here = [
                g for g in groups
                if all(g["values"].get(f.name, "") == t for f, t in zip(apart, chosen, strict=True))
            ]  # fmt: skip
            title = ", ".join(f"{f.name} = {t or '–'}" for f, t in zip(apart, chosen, strict=True))
            if here:
                panels.append(_panel(here, measured, title, over, series))
        rows.append(_row(groups, measured, panels))
    names = [f"{series.name} = {t or '–'}" for t in series.texts] if series else []
    return _Figure(over, rows, names)


def _metrics(groups: Sequence[Group]) -> list[str]:
    """Return the row names: each ``after`` expectation, plus "" for the pass rate if informative."""
    names = list(dict.fromkeys(name for g in groups for name in g["recoveries"]))
    return [*names, *([""] if not names or any(g["violated"] for g in groups) else [])]


def _panel(groups: Sequence[Group], measured: str, title: str, over: Factor, series: Factor | None) -> Panel:
    found = []
    for style, value in enumerate(series.texts if series else [""]):
        own = [g for g in groups if series is None or g["values"].get(series.name, "") == value]
        own.sort(key=lambda g: over.index_of(_at(g, over)))
        cells = [c for g in own if (c := _cell(g, measured, _at(g, over)))]
        found.append((style, cells))
    return Panel(title, found)


def _row(groups: Sequence[Group], measured: str, panels: Sequence[Panel]) -> Row:
    if not measured:
        return Row("trials that held (%)", panels, top=100.0)
    found = [g["recoveries"][measured] for g in groups if measured in g["recoveries"]]
    what = measured if measured.startswith("after ") else f"of {measured}"
    return Row(f"recovery {what} (s)", panels, _limit(found))


def _at(group: Group, over: Factor) -> str:
    return str(group["values"].get(over.name, "") if over.name else over.texts[0])


def _cell(group: Group, measured: str, at: str) -> Cell | None:
    if measured:
        found = group["recoveries"].get(measured)
        return _recovery_cell(found, at) if found else None
    told, holds = group["held"] + group["violated"], group["holds"]
    if not told:
        return None
    return Cell(at, 100 * group["held"] / told, 100 * holds["low"], 100 * holds["high"])


def _recovery_cell(found: Mapping[str, Any], at: str) -> Cell:
    return Cell(at, found["median_s"], found["low_s"], found["high_s"], found["each_s"], found["trials"] > 1)


def _limit(recoveries: Sequence[Mapping[str, Any]]) -> float | None:
    """Return the deadline of the trials that never recovered, if they all share one."""
    limits = {r["within_s"] for r in recoveries if r["never"]}
    return limits.pop() if len(limits) == 1 else None


def _notes(groups: Sequence[Group]) -> list[str]:
    """Return the sentences of the caption."""
    found = [r for g in groups for r in g["recoveries"].values()]
    several = [r["confidence"] for r in found if r["trials"] > 1]
    trials = sorted({g["held"] + g["violated"] for g in groups})
    out = [
        "Rings: trials; filled marks: medians" if found else "Filled marks: percentage of trials that held"
    ]
    if several:
        out[0] += f" with confidence intervals (at least {min(several):.0%})"
    if any(r["never"] for r in found):
        out.append("Open triangles: not recovered within the limit")
    if trials:
        many = f"{trials[0]}" if len(trials) == 1 else f"{trials[0]} to {trials[-1]}"
        out.append(f"{many} trials for each value" if trials != [1] else "One trial for each value")
    if silent := sum(g["inconclusive"] for g in groups):
        out.append(f"Inconclusive trials: {silent}")
    if sampled := max((g["sampled_s"] for g in groups), default=0.0):
        out.append(f"Sampling interval: {format_duration(sampled)}")
    return out if groups else ["There are no trials to show"]


def _document(figure: _Figure, notes: Sequence[str], name: str) -> str:
    columns = min(max([1, *(len(row.panels) for row in figure.rows)]), COLUMNS)
    wide = max(WIDTH, LEFT + RIGHT + CATEGORY * len(figure.over.texts) if not figure.over.is_number else 0)
    turn, foot = _x_label_layout(figure.over, wide)
    on = Drawing()
    y = _legend(on, figure.series, wide * columns)
    for row in figure.rows:
        for line in _lines(row.panels, columns):
            for column, panel in enumerate(line):
                left, right = wide * column, wide * (column + 1) - RIGHT
                axis: XAxis = x_axis(figure.over, left + LEFT, right)
                draw(row, panel, on, axis, x=left, y=y, right=right, bottom=y + HEIGHT, turn=turn)
            y += HEIGHT + foot
    for text in textwrap.wrap(". ".join(notes) + ".", int(wide * columns / CHAR_WIDTH)):
        y += 12
        on.text(4, y, text, "start", "#595959")
    body, width = "\n".join(on.parts), wide * columns
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:.0f} {y + 8:.0f}" width="{width:.0f}" '
        f'height="{y + 8:.0f}" role="img" font-family="Helvetica, Arial, sans-serif" font-size="10">\n'
        f'<title>{escape_svg(name)}</title>\n<rect width="100%" '
        f'height="100%" fill="#ffffff"/>\n{body}\n</svg>\n'
    )


def _x_label_layout(over: Factor, wide: float) -> tuple[bool, float]:
    """Return whether the x-axis labels need rotating, and the height that they take."""
    longest = max(map(len, over.texts), default=0)
    if over.is_number or longest * CHAR_WIDTH < (wide - LEFT - RIGHT) / max(len(over.texts), 1):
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


def _lines(panels: Sequence[Panel], columns: int) -> Iterator[Sequence[Panel]]:
    for start in range(0, len(panels), columns):
        yield panels[start : start + columns]

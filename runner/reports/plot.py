"""Plots measured quantities against sweep parameters, as a self-contained SVG for print.

One parameter is the x axis, a second selects the series, and any others select panels. Each quantity has a
row. Different scenarios are plotted side by side.
"""

from __future__ import annotations

import itertools
import math
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from runner.reports.parameter_values import Factor, factor, varied_factors
from runner.reports.plot_axes import XAxis, x_axis
from runner.reports.plot_panel import CHAR_WIDTH, LEFT, MAX_SERIES, RIGHT, Cell, Drawing, Panel, Row, draw
from runner.reports.quantities import (
    MEDIAN,
    Estimate,
    Metric,
    estimates,
    percent,
    precision_notes,
    recovery_notes,
    select,
    statistic_of,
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
    return _document(_layout(summary, quantities), text, _scenario_names(summary))


def plot_rows(summary: Mapping[str, Any], quantities: Sequence[str] = ()) -> list[str]:
    """Render each row of the plot as a document of its own, without the caption."""
    figure = _layout(summary, quantities)
    return [_document(replace(figure, rows=[row]), caption="", name=row.measured) for row in figure.rows]


def _scenario_names(summary: Mapping[str, Any]) -> str:
    """Join the distinct scenario names of a summary's groups, ignoring groups of control trials."""
    return " ".join(
        dict.fromkeys(str(group["scenario"]) for group in summary["groups"] if not group["undisturbed"])
    )


def _layout(summary: Mapping[str, Any], quantities: Sequence[str]) -> _Figure:
    """Lay out the figure: side by side for several scenarios, otherwise over a parameter."""
    groups, metrics = _selection(summary, quantities)
    if len({group["scenario"] for group in groups}) > 1:
        return _side_by_side(groups, metrics)
    return _over_parameter(groups, metrics, has_pass_rate=not quantities and _has_pass_rate(groups, metrics))


def _has_pass_rate(groups: Sequence[Group], metrics: Sequence[Metric]) -> bool:
    """Return whether the default plot shows the pass rate."""
    is_informative = not metrics or any(group["violated"] for group in groups)
    return is_informative and len({group["scenario"] for group in groups}) == 1


def _selection(summary: Mapping[str, Any], quantities: Sequence[str]) -> tuple[list[Group], list[Metric]]:
    """Return the groups and metrics to plot. Control runs without faults appear only in tables."""
    groups = [group for group in summary["groups"] if not group["undisturbed"]]
    return groups, select(groups, quantities)


def _side_by_side(groups: Sequence[Group], metrics: Sequence[Metric]) -> _Figure:
    """Lay out a figure that compares several scenarios, with one row per quantity and phase.

    A group is the trials of one scenario with the same parameter values. A metric's subject (``of``) is the
    expectation, log pattern or workload that it measures.

    Each pair of a group and a subject gets one category on the x axis, labelled "GROUP: SUBJECT". All rows
    share these categories.
    """
    varied_names = [parameter.name for parameter in varied_factors(group["values"] for group in groups)]
    rows = []
    for name, phase in dict.fromkeys((metric.name, metric.phase) for metric in metrics):
        matching = [metric for metric in metrics if (metric.name, metric.phase) == (name, phase)]
        measured = [
            (group, metric, estimate)
            for group in groups
            for metric, estimate in estimates(group).items()
            if metric in matching
        ]
        cells = [
            _estimate_cell(estimate, f"{label(group, varied_names, alone=False)}: {metric.of}")
            for group, metric, estimate in measured
        ]
        # The categories name each metric's subject (``of``), so the row's title omits it.
        title = Metric(name, of="", phase=phase).title((), statistic_of(groups))
        panel = Panel(title="", series=[(0, cells)])  # a single series, in the first style
        rows.append(_row(title, matching[0], [estimate for _, _, estimate in measured], [panel]))
    # A cell is one plotted estimate, and ``at`` is its category.
    categories = dict.fromkeys(cell.at for row in rows for cell in row.panels[0].cells)
    x_factor = Factor(name="", texts=tuple(categories), numbers={})
    return _Figure(x_factor, rows, series=[])


def _over_parameter(groups: Sequence[Group], metrics: Sequence[Metric], *, has_pass_rate: bool) -> _Figure:
    """Lay out a figure that shows how one scenario's metrics depend on its swept parameters.

    Each metric gets a row. The x axis is the parameter with the most values, preferably a numeric one. A
    second parameter gets one series per value. Each combination of any further parameters gets its own panel
    in the row.

    A group is the trials with equal parameter values. A factor is a parameter together with the values that
    it takes (``texts``).
    """
    factors = varied_factors(group["values"] for group in groups)
    name = groups[0]["scenario"] if groups else ""
    # If no parameter varies, the x axis has a single category: the scenario's name.
    x_factor = max(
        factors, key=lambda parameter: (parameter.is_number, len(parameter.texts)), default=factor("", [name])
    )
    others = [parameter for parameter in factors if parameter is not x_factor]
    series = next((parameter for parameter in others if len(parameter.texts) <= MAX_SERIES), None)
    panel_factors = [parameter for parameter in others if parameter is not series]
    rows = []
    # None stands for the pass rate, which gets the last row.
    row_metrics: Sequence[Metric | None] = [*metrics, None] if has_pass_rate else metrics
    for metric in row_metrics:
        panels = [
            _panel(panel_groups, metric, title, x_factor, series)
            for title, panel_groups in _split_by_values(groups, panel_factors)
        ]
        if metric is None:
            rows.append(Row("trials that held (%)", panels, top=100.0))
        else:
            measured = [estimate for group in groups if (estimate := estimates(group).get(metric))]
            rows.append(_row(metric.title(metrics, statistic_of(groups)), metric, measured, panels))
    names = [f"{series.name} = {text or '–'}" for text in series.texts] if series else []
    return _Figure(x_factor, rows, names)


def _split_by_values(groups: Sequence[Group], factors: Sequence[Factor]) -> Iterator[tuple[str, list[Group]]]:
    """Yield a title and the matching groups for each combination of these parameters' values that occurs."""
    for values in itertools.product(*(parameter.texts for parameter in factors)):
        value_by_name = {parameter.name: text for parameter, text in zip(factors, values, strict=True)}
        matching = [
            group
            for group in groups
            if all(group["values"].get(name, "") == text for name, text in value_by_name.items())
        ]
        if matching:
            yield ", ".join(f"{name} = {text or '–'}" for name, text in value_by_name.items()), matching


def _panel(
    groups: Sequence[Group], metric: Metric | None, title: str, x_factor: Factor, series: Factor | None
) -> Panel:
    """Build a panel with one series per value of the factor ``series``; no metric means the pass rate."""
    all_series = []
    for style, value in enumerate(series.texts if series else [""]):
        series_groups = [
            group for group in groups if series is None or group["values"].get(series.name, "") == value
        ]
        series_groups.sort(key=lambda group: x_factor.index_of(_x_value(group, x_factor)))
        cells = [cell for group in series_groups if (cell := _cell(group, metric, _x_value(group, x_factor)))]
        all_series.append((style, cells))
    return Panel(title, all_series)


def _row(title: str, metric: Metric, measured: Sequence[Estimate], panels: Sequence[Panel]) -> Row:
    """Build the row of panels for one metric, whose estimates are ``measured``.

    A censored trial has no value, only a limit that it exceeded, such as a recovery deadline. If all censored
    trials have the same limit, the row shows that limit as their label.
    """
    limits = {estimate["limit"] for estimate in measured if estimate["censored"]}
    y_max = 100.0 if metric.quantity.unit == "%" else None
    shared_limit = limits.pop() if len(limits) == 1 else None
    is_mean = any(estimate["statistic"] == "mean" for estimate in measured)
    return Row(title, panels, limit_s=shared_limit, top=y_max, is_linear=is_mean)


def _x_value(group: Group, x_factor: Factor) -> str:
    """Return a group's value of the x-axis parameter, or the only category if no parameter varies."""
    return str(group["values"].get(x_factor.name, "") if x_factor.name else x_factor.texts[0])


def _cell(group: Group, metric: Metric | None, x_value: str) -> Cell | None:
    """Return a group's estimate of a metric or, without one, its pass rate."""
    if metric is not None:
        estimate = estimates(group).get(metric)
        return _estimate_cell(estimate, x_value) if estimate else None
    conclusive = group["held"] + group["violated"]
    interval = group["holds"]  # the confidence interval of the pass rate
    if not conclusive:
        return None
    return Cell(x_value, 100 * group["held"] / conclusive, 100 * interval["low"], 100 * interval["high"])


def _estimate_cell(estimate: Estimate, at: str) -> Cell:
    """Convert an estimate to the plot's data at the x value ``at``."""
    is_median = estimate["statistic"] == MEDIAN.name
    return Cell(
        at,
        middle=estimate["estimate"],
        low=estimate["low"],
        high=estimate["high"],
        each=estimate["each" if is_median else "by_trial"],
        has_interval=bool(estimate["confidence"]),
        # The strip of censored values stands for their limit, which their mean need not exceed.
        has_middle=estimate["estimate"] is not None or estimate["statistic"] != "mean",
    )


def plot_caption(summary: Mapping[str, Any], *, quantities: Sequence[str] = ()) -> str:
    """Explain the marks of ``plot``, and count the trials. Raises QuantityError."""
    groups, metrics = _selection(summary, quantities)
    if not groups:
        return "There are no trials to show."
    measured = [
        (metric, estimate)
        for group in groups
        for metric, estimate in estimates(group).items()
        if metric in metrics
    ]
    lines = [_describe_marks([estimate for _, estimate in measured])]
    if any(one.is_number for one in varied_factors(group["values"] for group in groups)):
        lines.append("A series has a line only if some of its intervals do not overlap")
    if not quantities and _has_pass_rate(groups, metrics):
        lines.append("The pass rate has 95% Wilson intervals")
    # A censored trial has no measured value, only a bound. Each quantity has a text that says why.
    censoring_reasons = [metric.quantity.censored for metric, estimate in measured if estimate["censored"]]
    if censoring_reasons:
        lines.append(f"Open triangles: {', or '.join(dict.fromkeys(censoring_reasons))}")
    conclusive_counts = {group["held"] + group["violated"] for group in groups}
    measured_counts = {estimate["trials"] for _, estimate in measured}
    lines.append(_describe_trial_counts(conclusive_counts | measured_counts))
    return ". ".join([*lines, *figure_notes(groups, metrics)]) + "."


def figure_notes(groups: Sequence[Group], metrics: Sequence[Metric]) -> list[str]:
    """Return the sentences of a caption on the trials that were left out, and on precision."""
    inconclusive = sum(group["inconclusive"] for group in groups)
    lines = [f"Inconclusive trials: {inconclusive}"] if inconclusive else []
    if any(metric.name == "recovery" for metric in metrics):
        lines += recovery_notes(groups)
    return [*lines, *precision_notes(groups, metrics)]


def _describe_marks(measured: Sequence[Estimate]) -> str:
    """Explain the marks and intervals of these estimates. Without any, the plot shows only the pass rate."""
    if not measured:
        return "Filled marks: percentage of trials that held"
    is_pooled = any(len(estimate["each"]) > estimate["trials"] for estimate in measured)
    if (statistic := measured[0]["statistic"]) == MEDIAN.name:
        text = f"Rings: {'occurrences' if is_pooled else 'trials'}; filled marks: medians"
    else:
        text = f"Rings: each trial's {statistic}; filled marks: the {statistic} over all trials"
    if confidences := [estimate["confidence"] for estimate in measured if estimate["confidence"]]:
        text += f" with confidence intervals (at least {percent(min(confidences))})"
    return text


def _describe_trial_counts(counts: set[int]) -> str:
    """State the number of trials behind each plotted value, or its range."""
    if counts == {1}:
        return "One trial for each value"
    fewest, most = min(counts), max(counts)
    trial_range = f"{fewest}" if fewest == most else f"{fewest} to {most}"
    return f"{trial_range} trials for each value"


def _document(figure: _Figure, caption: str, name: str) -> str:
    """Draw a figure's legend, panels and caption, and return the SVG document."""
    x_factor = figure.over  # the parameter on the x axis
    panel_width = WIDTH
    if not x_factor.is_number:  # each category needs the width ``CATEGORY``, between the two margins
        panel_width = max(WIDTH, LEFT + RIGHT + CATEGORY * len(x_factor.texts))
    lines = _panel_lines(figure.rows, is_narrow=panel_width == WIDTH)
    width = panel_width * max(map(len, lines), default=1)
    rotate_labels, label_height = _x_label_layout(x_factor, panel_width)
    drawing = Drawing()
    y = _legend(drawing, figure.series, width)
    for line in lines:
        for column, (row, panel) in enumerate(line):
            left, right = panel_width * column, panel_width * (column + 1) - RIGHT
            axis: XAxis = x_axis(x_factor, left + LEFT, right)
            draw(row, panel, drawing, axis, x=left, y=y, right=right, bottom=y + HEIGHT, turn=rotate_labels)
        y += HEIGHT + label_height
    return svg_document(drawing, name, width, y, caption)


def svg_document(drawing: Drawing, name: str, width: float, y: float, caption: str) -> str:
    """Add a caption below a drawing that ends at ``y``, and return a document with the title ``name``."""
    for text in textwrap.wrap(caption, int(width / CHAR_WIDTH)):
        y += 12  # the line height
        drawing.text(4, y, text, anchor="start", colour="#595959")
    body, height = "\n".join(drawing.parts), y + 8
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:.0f} {height:.0f}" width="{width:.0f}" '
        f'height="{height:.0f}" role="img" font-family="Helvetica, Arial, sans-serif" font-size="10">\n'
        f'<title>{escape_svg(name)}</title>\n<rect width="100%" '
        f'height="100%" fill="#ffffff"/>\n{body}\n</svg>\n'
    )


def _x_label_layout(x_factor: Factor, panel_width: float) -> tuple[bool, float]:
    """Return whether the x-axis labels need rotating, and the height that they take."""
    longest = max(map(len, x_factor.texts), default=0)
    width_per_label = (panel_width - LEFT - RIGHT) / max(len(x_factor.texts), 1)
    if x_factor.is_number or longest * CHAR_WIDTH < width_per_label:
        return False, 40.0
    # Rotated labels are truncated to 34 characters, and drawn at 60 degrees.
    return True, 16 + min(longest, 34) * CHAR_WIDTH * math.sin(math.radians(60))


def _legend(drawing: Drawing, names: Sequence[str], width: float) -> float:
    """Draw the legend; return the y coordinate at which the panels start."""
    if not names:
        return 0.0
    x, y = LEFT, 12.0
    for style, name in enumerate(names):
        # An entry is a marker and a name. If it does not fit, start a new line.
        entry_width = 20 + len(name) * CHAR_WIDTH
        if x + entry_width > width and x > LEFT:
            x, y = LEFT, y + 14
        drawing.mark(x + 4, y - 3.5, style)
        drawing.text(x + 12, y, name, "start")
        x += entry_width
    return y + 4


def _panel_lines(rows: Sequence[Row], *, is_narrow: bool) -> list[Sequence[tuple[Row, Panel]]]:
    """Arrange the panels in lines. Rows of one narrow panel are paired, which fills the width of a page."""
    panels_by_row = [[(row, panel) for panel in row.panels] for row in rows]
    if is_narrow and all(len(panels) == 1 for panels in panels_by_row):
        single_panels = [panels[0] for panels in panels_by_row]
        return [single_panels[start : start + 2] for start in range(0, len(single_panels), 2)]
    # Each row starts a new line, and wraps after ``COLUMNS`` panels.
    return [
        panels[start : start + COLUMNS]
        for panels in panels_by_row
        for start in range(0, len(panels), COLUMNS)
    ]

"""Draws empirical cumulative distributions: one panel per quantity, and one curve per group of trials."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.reports import plot
from runner.reports.formatting import truncate
from runner.reports.parameter_values import varied_factors
from runner.reports.plot_axes import Scale, y_axis
from runner.reports.plot_panel import CHAR_WIDTH, COLOURS, DASHES, FAINT, LEFT, MAX_SERIES, RIGHT, Drawing
from runner.reports.quantities import MEDIAN, Estimate, estimates, select, statistic_of
from runner.reports.trials_table import label


def plot_cdf(summary: Mapping[str, Any], *, quantities: Sequence[str] = (), caption: bool = True) -> str:
    """Render the SVG document. Raises QuantityError."""
    groups = [group for group in summary["groups"] if not group["undisturbed"]]
    metrics = select(groups, quantities)
    varied = [factor.name for factor in varied_factors(group["values"] for group in groups)]
    alone = len({group["scenario"] for group in groups}) == 1
    drawing, y = Drawing(), 0.0
    for metric in metrics:
        curves = [
            (label(group, varied, alone=alone), estimate)
            for group in groups
            if (estimate := estimates(group).get(metric))
        ]
        values = [value for _, estimate in curves for value in estimate["each"] if value is not None]
        scale = y_axis(values, LEFT, plot.WIDTH - 2 * RIGHT)
        statistic = statistic_of(groups)  # the curves show the values themselves
        title = metric.title(metrics, statistic)
        title = title if statistic == MEDIAN.name else title.removeprefix(f"{statistic} ")
        for first in range(0, len(curves), MAX_SERIES):  # more curves than styles need more panels
            y = _panel(drawing, curves[first : first + MAX_SERIES], scale, title, y)
    text = cdf_caption(summary, quantities=quantities) if caption else ""
    return plot.svg_document(drawing, "cumulative distribution", plot.WIDTH, y, text)


def cdf_caption(summary: Mapping[str, Any], *, quantities: Sequence[str] = ()) -> str:
    """Explain the curves of ``plot_cdf``. Raises QuantityError."""
    groups = [group for group in summary["groups"] if not group["undisturbed"]]
    if not (metrics := select(groups, quantities)):
        return "No conclusive trial measured a quantity."
    found = [
        (metric, one) for group in groups for metric, one in estimates(group).items() if metric in metrics
    ]
    lines = ["Empirical cumulative distributions of n values"]
    if reasons := dict.fromkeys(metric.quantity.censored for metric, one in found if one["censored"]):
        lines.append(f"The rest of a curve that ends below 100%: {', or '.join(reasons)}")
    return ". ".join([*lines, *plot.figure_notes(groups, metrics)]) + "."


def _panel(
    drawing: Drawing, curves: Sequence[tuple[str, Estimate]], x: Scale, title: str, top: float
) -> float:
    """Draw a legend and the curves below it, and return the y coordinate at which the panel ends."""
    for style, (name, estimate) in enumerate(curves):
        top += 12
        count = f" (n = {len(estimate['each'])})"
        drawing.line(LEFT, top - 3.5, LEFT + 22, top - 3.5, COLOURS[style], _stroke(style))
        room = int((x.end - LEFT - 28) / (CHAR_WIDTH + 0.5))  # values are mostly wide digits
        drawing.text(LEFT + 28, top, name + count, "start", room=room)
    y = Scale(0.0, 100.0, top + plot.HEIGHT - 20, top + 12)
    for percent in range(0, 101, 25):
        drawing.line(x.start, y.at(percent), x.end, y.at(percent), FAINT, 'stroke-width=".6"')
        drawing.text(x.start - 5, y.at(percent) + 3.5, str(percent), "end")
    drawing.text(21, y.at(50), "cumulative percentage", turn=-90)
    for tick in x.ticks():
        drawing.line(x.at(tick), y.start, x.at(tick), y.start + 4)
        drawing.text(x.at(tick), y.start + 14, f"{tick:g}")
    drawing.line(x.start, y.start, x.end, y.start)
    drawing.line(x.start, y.start, x.start, y.end)
    room = int(plot.WIDTH / CHAR_WIDTH) - 10
    title = title if len(title) <= room else truncate(title, room - 6) + title[-6:]  # keep the unit
    drawing.text((x.start + x.end) / 2, y.start + 28, title)
    for style, (_, estimate) in enumerate(curves):
        each = estimate["each"]
        values = sorted(value for value in each if value is not None)
        # Values at the same position share a step, which keeps the curve of a million requests small.
        heights = {f"{x.at(value):.1f}": y.at(100 * n / len(each)) for n, value in enumerate(values, 1)}
        steps = (f"H{position}V{height:.1f}" for position, height in heights.items())
        # Nothing is known beyond the limit of the censored values.
        known_until = max([estimate["limit"] or 0.0, x.low, *values]) if estimate["censored"] else x.high
        path = f"M{x.start:.1f} {y.start:.1f}{''.join(steps)}H{x.at(min(known_until, x.high)):.1f}"
        drawing.parts.append(f'<path d="{path}" fill="none" stroke="{COLOURS[style]}" {_stroke(style)}/>')
    return y.start + 36


def _stroke(style: int) -> str:
    return f'stroke-width="1.4" stroke-dasharray="{DASHES[style] or "none"}"'

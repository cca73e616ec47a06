"""Charts each workload's throughput, latency and unacknowledged requests on the fault timeline."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import groupby
from math import ceil, log
from typing import Any

from runner.reports.formatting import format_duration
from runner.reports.html.timeline import Scale
from runner.reports.workload_summary import (
    PHASES,
    format_latency,
    format_lost,
    format_never_included,
    format_outages,
)
from runner.workload.history import Tally, WorkloadHistory, tally

COLUMNS = 300
HEIGHT = 100.0
EDGE = 8.0
MIN_RANGE = 10.0
"""Minimum ratio between the ends of the logarithmic latency axis."""
MAX_REASONS = 6


def workload_lanes(loads: Mapping[str, WorkloadHistory], zero: float, scale: Scale) -> list[dict[str, Any]]:
    """Return SVG paths and axis labels for each workload's chart, ``COLUMNS`` by ``HEIGHT`` in size.

    ``zero`` is the run-clock time from which the seconds of ``scale`` count.
    """
    column_s = (scale.end_s - scale.start_s) / COLUMNS
    edges = [zero + scale.start_s + i * column_s for i in range(COLUMNS + 1)]
    return [_lane(load, edges) for load in loads.values()]


def _lane(load: WorkloadHistory, edges: Sequence[float]) -> dict[str, Any]:
    """Return the SVG paths and axis labels of one workload's chart.

    The chart shows throughput, latency, and the requests that were refused or have an unknown outcome. It is
    divided into columns, and ``edges`` has the times of their boundaries on the run's clock. Every curve is
    scaled to the range 0 to 1.
    """
    # Each stream sends one request per ``load.every`` seconds. Round the column width up to a multiple of
    # that, so that a steady rate is drawn as a steady line.
    width_s = load.every * ceil((edges[1] - edges[0]) / load.every)
    counts = [_outcomes(load, column_end - width_s, column_end) for column_end in edges[1:]]
    offered_per_s = max(len(load.streams), 1) / load.every
    throughput = [tallied.acknowledged / width_s / offered_per_s for tallied in counts]
    p50 = [tallied.quantile_ms(0.5) for tallied in counts]
    p95 = [tallied.quantile_ms(0.95) for tallied in counts]
    latencies = [ms for ms in (*p50, *p95) if ms is not None]
    # The ends of the logarithmic latency axis.
    low = min(latencies, default=1.0)
    high = max([*latencies, low * MIN_RANGE])
    # Fractions of the requests that were scheduled (``due``) in each column.
    refused = [tallied.refused / max(tallied.due, 1) for tallied in counts]
    unacked = [(tallied.due - tallied.acknowledged) / max(tallied.due, 1) for tallied in counts]
    zeros = [0.0] * COLUMNS
    return {
        "name": load.name,
        "offered": f"{round(offered_per_s, 2):g}/s",
        "throughput": _area(zeros, throughput),
        "low": format_latency(low),
        "high": format_latency(high),
        # "half" is the median latency, and "most" the band from the median to p95.
        "half": _line(_log_scaled(p50, low, high)),
        "most": _area(_log_scaled(p50, low, high), _log_scaled(p95, low, high)),
        "refused": _area(zeros, refused),
        "unknown": _area(refused, unacked),  # stacked on top of the refused requests
    }


def _outcomes(load: WorkloadHistory, start: float, end: float) -> Tally:
    """Count the outcomes of a workload's requests that were scheduled between two run-clock times."""
    periods = []
    for stream in load.streams.values():
        # Count only the part of the period in which the stream was sending.
        sending_start, sending_end = stream.first, stream.due(stream.sent)
        periods.append((stream, max(start, sending_start), min(end, sending_end)))
    return tally(periods)


def _log_scaled(values: Sequence[float | None], low: float, high: float) -> list[float | None]:
    """Map latencies from ``low`` to ``high`` onto 0 to 1 on a logarithmic scale; None stays None."""
    return [None if ms is None else log(ms / low) / log(high / low) for ms in values]


def _y(fraction: float) -> str:
    """Return the SVG y coordinate for a fraction of the chart's height."""
    return f"{HEIGHT - EDGE - fraction * (HEIGHT - 2 * EDGE):.1f}"


def _line(values: Sequence[float | None]) -> str:
    """Return the SVG path of a step line with one value per column. A value of None leaves a break.

    Column ``i`` is a horizontal stroke (``H``) from x = i to i + 1. Each unbroken run of columns starts with
    a move (``M``), and lines (``L``) connect its strokes.
    """
    segments = []
    for has_values, columns in groupby(enumerate(values), key=lambda column: column[1] is not None):
        if has_values:
            steps = [f"{i} {_y(value or 0.0)}H{i + 1}" for i, value in columns]
            segments.append("M" + "L".join(steps))
    return "".join(segments)


def _area(below: Sequence[float | None], above: Sequence[float | None]) -> str:
    """Return an SVG path that fills each column between two values."""
    bars = (
        f"M{i} {_y(low)}H{i + 1}V{_y(high)}H{i}Z"
        for i, (low, high) in enumerate(zip(below, above, strict=True))
        if low is not None and high is not None and high > low
    )
    return "".join(bars)


def workload_row(name: str, load: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a workload's entry in the verdict to a table row."""
    reasons = list((load.get("failure_reasons") or {}).items())
    latency = load.get("latency") or {}
    return {
        "name": name,
        "about": load.get("about", ""),
        **{key: load[key] for key in ("sent", "acknowledged", "refused", "unknown")},
        "lost": format_lost(load),
        "duplicated": "unknown" if load.get("duplicated") is None else load["duplicated"],
        "tone": "violated" if load.get("lost") or load.get("duplicated") else "",
        "latency": [
            f"{phase}: {_format_percentiles(latency[phase])}" for phase in PHASES if phase in latency
        ],
        "outages": format_outages(load),
        "never_included": format_never_included(load),
        "failure_reasons": [f"{occurrences} × {reason}" for reason, occurrences in reasons[:MAX_REASONS]],
        # The load generator's maximum lag behind its schedule.
        "late": format_duration(load["late_s"]) if load.get("late_s") else "",
    }


def _format_percentiles(latency: Mapping[str, Any]) -> str:
    """Format one phase's latencies as "p50 / p95 / p99"."""
    return " / ".join(format_latency(latency[key]) for key in ("p50_ms", "p95_ms", "p99_ms"))

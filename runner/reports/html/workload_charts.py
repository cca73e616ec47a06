"""Charts each workload's throughput, latency and unacknowledged requests on the fault timeline."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import groupby
from math import ceil, log
from typing import Any

from runner.reports.formatting import format_duration, format_timestamp
from runner.reports.html.timeline import Scale
from runner.reports.workload_summary import PHASES, format_latency
from runner.workload.history import WorkloadHistory, tally

COLUMNS = 300
HEIGHT = 100.0
EDGE = 8.0
MIN_RANGE = 10.0
"""Minimum ratio between the ends of the logarithmic latency axis."""
MAX_REASONS = 6


def workload_lanes(loads: Mapping[str, WorkloadHistory], zero: float, scale: Scale) -> list[dict[str, Any]]:
    """Return SVG paths and axis labels for each workload's chart, ``COLUMNS`` by ``HEIGHT`` in size."""
    wide = (scale.end_s - scale.start_s) / COLUMNS
    edges = [zero + scale.start_s + i * wide for i in range(COLUMNS + 1)]
    return [_lane(load, edges) for load in loads.values()]


def _lane(load: WorkloadHistory, edges: Sequence[float]) -> dict[str, Any]:
    # Whole request intervals, so that a steady rate is drawn as a steady line.
    width_s = load.every * ceil((edges[1] - edges[0]) / load.every)
    counts = [
        tally((s, max(b - width_s, s.first), min(b, s.due(s.sent))) for s in load.streams.values())
        for b in edges[1:]
    ]
    offered = max(len(load.streams), 1) / load.every
    p50, p95 = ([c.quantile_ms(q) for c in counts] for q in (0.5, 0.95))
    latencies = [ms for ms in (*p50, *p95) if ms is not None]
    low = min(latencies, default=1.0)
    high = max([*latencies, low * MIN_RANGE])
    refused = [c.refused / max(c.due, 1) for c in counts]
    unacked = [(c.due - c.acknowledged) / max(c.due, 1) for c in counts]
    zeros = [0.0] * COLUMNS
    return {
        "name": load.name,
        "offered": f"{round(offered, 2):g}/s",
        "throughput": _area(zeros, [c.acknowledged / width_s / offered for c in counts]),
        "low": format_latency(low),
        "high": format_latency(high),
        "half": _line(_scaled(p50, low, high)),
        "most": _area(_scaled(p50, low, high), _scaled(p95, low, high)),
        "refused": _area(zeros, refused),
        "unknown": _area(refused, unacked),
    }


def _scaled(values: Sequence[float | None], low: float, high: float) -> list[float | None]:
    return [None if ms is None else log(ms / low) / log(high / low) for ms in values]


def _y(share: float) -> str:
    return f"{HEIGHT - EDGE - share * (HEIGHT - 2 * EDGE):.1f}"


def _line(values: Sequence[float | None]) -> str:
    """Return the SVG path of a step line, with gaps for missing values."""
    segments = []
    for known, columns in groupby(enumerate(values), key=lambda one: one[1] is not None):
        if known:
            steps = [f"{i} {_y(v or 0.0)}H{i + 1}" for i, v in columns]
            segments.append("M" + "L".join(steps))
    return "".join(segments)


def _area(below: Sequence[float | None], above: Sequence[float | None]) -> str:
    """Return an SVG path that fills each column between two values."""
    bars = (
        f"M{i} {_y(a)}H{i + 1}V{_y(b)}H{i}Z"
        for i, (a, b) in enumerate(zip(below, above, strict=True))
        if a is not None and b is not None and b > a
    )
    return "".join(bars)


def workload_row(name: str, load: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a workload's entry in the verdict to a table row."""
    reasons = list((load.get("whys") or {}).items())
    latency = load.get("latency") or {}
    outages = [
        f"outage of {o['node'] or 'all nodes'} for {format_duration(o['to_s'] - o['from_s'])} from"
        f" {format_timestamp(o['from_s'])}"
        for o in (load.get("outage"), load.get("node_outage"))
        if o
    ]
    return {
        "name": name,
        "about": load.get("about", ""),
        **{key: load[key] for key in ("sent", "acknowledged", "refused", "unknown")},
        **{key: "unknown" if load.get(key) is None else load[key] for key in ("lost", "doubled")},
        "tone": "violated" if load.get("lost") or load.get("doubled") else "",
        "latency": [
            f"{phase}: "
            f"{' / '.join(format_latency(latency[phase][key]) for key in ('p50_ms', 'p95_ms', 'p99_ms'))}"
            for phase in PHASES
            if phase in latency
        ],
        "outages": outages,
        "whys": [f"{n} × {reason}" for reason, n in reasons[:MAX_REASONS]],
        "late": format_duration(load["late_s"]) if load.get("late_s") else "",
    }

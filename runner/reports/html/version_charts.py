"""Charts the measures of each node over time, in the colour of the version that it ran."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import groupby
from typing import Any

from runner.evidence.findings.spans import Span
from runner.evidence.observed.time_series import Series
from runner.judge.comparison.costs import LEVELS, RATES
from runner.judge.comparison.readings import Readings, changes, rate
from runner.records.comparison import MEASURES
from runner.reports.html.timeline import Scale
from runner.reports.plot_axes import y_axis
from runner.scenario.model import Scenario
from runner.state.index import JournalIndex
from runner.state.occurrences import Event
from runner.state.version_periods import VersionPeriods
from runner.workload.history import Stream, tally

COLUMNS, HEIGHT = 120, 100
WINDOW_S = 6.0
"""Rates and medians look back this far, or one column if that is longer."""
BLOCKS = 3
"""The block time is the mean of this many intervals."""
MAX_NODES = 12
"""Of the nodes that end with each version."""
Curve = Callable[[Span], float | None]
"""Returns a node's value in a window of the run clock, if it has one."""


@dataclass(frozen=True)
class _Grid:
    """The window that ends at each column, and the version of each node in it; None while that changes."""

    windows: Sequence[Span]
    is_measured: Sequence[bool]
    is_candidate: Mapping[str, Sequence[bool | None]]


def version_charts(
    scenario: Scenario, index: JournalIndex, journal: Iterable[Event], comparison: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the values for ``versions.html``. ``comparison`` is that of the run's verdict."""
    periods: list[Span] = []

    def noting_periods() -> Iterator[Event]:
        for event in journal:
            if event["event"] == "period":
                periods.append((event["from"], event["t"]))
            yield event

    readings = Readings(scenario, index, noting_periods())
    groups = {group.name for group in scenario.network.groups if group.versions and not group.helper}
    nodes = [node.name for node in index.nodes if node.group in groups]
    zero, end = index.start, max((until for _, until in periods), default=index.closed)
    grid, scale = _grid(index, nodes, periods, end), Scale(0.0, end - zero)
    upgraded = [node for node in nodes if grid.is_candidate[node][-1]]
    drawn = [node for node in nodes if node not in upgraded][:MAX_NODES] + upgraded[:MAX_NODES]
    charts = (_chart(*one, grid) for one in _curves(readings, index, drawn))
    return {
        "previous": comparison.get("previous", ""),
        "candidate": comparison.get("candidate", ""),
        "charts": [chart for chart in charts if chart["lines"]],
        "periods": [scale.bar(since - zero, until - zero, "period", "") for since, until in periods],
        "ticks": scale.ticks(),
        "size": (COLUMNS, HEIGHT),
        "note": f"Only {len(drawn)} of {len(nodes)} nodes are drawn." * (len(drawn) < len(nodes)),
    }


def _grid(index: JournalIndex, nodes: Sequence[str], periods: Sequence[Span], end: float) -> _Grid:
    column_s = (end - index.start) / COLUMNS
    times = [min(end, index.start + column * column_s) for column in range(COLUMNS + 1)]
    windows = [(t - max(WINDOW_S, column_s), t) for t in times]
    versions = VersionPeriods(index.model_timeline, index.lifecycle_events, index.replacements)
    ran = {node: [versions.during(node, *window) for window in windows] for node in nodes}
    return _Grid(
        windows,
        [any(since <= start and t <= until for since, until in periods) for start, t in windows],
        {node: [None if one is None else bool(one) for one in own] for node, own in ran.items()},
    )


def _curves(
    readings: Readings, index: JournalIndex, nodes: Sequence[str]
) -> Iterator[tuple[str, str, dict[str, Curve]]]:
    """Yield the title and unit of each chart, with the curve of each node."""
    facts = [
        *((measure, _level, fact, factor) for measure, (fact, factor, _) in LEVELS.items()),
        *((measure, _rate, fact, factor) for measure, (fact, factor) in RATES.items()),
    ]
    heights: dict[str, Curve] = {one: partial(_block_time, readings.series("height", one)) for one in nodes}
    yield MEASURES["block_time"].title, MEASURES["block_time"].unit, heights
    for name, load in index.loads.items():
        streams = {node: load.streams[node] for node in nodes if node in load.streams}
        title = MEASURES["latency"].title + f" of {name}" * (len(index.loads) > 1)
        yield title, "ms, median", {node: partial(_latency_ms, one) for node, one in streams.items()}
    for measure, value, fact, factor in facts:
        curves: dict[str, Curve] = {
            one: partial(value, readings.measured(fact, one), factor) for one in nodes
        }
        title, unit = MEASURES[measure].title, MEASURES[measure].unit
        yield title, "" if unit in title else unit, curves
    yield "peers", "", {one: partial(_level, readings.degrees[one], 1.0) for one in nodes}


def _level(series: Series[float], factor: float, window: Span) -> float | None:
    value = series.at(window[1])
    return None if value is None else value * factor


def _rate(series: Series[float], factor: float, window: Span) -> float | None:
    value = rate(series, window)
    return None if value is None else max(0.0, value) * factor


def _block_time(heights: Series[float], window: Span) -> float | None:
    since = window[0]
    while len(seen := list(changes(heights, (since, window[1])))) <= BLOCKS and since > 0:
        since -= window[1] - since
    if len(seen) < 2 or heights.at(window[1]) is None:
        return None
    (began, first), (ended, last) = seen[0], seen[-1]
    return (ended - began) / (last - first) if last > first else None


def _latency_ms(stream: Stream, window: Span) -> float | None:
    start, end = max(window[0], stream.first), min(window[1], stream.due(stream.sent))
    return tally([(stream, start, end)]).quantile_ms(0.5) if start < end else None


def _chart(title: str, unit: str, curves: Mapping[str, Curve], grid: _Grid) -> dict[str, Any]:
    """Return a line for each node and version. The axis fits the periods, and cuts off peaks between them."""
    values = {node: [*map(curve, grid.windows)] for node, curve in curves.items()}
    known = [
        (value, is_measured)
        for own in values.values()
        for value, is_measured in zip(own, grid.is_measured, strict=True)
        if value is not None
    ]
    fitted = [value for value, is_measured in known if is_measured] or [value for value, _ in known]
    axis = y_axis([0.0, *fitted], HEIGHT, 0)
    lines = []
    for node, own in values.items():
        points = zip(range(COLUMNS + 1), own, grid.is_candidate[node], strict=True)
        for is_candidate, run in groupby(points, key=lambda point: None if point[1] is None else point[2]):
            if is_candidate is not None:
                path = "L".join(f"{x} {max(axis.at(value or 0.0), -HEIGHT):.1f}" for x, value, _ in run)
                lines.append(
                    {"node": node, "side": "candidate" if is_candidate else "previous", "path": path}
                )
    ticks = axis.ticks()
    labelled = ticks[:: 2 if len(ticks) > 4 else 1]
    marks = [{"top": round(axis.at(tick), 1), "text": f"{tick:g}"} for tick in labelled]
    return {"title": title, "unit": unit, "lines": lines, "marks": marks}

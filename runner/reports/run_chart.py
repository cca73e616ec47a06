"""An SVG chart of a run: faults, component counts, heights and expectation windows over time.

A pure function of the journal and the verdict. The output has no scripts or external resources, and supports
light and dark themes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from faults.voting import Voting
from runner.evidence.observed.graph_algorithms import Reach, as_reach, reach_components
from runner.records.verdict import CONTROL
from runner.reports.formatting import fault_label, format_duration, format_recovered, wrap
from runner.reports.run_state import RunState
from runner.reports.svg_canvas import LEFT, RIGHT, WIDTH, Canvas, escape_svg

LANE, GAP, PLOT = 22, 14, 84
MAX_FAULTS, MAX_EXPECTATIONS, MAX_CURVES = 12, 14, 40
BEFORE_S = 2.0
"""How much of the time before the steady state is shown."""
_PROCESS_FAULTS = ("kill", "pause", "upgrade", "power_loss", "interrupt_start", "churn")


_Curve = list[tuple[float, float]]


@dataclass
class _Series:
    """Component counts and per-node heights, over timeline seconds."""

    components: _Curve = field(default_factory=list)
    """Components of the graph of live connections."""
    reachable: _Curve = field(default_factory=list)
    """Components of the reachability graph."""
    heights: dict[str, _Curve] = field(default_factory=dict)
    end_s: float = 0.0


def render_run_chart(events: Iterable[Mapping[str, Any]], verdict: Mapping[str, Any]) -> str:
    """Render a run as an SVG document."""
    series = _extract_series(events)
    faults, expectations = verdict.get("faults") or [], verdict.get("expectations") or []
    heal_times = [
        interval["healed_s"]
        for fault in faults
        for interval in fault["intervals"]
        if interval.get("healed_s")
    ]
    # The time axis covers all samples and verified heals, and at least a second.
    end = max([series.end_s, 1.0, *heal_times])
    canvas = Canvas(-BEFORE_S, end)
    _draw_heading(canvas, verdict)
    _draw_faults(canvas, faults)
    _draw_plot(canvas, "components (connected)", _components_drawer(series.components, series.end_s))
    _draw_plot(canvas, "components (reachable)", _components_drawer(series.reachable, series.end_s))
    _draw_plot(canvas, "height", _heights_drawer(series))
    _draw_expectations(canvas, expectations, faults)
    canvas.axis()
    return canvas.document(f"{_name(verdict)}: {verdict.get('verdict')}")


def _name(verdict: Mapping[str, Any]) -> str:
    return str((verdict.get("scenario") or {}).get("name", ""))


def _extract_series(events: Iterable[Mapping[str, Any]]) -> _Series:
    """Extract the time series from the journal, with times relative to the steady state."""
    all_events = list(events)
    # The ``steady`` event gives the timeline's zero on the run clock.
    zero = next((float(event["zero"]) for event in all_events if event["event"] == "steady"), 0.0)
    state = RunState()
    series = _Series()
    reach = None
    for event in all_events:
        state.feed(event)
        time_s = state.now - zero
        if event["event"] in ("sample", "model"):
            _append_change(series.components, time_s, state.components())
            # ``components`` counts the groups of connected peers, and ``reachable`` the groups of nodes that
            # can reach each other. The last observed reachability applies until an event brings a new one.
            reach = event.get("reach") or reach
            if reach:
                _append_change(series.reachable, time_s, _reachable(state, as_reach(reach)))
        if event["event"] == "sample":
            _append_heights(series.heights, time_s, event)
        if event["event"] in ("sample", "heal"):
            series.end_s = max(series.end_s, time_s)
    series.components = _clip_to_chart(series.components)
    series.reachable = _clip_to_chart(series.reachable)
    series.heights = {name: _clip_to_chart(curve) for name, curve in series.heights.items()}
    return series


def _reachable(state: RunState, reach: Reach) -> Sequence[frozenset[str]]:
    """Return the groups of running nodes that can reach each other according to ``reach``, without helpers.

    If the network declares participants, the groups follow the links that carry their votes.
    """
    if state.participants.declared:
        return Voting(state.participants, state.running(), reach).components()
    return reach_components(reach, tuple(state.running()))


def _append_change(curve: _Curve, time_s: float, components: Sequence[object] | None) -> None:
    """Append the number of components if it has changed."""
    if components is not None and (not curve or curve[-1][1] != len(components)):
        curve.append((time_s, len(components)))


def _append_heights(curves: dict[str, _Curve], time_s: float, sample: Mapping[str, Any]) -> None:
    """Append each node's ``height`` fact in a ``sample`` event to that node's curve."""
    for name, view in sample.get("nodes", {}).items():
        height = (view.get("facts") or {}).get("height")
        if isinstance(height, int | float):
            curves.setdefault(name, []).append((time_s, float(height)))


def _clip_to_chart(curve: _Curve) -> _Curve:
    """Clip a curve to the chart, carrying its last earlier value to the left edge."""
    earlier_values = [value for time_s, value in curve if time_s < -BEFORE_S]
    visible = [(time_s, value) for time_s, value in curve if time_s >= -BEFORE_S]
    return [(-BEFORE_S, earlier_values[-1]), *visible] if earlier_values else visible


def _draw_heading(canvas: Canvas, verdict: Mapping[str, Any]) -> None:
    """Draw the scenario's name, the verdict and its first reason."""
    outcome = str(verdict.get("verdict", ""))
    canvas.text(16, 26, _name(verdict), "name", room=60)
    canvas.text(WIDTH - RIGHT, 26, outcome.upper(), f"name {_tone(outcome)}", "end")
    reason = next(iter(verdict.get("reasons") or ()), "")
    lines = wrap(str(reason), 130) or [""]
    for number, line in enumerate(lines):
        canvas.text(16, 44 + 14 * number, line, "soft small")
    canvas.y = 46 + 14 * len(lines)


def _tone(verdict: str) -> str:
    return verdict if verdict in ("held", "violated", "inconclusive", "unknown") else "soft"


def _draw_faults(canvas: Canvas, faults: Sequence[Mapping[str, Any]]) -> None:
    """Draw one lane per fault: pale while commanded, solid from verified effect to verified heal."""
    for fault in faults[:MAX_FAULTS]:
        canvas.label(fault_label(fault), canvas.y + 14)
        for interval in fault.get("intervals") or ():
            _draw_fault_interval(canvas, fault, interval)
        _draw_fault_warning(canvas, fault)
        canvas.y += LANE
    if len(faults) > MAX_FAULTS:
        canvas.text(LEFT, canvas.y + 12, f"… and {len(faults) - MAX_FAULTS} more faults", "soft small")
        canvas.y += LANE
    canvas.y += GAP if faults else 0


def _draw_fault_interval(canvas: Canvas, fault: Mapping[str, Any], interval: Mapping[str, Any]) -> None:
    """Draw a pale bar for the time in which a fault was applied, and a solid one for its verified effect."""
    start = interval.get("started_s")
    if start is None:
        return
    end, active_until = interval_ends(fault, interval, canvas.end_s)
    title = f"{fault['name']}: applied from {format_duration(start)} to {format_duration(end)}"
    canvas.bar(start, end, y=canvas.y + 4, height=13, kind="fault", title=title)
    effective_s = interval.get("effective_s")
    if effective_s is not None and fault["kind"] != CONTROL:
        canvas.bar(effective_s, active_until, y=canvas.y + 7, height=7, kind="force", title="verified active")


def _draw_fault_warning(canvas: Canvas, fault: Mapping[str, Any]) -> None:
    """Write a warning at the end of a fault's last interval if it was not healed or not verified."""
    if fault.get("healed") is False:
        warning = "not healed"
    elif fault.get("effective") is not True:
        warning = "not verified"
    else:
        return
    last_interval = (fault.get("intervals") or [{}])[-1]
    last_end, _ = interval_ends(fault, last_interval, canvas.end_s)
    canvas.annotate(last_end, canvas.y + 14, warning, "violated small")


def interval_ends(fault: Mapping[str, Any], interval: Mapping[str, Any], end_s: float) -> tuple[float, float]:
    """Return when a fault's interval ended, and when that was verified. ``end_s`` is the end of the chart.

    An upgrade that is not undone is over once the new version runs, although its interval lasts. An action
    without a duration, such as a restart or an overload, lasts until it is seen to be complete.
    """
    if _is_lasting_upgrade(fault):
        end = _first_not_none(interval.get("effective_s"), interval.get("started_s"))
        return end, end
    end = _first_not_none(interval.get("ended_s"), end_s)
    verified = _first_not_none(interval.get("healed_s"), end)
    return verified if end == interval.get("started_s") else end, verified


def _is_lasting_upgrade(fault: Mapping[str, Any]) -> bool:
    return fault["kind"] == "upgrade" and fault.get("healed") is None


def _first_not_none(*values: float | None) -> float:
    """Return the first value that is not None, or 0."""
    return next((value for value in values if value is not None), 0.0)


Drawer = Callable[[Canvas, float], str]


def _draw_plot(canvas: Canvas, name: str, draw: Drawer | None) -> None:
    """Draw a labelled plot, unless it has no data."""
    if draw is None:
        return
    bottom = canvas.y + PLOT
    canvas.parts.append(
        f'<line x1="{LEFT}" x2="{WIDTH - RIGHT}" y1="{bottom:.1f}" y2="{bottom:.1f}" class="line"/>'
    )
    canvas.label(name, canvas.y + PLOT / 2 + 4)
    canvas.parts.append(draw(canvas, canvas.y))
    canvas.y = bottom + GAP


def _components_drawer(curve: _Curve, end_s: float) -> Drawer | None:
    """Return a function that draws the number of network components as a step line, or None without data.

    ``curve`` has a (time, number) for each change. The line continues until ``end_s``.
    """
    if not curve:
        return None
    maximum = max(components for _, components in curve)
    _, first_level = curve[0]
    _, last_level = curve[-1]
    steps = [*curve, (end_s, last_level)]

    def draw(canvas: Canvas, top: float) -> str:
        def y(value: float) -> float:
            """Map one component to the bottom of the plot, and the maximum to its top."""
            top_margin, bottom_margin = 10, 8
            fraction = (value - 1) / max(maximum - 1, 1)
            return top + top_margin + (PLOT - top_margin - bottom_margin) * (1 - fraction)

        points = []
        level = first_level
        for time_s, value in steps:
            points += [(canvas.x(time_s), y(level)), (canvas.x(time_s), y(value))]
            level = value
        # Label both ends of the y axis in the left margin, lowered to centre the text on its value.
        canvas.text(LEFT - 10, y(1) + 4, "1", "soft small", "end")
        if maximum > 1:
            canvas.text(LEFT - 10, y(maximum) + 4, f"{maximum:g}", "soft small", "end")
        return f'<polyline class="curve" points="{_points(points)}"/>'

    return draw


def _heights_drawer(series: _Series) -> Drawer | None:
    """Return a function that draws the nodes' heights, as a band if there are many; None without data."""
    curves = {node: curve for node, curve in series.heights.items() if curve}
    if not curves:
        return None
    low = min(height for curve in curves.values() for _, height in curve)
    high = max(height for curve in curves.values() for _, height in curve)

    def draw(canvas: Canvas, top: float) -> str:
        def y(value: float) -> float:
            """Map the lowest height to the bottom of the plot, and the highest to its top."""
            margin = 4
            fraction = (value - low) / max(high - low, 1e-9)
            return top + margin + (PLOT - 2 * margin) * (1 - fraction)

        # Label both ends of the y axis in the left margin.
        canvas.text(LEFT - 10, y(low) + 3, f"{low:.15g}", "soft small", "end")
        canvas.text(LEFT - 10, y(high) + 9, f"{high:.15g}", "soft small", "end")
        if len(curves) <= MAX_CURVES:
            return "".join(
                f'<polyline class="curve" opacity=".7" points="{_points(_step_line(curve, canvas.x, y))}">'
                f"<title>{escape_svg(name)}</title></polyline>"
                for name, curve in curves.items()
            )
        upper, lower = _envelope(curves)
        outline = [*_step_line(upper, canvas.x, y), *reversed(_step_line(lower, canvas.x, y))]
        return f'<polygon class="band" points="{_points(outline)}"/>'

    return draw


def _step_line(
    curve: Sequence[tuple[float, float]], x: Callable[[float], float], y: Callable[[float], float]
) -> list[tuple[float, float]]:
    """Convert a curve to the points of a step line."""
    points: list[tuple[float, float]] = []
    for time_s, value in curve:
        if points:
            _, previous_y = points[-1]
            points.append((x(time_s), previous_y))
        points.append((x(time_s), y(value)))
    return points


def _envelope(
    curves: Mapping[str, Sequence[tuple[float, float]]],
) -> tuple[list[tuple[float, float]], list[tuple[float, float]]]:
    """Return the pointwise maximum and minimum of all curves."""
    changes = sorted((time_s, name, value) for name, curve in curves.items() for time_s, value in curve)
    latest: dict[str, float] = {}
    upper: list[tuple[float, float]] = []
    lower: list[tuple[float, float]] = []
    for i, (time_s, name, value) in enumerate(changes):
        latest[name] = value
        # Add a point only after the last change at each time.
        if i + 1 == len(changes) or changes[i + 1][0] != time_s:
            upper.append((time_s, max(latest.values())))
            lower.append((time_s, min(latest.values())))
    return upper, lower


def _points(points: Iterable[tuple[float, float]]) -> str:
    """Format an SVG ``points`` attribute, dropping consecutive duplicates."""
    result: list[str] = []
    for x, y in points:
        point = f"{x:.1f},{y:.1f}"
        if not result or result[-1] != point:
            result.append(point)
    return " ".join(result)


def _draw_expectations(
    canvas: Canvas, rows: Sequence[Mapping[str, Any]], faults: Sequence[Mapping[str, Any]]
) -> None:
    """Draw one lane per expectation: its window, coloured by verdict, and a marker at recovery."""
    for row in rows[:MAX_EXPECTATIONS]:
        tone = _tone(str(row.get("verdict")))
        start, end = window(row, faults, canvas.start_s, canvas.end_s)
        canvas.label(str(row["name"]), canvas.y + 14)
        canvas.bar(
            start,
            end,
            y=canvas.y + 5,
            height=11,
            kind=f"window {tone}",
            title=f"{row['name']}: {row.get('verdict')}: {row.get('reason')}",
        )
        recovery = row.get("recovery_s")
        label, marker_s = str(row.get("verdict")), start
        if recovery is not None and row.get("phase") in ("during", "after"):
            label, marker_s = recovery_marker(row, start)
            # A marker is a bar that starts and ends at the same time.
            canvas.bar(marker_s, marker_s, y=canvas.y + 3, height=15, kind=tone)
        canvas.annotate(marker_s, canvas.y + 14, label, "small")
        canvas.y += LANE
    if len(rows) > MAX_EXPECTATIONS:
        canvas.text(
            LEFT, canvas.y + 12, f"… and {len(rows) - MAX_EXPECTATIONS} more expectations", "soft small"
        )
        canvas.y += LANE


def recovery_marker(row: Mapping[str, Any], opens_s: float) -> tuple[str, float]:
    """Return the label and time of an expectation's recovery. A failover counts from before its window."""
    if row.get("phase") == "during":
        return f"met after {format_recovered(row)}", opens_s - (row.get("within_s") or 0.0) + row[
            "recovery_s"
        ]
    return f"recovered after {format_recovered(row)}", opens_s + row["recovery_s"]


def window(
    row: Mapping[str, Any], faults: Sequence[Mapping[str, Any]], start_s: float, end_s: float
) -> tuple[float, float]:
    """Return the window of an expectation (a ``row`` of the verdict) in timeline seconds.

    ``start_s`` and ``end_s`` are the ends of the chart. If the verdict does not state the window, derive it
    from the expectation's phase and its fault's intervals.
    """
    if bounds := row.get("window_s"):
        return bounds[0], min(bounds[1], end_s)
    phase = row.get("phase")
    if phase == "before":
        return start_s, 0.0
    if phase == "always":
        return 0.0, end_s
    own = _intervals_of(faults, name=row.get("of") or "")
    intervals = [interval for _, interval in own]
    ends = [interval["ended_s"] for interval in intervals if interval.get("ended_s") is not None]
    # An ``after`` window opens when the last fault ends. Without a deadline, it is drawn 3 s long.
    if phase == "after":
        # A fault that stays has no end to recover from, unless the row is about that fault alone.
        ended = [one for one in own if _is_lasting_upgrade(one[0]) or not one[0].get("permanent")]
        opens = max((_recovery_start(*one) for one in ended or own), default=0.0)
        return opens, min(opens + _first_not_none(row.get("within_s"), 3.0), end_s)
    # A ``during`` window opens ``within_s`` after the first fault takes effect, and closes as the last ends.
    starts = [
        _first_not_none(interval.get("effective_s"), interval.get("started_s")) for interval in intervals
    ]
    grace_s = _first_not_none(row.get("within_s"), 0.0)
    return min(starts, default=0.0) + grace_s, max(ends, default=end_s)


def _recovery_start(fault: Mapping[str, Any], interval: Mapping[str, Any]) -> float:
    """Return the time from which a recovery counts. It awaits the return of a process, but not of traffic."""
    if fault.get("permanent") and not _is_lasting_upgrade(fault):
        return _first_not_none(interval.get("started_s"))
    end, verified = interval_ends(fault, interval, 0.0)
    return verified if fault["kind"] in _PROCESS_FAULTS else end


def _intervals_of(
    faults: Sequence[Mapping[str, Any]], name: str
) -> list[tuple[Mapping[str, Any], Mapping[str, Any]]]:
    """Return each (fault, interval) that an expectation refers to by ``name``.

    The name is that of one occurrence (``split.2``) or of a step (``split``). "faults" and "" select all.
    """
    intervals: list[tuple[Mapping[str, Any], Mapping[str, Any]]] = []
    for fault in faults:
        step = str(fault["name"]).split(".")[0]
        if name in ("", "faults", fault["name"], step):
            intervals += ((fault, interval) for interval in fault.get("intervals") or ())
    return intervals

"""An SVG chart of a run: faults, component counts, heights and expectation windows over time.

A pure function of the journal and the verdict. The output has no scripts or external resources, and supports
light and dark themes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from faults.voting import Voting
from runner.predicates.graph_algorithms import Reach, as_reach, reach_components
from runner.reports.formatting import fault_label, format_duration, truncate
from runner.reports.run_state import RunState
from runner.reports.svg_canvas import LEFT, RIGHT, WIDTH, Canvas, escape_svg

LANE, GAP, PLOT = 22, 14, 84
MAX_FAULTS, MAX_EXPECTATIONS, MAX_CURVES = 12, 14, 40
BEFORE_S = 2.0
"""How much of the time before the steady state is shown."""


_Curve = list[tuple[float, float]]


@dataclass
class _Series:
    """Component counts and per-node heights, over timeline seconds."""

    components: _Curve = field(default_factory=list)
    """Components of the graph of live connections."""
    reached: _Curve = field(default_factory=list)
    """Components of the reachability graph."""
    heights: dict[str, _Curve] = field(default_factory=dict)
    end_s: float = 0.0


def render_run_chart(events: Iterable[Mapping[str, Any]], verdict: Mapping[str, Any]) -> str:
    """Render a run as an SVG document."""
    series = _series(events)
    faults, expectations = verdict.get("faults") or [], verdict.get("expectations") or []
    end = max(
        [series.end_s, 1.0, *(s["healed_s"] for f in faults for s in f["intervals"] if s.get("healed_s"))]
    )
    sheet = Canvas(-BEFORE_S, end)
    _heading(sheet, verdict)
    _faults(sheet, faults)
    _plot(sheet, "components (connected)", _components_drawer(series.components, series.end_s))
    _plot(sheet, "components (reachable)", _components_drawer(series.reached, series.end_s))
    _plot(sheet, "height", _heights_drawer(series))
    _expectations(sheet, expectations, faults)
    sheet.axis()
    return sheet.document(f"{_name(verdict)}: {verdict.get('verdict')}")


def _name(verdict: Mapping[str, Any]) -> str:
    return str((verdict.get("scenario") or {}).get("name", ""))


def _series(events: Iterable[Mapping[str, Any]]) -> _Series:
    """Extract the time series from the journal, with times relative to the steady state."""
    everything = list(events)
    zero = next((float(e["zero"]) for e in everything if e["event"] == "steady"), 0.0)
    scene, series, reach = RunState(), _Series(), None
    for event in everything:
        scene.feed(event)
        at = scene.now - zero
        if event["event"] in ("sample", "model"):
            _append_change(series.components, at, scene.components())
            reach = event.get("reach") or reach
            if reach:
                _append_change(series.reached, at, _reachable(scene, as_reach(reach)))
        if event["event"] == "sample":
            for name, view in event.get("nodes", {}).items():
                height = (view.get("facts") or {}).get("height")
                if isinstance(height, int | float):
                    series.heights.setdefault(name, []).append((at, float(height)))
        if event["event"] in ("sample", "heal"):
            series.end_s = max(series.end_s, at)
    series.components, series.reached = _from_start(series.components), _from_start(series.reached)
    series.heights = {name: _from_start(curve) for name, curve in series.heights.items()}
    return series


def _reachable(scene: RunState, reach: Reach) -> Sequence[frozenset[str]]:
    """Return the components of the reachability graph, without helpers."""
    if scene.participants.declared:
        return Voting(scene.participants, scene.running(), reach).components()
    return reach_components(reach, tuple(scene.running()))


def _append_change(curve: _Curve, at: float, parts: Sequence[object] | None) -> None:
    """Append the number of components if it has changed."""
    if parts is not None and (not curve or curve[-1][1] != len(parts)):
        curve.append((at, len(parts)))


def _from_start(curve: _Curve) -> _Curve:
    """Clip a curve to the chart, carrying its last earlier value to the left edge."""
    before = [value for at, value in curve if at < -BEFORE_S]
    shown = [(at, value) for at, value in curve if at >= -BEFORE_S]
    return [(-BEFORE_S, before[-1]), *shown] if before else shown


def _heading(sheet: Canvas, verdict: Mapping[str, Any]) -> None:
    word = str(verdict.get("verdict", ""))
    sheet.text(16, 26, truncate(_name(verdict), 60), "name")
    sheet.text(WIDTH - RIGHT, 26, word.upper(), f"name {_tone(word)}", "end")
    reason = next(iter(verdict.get("reasons") or ()), "")
    sheet.text(16, 44, truncate(str(reason), 130), "soft small")
    sheet.y = 60


def _tone(word: str) -> str:
    return word if word in ("held", "violated", "inconclusive", "unknown") else "soft"


def _faults(sheet: Canvas, faults: Sequence[Mapping[str, Any]]) -> None:
    """Draw one lane per fault: pale while commanded, solid from verified effect to verified heal."""
    for fault in faults[:MAX_FAULTS]:
        sheet.label(fault_label(fault), sheet.y + 14)
        for span in fault.get("intervals") or ():
            start = span.get("started_s")
            if start is None:
                continue
            end = _first(span.get("ended_s"), sheet.end_s)
            sheet.bar(
                start,
                end,
                sheet.y + 4,
                13,
                "fault",
                f"{fault['name']}: applied from {format_duration(start)} to {format_duration(end)}",
            )
            if span.get("effective_s") is not None:
                healed = _first(span.get("healed_s"), end if fault.get("permanent") else None)
                until = _first(healed, end)
                sheet.bar(span["effective_s"], until, sheet.y + 7, 7, "force", "verified active")
        if fault.get("effective") is not True or fault.get("healed") is False:
            word = "not healed" if fault.get("healed") is False else "not verified"
            last = _first((fault.get("intervals") or [{}])[-1].get("ended_s"), sheet.end_s)
            sheet.annotate(last, sheet.y + 14, word, "violated small")
        sheet.y += LANE
    if len(faults) > MAX_FAULTS:
        sheet.text(LEFT, sheet.y + 12, f"… and {len(faults) - MAX_FAULTS} more faults", "soft small")
        sheet.y += LANE
    sheet.y += GAP if faults else 0


def _first(*values: float | None) -> float:
    """Return the first value that is not None, or 0."""
    return next((v for v in values if v is not None), 0.0)


Drawer = Callable[[Canvas, float], str]


def _plot(sheet: Canvas, name: str, draw: Drawer | None) -> None:
    """Draw a labelled plot, unless it has no data."""
    if draw is None:
        return
    bottom = sheet.y + PLOT
    sheet.parts.append(
        f'<line x1="{LEFT}" x2="{WIDTH - RIGHT}" y1="{bottom:.1f}" y2="{bottom:.1f}" class="line"/>'
    )
    sheet.label(name, sheet.y + PLOT / 2 + 4)
    sheet.parts.append(draw(sheet, sheet.y))
    sheet.y = bottom + GAP


def _components_drawer(curve: _Curve, end_s: float) -> Drawer | None:
    if not curve:
        return None
    maximum = max(n for _, n in curve)
    steps = [*curve, (end_s, curve[-1][1])]

    def draw(sheet: Canvas, top: float) -> str:
        def y(value: float) -> float:
            return top + 10 + (PLOT - 18) * (1 - (value - 1) / max(maximum - 1, 1))

        points, level = [], steps[0][1]
        for at, value in steps:
            points += [(sheet.x(at), y(level)), (sheet.x(at), y(value))]
            level = value
        sheet.text(LEFT - 10, y(1) + 4, "1", "soft small", "end")
        if maximum > 1:
            sheet.text(LEFT - 10, y(maximum) + 4, f"{maximum:g}", "soft small", "end")
        return f'<polyline class="curve" points="{_points(points)}"/>'

    return draw


def _heights_drawer(series: _Series) -> Drawer | None:
    curves = {n: c for n, c in series.heights.items() if c}
    if not curves:
        return None
    low = min(v for c in curves.values() for _, v in c)
    high = max(v for c in curves.values() for _, v in c)

    def draw(sheet: Canvas, top: float) -> str:
        def y(value: float) -> float:
            return top + 4 + (PLOT - 8) * (1 - (value - low) / max(high - low, 1e-9))

        sheet.text(LEFT - 10, y(low) + 3, f"{low:g}", "soft small", "end")
        sheet.text(LEFT - 10, y(high) + 9, f"{high:g}", "soft small", "end")
        if len(curves) <= MAX_CURVES:
            return "".join(
                f'<polyline class="curve" opacity=".7" points="{_points(_step_line(c, sheet.x, y))}">'
                f"<title>{escape_svg(name)}</title></polyline>"
                for name, c in curves.items()
            )
        upper, lower = _envelope(curves)
        outline = [*_step_line(upper, sheet.x, y), *reversed(_step_line(lower, sheet.x, y))]
        return f'<polygon class="band" points="{_points(outline)}"/>'

    return draw


def _step_line(
    curve: Sequence[tuple[float, float]], x: Callable[[float], float], y: Callable[[float], float]
) -> list[tuple[float, float]]:
    """Convert a curve to the points of a step line."""
    points: list[tuple[float, float]] = []
    for at, value in curve:
        if points:
            points.append((x(at), points[-1][1]))
        points.append((x(at), y(value)))
    return points


def _envelope(
    curves: Mapping[str, Sequence[tuple[float, float]]],
) -> tuple[list[tuple[float, float]], list[tuple[float, float]]]:
    """Return the pointwise maximum and minimum of all curves."""
    changes = sorted((at, name, value) for name, c in curves.items() for at, value in c)
    known: dict[str, float] = {}
    upper: list[tuple[float, float]] = []
    lower: list[tuple[float, float]] = []
    for i, (at, name, value) in enumerate(changes):
        known[name] = value
        if i + 1 == len(changes) or changes[i + 1][0] != at:
            upper.append((at, max(known.values())))
            lower.append((at, min(known.values())))
    return upper, lower


def _points(points: Iterable[tuple[float, float]]) -> str:
    """Format an SVG ``points`` attribute, dropping consecutive duplicates."""
    result: list[str] = []
    for x, y in points:
        word = f"{x:.1f},{y:.1f}"
        if not result or result[-1] != word:
            result.append(word)
    return " ".join(result)


def _expectations(
    sheet: Canvas, rows: Sequence[Mapping[str, Any]], faults: Sequence[Mapping[str, Any]]
) -> None:
    """Draw one lane per expectation: its window, coloured by verdict, and a marker at recovery."""
    for row in rows[:MAX_EXPECTATIONS]:
        tone = _tone(str(row.get("verdict")))
        start, end = window(row, faults, sheet.start_s, sheet.end_s)
        sheet.label(str(row["name"]), sheet.y + 14)
        sheet.bar(
            start,
            end,
            sheet.y + 5,
            11,
            f"window {tone}",
            f"{row['name']}: {row.get('verdict')}: {row.get('reason')}",
        )
        recovery, words, at = row.get("recovery_s"), str(row.get("verdict")), start
        if recovery is not None and row.get("phase") == "after":
            words, at = f"recovered after {format_duration(recovery)}", start + recovery
            sheet.bar(at, at, sheet.y + 3, 15, tone)
        sheet.annotate(at, sheet.y + 14, words, "small")
        sheet.y += LANE
    if len(rows) > MAX_EXPECTATIONS:
        sheet.text(
            LEFT, sheet.y + 12, f"… and {len(rows) - MAX_EXPECTATIONS} more expectations", "soft small"
        )
        sheet.y += LANE


def window(
    row: Mapping[str, Any], faults: Sequence[Mapping[str, Any]], start_s: float, end_s: float
) -> tuple[float, float]:
    """Return an expectation's window in timeline seconds, from its phase and its fault's intervals."""
    if bounds := row.get("window_s"):
        return bounds[0], min(bounds[1], end_s)
    phase, of = row.get("phase"), row.get("of") or ""
    if phase == "before":
        return start_s, 0.0
    if phase == "always":
        return 0.0, end_s
    relevant = [f for f in faults if of in ("", "faults", f["name"], str(f["name"]).split(".")[0])]
    spans = [s for f in relevant for s in f.get("intervals") or ()]
    ends = [s["ended_s"] for s in spans if s.get("ended_s") is not None]
    if phase == "after":
        opens = max(ends, default=0.0)
        return opens, min(opens + _first(row.get("within_s"), 3.0), end_s)
    starts = [_first(s.get("effective_s"), s.get("started_s")) for s in spans]
    return min(starts, default=0.0) + _first(row.get("within_s")), max(ends, default=end_s)

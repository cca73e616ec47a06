"""SVG rendering of a plan, with lanes for faults, expectation windows and components."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from html import escape

from runner.plan import descriptions
from runner.plan.changes import phases
from runner.plan.model import Plan, PlannedOccurrence
from runner.plan.render.estimate import estimate
from runner.plan.windows import PlannedWindow, occurrence_windows

Columns = Callable[[float], float]
"""A function from a time in seconds to an x coordinate."""

WIDTH, LABEL, LANE, BAR = 960, 170, 26, 16
COLOURS = {
    "cut": "#c2410c",
    "down": "#b91c1c",
    "paused": "#a16207",
    "clock": "#6d28d9",
    "shaped": "#0369a1",
    "starved": "#4d7c0f",
    "dns": "#be185d",
    "reset": "#9a3412",
    "restarted": "#0f766e",
    "started": "#15803d",
}
OTHER = "#475569"
SOFT = ' class="soft"'
STYLE = (
    "text{font:12px system-ui,sans-serif;fill:#1e293b}.soft{fill:#64748b}.line{stroke:#cbd5e1}"
    ".window{fill:none;stroke:#2563eb;stroke-width:1.5}.whole{fill:#bfdbfe}.part{fill:#fed7aa}.none{fill:#fecaca}"
)


def svg(plan: Plan) -> str:
    """Render the plan as a self-contained SVG document with all text escaped."""
    estimated = estimate(plan)
    plan = estimated.plan
    note = "; ~ marks estimated times" if estimated.steps else ""
    expectations = _expectation_windows(plan)
    horizon = _horizon(plan, expectations)
    steps = [
        step.name
        for step in plan.scenario.timeline
        if any(occurrence.step == step.name for occurrence in plan.occurrences)
    ]
    lanes = len(steps) + len(expectations) + 1  # the last lane shows the network components
    height = 64 + lanes * LANE + 12  # in pixels: header, lanes and bottom margin

    def x_of(at_s: float) -> float:
        """Convert a time to an x coordinate between the lane labels and the right margin."""
        return round(LABEL + min(at_s, horizon) / horizon * (WIDTH - LABEL - 16), 1)

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" '
        f'width="{WIDTH}" height="{height}" role="img" '
        f'aria-label="Plan of {escape(plan.scenario.name)}">',
        f"<style>{STYLE}</style>",
        f'<rect width="{WIDTH}" height="{height}" fill="#ffffff"/>',
        f'<text x="12" y="22" font-weight="600">{escape(plan.scenario.name)}</text>',
        f'<text class="soft" x="{LABEL}" y="22">{len(plan.nodes)} nodes, seed {plan.seed}{note}</text>',
        *_grid(horizon, height, x_of),
    ]
    y = 56  # the top of the next lane
    for name in steps:
        parts.append(_label(f"~{name}" if name in estimated.steps else name, y))
        for occurrence in plan.occurrences:
            if occurrence.step == name:
                parts += _bars(occurrence, y, horizon, x_of)
        y += LANE
    for name, windows in expectations:
        parts.append(_label(name, y, soft=True))
        parts += [_window_bracket(window, y, horizon, x_of) for window in windows]
        y += LANE
    parts.append(_label("network components", y, soft=True))
    parts += _component_lane(plan, y, horizon, x_of)
    return "\n".join([*parts, "</svg>"]) + "\n"


def _expectation_windows(plan: Plan) -> list[tuple[str, list[PlannedWindow]]]:
    """Return the name and the non-empty windows of each ``during`` or ``after`` expectation that has any."""
    named_windows = []
    for expectation in plan.scenario.expect:
        if expectation.phase not in ("during", "after"):
            continue
        windows = [window for window in occurrence_windows(plan, expectation) if not window.empty]
        if windows:
            named_windows.append((expectation.name, windows))
    return named_windows


def _horizon(plan: Plan, expectations: list[tuple[str, list[PlannedWindow]]]) -> float:
    """Return the time at the right edge: just after the last start or end of a fault, or end of a window."""
    times_s: list[float | None] = []
    for occurrence in plan.occurrences:
        times_s += [occurrence.start_s, occurrence.end_s]
    for _, windows in expectations:
        times_s += [window.closes_s for window in windows]
    known_times_s = [time_s for time_s in times_s if time_s is not None]
    return max([1.0, *known_times_s]) * 1.03  # at least one second, with a margin of 3%


def _window_bracket(window: PlannedWindow, y: int, horizon: float, x_of: Columns) -> str:
    """Draw an expectation's window as a horizontal line with a vertical tick at each end.

    ``y`` is the top of the lane, ``horizon`` the time at the right edge, and ``x_of`` converts a time to x.
    """
    left, right = x_of(window.opens_s), x_of(horizon if window.closes_s is None else window.closes_s)
    middle = y + BAR / 2
    bracket = f"M{left} {y + 3}v{BAR - 6}M{left} {middle}H{right}M{right} {y + 3}v{BAR - 6}"
    return f'<path class="window" d="{bracket}"/>'


def _grid(horizon: float, height: int, x_of: Columns) -> Iterator[str]:
    """Yield the grid lines and their time labels, at round intervals at least 70 pixels apart.

    ``horizon`` is the time at the right edge, and ``x_of`` converts a time to an x coordinate.
    """
    interval_s = next(
        candidate
        for candidate in descriptions.tick_intervals()
        if candidate / horizon * (WIDTH - LABEL) >= 70
    )
    count = 0
    while count * interval_s <= horizon:
        x = x_of(count * interval_s)
        yield f'<line class="line" x1="{x}" x2="{x}" y1="46" y2="{height - 10}"/>'
        yield (
            f'<text class="soft" x="{x}" y="41" '
            f'text-anchor="middle">{descriptions.format_time(count * interval_s)}</text>'
        )
        count += 1


def _label(name: str, y: int, *, soft: bool = False) -> str:
    shown = name if len(name) <= 24 else name[:23] + "…"
    return f'<text{SOFT if soft else ""} x="12" y="{y + 12}">{escape(shown)}</text>'


def _bars(occurrence: PlannedOccurrence, y: int, horizon: float, x_of: Columns) -> Iterator[str]:
    """Yield the SVG shapes of one fault occurrence: a bar for each period (span) in which it is active.

    A momentary fault gets a triangle instead. A bar is paler if the fault is active on only some of its nodes
    or links (``units``).

    ``y`` is the top of the lane, ``horizon`` the time at the right edge, and ``x_of`` converts a time to an x
    coordinate.
    """
    colour = next(
        (claim_colour for claim, claim_colour in COLOURS.items() if claim in occurrence.fault.claims()), OTHER
    )
    # A span whose ``units`` is None covers all of them. If every span does, the count is not used.
    has_partial_span = any(span.units is not None for span in occurrence.spans)
    unit_count = len(occurrence.fault.units(occurrence.chosen)) if has_partial_span else 1
    title = escape(
        f"{descriptions.describe_fault(occurrence.fault)}; {descriptions.describe_duration(occurrence)}"
    )
    yield f"<g><title>{title}</title>"
    for span in occurrence.spans:
        left = x_of(span.start_s)
        if occurrence.fault.momentary:
            yield f'<path fill="{colour}" d="M{left} {y + BAR}l-5 -{BAR}h10z"/>'
            continue
        right = x_of(horizon if span.end_s is None else span.end_s)
        opacity = 1.0 if span.units is None else max(0.15, len(span.units) / max(unit_count, 1))
        width = max(1.5, round(right - left, 1))
        box = f'x="{left}" y="{y}" width="{width}" height="{BAR}" rx="2"'
        yield f'<rect {box} fill="{colour}" opacity="{opacity:.2g}"/>'
    yield "</g>"


def _component_lane(plan: Plan, y: int, horizon: float, x_of: Columns) -> Iterator[str]:
    """Yield a box for each phase, coloured by whether the network is whole, split or without a quorum.

    ``y`` is the top of the lane, ``horizon`` the time at the right edge, and ``x_of`` converts a time to x.
    """
    for phase in phases(plan):
        left, right = x_of(phase.start_s), x_of(horizon if phase.end_s is None else phase.end_s)
        css_class = "none"
        if phase.quorate:
            css_class = "whole" if len(phase.components) == 1 else "part"
        sizes = escape(descriptions.format_sizes(phase.components, plan.participants.count))
        quorum = "a quorum" if phase.quorate else "no quorum"
        yield (
            f'<g><title>{sizes}; {quorum}</title><rect class="{css_class}" x="{left}" y="{y}" '
            f'width="{max(0.5, round(right - left - 0.5, 1))}" height="{BAR}"/>'
        )
        # Label the box only if the text fits, at about 7 pixels per character.
        if right - left > 7 * len(sizes) + 4:
            yield f'<text x="{round((left + right) / 2, 1)}" y="{y + 12}" text-anchor="middle">{sizes}</text>'
        yield "</g>"

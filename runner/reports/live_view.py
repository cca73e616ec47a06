"""The live terminal view: phase, timeline, nodes, components, pending expectations and recent events.

``frame`` is a pure function of the run's state; ``LiveView`` redraws it with rich at ``REFRESH_HZ``. Events
only update state, so a busy journal costs little.

The view also accepts ``standing`` events, which are never journalled and carry the current status of each
expectation (see ``expectation_status``).
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Mapping, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Any, TextIO

from runner.reports.formatting import Paint, clean, count, format_duration, truncate, wrap
from runner.reports.progress import ProgressLine, ProgressReporter
from runner.reports.run_state import RunState

if TYPE_CHECKING:
    from rich.console import Console
    from rich.live import Live

Event = Mapping[str, Any]
REFRESH_HZ = 2.0
_INDENT = " " * 13
MAX_LINES = 60
MAX_LANES = 5
MAX_PENDING = 4


def frame(
    scene: RunState,
    recent_lines: Sequence[ProgressLine],
    *,
    now: float,
    width: int,
    height: int,
    paint: Paint,
) -> list[str]:
    """Render the live view: the run's status, then as many of the latest progress lines as fit.

    The result has at most ``height`` lines of ``width`` visible columns. ``now`` is on the run clock.
    """
    status_lines = [
        _title(scene, now, width, paint),
        *_timeline(scene, now, width, paint),
        *_nodes(scene, width, paint),
    ]
    status_lines += _pending_expectations(scene, width, paint)
    max_lines = max(height - len(status_lines) - 1, 0)
    event_lines = [
        paint(f" {part}", *_tone(line))
        for line in list(recent_lines)[-max_lines:]
        for part in wrap(line.show(Paint()), width - 2, hanging=_INDENT[1:], splits_words=True)
    ]
    event_lines = event_lines[-max_lines:] if max_lines else []
    separator = [""] if event_lines and len(status_lines) < height else []
    return [*status_lines[:height], *separator, *event_lines]


def _tone(line: ProgressLine) -> tuple[str, ...]:
    """Return the colour styles for a progress line's tone."""
    return {"good": ("green",), "bad": ("red",), "warn": ("yellow",)}.get(line.tone, ())


def _title(scene: RunState, now: float, width: int, paint: Paint) -> str:
    """Render the title line: scenario and phase on the left, seed and elapsed time on the right."""
    name = clean(scene.run.get("scenario", {}).get("name", ""))
    timeline_s = scene.timeline(now)
    clock = f"{now:.0f} s" if timeline_s is None else f"{timeline_s:+.1f} s"
    # Add the timeline's length: from the steady state (``zero``) until the last window closes.
    if timeline_s is not None and scene.zero is not None and scene.until is not None and scene.until > now:
        clock += f" of {scene.until - scene.zero:.0f} s"
    right = f"seed {scene.run.get('seed', '–')}  {clock}"
    left = truncate(f"{name}: {scene.phase()}", width - len(right) - 2)
    return paint(f"{left:<{width - len(right)}}", "bold") + paint(right, "cyan")


def _timeline(scene: RunState, now: float, width: int, paint: Paint) -> list[str]:
    """Render one lane per scheduled fault, marking the current time; none before the steady state."""
    steps = [event for event in scene.steps.values() if event.get("start") is not None]
    if scene.zero is None or not steps:
        return []
    zero = scene.zero  # the start of the timeline, on the run's clock
    until = _axis_end(scene, steps, now)
    # A lane is labelled with the name of its fault occurrence (``trial``). The margins take 4 columns.
    label_width = min(max(len(str(event["trial"])) for event in steps), width // 2)
    columns = width - label_width - 4
    columns_per_s = columns / max(until - zero, 1e-9)
    now_column = min(int((now - zero) * columns_per_s), columns - 1)
    shown = _shown_steps(steps, now)
    lines = []
    for step in shown:
        start = int((step["start"] - zero) * columns_per_s)
        end = columns if step.get("end") is None else int((step["end"] - zero) * columns_per_s)
        lane = _lane(columns, start, end, now_column)
        is_active = step["start"] <= now and (step.get("end") is None or now < step["end"])
        style = ("yellow",) if is_active else ("dim",)
        lines.append(f" {truncate(clean(step['trial']), label_width):<{label_width}}  {paint(lane, *style)}")
    if len(steps) > len(shown):
        lines.append(paint(f" … and {count(len(steps) - len(shown), 'more fault')}", "dim"))
    return lines


def _axis_end(scene: RunState, steps: Sequence[Event], now: float) -> float:
    """Return the time at which the timeline's axis ends.

    The axis covers the present and all faults with a second to spare, and the last window (``scene.until``).
    A fault without an end is given 5 s.
    """
    ends: list[float] = [step["end"] if step.get("end") is not None else step["start"] + 5 for step in steps]
    return max(max([now, *ends]) + 1, scene.until or 0.0)


def _shown_steps(steps: Sequence[Event], now: float) -> list[Event]:
    """Return up to ``MAX_LANES`` faults in order of their start. Those that have ended are dropped first."""

    def has_ended(step: Event) -> bool:
        return step.get("end") is not None and step["end"] < now

    by_priority = sorted(steps, key=lambda step: (has_ended(step), step["start"]))
    return sorted(by_priority[:MAX_LANES], key=lambda step: step["start"])


def _lane(columns: int, start: int, end: int, now_column: int) -> str:
    """Draw a fault's bar from the column ``start`` to ``end``, at least one wide, and mark the present."""
    cells = ["━" if start <= i < max(end, start + 1) else "·" for i in range(columns)]
    if 0 <= now_column < columns:
        cells[now_column] = "▼" if start <= now_column < end else "│"
    return "".join(cells)


def _nodes(scene: RunState, width: int, paint: Paint) -> list[str]:
    """Render node counts by state, the unhealthy nodes, the components and the height range."""
    lines = [_node_states(scene, width, paint)]
    components = scene.components()
    if components is not None:
        sizes = " + ".join(str(scene.participants.count(component)) for component in components[:8])
        sizes += " + …" if len(components) > 8 else ""
        sizes += " participants" if scene.participants.declared else ""
        detail = f" ({sizes})" if len(components) > 1 else ""
        lines.append(f" components  {len(components)}{detail}")
    heights = [
        facts["height"] for facts in scene.facts.values() if isinstance(facts.get("height"), int | float)
    ]
    if heights:
        lines.append(f" height      {min(heights):.15g} to {max(heights):.15g}")
    # Coloured lines are not truncated, because that could cut an escape sequence.
    return [line if paint.on else truncate(line, width) for line in lines]


def _node_states(scene: RunState, width: int, paint: Paint) -> str:
    """Render the number of running nodes, then as many groups of unhealthy nodes as fit in the line."""
    status = {node: scene.status(node) for node in scene.names}
    groups = [
        ("paused", [node for node in scene.names if status[node] == "paused"], "yellow"),
        ("down", [node for node in scene.names if status[node] == "down"], "yellow"),
        ("skewed", [node for node in scene.names if scene.skewed(node)], "yellow"),
        (
            "not responding",
            [node for node in scene.names if status[node] == "running" and scene.answers.get(node) is False],
            "red",
        ),
    ]
    running = len(scene.running())
    parts = [paint(f"{running} running", "green")]
    # Reserve 22 columns for the line's label and running count.
    free_width = width - 22
    for label, nodes, tone in groups:
        if nodes and free_width >= len(f"{len(nodes)} {label}"):
            text = f"{len(nodes)} {label} ({scene.format_nodes(nodes, 3)})"
            text = text if len(text) <= free_width else f"{len(nodes)} {label}"
            free_width -= len(text) + 3
            parts.append(paint(text, tone))
    return " nodes       " + "   ".join(parts)


def _pending_expectations(scene: RunState, width: int, paint: Paint) -> list[str]:
    """Render the reasons why open expectations do not hold yet."""
    # A ``settled`` expectation can no longer change.
    unmet = [
        entry
        for entry in scene.expectation_statuses
        if not entry.get("settled") and entry.get("answer") != "held"
    ]
    settled = [entry for entry in scene.expectation_statuses if entry.get("settled")]
    lines = []
    for row in unmet[:MAX_PENDING]:
        time_left = (
            ""
            if row.get("closes") is None
            else f" ({format_duration(max(row['closes'] - scene.now, 0))} left)"
        )
        text = f" waiting     {clean(row['name'])}: {clean(row.get('reason', ''))}"
        lines += [
            paint(part, "yellow")
            for part in wrap(text + time_left, width, hanging=_INDENT, splits_words=True)
        ]
    if len(unmet) > MAX_PENDING:
        lines.append(paint(f"             … and {len(unmet) - MAX_PENDING} more", "dim"))
    if settled:
        answers = [str(entry["answer"]) for entry in settled]
        tallies = [
            f"{answers.count(answer)} {word}"
            for answer, word in (("held", "met"), ("violated", "at risk"), ("unknown", "unknown"))
            if answer in answers
        ]
        lines.append(f" results     {', '.join(tallies)} so far")
    return lines


class LiveView:
    """Context manager that shows the live view and erases it on exit. ``feed`` is thread-safe."""

    def __init__(self, stream: TextIO, *, color: bool = True) -> None:
        self._stream, self._color = stream, color
        self._progress_reporter = ProgressReporter()
        self._recent_lines: deque[ProgressLine] = deque(maxlen=MAX_LINES)
        self._lock = threading.Lock()
        self._fed_at = time.monotonic()
        self._live: Live
        self._console: Console

    def __enter__(self) -> LiveView:
        import os

        from rich.console import Console
        from rich.live import Live

        plain = not self._color or bool(os.environ.get("NO_COLOR"))
        self._console = Console(file=self._stream, no_color=plain, highlight=False)
        self._paint = Paint(not plain)
        self._live = Live(
            get_renderable=self._draw,
            console=self._console,
            refresh_per_second=REFRESH_HZ,
            transient=True,
            redirect_stdout=False,
            redirect_stderr=False,
        )
        self._live.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._live.stop()

    def feed(self, event: Event) -> None:
        """Process one event; it appears at the next refresh."""
        with self._lock:
            self._recent_lines.extend(self._progress_reporter.feed(event))
            self._fed_at = time.monotonic()

    def _draw(self) -> Any:
        """Render the current frame for rich, advancing the run's clock by the time since the last event."""
        from rich.text import Text

        size = self._console.size
        with self._lock:
            now = self._progress_reporter.run_state.now + (time.monotonic() - self._fed_at)
            lines = frame(
                self._progress_reporter.run_state,
                self._recent_lines,
                now=now,
                width=min(size.width - 1, 120),
                height=min(size.height - 2, 24),
                paint=self._paint,
            )
        return Text.from_ansi("\n".join(lines), no_wrap=True)

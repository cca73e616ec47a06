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

from runner.reports.formatting import Paint, clean, count, format_duration, truncate
from runner.reports.progress import ProgressLine, ProgressReporter
from runner.reports.run_state import RunState

if TYPE_CHECKING:
    from rich.console import Console
    from rich.live import Live

Event = Mapping[str, Any]
REFRESH_HZ = 2.0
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
    """Render at most ``height`` lines of ``width`` visible columns. ``now`` is on the run clock."""
    top = [
        _title(scene, now, width, paint),
        *_timeline(scene, now, width, paint),
        *_nodes(scene, width, paint),
    ]
    top += _pending_expectations(scene, width, paint)
    max_lines = max(height - len(top) - 1, 0)
    last = (
        [
            paint(" " + truncate(line.show(Paint()), width - 2), *_tone(line))
            for line in list(recent_lines)[-max_lines:]
        ]
        if max_lines
        else []
    )
    return [*top[:height], *([""] if last and len(top) < height else []), *last]


def _tone(line: ProgressLine) -> tuple[str, ...]:
    return {"good": ("green",), "bad": ("red",), "warn": ("yellow",)}.get(line.tone, ())


def _title(scene: RunState, now: float, width: int, paint: Paint) -> str:
    name = clean(scene.run.get("scenario", {}).get("name", ""))
    at = scene.timeline(now)
    clock = f"{now:.0f} s" if at is None else f"{at:+.1f} s"
    if at is not None and scene.zero is not None and scene.until is not None and scene.until > now:
        clock += f" of {scene.until - scene.zero:.0f} s"
    right = f"seed {scene.run.get('seed', '–')}  {clock}"
    left = truncate(f"{name}: {scene.phase()}", width - len(right) - 2)
    return paint(f"{left:<{width - len(right)}}", "bold") + paint(right, "cyan")


def _timeline(scene: RunState, now: float, width: int, paint: Paint) -> list[str]:
    """Render one lane per scheduled fault, marking the current time; none before the steady state."""
    steps = [s for s in scene.steps.values() if s.get("start") is not None]
    if scene.zero is None or not steps:
        return []
    zero = scene.zero
    last = max([now, *(s["end"] if s.get("end") is not None else s["start"] + 5 for s in steps)])
    until = max(last + 1, scene.until or 0.0)
    wide = min(max(len(str(s["trial"])) for s in steps), 16)
    columns = width - wide - 4
    scale = columns / max(until - zero, 1e-9)
    marker = min(int((now - zero) * scale), columns - 1)
    shown = sorted(steps, key=lambda s: (s.get("end") is not None and s["end"] < now, s["start"]))[:MAX_LANES]
    lines = []
    for step in sorted(shown, key=lambda s: s["start"]):
        start = int((step["start"] - zero) * scale)
        end = columns if step.get("end") is None else int((step["end"] - zero) * scale)
        cells = ["━" if start <= i < max(end, start + 1) else "·" for i in range(columns)]
        if 0 <= marker < columns:
            cells[marker] = "▼" if start <= marker < end else "│"
        style = (
            ("yellow",)
            if step["start"] <= now and (step.get("end") is None or now < step["end"])
            else ("dim",)
        )
        lines.append(f" {truncate(clean(step['trial']), wide):<{wide}}  {paint(''.join(cells), *style)}")
    if len(steps) > len(shown):
        lines.append(paint(f" … and {count(len(steps) - len(shown), 'more fault')}", "dim"))
    return lines


def _nodes(scene: RunState, width: int, paint: Paint) -> list[str]:
    """Render node counts by state, the unhealthy nodes, the components and the height range."""
    status = {n: scene.status(n) for n in scene.names}
    groups = [
        ("paused", [n for n in scene.names if status[n] == "paused"], "yellow"),
        ("down", [n for n in scene.names if status[n] == "down"], "yellow"),
        ("skewed", [n for n in scene.names if scene.skewed(n)], "yellow"),
        (
            "not responding",
            [n for n in scene.names if status[n] == "running" and scene.answers.get(n) is False],
            "red",
        ),
    ]
    running = len(scene.running())
    parts = [paint(f"{running} running", "green")]
    free_width = width - 22
    for word, of, tone in groups:
        if of and free_width > 12:
            text = truncate(f"{len(of)} {word} ({scene.format_nodes(of, 3)})", free_width)
            free_width -= len(text) + 3
            parts.append(paint(text, tone))
    lines = [" nodes       " + "   ".join(parts)]
    parts_found = scene.components()
    if parts_found is not None:
        sizes = " + ".join(str(scene.participants.count(p)) for p in parts_found[:8])
        sizes += (" + …" if len(parts_found) > 8 else "") + (" participants" * scene.participants.declared)
        lines.append(
            f" components  {len(parts_found)} ({sizes})"
            if len(parts_found) > 1
            else f" components  {len(parts_found)}"
        )
    heights = [f["height"] for f in scene.facts.values() if isinstance(f.get("height"), int | float)]
    if heights:
        lines.append(f" height      {min(heights):g} to {max(heights):g}")
    return [line if paint.on else truncate(line, width) for line in lines]


def _pending_expectations(scene: RunState, width: int, paint: Paint) -> list[str]:
    """Render the reasons why open expectations do not hold yet."""
    open_ = [r for r in scene.standing if not r.get("settled") and r.get("answer") != "held"]
    settled = [r for r in scene.standing if r.get("settled")]
    lines = []
    for row in open_[:MAX_PENDING]:
        left = (
            ""
            if row.get("closes") is None
            else f" ({format_duration(max(row['closes'] - scene.now, 0))} left)"
        )
        text = f" waiting     {clean(row['name'])}: {clean(row.get('reason', ''))}"
        lines.append(paint(truncate(text, width - len(left)) + left, "yellow"))
    if len(open_) > MAX_PENDING:
        lines.append(paint(f"             … and {len(open_) - MAX_PENDING} more", "dim"))
    if settled:
        answers = [str(r["answer"]) for r in settled]
        words = [f"{answers.count(a)} {a}" for a in ("held", "violated", "unknown") if a in answers]
        lines.append(f" results     {', '.join(words)} so far")
    return lines


class LiveView:
    """Context manager that shows the live view and erases it on exit. ``feed`` is thread-safe."""

    def __init__(self, stream: TextIO, *, color: bool = True) -> None:
        self._stream, self._color = stream, color
        self._narrator = ProgressReporter()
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
            self._recent_lines.extend(self._narrator.feed(event))
            self._fed_at = time.monotonic()

    def _draw(self) -> Any:
        from rich.text import Text

        size = self._console.size
        with self._lock:
            now = self._narrator.scene.now + (time.monotonic() - self._fed_at)
            lines = frame(
                self._narrator.scene,
                self._recent_lines,
                now=now,
                width=min(size.width - 1, 120),
                height=min(size.height - 2, 24),
                paint=self._paint,
            )
        return Text.from_ansi("\n".join(lines), no_wrap=True)

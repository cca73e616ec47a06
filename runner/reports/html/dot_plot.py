"""Dot plots of recovery times. Equal times share a dot, which grows with their count."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from runner.reports.formatting import format_names, format_sampled
from runner.reports.html.timeline import Scale

MAX_NAMES = 12
Times = Mapping[tuple[float, str], Sequence[str]]
"""(Seconds, dot style) → names of the nodes or trials."""


def dot_plots(found: Mapping[str, Times]) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
    """Return a row of dots for each name, and the ticks of their shared axis.

    ``found`` maps each row's name to its recovery times: (seconds, dot style) → nodes or trials.
    """
    longest = max((seconds for times in found.values() for seconds, _ in times), default=0.0)
    # The axis ends 5% after the longest time, and spans at least a second.
    scale = Scale(0.0, max(1.0, 1.05 * longest))
    rows = [
        {
            "name": name,
            "dots": [_dot(scale, seconds, style, times[seconds, style]) for seconds, style in sorted(times)],
        }
        for name, times in found.items()
        if times
    ]
    return rows, scale.ticks()


def _dot(scale: Scale, seconds: float, kind: str, names: Sequence[str]) -> dict[str, Any]:
    """Return a dot's position, tooltip and size, which grows with the root of the number of names."""
    min_size, max_size = 7, 24.0
    size = round(min(max_size, min_size + 2.5 * (len(names) - 1) ** 0.5), 1)
    time = f"over {seconds:g} s" if kind == "late" else format_sampled(seconds, 0.1)
    title = f"{time}: {format_names(names, MAX_NAMES)}"
    return {"left": scale.left(seconds), "size": size, "kind": kind, "title": title}

"""An SVG canvas with a time axis, bars and text, in a light and a dark theme.

``run_chart`` supplies the content. The output has no scripts or external resources; all text is escaped here.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from html import escape

from runner.reports.formatting import clean

WIDTH = 880
LEFT, RIGHT = 150, 18

# Colours use plain CSS rules: viewers other than browsers support neither variables nor media queries.
_LIGHT = {
    "ink": "#1c2733", "soft": "#66758a", "line": "#d5dde6", "fault": "#f0c88a", "force": "#c9760a",
    "held": "#2e8b57", "violated": "#c93434", "unknown": "#a07d12", "curve": "#2f6db3", "ground": "#ffffff",
}  # fmt: skip
_DARK = {
    "ink": "#e4eaf1", "soft": "#9aa9bb", "line": "#37424f", "fault": "#6d4e1e", "force": "#f0ab4a",
    "held": "#58c28a", "violated": "#f07070", "unknown": "#dcb84a", "curve": "#74aef0", "ground": "#12181f",
}  # fmt: skip


def _colours(palette: Mapping[str, str]) -> str:
    """Return the CSS rules that colour text and the canvas's classes from a palette of named colours."""
    # These classes are filled with the colour of the same name. ``soft`` is for secondary text, ``force`` for
    # the time in which a fault was verified to be active, and ``ground`` for the background.
    filled = ("soft", "fault", "force", "held", "violated", "unknown", "ground")
    rules = [f"text{{fill:{palette['ink']}}}", *(f".{kind}{{fill:{palette[kind]}}}" for kind in filled)]
    rules += [f".inconclusive{{fill:{palette['unknown']}}}", f".band{{fill:{palette['curve']}}}"]
    rules += [
        f".line{{stroke:{palette['line']}}}",
        f".zero{{stroke:{palette['soft']}}}",
        f".curve{{stroke:{palette['curve']}}}",
    ]
    return "".join(rules)


STYLE = (
    "text{font:12px system-ui,sans-serif}.small{font-size:10.5px}.name{font-size:15px;font-weight:600}"
    ".line,.zero{stroke-width:1}.zero{stroke-dasharray:3 3}.band{opacity:.25}.window{opacity:.28}"
    ".curve{fill:none;stroke-width:1.3;stroke-linejoin:round}"
    f"{_colours(_LIGHT)}@media(prefers-color-scheme:dark){{{_colours(_DARK)}}}"
)


@dataclass
class Canvas:
    """The SVG elements drawn so far, and the mapping from time to x coordinate."""

    start_s: float
    end_s: float
    y: float = 0.0
    parts: list[str] = field(default_factory=list)

    def x(self, at_s: float) -> float:
        """Return the x coordinate of a time, clamped to the plot area."""
        fraction = (at_s - self.start_s) / max(self.end_s - self.start_s, 1e-9)
        return LEFT + min(max(fraction, 0.0), 1.0) * (WIDTH - LEFT - RIGHT)

    def text(
        self, x: float, y: float, words: str, kind: str = "", anchor: str = "start", *, room: int = 0
    ) -> None:
        """Draw the text ``words`` at a point, escaped. ``kind`` gives its CSS classes."""
        class_attribute = f' class="{kind}"' if kind else ""
        self.parts.append(
            f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}"{class_attribute}>'
            f"{fitted(words, room)}</text>"
        )

    def bar(self, start_s: float, end_s: float, y: float, height: float, kind: str, title: str = "") -> None:
        """Draw a bar between two times, at least 1.5 px wide, with ``title`` as its tooltip."""
        left = self.x(start_s)
        width = max(self.x(end_s) - left, 1.5)
        tooltip = f"<title>{escape_svg(title)}</title>" if title else ""
        self.parts.append(
            f'<rect x="{left:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height:g}" rx="2" '
            f'class="{kind}">{tooltip}</rect>'
        )

    def label(self, words: str, y: float) -> None:
        """Draw a lane's label in the left margin."""
        self.text(LEFT - 10, y, clean(words), anchor="end", room=22)

    def annotate(self, at_s: float, y: float, words: str, kind: str) -> None:
        """Draw text to the right of a time, or to its left near the right edge."""
        # Allow 8 px per character.
        is_near_right_edge = self.x(at_s) > WIDTH - RIGHT - 8 * len(words)
        offset_px, anchor = (-6, "end") if is_near_right_edge else (7, "start")
        self.text(self.x(at_s) + offset_px, y, words, kind, anchor)

    def axis(self) -> None:
        """Draw the time axis, and a dashed vertical line at the steady state."""
        self.y += 8
        span = self.end_s - self.start_s
        # Choose the shortest round interval that divides the axis into at most 12 parts, or else an hour.
        round_intervals_s = (1, 2, 5, 10, 20, 30, 60, 120, 300, 600)
        step_s = next((interval_s for interval_s in round_intervals_s if span / interval_s <= 12), 3600)
        tick_s = 0
        while tick_s <= self.end_s:
            x = self.x(tick_s)
            self.parts.append(
                f'<line x1="{x:.1f}" x2="{x:.1f}" y1="{self.y:.1f}" y2="{self.y + 4:.1f}" class="line"/>'
            )
            self.text(x, self.y + 16, f"{tick_s} s", "soft small", "middle")
            tick_s += step_s
        zero = self.x(0)  # the steady state is at time 0
        # Insert the line first, so that it lies behind all else. It starts below the heading.
        self.parts.insert(
            0, f'<line x1="{zero:.1f}" x2="{zero:.1f}" y1="56" y2="{self.y:.1f}" class="zero"/>'
        )
        self.y += 26

    def document(self, label: str) -> str:
        """Return the SVG document, with ``label`` as its ARIA label."""
        body = "\n".join(self.parts)
        return (
            f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {self.y:.0f}" width="{WIDTH}" '
            f'height="{self.y:.0f}" role="img" aria-label="{escape_svg(label)}">\n<style>{STYLE}</style>\n'
            f'<rect width="100%" height="100%" rx="6" class="ground"/>\n{body}\n</svg>\n'
        )


def escape_svg(words: str) -> str:
    """Escape text for SVG content and attributes."""
    return escape(clean(words).encode("utf-8", "replace").decode())


def fitted(words: str, room: int) -> str:
    """Escape a text, in a smaller font if it has more than ``room`` characters; 0 is no limit."""
    if not 0 < room < len(words):
        return escape_svg(words)
    return f'<tspan font-size="{100 * room // len(words)}%">{escape_svg(words)}</tspan>'

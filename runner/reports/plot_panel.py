"""Draws one plot panel: the axes and, per parameter value, trials, estimate and confidence interval.

Censored trials, such as those that never recovered, are an open triangle in a strip at the top. Series differ
in marker shape and dash pattern, so the plot works in greyscale.
"""

from __future__ import annotations

import math
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from runner.reports.effects import are_apart
from runner.reports.formatting import truncate
from runner.reports.plot_axes import Scale, XAxis, y_axis
from runner.reports.svg_canvas import fitted

LEFT, RIGHT, TOP, STRIP = 56.0, 8.0, 18.0, 18.0
"""Margins around the axes, and the height of the strip for censored trials."""
LINE = 10.0
CHAR_WIDTH = 5.4
"""Approximate width of a character."""
INK, SOFT, FAINT = "#000000", "#595959", "#d0d0d0"
# The colour-blind-safe palette of Okabe and Ito (2008), darkest first.
COLOURS = (INK, "#0072B2", "#D55E00", "#009E73", "#56B4E9", "#E69F00")
DASHES = ("", "5 2", "1.5 2", "7 2 1.5 2", "3 3", "9 3")
_SHAPES = (
    '<circle cx="{x:.1f}" cy="{y:.1f}" r="3.2"',
    '<path d="M{x:.1f} {y:.1f}m-3 -3h6v6h-6z"',
    '<path d="M{x:.1f} {y:.1f}m0 -4.2l4.2 4.2l-4.2 4.2l-4.2 -4.2z"',
    '<path d="M{x:.1f} {y:.1f}m-3.8 -2.6h7.6l-3.8 6.4z"',
    '<path d="M{x:.1f} {y:.1f}m-1.2 -3.8h2.4v2.6h2.6v2.4h-2.6v2.6h-2.4v-2.6h-2.6v-2.4h2.6z"',
    '<path d="M{x:.1f} {y:.1f}m-3.8 -1.3h7.6v2.6h-7.6z"',
)
MAX_SERIES = len(_SHAPES)


@dataclass(frozen=True)
class Cell:
    """The data at one x value. None means censored."""

    at: str
    middle: float | None
    low: float | None
    high: float | None
    each: Sequence[float | None] = ()
    has_interval: bool = True
    has_middle: bool = True

    @property
    def drawn(self) -> tuple[float | None, ...]:
        """The values that need room on the y axis."""
        return self.middle, *self.each, *((self.low, self.high) if self.has_interval else ())


@dataclass(frozen=True)
class Panel:
    """Series of cells, each with its style index. ``title`` identifies the panel within its row."""

    title: str
    series: Sequence[tuple[int, Sequence[Cell]]]

    @property
    def cells(self) -> list[Cell]:
        """The data points of all series in this plot panel."""
        return [cell for _, cells in self.series for cell in cells]


@dataclass(frozen=True)
class Row:
    """Panels that share a metric and a y axis.

    ``limit_s`` is the common deadline of censored trials, if any. ``top`` is a fixed axis maximum, if any.
    """

    measured: str
    panels: Sequence[Panel]
    limit_s: float | None = None
    top: float | None = None
    is_linear: bool = False
    """Whether the axis includes 0 even if the values span a wide range."""

    @property
    def has_censored(self) -> bool:
        """Whether any trial in this row is censored."""
        cells = [cell for panel in self.panels for cell in panel.cells]
        return any(value is None for point in cells for value in point.drawn)

    def uncensored(self) -> list[float]:
        """Return the plotted medians, confidence bounds and trial values, except the censored ones."""
        cells = [cell for panel in self.panels for cell in panel.cells]
        return [value for cell in cells for value in cell.drawn if value is not None]

    def censored_label(self) -> str:
        """Return the label of the strip above the y scale, which shows the trials that have no value.

        For example, trials that did not recover within a deadline of 30 s get the label ``> 30``. The label
        is ``over limit`` if the trials share no deadline, or if the plot shows a value above it.
        """
        deadline_s = self.limit_s
        if deadline_s is None or deadline_s < max(self.uncensored(), default=0.0):
            return "over limit"
        return f"> {deadline_s:g}"


@dataclass
class Drawing:
    """The elements of a plot, in the order in which they are drawn."""

    parts: list[str] = field(default_factory=list)

    def line(self, x1: float, y1: float, x2: float, y2: float, colour: str = INK, more: str = "") -> None:
        """Draw a line; ``more`` holds additional SVG attributes."""
        self.parts.append(
            f'<path d="M{x1:.1f} {y1:.1f}L{x2:.1f} {y2:.1f}" fill="none" stroke="{colour}" {more}/>'
        )

    def text(
        self,
        x: float,
        y: float,
        words: str,
        anchor: str = "middle",
        colour: str = INK,
        turn: int = 0,
        *,
        room: int = 0,
    ) -> None:
        """Draw the text ``words`` at a point, rotated by ``turn`` degrees."""
        rotation = f' transform="rotate({turn} {x:.1f} {y:.1f})"' if turn else ""
        self.parts.append(
            f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" fill="{colour}"{rotation}>'
            f"{fitted(words, room)}</text>"
        )

    def mark(self, x: float, y: float, style: int) -> None:
        """Draw the filled marker of a series."""
        self.parts.append(f'{_SHAPES[style].format(x=x, y=y)} fill="{COLOURS[style]}"/>')


def draw(
    row: Row, panel: Panel, on: Drawing, axis: XAxis, *, x: float, y: float, right: float, bottom: float,
    turn: bool,
) -> None:  # fmt: skip
    """Draw a panel into the drawing ``on``, with its upper left corner at (``x``, ``y``).

    The x axis is at ``bottom`` and ends at ``right``. ``turn`` rotates its labels. ``row`` holds the panels
    that share this y scale. A censored trial is one without a value, such as a recovery that never happened.
    """
    left = x + LEFT
    frame_top = y + TOP if panel.title else y + 6
    # Censored trials get a strip above the y scale, with a line per series.
    # ``row.top`` is a fixed axis maximum, if any.
    top = frame_top + (STRIP + LINE * (len(panel.series) - 1) if row.has_censored else 0)
    values = [*row.uncensored(), *([0.0] if row.is_linear else [])]
    scale = Scale(0.0, row.top, bottom, top) if row.top else y_axis(values, bottom, top)
    max_title_length = int((right - left) / CHAR_WIDTH)
    on.text((left + right) / 2, y + 11, panel.title, room=max_title_length)
    _draw_y_grid(on, row, scale, left=left, right=right, top=top)
    on.line(left, bottom, right, bottom)  # the x axis
    on.line(left, frame_top, left, bottom)  # the y axis
    _draw_y_title(on, row.measured, x, top, bottom)
    _draw_x_axis(on, axis, bottom, (left + right) / 2, rotate_labels=turn)
    # Shift the series sideways around each x value, so that their markers do not overlap.
    series_spacing = min(16.0, axis.gap / (len(panel.series) + 1))
    for position, (style, cells) in enumerate(panel.series):
        x_offset = series_spacing * (position - (len(panel.series) - 1) / 2)
        _draw_series(
            on, axis, scale, style, cells, x_offset, censored_y=frame_top + STRIP / 2 + LINE * position
        )


def _draw_y_grid(drawing: Drawing, row: Row, scale: Scale, *, left: float, right: float, top: float) -> None:
    """Draw a labelled grid line from ``left`` to ``right`` for each tick of the y axis.

    If the row has censored trials, also label their strip, and separate it from the scale at ``top``.
    """
    # If every value is censored, the y axis has no meaningful scale and gets no ticks.
    ticks = scale.ticks() if row.uncensored() else ()
    label_x, baseline_shift = left - 5, 3.5  # the shift centres a label's text vertically
    for tick in ticks:
        tick_y = scale.at(tick)
        drawing.line(left, tick_y, right, tick_y, FAINT, 'stroke-width=".6"')
        label = f"{tick:g}" if tick < 1e5 else f"{tick / 1000:g}k"
        drawing.text(label_x, tick_y + baseline_shift, label, anchor="end")
    if row.has_censored:
        drawing.line(left, top, right, top, SOFT, 'stroke-dasharray="2 2" stroke-width=".8"')
        drawing.text(label_x, top - STRIP / 2 + baseline_shift, row.censored_label(), anchor="end")


def _draw_y_title(drawing: Drawing, title: str, x: float, top: float, bottom: float) -> None:
    """Draw the y-axis title on up to two lines. A longer one loses its middle, so that the unit remains."""
    width = int((bottom - top) / CHAR_WIDTH)
    lines = textwrap.wrap(title, width)
    if len(lines) > 2:
        lines = [truncate(title, width), title[-width:]]
    for number, line in enumerate(lines):
        drawing.text(x + 10 + 11 * number, (top + bottom) / 2, line, turn=-90)


def _draw_x_axis(
    drawing: Drawing, axis: XAxis, bottom: float, title_x: float, *, rotate_labels: bool
) -> None:
    """Draw the x-axis ticks and title, skipping labels that would overlap."""
    next_free_x = -math.inf
    for text, position in sorted(axis.positions.items(), key=lambda pair: pair[1]):
        drawing.line(position, bottom, position, bottom + 4)
        if rotate_labels:
            drawing.text(position + 3, bottom + 10, axis.labels[text], "end", turn=-60, room=34)
            continue
        half_width = len(axis.labels[text]) * CHAR_WIDTH / 2
        if position - half_width > next_free_x:
            drawing.text(position, bottom + 14, axis.labels[text])
            next_free_x = position + half_width + 3
    if not rotate_labels:
        drawing.text(title_x, bottom + 28, axis.name)


def _draw_series(
    drawing: Drawing,
    axis: XAxis,
    scale: Scale,
    style: int,
    cells: Sequence[Cell],
    x_offset: float,
    censored_y: float,
) -> None:
    """Draw the trials, confidence interval and median of each cell of a series, shifted by ``x_offset``.

    ``style`` is the index of the series' colour and marker. Censored values (None) appear at ``censored_y``.
    """

    def height(value: float | None) -> float:
        return censored_y if value is None else scale.at(value)

    colour = COLOURS[style]
    # A line reads as a trend, which noise must not get.
    if axis.is_number and are_apart((cell.low, cell.high) for cell in cells if cell.has_interval):
        _connect_medians(drawing, axis, scale, style, cells, x_offset)
    for cell in cells:
        x = axis.positions[cell.at] + x_offset
        _draw_trials(drawing, cell, x, scale, colour, censored_y, has_room=axis.gap >= 36)
        if cell.has_interval:
            # Draw an error bar, with a cap at each end that is not censored.
            drawing.line(x, height(cell.low), x, height(cell.high), colour, 'stroke-width="1.3"')
            for end in (cell.low, cell.high):
                if end is not None:
                    drawing.line(x - 3, scale.at(end), x + 3, scale.at(end), colour, 'stroke-width="1.3"')
        # Mark the median (``middle``), except for a single censored trial, which has its triangle.
        if cell.has_middle and (cell.middle is not None or len(cell.each) != 1):
            drawing.mark(x, height(cell.middle), style)


def _connect_medians(
    drawing: Drawing, axis: XAxis, scale: Scale, style: int, cells: Sequence[Cell], x_offset: float
) -> None:
    """Connect adjacent medians, except censored ones."""
    dash = f'stroke-dasharray="{DASHES[style]}"' if DASHES[style] else ""
    for cell, next_cell in pairwise(cells):
        if cell.middle is not None and next_cell.middle is not None:
            drawing.line(
                axis.positions[cell.at] + x_offset, scale.at(cell.middle),
                axis.positions[next_cell.at] + x_offset, scale.at(next_cell.middle),
                COLOURS[style], f'opacity=".6" {dash}',
            )  # fmt: skip


def _draw_trials(
    drawing: Drawing, cell: Cell, x: float, scale: Scale, colour: str, censored_y: float, *, has_room: bool
) -> None:
    """Draw the individual trials of one cell, next to the cell's median at ``x``.

    A trial with a value gets a ring. A trial without one, such as a recovery that never happened, is
    *censored*. All censored trials share one triangle at the height ``censored_y``, labelled with their
    count if the next cell leaves room.
    """
    trial_values, median = cell.each, cell.middle
    is_single = len(trial_values) == 1
    if is_single and median is not None:
        return  # the median's marker already shows the only value
    # Draw the trials to the right of the median, staggered in three columns so that equal values show.
    x += 0 if is_single else 7
    # Each shape is an unclosed SVG element, to which the common style is appended below.
    shapes = [
        f'<circle cx="{x + (number % 3) * 1.6:.1f}" cy="{scale.at(value):.1f}" r="1.9"'
        for number, value in enumerate(trial_values)
        if value is not None
    ]
    censored_count = len(trial_values) - len(shapes)
    if censored_count:
        triangle = f'<path d="M{x:.1f} {censored_y - 3:.1f}l3 5.4h-6z"'
        shapes.append(triangle)
    if censored_count > 1 and has_room:
        drawing.text(x + 4, censored_y + 3, f"×{censored_count}", anchor="start", colour=colour)
    for shape in shapes:
        drawing.parts.append(
            f'{shape} fill="#ffffff" fill-opacity=".6" stroke="{colour}" stroke-width=".8"/>'
        )

"""Aligns a table for the terminal, without cutting off any cell."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from runner.reports.formatting import Paint, clean, wrap

MIN_LABEL_WIDTH = 11


def table_rows(
    table: Sequence[Sequence[str]], width: int, paint: Paint, *, labels: Collection[int] = (0,)
) -> list[list[str]]:
    """Return the lines of each row; the first row is the heading.

    The ``labels`` columns are aligned left, and narrowed if necessary. After a cell that is too long for its
    column, the row continues on the next line.
    """
    table = [[clean(cell) for cell in row] for row in table]
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for column in sorted(labels, key=lambda column: -widths[column]):
        excess = sum(widths) + 2 * len(widths) - width
        widths[column] -= max(0, min(excess, widths[column] - MIN_LABEL_WIDTH))
    heading = [paint(line, "dim") for line in _row(table[0], widths, labels, width, Paint())]
    return [heading, *(_row(row, widths, labels, width, paint) for row in table[1:])]


def table_lines(
    table: Sequence[Sequence[str]], width: int, paint: Paint, *, labels: Collection[int] = (0,)
) -> list[str]:
    """Return the lines of ``table_rows`` as one list."""
    return [line for row in table_rows(table, width, paint, labels=labels) for line in row]


def _row(
    cells: Sequence[str], widths: Sequence[int], labels: Collection[int], width: int, paint: Paint
) -> list[str]:
    lines, start = [""], 2
    for column, (cell, size) in enumerate(zip(cells, widths, strict=True)):
        if len(cell) > size:
            first, *rest = wrap(cell, max(size, width - start))
            lines[-1] += f"  {first}"
            lines += [*(" " * start + line for line in rest), " " * (start + size)]
        else:
            padding, text = " " * (size - len(cell)), paint.verdict(cell)
            lines[-1] += f"  {text}{padding}" if column in labels else f"  {padding}{text}"
        start += size + 2
    return [line.rstrip() for line in lines if line.strip()]

"""An interval index that answers overlap queries without scanning all items."""

from __future__ import annotations

import math
from operator import itemgetter


class IntervalIndex[Item]:
    """Items indexed by closed time interval.

    An item is stored in the cell that contains its start. Cells are wider than their items, so an item
    extends at most into the next cell and a query only reads a few neighbouring cells.
    """

    def __init__(self) -> None:
        self._cells: dict[float, dict[float, list[tuple[int, float, float, Item]]]] = {}
        """Cell width in seconds → cell number → (insertion index, start, end, item)."""
        self._count = 0

    def add(self, first_s: float, last_s: float, item: Item) -> None:
        """Add an item. ``last_s`` may be infinite."""
        # The time axis is divided into cells, with one grid for each cell width. The item goes into the cell
        # that contains its start, in the grid whose width is the next power of two above its length.
        if last_s == math.inf:
            width = math.inf
        else:
            _, exponent = math.frexp(last_s - first_s)
            width = 2.0**exponent
        grid = self._cells.setdefault(width, {})
        cell = grid.setdefault(first_s // width, [])
        cell.append((self._count, first_s, last_s, item))  # ``_count`` records the insertion order
        self._count += 1

    def within(self, first_s: float, last_s: float) -> list[Item]:
        """Return the items that overlap ``[first_s, last_s]``, in insertion order.

        The index has several grids, each of which divides the time axis into numbered cells of one width. An
        item is stored in the cell that contains its start, in a grid whose cells are longer than the item. So
        only the cells in the range, and the one before them, can have an overlapping item.
        """
        overlapping = []
        for width, cells in self._cells.items():
            first_cell, last_cell = first_s // width - 1, last_s // width
            # Visit the cells in the range, or all existing cells if those are fewer.
            if last_cell - first_cell < len(cells):
                cell_count = int(last_cell - first_cell) + 1
                candidates = [first_cell + offset for offset in range(cell_count)]
            else:
                candidates = list(cells)
            for cell in candidates:
                overlapping += [
                    (position, item)
                    for position, start_s, end_s, item in cells.get(cell, ())
                    if start_s <= last_s and end_s >= first_s
                ]
        return [item for _, item in sorted(overlapping, key=itemgetter(0))]

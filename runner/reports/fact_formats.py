"""Formats a table of facts as text, CSV or JSON, line by line."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from runner.records.journal import encode
from runner.reports.csv_table import csv_line
from runner.reports.formatting import clean
from runner.tables.facts import FactTable


def text_lines(table: FactTable, *, changes: bool) -> Iterator[str]:
    """Yield aligned columns, with a dash for each missing value."""
    values: list[list[Any]] = [table.times_s, table.nodes, *table.states.values()]
    widths = [
        max(len(_cell(value)) for value in (name, *column))
        for name, column in zip(table.columns, values, strict=True)
    ]

    def aligned(row: Iterable[Any]) -> str:
        padded_cells = map(str.ljust, map(_cell, row), widths)
        return "  ".join(padded_cells).rstrip() + "\n"

    yield aligned(table.columns)  # the heading
    for row in table.rows(changes=changes):
        yield aligned(row)


def csv_lines(table: FactTable, *, changes: bool) -> Iterator[str]:
    """Yield CSV in which no cell can be a spreadsheet formula."""
    yield csv_line(table.columns)
    for row in table.rows(changes=changes):
        yield csv_line(_cell(value) if isinstance(value, list | dict) else value for value in row)


def json_lines(table: FactTable, *, changes: bool) -> Iterator[str]:
    """Yield a JSON array with one object per row."""
    yield "["
    for number, row in enumerate(table.rows(changes=changes)):
        yield (",\n" if number else "\n") + encode(dict(zip(table.columns, row, strict=True)))
    yield "\n]\n"


def _cell(value: Any) -> str:
    """Format a value for one cell: a dash for None, JSON for anything but numbers and text."""
    if value is None:
        return "-"
    if type(value) in (int, float):
        return str(value)
    return clean(value if isinstance(value, str) else encode(value))

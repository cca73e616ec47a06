"""Exports a summary as tidy CSV (RFC 4180), with one row per trial and expectation.

To prevent formula injection, text that a spreadsheet could evaluate is prefixed with an apostrophe.
"""

from __future__ import annotations

import csv
import io
import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from runner.reports.formatting import clean
from runner.reports.parameter_values import Factor, factor
from runner.reports.quantities import Metric

_FORMULA = re.compile(r"(^|;)(\s*)(?=[=+\-@\uff1d\uff0b\uff0d\uff20])")
"""Start of a possible formula, including after a semicolon, which some spreadsheets use as separator."""
TRIAL = ("scenario", "run", "undisturbed", "seed", "verdict")
EXPECTATION = ("expectation", "phase", "answer", "recovered", "recovery_s", "within_s", "sampled_s")
BOUNDS = ("recovery_low_s", "recovery_high_s", "late_recovery_s")
PROVENANCE = (
    "seatrial",
    "programs",
    "kernel",
    "machine",
    "processors",
    "started",
    "took_s",
    "sha256",
    "reason",
)


class _Numeral(str):
    """A number as written, such as ``1.10``. It needs no escaping."""


def render_csv(summary: Mapping[str, Any]) -> str:
    """Return the CSV text with a header row; parameter columns follow the scenario column."""
    return csv_text(*tidy_table(summary["trials"], as_written=True))


def csv_text(heading: Sequence[str], rows: Iterable[Iterable[object]]) -> str:
    """Format a header and rows."""
    return csv_line(heading) + "".join(map(csv_line, rows))


def tidy_table(
    trials: Sequence[Mapping[str, Any]], *, as_written: bool = False
) -> tuple[list[str], list[list[object]]]:
    """Return the column names and the unescaped rows. ``as_written`` keeps the spelling of plain numbers."""
    scenario_column, *other_trial_columns = TRIAL
    parameter_columns, parameter_rows = parameter_cells(
        trials, (*TRIAL, *EXPECTATION, *PROVENANCE), as_written=as_written
    )
    heading = [scenario_column, *parameter_columns, *other_trial_columns, *EXPECTATION, *PROVENANCE, *BOUNDS]
    measured = (Metric.from_json(item) for trial in trials for item in trial.get("measurements", ()))
    metrics = [metric for metric in dict.fromkeys(measured) if metric.name != "recovery"]
    units = {"%": "percent"}
    for metric in metrics:
        unit = units.get(metric.quantity.unit, metric.quantity.unit)
        unit = "" if metric.name.endswith(f"_{unit}") else unit  # as a user's own quantity may
        heading.append("_".join(filter(None, (metric.name, metric.of, metric.phase, unit))))
    return heading, list(_rows(trials, parameter_rows, metrics))


def parameter_cells(
    items: Sequence[Mapping[str, Any]], taken: Sequence[str], *, as_written: bool = False
) -> tuple[list[str], list[list[object]]]:
    """Return the parameters' column names, and their values for each trial or group.

    Each of ``items`` has its parameter values as text under ``values``. A name that clashes with one of the
    ``taken`` columns gets a prefix. ``as_written`` keeps the spelling of plain numbers, such as ``1.10``.
    """
    names = dict.fromkeys(name for item in items for name in item["values"])
    # A factor describes one parameter: its distinct values, their unit and its column name.
    factors = [factor(name, (item["values"].get(name, "") for item in items)) for name in names]
    columns = [
        f"parameter_{parameter.column}" if parameter.column in ("scenario", *taken) else parameter.column
        for parameter in factors
    ]
    # Parameter name → a value's text → its cell.
    cells = {
        name: {text: _parameter_cell(parameter, text, as_written) for text in parameter.texts}
        for name, parameter in zip(names, factors, strict=True)
    }
    rows = [[cells[name][item["values"].get(name, "")] for name in names] for item in items]
    return columns, rows


def csv_line(row: Iterable[object]) -> str:
    """Format one row, with its line ending."""
    buffer = io.StringIO(newline="")
    csv.writer(buffer).writerow(map(_cell, row))
    return buffer.getvalue()


def escape_formula(value: str) -> str:
    """Escape text so that a spreadsheet does not evaluate it."""
    return _FORMULA.sub(r"\1\2'", clean(value))


def _rows(
    trials: Sequence[Mapping[str, Any]], parameter_rows: Sequence[Sequence[object]], metrics: Sequence[Metric]
) -> Iterator[list[object]]:
    """Yield one row per trial and expectation. ``parameter_rows`` has each trial's parameter cells."""
    for trial, parameter_values in zip(trials, parameter_rows, strict=True):
        trial_cells = [trial["run"], bool(trial["undisturbed"]), trial["seed"], trial["verdict"]]
        machine = trial["machine"] or {}
        provenance = [trial["seatrial"], _programs_cell(trial["programs"])]
        provenance += [machine.get(name) for name in ("kernel", "name", "processors")]
        provenance += [trial[name] for name in ("started", "took_s", "sha256")]
        leading_cells = [trial["scenario"], *parameter_values, *trial_cells]
        trailing_cells = [trial["sampled_s"], *provenance]
        measured = {Metric.from_json(item): item for item in trial.get("measurements", ())}
        items = (measured.get(metric, {}) for metric in metrics)
        values = [math.inf if item.get("censored") else item.get("value") for item in items]
        for expectation in trial["expectations"] or ():
            time = measured.get(Metric("recovery", expectation["name"]), {})
            is_timed = bool(time) if "measurements" in trial else expectation["phase"] == "after"
            cells = _expectation_cells(expectation, trial["verdict"], is_timed=is_timed)
            bounds = time.get("low"), time.get("high"), expectation.get("late_recovery_s")
            yield [*leading_cells, *cells, *trailing_cells, expectation["reason"], *bounds, *values]
        if not trial["expectations"]:
            # The trial still gets a row. Of the ``EXPECTATION`` columns, only ``sampled_s`` has a value.
            empty_cells = [None] * (len(EXPECTATION) - 1)
            yield [
                *leading_cells,
                *empty_cells,
                *trailing_cells,
                " ".join(trial["reasons"]),
                None,
                None,
                None,
                *values,
            ]


def _expectation_cells(expectation: Mapping[str, Any], outcome: str, *, is_timed: bool) -> list[object]:
    """Return an expectation's cells; ``recovered`` is empty unless trial and result are conclusive."""
    recovered = None
    if is_timed and expectation["verdict"] != "unknown" and outcome != "inconclusive":
        recovered = expectation["verdict"] == "held"
    recovery_s = expectation["recovery_s"] if recovered else None
    return [
        expectation["name"],
        expectation["phase"],
        expectation["verdict"],
        recovered,
        recovery_s,
        expectation["within_s"],
    ]


def _parameter_cell(parameter: Factor, text: str, as_written: bool) -> object:
    """Return the cell for one value of a parameter: a number if the conversion is exact, else text.

    With ``as_written``, a number without a unit keeps its spelling, such as ``1.10``. It is returned as a
    ``_Numeral``, so that a value such as ``-1`` is not escaped as a spreadsheet formula.
    """
    number = parameter.numbers.get(text)
    if number is not None and as_written and not parameter.unit:
        return _Numeral(text)
    if number is None or not parameter.is_exact:
        return text
    return int(number) if number.is_integer() else number


def _cell(value: object) -> object:
    """Prepare a value for CSV: booleans in lower case, and text escaped against formulas."""
    if isinstance(value, bool):
        return "true" if value else "false"
    return escape_formula(value) if isinstance(value, str) and not isinstance(value, _Numeral) else value


def _programs_cell(programs: Sequence[Mapping[str, Any]] | None) -> str:
    """Format the node executables as one cell, with their SHA-256 hashes where known."""
    entries = (
        f"{program['program']} sha256:{program['sha256']}" if program["sha256"] else str(program["program"])
        for program in programs or ()
    )
    return ", ".join(entries)

"""Exports a summary as tidy CSV (RFC 4180), with one row per trial and expectation.

To prevent formula injection, text that a spreadsheet could evaluate is prefixed with an apostrophe.
"""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from runner.reports.formatting import clean
from runner.reports.parameter_values import Factor, factor

_FORMULA = re.compile(r"(^|;)(\s*)(?=[=+\-@\uff1d\uff0b\uff0d\uff20])")
"""Start of a possible formula, including after a semicolon, which some spreadsheets use as separator."""
TRIAL = ("scenario", "run", "undisturbed", "seed", "verdict")
EXPECTATION = ("expectation", "phase", "answer", "recovered", "recovery_s", "within_s", "sampled_s")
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
    heading, rows = tidy_table(summary["trials"], as_written=True)
    return csv_line(heading) + "".join(map(csv_line, rows))


def tidy_table(
    trials: Sequence[Mapping[str, Any]], *, as_written: bool = False
) -> tuple[list[str], list[list[object]]]:
    """Return the column names and the unescaped rows. ``as_written`` keeps the spelling of plain numbers."""
    names = dict.fromkeys(name for trial in trials for name in trial["values"])
    factors = [factor(name, (trial["values"].get(name, "") for trial in trials)) for name in names]
    first, *more = TRIAL
    rows = list(_rows(trials, factors, as_written))
    return [first, *_columns(factors), *more, *EXPECTATION, *PROVENANCE], rows


def csv_line(row: Iterable[object]) -> str:
    """Format one row, with its line ending."""
    out = io.StringIO(newline="")
    csv.writer(out).writerow(map(_cell, row))
    return out.getvalue()


def escape_formula(value: str) -> str:
    """Escape text so that a spreadsheet does not evaluate it."""
    return _FORMULA.sub(r"\1\2'", clean(value))


def _columns(factors: Sequence[Factor]) -> list[str]:
    """Return the parameters' column names, prefixing any that clash with a built-in column."""
    taken = {*TRIAL, *EXPECTATION, *PROVENANCE}
    return [f"parameter_{f.column}" if f.column in taken else f.column for f in factors]


def _rows(
    trials: Sequence[Mapping[str, Any]], factors: Sequence[Factor], as_written: bool
) -> Iterator[list[object]]:
    for trial in trials:
        given = [_value(f, trial["values"].get(f.name, ""), as_written) for f in factors]
        of_trial = [trial["run"], bool(trial["undisturbed"]), trial["seed"], trial["verdict"]]
        machine = trial["machine"] or {}
        made = [trial["seatrial"], _programs(trial["programs"])]
        made += [machine.get(name) for name in ("kernel", "name", "processors")]
        made += [trial[name] for name in ("started", "took_s", "sha256")]
        for found in trial["expectations"] or [None]:
            cells = _expectation(found, trial["verdict"]) if found else [None] * (len(EXPECTATION) - 1)
            reason = found["reason"] if found else " ".join(trial["reasons"])
            yield [trial["scenario"], *given, *of_trial, *cells, trial["sampled_s"], *made, reason]


def _expectation(found: Mapping[str, Any], outcome: str) -> list[object]:
    """Return an expectation's cells; ``recovered`` is empty unless trial and result are conclusive."""
    recovered = None
    if found["phase"] == "after" and found["verdict"] != "unknown" and outcome != "inconclusive":
        recovered = found["verdict"] == "held"
    time = found["recovery_s"] if recovered else None
    return [found["name"], found["phase"], found["verdict"], recovered, time, found["within_s"]]


def _value(of: Factor, given: str, as_written: bool) -> object:
    number = of.numbers.get(given)
    if number is not None and as_written and not of.unit:
        return _Numeral(given)
    return given if number is None else int(number) if number.is_integer() else number


def _cell(value: object) -> object:
    if isinstance(value, bool):
        return "true" if value else "false"
    return escape_formula(value) if isinstance(value, str) and not isinstance(value, _Numeral) else value


def _programs(found: Sequence[Mapping[str, Any]] | None) -> str:
    """Format the node executables as one cell, with their SHA-256 hashes where known."""
    words = (
        f"{p['program']} sha256:{p['sha256']}" if p["sha256"] else str(p["program"]) for p in found or ()
    )
    return ", ".join(words)

"""Parsing of ``sweep``, the values for a parameter sweep. A single run uses ``parameters``."""

from __future__ import annotations

import itertools
import math
from collections.abc import Mapping, Sequence
from typing import Any

from faults.fields import format_value
from runner.scenario.document.parameters import ensure_list, format_scalar
from runner.scenario.problems import Loc, Report, unknown_name

MAX_CHECKED_COMBINATIONS = 100


def cells_to_check(values: Mapping[str, Sequence[str]]) -> list[dict[str, str]]:
    """Return the parameter values to validate: every combination or, in a large grid, each value alone."""
    if values and math.prod(map(len, values.values())) <= MAX_CHECKED_COMBINATIONS:
        return [
            dict(zip(values, combination, strict=True)) for combination in itertools.product(*values.values())
        ]
    return [{name: value} for name, swept_values in values.items() for value in swept_values]


def read_sweep(
    raw: Any, parameters: Mapping[str, Any], words: Mapping[Loc, str], report: Report
) -> Mapping[str, tuple[str, ...]]:
    """Return each swept parameter's values as written; ``words`` has their source text by location."""
    if raw is None:
        return {}
    if not isinstance(raw, dict):
        report.add(
            ("sweep",), "'sweep' must map parameters to lists of values, such as {lasting: [10s, 30s]}"
        )
        return {}
    values_by_name = {}
    for name, values in raw.items():
        if name not in parameters:
            text, remedy = f"there is no parameter '{name}'", "" if parameters else ": the scenario has none"
            report.add(("sweep", name), unknown_name(text, name, parameters, if_none=remedy), key=True)
        elif values in (None, [], {}):
            report.add(("sweep", name), f"'{name}' has no values to sweep: write a list such as [10s, 30s]")
        else:
            values_by_name[name] = _sweep_texts(name, values, words, report)
    return values_by_name


def _sweep_texts(name: str, values: Any, source_texts: Mapping[Loc, str], report: Report) -> tuple[str, ...]:
    """Return one parameter's swept values as written; report those that are repeated or not scalar."""
    texts: list[str] = []
    for index, value in enumerate(ensure_list(values)):
        loc: Loc = ("sweep", name, index) if isinstance(values, list) else ("sweep", name)
        text = source_texts.get(loc) or format_scalar(value)
        if value is None or isinstance(value, dict | list):
            remedy = f"give each value a label, as in {name}: {{LABEL: VALUE, …}}"
            remedy = "write a single value, such as 10s" if value is None else remedy
            report.add(loc, f"{format_value(value)} is not a valid parameter value: {remedy}")
            break
        elif text in texts:
            report.add(loc, f"{format_value(value)} is listed twice")
        texts.append(text)
    return tuple(texts)

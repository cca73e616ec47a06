"""Normalizes parameter values to a common unit, for axes, columns and sorting.

``10s`` and ``2m`` become 10 and 120 seconds, and ``10%`` becomes 10 percent. Other values stay text.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from faults.fields import CLOCK_UNITS, NUMBER
from faults.quantities import BIT_RATES, SIZES

_UNITS: Mapping[str, tuple[str, float]] = {
    **{unit: ("s", seconds) for unit, seconds in CLOCK_UNITS.items()},
    **{unit: ("MiB", size / SIZES["MiB"]) for unit, size in SIZES.items()},
    **{f"{unit}/s": ("MiB/s", size / SIZES["MiB"]) for unit, size in SIZES.items()},
    **{unit: ("mbit", rate / BIT_RATES["mbit"]) for unit, rate in BIT_RATES.items()},
}
_NAMES = {"%": "percent", "MiB/s": "mib_per_s"}
"""Spellings of units in column names."""
_COMMIT_HASH = re.compile(r"(?=.{7})\d+[a-f]+")
"""A hash such as ``1234abc``, which resembles a number with a unit."""


@dataclass(frozen=True)
class Factor:
    """A varied parameter: its sorted values and, if all are numeric, their numbers in ``unit``."""

    name: str
    texts: tuple[str, ...]
    numbers: Mapping[str, float]
    unit: str = ""

    @property
    def is_number(self) -> bool:
        """Whether the values are numeric."""
        return bool(self.numbers)

    @property
    def is_exact(self) -> bool:
        """Whether a table can show the parsed numbers instead of the values as written, without loss.

        That is so for quantities with a unit, such as ``2m``. It is not so for ``1.10`` or ``007``, which may
        be a version or an ID, and would become 1.1 and 7.
        """
        if self.unit:
            return True
        # The usual spellings of a number: as an integer, in its shortest form, and without an exponent.
        return all(
            text in (f"{number:.0f}", repr(number), f"{number:f}".rstrip("0"))
            for text, number in self.numbers.items()
        )

    @property
    def column(self) -> str:
        """The column name, including the unit."""
        unit = _NAMES.get(self.unit, re.sub(r"\W+", "_", self.unit.lower()))
        return f"{self.name}_{unit}" if unit else self.name

    def index_of(self, text: str) -> int:
        """Return a value's index in sort order."""
        return self.texts.index(text)


def factor(name: str, texts: Iterable[str]) -> Factor:
    """Describe a parameter by the distinct values in ``texts``, sorted as numbers if possible.

    For example, ``2m`` and ``30s`` are numeric: 120 and 30 in the unit ``s``. Values with incompatible units,
    or that are not all numbers, are sorted as text. An empty string means that the parameter is unset.
    """
    distinct = dict.fromkeys(texts)
    parsed = {text: _parse_number(text) for text in distinct if text}
    units = {value_unit for _, value_unit in filter(None, parsed.values())}
    # The parameter is numeric only if every value parses as (number, unit), and all share one unit.
    if parsed and all(parsed.values()) and len(units) == 1:
        numbers = {text: number[0] for text, number in parsed.items() if number}
        unit = units.pop()
        # Values such as 1.1 and 1.10 are equal as numbers, so they must be labels, such as versions.
        has_unique_spellings = len(set(numbers.values())) == len(numbers)
        if unit or has_unique_spellings:
            # The unset value has no number, and sorts first.
            ordered = sorted(distinct, key=lambda value: numbers.get(value, -1e300))
            return Factor(name, tuple(ordered), numbers, unit)
    return Factor(name, tuple(sorted(distinct)), numbers={})


def _parse_number(text: str) -> tuple[float, str] | None:
    """Parse text such as ``2m`` into (number, unit), in the common unit if known; else return None."""
    match = re.fullmatch(rf"([+-]?{NUMBER}) ?([A-Za-z%][A-Za-z%/]*)?", text)
    if match is None or _COMMIT_HASH.fullmatch(text):
        return None
    written_unit = match[2] or ""
    # An unknown unit is kept without its plural, so that "1 epoch" and "2 epochs" share a unit.
    unit, size = _UNITS.get(written_unit, (written_unit.removesuffix("s"), 1.0))
    return round(float(match[1]) * size, 9), unit


def varied_factors(groups: Iterable[Mapping[str, str]]) -> list[Factor]:
    """Return the parameters whose values differ between the groups."""
    group_values = list(groups)
    names = dict.fromkeys(name for values in group_values for name in values)
    factors = [factor(name, (values.get(name, "") for values in group_values)) for name in names]
    return [parameter for parameter in factors if len(parameter.texts) > 1]

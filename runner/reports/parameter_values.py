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
        """Whether the numbers can stand for the values. ``1.10`` and ``007`` would lose their spelling."""
        spellings = ((text, (f"{n:.0f}", repr(n), f"{n:f}".rstrip("0"))) for text, n in self.numbers.items())
        return bool(self.unit) or all(text in usual for text, usual in spellings)

    @property
    def column(self) -> str:
        """The column name, including the unit."""
        unit = _NAMES.get(self.unit, re.sub(r"\W+", "_", self.unit.lower()))
        return f"{self.name}_{unit}" if unit else self.name

    def index_of(self, text: str) -> int:
        """Return a value's index in sort order."""
        return self.texts.index(text)


def factor(name: str, texts: Iterable[str]) -> Factor:
    """Build a factor from a parameter's distinct values; an empty string means unset."""
    distinct = dict.fromkeys(texts)
    read = {text: _number(text) for text in distinct if text}
    units = {number[1] for number in read.values() if number}
    if read and all(read.values()) and len(units) == 1:
        numbers = {text: number[0] for text, number in read.items() if number}
        # Two spellings of one plain number, such as 1.1 and 1.10, are labels.
        if (unit := units.pop()) or len(set(numbers.values())) == len(numbers):
            return Factor(name, tuple(sorted(distinct, key=lambda t: numbers.get(t, -1e300))), numbers, unit)
    return Factor(name, tuple(sorted(distinct)), {})


def _number(text: str) -> tuple[float, str] | None:
    match = re.fullmatch(rf"([+-]?{NUMBER}) ?([A-Za-z%][A-Za-z%/]*)?", text)
    if match is None or _COMMIT_HASH.fullmatch(text):
        return None
    unit, size = _UNITS.get(match[2] or "", ((match[2] or "").removesuffix("s"), 1.0))
    return round(float(match[1]) * size, 9), unit


def varied_factors(groups: Iterable[Mapping[str, str]]) -> list[Factor]:
    """Return the parameters whose values differ between the groups."""
    known = list(groups)
    names = dict.fromkeys(name for values in known for name in values)
    factors = [factor(name, (values.get(name, "") for values in known)) for name in names]
    return [f for f in factors if len(f.texts) > 1]

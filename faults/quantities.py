"""Scenario quantities with units: percentages, sizes and rates (``5%``, ``512MiB``, ``10mbit``).

Each kind has one syntax, one regular expression and one error message. A quantity keeps its original unit
when formatted. Durations, offsets and amounts are in ``fields``.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Annotated, Any

from faults.fields import NUMBER, FieldParser, Range, format_value, problem

SIZES: Mapping[str, float] = {"KiB": 2.0**10, "MiB": 2.0**20, "GiB": 2.0**30}
"""Bytes."""
BIT_RATES: Mapping[str, float] = {"kbit": 1e3, "mbit": 1e6, "gbit": 1e9}
"""Bits per second."""
UNITS: Mapping[str, float] = {
    "%": 0.01,
    **SIZES,
    **{f"{unit}/s": factor for unit, factor in SIZES.items()},
    **BIT_RATES,
}

PERCENT = rf"{NUMBER}%"
SIZE = rf"{NUMBER}(?:{'|'.join(SIZES)})"
BYTE_RATE = rf"{SIZE}/s"
BIT_RATE = rf"{NUMBER}(?:{'|'.join(BIT_RATES)})"


@dataclass(frozen=True)
class Quantity:
    """``value`` in ``unit``, one of ``UNITS``."""

    value: float
    unit: str

    @property
    def base(self) -> float:
        """The value in its base unit: a fraction (1.0 is 100%), bytes, bytes/s or bit/s."""
        return round(self.value * UNITS[self.unit], 12)

    def __str__(self) -> str:
        return f"{self.value:.12g}{self.unit}"


def read_quantity(text: str) -> Quantity:
    """Parse a text that is known to match one of the expressions above."""
    match = re.fullmatch(rf"({NUMBER})(\D+)", text)
    assert match
    return Quantity(float(match[1]), match[2])


def parse_probability(value: Any) -> Quantity:
    """Parse a per-packet probability such as ``0.1%``, below 100%."""
    quantity = _parse_single(value, PERCENT, "a percentage of packets: write 5% or 0.1%")
    if quantity.value >= 100:
        reason = "it must be below 100%; to drop every packet, use the fault 'cut'"
        raise problem("chance", "{v} is out of range: {why}", v=f"'{quantity}'", why=reason)
    return quantity


def parse_duplication(value: Any) -> Quantity:
    """Parse a duplication probability such as ``5%``, at most 100%."""
    quantity = _parse_single(value, PERCENT, "a percentage of packets: write 5% or 0.1%")
    if quantity.value > 100:
        raise problem("chance", "{v} is out of range: the maximum is 100%", v=f"'{quantity}'")
    return quantity


def parse_bit_rate(value: Any) -> Quantity:
    """Parse a bandwidth limit such as ``10mbit`` (10,000,000 bit/s)."""
    quantity = _parse_single(
        value, BIT_RATE, "a bandwidth: write bits per second as 500kbit, 10mbit or 1gbit"
    )
    if quantity.base < 1000:
        raise problem(
            "rate",
            "the bandwidth {v} is less than 1kbit: to block a link, use the fault 'cut'",
            v=f"'{quantity}'",
        )
    return quantity


def _parse_single(value: Any, expression: str, usage: str) -> Quantity:
    """Parse one quantity that matches the regular ``expression``, or raise a validation error.

    ``usage`` describes the expected value in that error. A range gets its own description.
    """
    if isinstance(value, Quantity):
        return value
    if isinstance(value, str) and re.fullmatch(expression, value):
        return read_quantity(value)
    if isinstance(value, str) and ".." in value:
        usage = "a single value: link settings do not accept ranges"
    raise problem(
        "quantity", "{v} is not {how}{hint}", v=format_value(value), how=usage, hint=_unit_hint(value)
    )


_SPELLINGS: Mapping[str, tuple[str, ...]] = {
    "KiB": ("k", "kb", "kib", "ki"),
    "MiB": ("m", "mb", "mib", "mi"),
    "GiB": ("g", "gb", "gib", "gi"),
    "kbit": ("kbit", "kbit/s", "kbps", "kb/s"),
    "mbit": ("mbit", "mbit/s", "mbps"),
    "gbit": ("gbit", "gbit/s", "gbps"),
    "%": ("%", "percent", "pct"),
}


def _unit_hint(value: Any) -> str:
    """Return a "did you mean" hint if only the unit is misspelled."""
    if not isinstance(value, str):
        return ""
    match = re.fullmatch(rf"({NUMBER}) ?([A-Za-z%]+(?:/s)?)", value)
    if match is None:
        return ""
    number, unit_name = match[1], match[2].lower()
    for unit, spellings in _SPELLINGS.items():
        if unit_name in spellings:
            return f" (did you mean {number}{unit}?)"
        if unit_name.endswith("/s") and unit_name.removesuffix("/s") in spellings:
            return f" (did you mean {number}{unit}/s?)"
    return ""


def _range_parser(
    expression: str, usage: str, check_minimum: Callable[[float], str]
) -> Callable[[Any], Range]:
    """Create a parser for a per-node quantity or range. It returns a Range in the base unit.

    ``check_minimum`` returns the reason why the lower end is too low, or an empty string.
    """

    def parse(value: Any) -> Range:
        if isinstance(value, Range):
            return value
        if isinstance(value, str):
            ends = value.split("..")
            if len(ends) <= 2 and all(re.fullmatch(expression, end) for end in ends):
                low, high = (read_quantity(end).base for end in (ends[0], ends[-1]))
                if low > high:
                    raise problem(
                        "range", "the range {v} is empty: write the lower end first", v=f"'{value}'"
                    )
                if reason := check_minimum(low):
                    raise problem("range", "{v} is too low: {why}", v=f"'{value}'", why=reason)
                return Range(low, high)
        raise problem(
            "quantity", "{v} is not {how}{hint}", v=format_value(value), how=usage, hint=_unit_hint(value)
        )

    return parse


MIN_CPU = 0.01
MIN_MEMORY = 2**20

parse_cpu = _range_parser(
    PERCENT,
    "a CPU limit: write 20% (of one core), 150% (1.5 cores) or a range 10%..30%",
    lambda share: "" if share >= MIN_CPU else "the minimum is 1% of a core",
)
parse_memory = _range_parser(
    SIZE,
    "a size: write 512MiB, 2GiB or a range 256MiB..512MiB",
    lambda size: "" if size >= MIN_MEMORY else "the minimum is 1MiB",
)
parse_byte_rate = _range_parser(
    BYTE_RATE,
    "a disk limit: write full, a rate such as 1MiB/s, or a range of rates",
    lambda rate: "" if rate >= SIZES["KiB"] else "the minimum is 1KiB/s; to make writes fail, use 'full'",
)


def format_percent(share: float) -> str:
    """Format a fraction as a percentage: ``20%``."""
    return f"{100 * share:.9g}%"


def format_bytes(size: float) -> str:
    """Format bytes in the largest unit that gives an integer, else in MiB to six significant digits."""
    for unit, factor in reversed(list(SIZES.items())):
        if size >= factor and size % factor == 0:
            return f"{size / factor:g}{unit}"
    return f"{size / SIZES['MiB']:.6g}MiB"


def format_bit_rate(rate: float) -> str:
    """Format bit/s in the largest unit that the rate reaches: ``10mbit``."""
    # ``BIT_RATES`` is in ascending order, and kbit also serves for lower rates.
    reached_units = [(name, size) for name, size in BIT_RATES.items() if rate >= size or name == "kbit"]
    unit, factor = reached_units[-1]
    return f"{rate / factor:.9g}{unit}"


FORMATTERS: Mapping[str, Callable[[float], str]] = {
    "cpu": format_percent,
    "memory": format_bytes,
    "disk": lambda rate: f"{format_bytes(rate)}/s",
}
"""Formatters for per-node random values (in base units), by field name."""


def _field_parser(parse: Callable[[Any], Any], expression: str, example: str, ranged: bool) -> Any:
    """Pair a parser with its JSON Schema. With ``ranged``, the schema also accepts ``LOW..HIGH``."""
    pattern = rf"^{expression}(?:\.\.{expression})?$" if ranged else f"^{expression}$"
    schema = {"type": "string", "pattern": pattern, "examples": [example]}
    return FieldParser(parse, schema)


ProbabilityField = Annotated[Quantity, _field_parser(parse_probability, PERCENT, "0.1%", False)]
DuplicationField = Annotated[Quantity, _field_parser(parse_duplication, PERCENT, "5%", False)]
BitRateField = Annotated[Quantity, _field_parser(parse_bit_rate, BIT_RATE, "10mbit", False)]
CpuField = Annotated[Range, _field_parser(parse_cpu, PERCENT, "20%", True)]
MemoryField = Annotated[Range, _field_parser(parse_memory, SIZE, "512MiB", True)]
ByteRateField = Annotated[Range, _field_parser(parse_byte_rate, BYTE_RATE, "1MiB/s", True)]

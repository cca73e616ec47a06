"""Comparison of one fact value with a bound, shared by target selection and predicates."""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from fractions import Fraction
from functools import lru_cache
from math import isfinite
from typing import Any, NamedTuple

from faults import fact_sets
from faults.field_names import names_version
from faults.fields import CLOCK_UNITS, NUMBER, Bound, Duration, Relative
from faults.quantities import BIT_RATES

_OPERATORS: Mapping[str, Callable[[Any, Any], bool]] = {
    ">": operator.gt,
    ">=": operator.ge,
    "<": operator.lt,
    "<=": operator.le,
    "==": operator.eq,
    "!=": operator.ne,
}
_SEQUENCES = (list, tuple)
_KINDS = {"": "number", "s": "duration", "bytes": "size"}
_BOOLEANS = {"true": True, "false": False}
_BYTES = {"B": 1.0, "kB": 1e3} | {
    prefix + suffix: base**power
    for power, prefix in enumerate("KMGTP", 1)
    for suffix, base in (("B", 1e3), ("iB", 1024.0), ("i", 1024.0))
}
_MAX_FUTURE_S = 60.0
VERSION = re.compile(r"[vV]?\d+(?:\.\d+)+(?:[-+][\w.+-]+)?|[vV]\d+")
_TWO_PARTS = re.compile(r"\d{1,9}\.(?:0|[1-9]\d{0,2})")


class Number(NamedTuple):
    """A number in a base unit: ``s``, ``bytes``, ``bytes/s``, ``bit/s``, or none."""

    value: float
    unit: str = ""


_UNITS: Mapping[str, Number] = {
    **{name: Number(factor, "s") for name, factor in CLOCK_UNITS.items()},
    **{name: Number(factor, "bytes") for name, factor in _BYTES.items()},
    **{f"{name}/s": Number(factor, "bytes/s") for name, factor in _BYTES.items()},
    **{name: Number(factor, "bit/s") for name, factor in BIT_RATES.items()},
}


class Incomparable(ValueError):
    """A value cannot be compared with a bound, so neither the bound nor its negation holds.

    The message is worded to follow the node's name.
    """


class Comparison(NamedTuple):
    """The result of a comparison.

    ``value`` is the part that was compared: a point's height or hash, or a clock error's magnitude.
    ``missing`` is the numeric distance to an unmet bound, otherwise 0.
    """

    holds: bool
    value: Any
    missing: float = 0.0


class NodeFacts(dict[str, Any]):
    """A node's latest facts. ``baseline`` returns its baseline for a relative bound, or None."""

    def __init__(self, facts: Mapping[str, Any], baseline: Callable[[Bound], float | None]) -> None:
        super().__init__(facts)
        self.baseline = baseline


def absolute(bound: Bound, before: float | None, units: Mapping[str, float]) -> Bound:
    """Return the bound that a relative one sets for the baseline ``before``. Raises Incomparable."""
    relative = bound.value
    if not isinstance(relative, Relative):
        return bound
    if before is None:
        raise Incomparable(f"had no {bound.fact} as a number before the first fault")
    try:
        offset = threshold(Bound(bound.fact, bound.op, relative.offset or 0), units)
    except KeyError as unit:
        raise Incomparable(f"the length of {unit} is not known") from None
    if offset is None:
        raise Incomparable(f"cannot add '{relative.offset}' to its {bound.fact}")
    # A value that stays at 0 is 100% of before, so it is below 150% of that, and above 50%.
    base = Fraction(str(before))
    scale = abs(base) or Fraction(0 if offset.value else 1, 10**18)
    change = (Fraction(str(relative.percent)) / 100 - 1) * scale + relative.sign * Fraction(str(offset.value))
    limit = base + change
    return replace(bound, value=int(limit) if limit.denominator == 1 else float(limit))


def as_number(fact: str, value: Any) -> float | None:
    """Return the number that bounds compare: a point's height, a set's size or the value itself."""
    try:
        _, number, _ = _operands(Bound(fact, ">", 0), value, Number(0))
    except Incomparable:
        return None
    return (
        None
        if isinstance(number, bool | list) or (isinstance(number, float) and not isfinite(number))
        else number
    )


def compare(bound: Bound, value: Any, units: Mapping[str, float]) -> Comparison:
    """Check whether a fact's value satisfies a bound. Raises Incomparable if their types differ.

    ``units`` has the length of each protocol unit in seconds. 1 and 0 equal true and false, because metrics
    have no booleans.
    """
    if bound.op is None:
        truth = _as_bool(value)
        if truth is None:
            raise _not_a("boolean", bound, value)
        return Comparison(truth != bound.negated, truth)
    if isinstance(bound.value, Relative):
        raise Incomparable(f"has no baseline of {bound.fact}")
    try:
        number = threshold(bound, units)
    except KeyError as unit:
        raise Incomparable(f"the length of {unit} is not known") from None
    value, left, right = _operands(bound, value, number)
    satisfied = _OPERATORS[bound.op](left, right)
    has_distance = not (satisfied or bound.negated) and isinstance(left, int | float)
    return Comparison(satisfied != bound.negated, value, abs(left - right) if has_distance else 0.0)


def threshold(bound: Bound, units: Mapping[str, float]) -> Number | None:
    """Return the number that a bound spells, or None. Raises KeyError for an unknown protocol unit."""
    if isinstance(bound.value, Duration):
        return Number(bound.value.seconds(units), "s")
    if isinstance(bound.value, str):
        return _parse_number(bound.value)
    return Number(bound.value) if isinstance(bound.value, int | float) else None


@lru_cache(maxsize=1024)
def _parse_number(text: str) -> Number | None:
    """Parse ``41``, ``0x29``, ``1e9``, ``1_000``, ``-200ms``, ``2m3s`` or ``512MiB``."""
    if re.fullmatch(r"[-+]?\d{1,80}(?:_\d{3}){0,9}", text):
        return Number(int(text))
    if re.fullmatch(r"0[xX][0-9a-fA-F]{1,64}", text):
        return Number(int(text, 16))
    if re.fullmatch(r"[-+]?(?:\d+(?:\.\d+)?|\.\d+)(?:[eE][-+]?\d\d?)?", text):
        return Number(float(text))
    if re.fullmatch(rf"(?:{NUMBER}(?:ms|[dhms])){{2,5}}", text):
        parts = re.findall(rf"({NUMBER})([a-z]+)", text)
        return Number(sum(float(count) * {**CLOCK_UNITS, "d": 86_400}[name] for count, name in parts), "s")
    match = re.fullmatch(rf"([-+]?{NUMBER}) ?(\D+)", text)
    unit = _UNITS.get(match[2]) if match else None
    return Number(float(match[1]) * unit.value, unit.unit) if match and unit else None


def _operands(bound: Bound, value: Any, number: Number | None) -> tuple[Any, Any, Any]:
    """Return the compared part of a value, and two operands of one type. Raises Incomparable."""
    text = bound.value.lower() if isinstance(bound.value, str) else None
    is_equality = bound.op in ("==", "!=")
    if text == "null" and is_equality:
        return value, str(value).lower(), text
    if text in _BOOLEANS:
        truth = _BOOLEANS.get(value.lower()) if isinstance(value, str) else _as_bool(value)
        if truth is None:
            raise _not_a("boolean", bound, value)
        return value, int(truth), int(_BOOLEANS[text])
    has_unit = number is not None and number.unit != ""
    kind = "text" if number is None else _KINDS.get(number.unit, "rate")
    if is_point(value) and not has_unit:
        if text is not None and is_equality:
            return value[1], str(value[1]).lower().removeprefix("0x"), text.removeprefix("0x")
        value = value[0]
    elif (members := fact_sets.members(value)) is not None:
        if number is None or has_unit:
            raise Incomparable(f"reports {bound.fact} as a set: compare its size with a number")
        value = len(members)
    if versions := _as_versions(bound, value):
        return value, *versions
    if isinstance(value, str):
        # Test two texts for equality as they are, so that the hash 12e4 does not equal 120e3.
        is_version = bound.fact == "version"
        if text is not None and (number is None or is_version or (is_equality and not has_unit)):
            return (value, value.lower(), text) if is_equality else (value, *_ordered(bound, value, text))
        reported = None if is_version else _parse_number(value)
        if number is None or reported is None or reported.unit not in ("", number.unit):
            raise _not_a(kind, bound, value)
        return value, reported.value, number.value
    if isinstance(value, bool) and number not in (Number(0), Number(1)):
        raise _not_a(kind, bound, value)
    if number is None or not isinstance(value, int | float):
        raise _not_a(kind, bound, value)
    if (
        value < -_MAX_FUTURE_S
        and bound.fact.endswith("_age")
        and bound.op in ("<", "<=")
        and number.value > 0
    ):
        raise Incomparable(f"reports {bound.fact} {format_fact(value)}, which is a time in the future")
    if bound.fact == "clock_error":
        value = abs(value)
    return value, value, number.value


def _as_versions(bound: Bound, value: Any) -> tuple[list[Any], list[Any]] | None:
    """Return the operands if both are versions. Raises Incomparable if it matters whether they are."""
    if not isinstance(value, str | float):
        return None
    is_named = names_version(bound.fact)
    if isinstance(value, float) and not (is_named or isinstance(bound.value, str)):
        return None
    reported, limit = str(value), str(bound.value)
    if not VERSION.fullmatch(reported) or not (VERSION.fullmatch(limit) or (is_named and limit.isdecimal())):
        return None
    if bound.op in ("==", "!=") and "+" in limit:  # it asks for one build
        return None
    versions = _ordered(bound, reported.partition("+")[0], limit.partition("+")[0])
    if isinstance(value, str) and (is_named or not (_parse_number(reported) and _parse_number(limit))):
        return versions
    if not (_TWO_PARTS.fullmatch(reported) and _TWO_PARTS.fullmatch(limit)):
        return None
    if isinstance(value, str) and isinstance(bound.value, str):
        return versions
    is_number = not is_named and (
        limit.startswith("0.") or (isinstance(value, float) and bound.op in ("==", "!="))
    )
    holds = _OPERATORS[bound.op or "=="]
    if is_number or holds(*versions) == holds(float(value), float(limit)):
        return None
    raise Incomparable(
        f"reports {bound.fact} {value}, which compares differently as a number and as a version; for a "
        f"version, read it as text into a fact named '…_version'; for a number, write {float(limit)}"
    )


def _ordered(bound: Bound, value: str, text: str) -> tuple[list[Any], list[Any]]:
    """Split two texts so that 1.10 follows 1.9, and 1.10-rc1 precedes 1.10. Raises Incomparable."""

    def word(part: str) -> tuple[bool, str]:
        return not re.match(r"[-.]?(alpha|beta|dev|pre|rc)\b", part), part

    def padded(item: str) -> str:
        return re.sub(r"^v?(\d+(?:\.\d+)*)", lambda m: m[1] + ".0" * (3 - m[1].count(".")), item.lower())

    left, right = (
        [int(part) if index % 2 else word(part) for index, part in enumerate(re.split(r"(\d{1,80})", item))]
        for item in map(padded, (value, text))
    )
    if left[0] != right[0] and len(left) + len(right) > 2:
        raise _not_a(f"text of the form of '{bound.value}'", bound, value)
    return left, right


def _not_a(kind: str, bound: Bound, value: Any) -> Incomparable:
    hint = separator_hint(bound.fact, value) if kind == "number" else ""
    return Incomparable(f"reports {bound.fact} {format_fact(value)}, which is not a {kind}{hint}")


def separator_hint(fact: str, value: Any) -> str:
    """Return the remedy for a value that looks like a number with thousands separators, or else ""."""
    is_grouped = isinstance(value, str) and re.fullmatch(r"-?\d{1,3}(?:(?:[^\w.]|_)\d{3})+(?:\.\d+)?", value)
    return f"; to read it as a number, add 'thousands: [{fact}]' to its query" if is_grouped else ""


def _as_bool(value: Any) -> bool | None:
    return bool(value) if isinstance(value, int | float) and value in (0, 1) else None


def is_point(value: Any) -> bool:
    """Return whether a value is a point, ``[height, hash]``."""
    return isinstance(value, _SEQUENCES) and len(value) == 2 and isinstance(value[0], int)


def format_amount(value: float, unit: str = "") -> str:
    """Format a baseline or a limit, which needs more digits than ``format_fact`` gives."""
    if unit == "bytes":
        return f"{value / 2**20:.1f} MiB" if abs(value) >= 2**20 else f"{value / 2**10:.1f} KiB"
    return str(value) if isinstance(value, int) else f"{round(value, 12) + 0.0:.10g}"


def format_fact(value: Any) -> str:
    """Format a fact's value for a message."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return f"{value:.3g}" if abs(value) < 100 else f"{value:.0f}"  # a height keeps all its digits
    text = str(value)
    return text if len(text) <= 40 else text[:39] + "…"

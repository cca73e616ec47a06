"""Comparison of one fact value with a bound, shared by target selection and predicates."""

from __future__ import annotations

import operator
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from faults import fact_sets
from faults.fields import Bound, Duration

_OPERATORS: Mapping[str, Callable[[Any, Any], bool]] = {
    ">": operator.gt,
    ">=": operator.ge,
    "<": operator.lt,
    "<=": operator.le,
    "==": operator.eq,
    "!=": operator.ne,
}
_SEQUENCES = (list, tuple)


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


def compare(bound: Bound, value: Any, units: Mapping[str, float]) -> Comparison:
    """Check whether a fact's value satisfies a bound, such as ``peers >= 3``. Raises Incomparable.

    A duration in the bound may use a protocol unit, such as slots; ``units`` maps those to seconds. Strings
    are compared case-insensitively. 1 and 0 equal true and false, because metrics have no booleans.
    """
    if bound.op is None:  # the bound is only a fact's name, so the fact must be a boolean
        truth = _as_bool(value)
        if truth is None:
            raise Incomparable(f"reports {bound.fact} {format_fact(value)}, which is not a boolean")
        return Comparison(truth != bound.negated, truth)
    expected: Any = bound.value
    if isinstance(expected, Duration):
        try:
            expected = expected.seconds(units)
        except KeyError as unit:
            raise Incomparable(f"the length of {unit} is not known") from None
    value = _compared_part(bound.fact, value, wants_text=isinstance(expected, str))
    left, right = _coerce(value, expected)
    if left is None:
        raise Incomparable(f"reports {bound.fact} {format_fact(value)}, which is not a number")
    satisfied = _OPERATORS[bound.op](left, right)
    # For an unmet numeric bound, also report by how much it was missed.
    has_distance = not satisfied and not bound.negated and not isinstance(left, str)
    distance = abs(left - right) if has_distance else 0.0
    return Comparison(holds=satisfied != bound.negated, value=value, missing=distance)


def _compared_part(fact: str, value: Any, *, wants_text: bool) -> Any:
    """Reduce a fact's value to the part that a bound is compared with. Raises Incomparable.

    ``wants_text`` means that the bound has a string, and not a number. A block gives its hash for a string,
    and its height for a number. A set gives its size, and a clock error its magnitude.
    """
    if is_point(value):
        height, block_hash = value
        value = block_hash if wants_text else height
    elif isinstance(value, str) and (items := fact_sets.members(value)) is not None:
        if wants_text:
            raise Incomparable(f"reports {fact} as a set: compare its size with a number")
        value = len(items)
    if fact == "clock_error" and isinstance(value, int | float):
        value = abs(value)  # ahead or behind
    return value


def _coerce(value: Any, expected: int | float | str) -> tuple[Any, Any]:
    """Return (value, expected) as two numbers or two lower-case strings; (None, None) if incomparable."""
    if not isinstance(expected, str):
        return (value, expected) if isinstance(value, int | float) else (None, None)
    # A boolean is comparable only with "true" or "false". Both operands then become 1 or 0.
    if expected in ("true", "false") and (truth := _as_bool(value)) is not None:
        return int(truth), int(expected == "true")
    if isinstance(value, bool):
        return None, None
    return str(value).lower(), expected.lower()


def _as_bool(value: Any) -> bool | None:
    """Convert 0, 1, False or True to a boolean. Return None for any other value."""
    return bool(value) if isinstance(value, int | float) and value in (0, 1) else None


def is_point(value: Any) -> bool:
    """Return whether a value is a point, ``[height, hash]``."""
    return isinstance(value, _SEQUENCES) and len(value) == 2 and isinstance(value[0], int)


def format_fact(value: Any) -> str:
    """Format a fact's value for a message."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return f"{value:.3g}"
    text = str(value)
    return text if len(text) <= 40 else text[:39] + "…"

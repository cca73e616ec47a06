"""Conversion of response values: decimal and hexadecimal numbers, booleans and timestamps.

Any of them may arrive as a string. ``json_path`` locates the values in a response.
"""

from __future__ import annotations

import math
import re
from datetime import UTC, datetime
from typing import Any

MAX_NUMBER = 2**64
"""The limit for numeric facts. Larger values are hashes or amounts, and are kept as strings."""
MIN_UNIX_TIME_S = 1e8
"""The threshold in seconds (about three years) from which a number is a Unix time, not an age."""

_WHOLE = re.compile(r"-?(?:0|[1-9][0-9]*)\Z", re.ASCII)
_FRACTION = re.compile(r"-?(?:0|[1-9][0-9]*)\.[0-9]+\Z", re.ASCII)
_HEX = re.compile(r"0[xX][0-9a-fA-F]{1,16}\Z", re.ASCII)
_GROUPED = re.compile(r"-?[1-9]\d{0,2}([,_'\u2019 \xa0\u2009\u202f])\d{3}(?:\1\d{3})*(?:\.\d+)?", re.ASCII)
_UNITS = ((1e11, 1.0), (1e14, 1e3), (1e17, 1e6), (math.inf, 1e9))
"""(upper bound, divisor) for detecting Unix times in seconds, milli-, micro- or nanoseconds."""


class InvalidValue(ValueError):
    """A value cannot be used as a fact. The message is worded to follow the fact's name."""


def to_scalar(value: Any, *, fractions: bool = True) -> Any:
    """Convert a response value to a number, boolean or string. Lists and mappings give their length.

    ``fractions`` controls whether a string such as ``1.10`` is a number; disable it for versions. Raises
    InvalidValue.
    """
    if isinstance(value, str):
        return _parse_text(value, fractions)
    if isinstance(value, float) and not math.isfinite(value):
        raise InvalidValue(f"is not a finite number ({value})")
    if isinstance(value, int | float) and not isinstance(value, bool) and abs(value) >= MAX_NUMBER:
        # As a string, the value can still be compared between nodes.
        return repr(value)
    return len(value) if isinstance(value, list | dict) else value


def _parse_text(text: str, fractions: bool) -> Any:
    """Convert text that spells a boolean or a number of at most 64 bits; return other text unchanged."""
    if text in ("true", "false"):
        return text == "true"
    # A 64-bit integer has at most 20 digits.
    if _WHOLE.match(text) and len(text) <= 20:
        number = int(text)
        return number if abs(number) < MAX_NUMBER else text
    if _HEX.match(text):
        return int(text, 16)
    is_short_decimal = fractions and len(text) <= 30 and _FRACTION.match(text)
    return float(text) if is_short_decimal else text


def ungrouped(value: Any) -> Any:
    """Remove the thousands separators from the text of a number. Return any other value unchanged.

    ``100,200`` could also be a list or have a decimal comma, so the caller must know that it is neither.
    """
    if not isinstance(value, str):
        return value
    text = value.rstrip(", ")  # a pattern that captures separators also captures those after the number
    if match := _GROUPED.fullmatch(text):
        return text.replace(match[1], "")
    return text if text.isdecimal() else value


def parse_height(value: Any) -> int:
    """Parse a block height. Raises InvalidValue."""
    number = to_scalar(ungrouped(value))
    if isinstance(number, float) and number.is_integer():
        number = int(number)
    # ``to_scalar`` turns a list or mapping into its length, which is not a height.
    if isinstance(number, bool) or not isinstance(number, int) or isinstance(value, list | dict):
        raise InvalidValue(f"has an invalid height: {str(value)[:40]!r}")
    return number


def parse_timestamp(value: Any) -> float | None:
    """Convert an RFC 3339 timestamp or a Unix time (s, ms, µs or ns) to Unix seconds.

    Returns None for a number too small to be a timestamp. Raises InvalidValue for other values, and for zero
    dates such as 0001-01-01, which programs use to mean "never".
    """
    number = to_scalar(value)
    if isinstance(number, int | float) and not isinstance(number, bool):
        if abs(number) < MIN_UNIX_TIME_S:
            return None
        # The magnitude reveals the unit: seconds, milliseconds, microseconds or nanoseconds.
        return number / next(divisor for upper_bound, divisor in _UNITS if abs(number) < upper_bound)
    try:
        parsed = datetime.fromisoformat(str(value))
        seconds = (parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)).timestamp()
    except ValueError, OverflowError:
        raise InvalidValue(f"is not a valid timestamp: {str(value)[:40]!r}") from None
    if seconds < MIN_UNIX_TIME_S:
        raise InvalidValue(f"is an unset (zero) timestamp: {str(value)[:40]!r}")
    return seconds

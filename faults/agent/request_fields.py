"""Type checks for the fields of untrusted requests.

A field of the wrong type is rejected before the request has any effect. The handlers validate the values.
"""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from typing import Any


def read_line(line: bytes) -> tuple[Any, str]:
    """Parse a JSON line and return its value and its first non-finite number (NaN, 1e999), if any.

    A non-finite deadline or duration would never expire. Raises ValueError and RecursionError.
    """
    odd: list[str] = []

    def number(text: str) -> float:
        value = float(text)
        if not math.isfinite(value):
            odd.append(text)
        return value

    value = json.loads(line, parse_float=number, parse_constant=odd.append)
    return value, odd[0] if odd else ""


def command_field(raw: Mapping[str, Any], key: str = "argv") -> list[str]:
    """Return a non-empty argument list. Raises KeyError and ValueError."""
    words = raw[key]
    if not isinstance(words, list) or not words or not all(_is_text(w) for w in words):
        raise ValueError(
            f"{key} must be a list of arguments, starting with the program, not {_format_value(words)}"
        )
    return words


def string_field(raw: Mapping[str, Any], key: str) -> str | None:
    """Return a string field, or None if it is absent. Raises ValueError."""
    text = raw.get(key)
    if text is not None and not _is_text(text):
        raise ValueError(f"{key} must be a string, not {_format_value(text)}")
    return text


def mapping_field(raw: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    """Return a mapping field, empty if it is absent. Raises ValueError."""
    table = raw.get(key) or {}
    if not isinstance(table, dict):
        raise ValueError(f"{key} must be a mapping, not {_format_value(table)}")
    return table


def string_mapping_field(raw: Mapping[str, Any], key: str) -> Mapping[str, str]:
    """Return a mapping of strings, empty if the field is absent. Raises ValueError."""
    table = mapping_field(raw, key)
    if not all(_is_text(value) for pair in table.items() for value in pair):
        raise ValueError(f"{key} must be a mapping of strings, not {_format_value(table)}")
    return table


def _is_text(value: Any) -> bool:
    return isinstance(value, str) and "\0" not in value


def _format_value(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 60 else text[:57] + "…"

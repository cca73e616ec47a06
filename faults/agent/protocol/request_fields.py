"""Type checks for the fields of untrusted requests.

A field of the wrong type is rejected before the request has any effect. The handlers validate the values.
"""

from __future__ import annotations

import json
import math
from collections.abc import Mapping
from typing import Any


def read_line(line: bytes) -> tuple[Any, str]:
    """Parse a JSON line; return its value, and the text of its first non-finite number (NaN, 1e999) or "".

    A non-finite deadline or duration would never expire. Raises ValueError and RecursionError.
    """
    non_finite: list[str] = []

    def parse_float(text: str) -> float:
        value = float(text)
        if not math.isfinite(value):
            non_finite.append(text)
        return value

    value = json.loads(line, parse_float=parse_float, parse_constant=non_finite.append)
    return value, non_finite[0] if non_finite else ""


def command_field(raw: Mapping[str, Any], key: str = "argv") -> list[str]:
    """Return a non-empty argument list. Raises KeyError and ValueError."""
    arguments = raw[key]
    if (
        not isinstance(arguments, list)
        or not arguments
        or not all(_is_text(argument) for argument in arguments)
    ):
        raise ValueError(
            f"{key} must be a list of arguments, starting with the program, not {_format_value(arguments)}"
        )
    return arguments


def string_field(raw: Mapping[str, Any], key: str) -> str | None:
    """Return a string field, or None if it is absent. Raises ValueError."""
    text = raw.get(key)
    if text is not None and not _is_text(text):
        raise ValueError(f"{key} must be a string, not {_format_value(text)}")
    return text


def mapping_field(raw: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    """Return a mapping field, empty if it is absent. Raises ValueError."""
    mapping = raw.get(key) or {}
    if not isinstance(mapping, dict):
        raise ValueError(f"{key} must be a mapping, not {_format_value(mapping)}")
    return mapping


def string_mapping_field(raw: Mapping[str, Any], key: str) -> Mapping[str, str]:
    """Return a mapping of strings, empty if the field is absent. Raises ValueError."""
    mapping = mapping_field(raw, key)
    if not all(_is_text(value) for pair in mapping.items() for value in pair):
        raise ValueError(f"{key} must be a mapping of strings, not {_format_value(mapping)}")
    return mapping


def _is_text(value: Any) -> bool:
    """Return whether a value is a string without NUL, which paths and arguments cannot contain."""
    return isinstance(value, str) and "\0" not in value


def _format_value(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 60 else text[:57] + "…"

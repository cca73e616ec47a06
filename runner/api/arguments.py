"""Converts and validates the arguments of API calls. Invalid values raise InputError."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from runner.api.errors import InputError, RunError

File = str | os.PathLike[str]


class Pairs(list[str]):
    """``NAME=VALUE`` arguments from the command line, whose values are already text."""


Assignments = Mapping[str, object] | Pairs | None


def require_linux() -> None:
    """Raise RunError unless the operating system is Linux."""
    if not sys.platform.startswith("linux"):
        raise RunError("running a network needs Linux: use a virtual machine or a container")


def path(file: File) -> Path:
    """Convert a path, and expand a leading tilde."""
    if not isinstance(file, str | os.PathLike):
        raise InputError(f"expected the path of a file or folder, got a {type(file).__name__}")
    return Path(os.path.expanduser(file))


def integer(name: str, value: object, maximum: int | None = None, alternative: str = "") -> int | None:
    """Return an optional integer. With ``maximum``, it must be between 1 and that limit."""
    number = to_json(value)
    if number is None:
        return None
    # ``isinstance`` would accept a bool too.
    if type(number) is int and (maximum is None or 1 <= number <= maximum):
        return number
    allowed_range = f" from 1 to {maximum}" if maximum else ""
    raise InputError(f"{name}: expected an integer{allowed_range}{alternative}, got {value!r}")


def text(value: object) -> str:
    """Return a parameter's value as the command line would give it."""
    plain = to_json(value)
    return plain if isinstance(plain, str) else json.dumps(plain)


def assignments(option: str, raw_values: Assignments) -> list[str]:
    """Convert ``params`` or ``overrides`` to ``NAME=VALUE`` strings."""
    if isinstance(raw_values, Pairs):
        return raw_values
    values = to_json(raw_values or {})
    if not isinstance(values, dict):
        raise InputError(f"{option}: expected a dict, got {raw_values!r}")
    if option == "params":
        return [f"{name}={text(value)}" for name, value in values.items()]
    return [f"{name}={json.dumps(value, ensure_ascii=False)}" for name, value in values.items()]


def duration(value: str | float) -> str:
    """Convert seconds to a scenario's duration; leave other values for validation."""
    plain = to_json(value)
    if type(plain) in (int, float):
        return f"{plain:f}".rstrip("0").rstrip(".") + "s"  # no exponent, and no trailing zeros
    return str(plain)


def to_json(value: object) -> Any:
    """Convert an argument to JSON data, including paths, sets, ranges and NumPy values."""

    def convert(other: Any) -> Any:
        if isinstance(other, Mapping):
            return dict(other)
        if isinstance(other, range):
            return list(other)
        if isinstance(other, set | frozenset):
            return sorted(other)
        # NumPy arrays and scalars have ``tolist``. Anything else must be a path, or raises TypeError.
        return other.tolist() if hasattr(other, "tolist") else os.fspath(other)

    try:
        return json.loads(json.dumps(value, default=convert, allow_nan=False))
    except TypeError, ValueError:
        raise InputError(f"invalid value {value!r}: use strings, finite numbers, lists and dicts") from None

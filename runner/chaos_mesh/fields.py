"""Typed access to a manifest, which remembers what was read so that no field is dropped silently."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from runner.chaostoolkit.translation.omission import Omission

_NUMBER = r"(?:\d{1,15}(?:\.\d*)?|\.\d+)"
_SECONDS = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "μs": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
_DURATION_PART = rf"({_NUMBER})({'|'.join(_SECONDS)})"
_EMPTY: tuple[object, ...] = (None, "", [], {})


class Untranslatable(ValueError):
    """A field without which the fault would be a different one, or would hit other nodes."""

    def __init__(self, path: str, why: str) -> None:
        super().__init__(f"{path}: {why}")
        self.path, self.why = path, why


class Fields:
    """A mapping at ``path``. Empty values count as absent. Methods raise Untranslatable for invalid ones."""

    def __init__(self, data: Any, path: str) -> None:
        if not isinstance(data, dict | None):
            raise Untranslatable(path, "expected a mapping")
        self.path = path
        self.raw: dict[str, Any] = {str(key): value for key, value in (data or {}).items()}
        self._unread = {key: "Seatrial has no equivalent" for key in self.raw if key in self}
        self._children: list[Fields] = []

    def __contains__(self, key: str) -> bool:
        return self.raw.get(key) not in _EMPTY

    def error(self, key: str, why: str) -> Untranslatable:
        """Return the exception for a field that rules out the whole fault."""
        return Untranslatable(f"{self.path}.{key}", why)

    def leave_out(self, key: str, why: str) -> None:
        """Give the reason why a field, if it is set, is not translated."""
        if key in self:
            self._unread[key] = why

    def omissions(self) -> Iterator[Omission]:
        """Yield the fields that were not read or were left out, at any depth."""
        yield from (Omission(f"{self.path}.{key}", why) for key, why in self._unread.items())
        for child in self._children:
            yield from child.omissions()

    def take(self, key: str) -> Any:
        """Mark a field as translated, and return its value or None."""
        self._unread.pop(key, None)
        return self.raw[key] if key in self else None

    def child(self, key: str) -> Fields:
        """Return a nested mapping, which is empty if it is absent."""
        self._children.append(Fields(self.take(key), f"{self.path}.{key}"))
        return self._children[-1]

    def items(self, key: str) -> list[Any]:
        """Return a list, which is empty if it is absent."""
        if not isinstance(value := self.take(key), list | None):
            raise self.error(key, "expected a list")
        return value or []

    def texts(self, key: str) -> list[str]:
        """Return a list of strings."""
        return [self._as_text(key, item) for item in self.items(key)]

    def text(self, key: str, default: str | None = None) -> str:
        """Return a string, which is required unless it has a default."""
        if key in self:
            return self._as_text(key, self.take(key))
        if default is None:
            raise self.error(key, "this field is required")
        return default

    def _as_text(self, key: str, value: Any) -> str:
        if not isinstance(value, str | int | float):
            raise self.error(key, "expected a string")
        return str(value).lower() if isinstance(value, bool) else str(value)

    def choice(self, key: str, *options: str, default: str | None = None) -> str:
        """Return one of ``options``."""
        if (text := self.text(key, default)) not in options:
            raise self.error(key, f"{text!r:.60} is not supported, only {', '.join(options)}")
        return text

    def number(self, key: str, default: str | None = None) -> float:
        """Return a non-negative number, which Chaos Mesh often writes as a string."""
        if not re.fullmatch(_NUMBER, text := self.text(key, default)):
            raise self.error(key, f"{text!r:.60} is not a number of at least 0")
        return float(text)

    def seconds(self, key: str, default: str | None = None, *, signed: bool = False) -> float:
        """Return a duration in Go's syntax, such as ``1m30s``."""
        text = self.text(key, default)
        if not re.fullmatch(rf"[+{'-' if signed else ''}]?(?:0|(?:{_DURATION_PART})+)", text):
            raise self.error(key, f"{text!r:.60} is not a duration such as 30s or 1m30s")
        total = sum(float(number) * _SECONDS[unit] for number, unit in re.findall(_DURATION_PART, text))
        return -total if text.startswith("-") else total


def quantity(value: float, unit: str) -> str:
    """Format a scenario's number with its unit, without an exponent."""
    return f"{value:.9f}".rstrip("0").rstrip(".") + unit

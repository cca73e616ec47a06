"""Set facts. A set is stored as canonical text, such as ``set ["a","b"]``, so equal sets are equal values."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

MAX_LENGTH = 500_000
"""The most characters in one encoded set."""
_PREFIX = "set "
_SHOWN_MEMBERS, _SHOWN_LENGTH = 3, 24


def encode(items: Iterable[Any]) -> str:
    """Encode JSON values without their order and duplicates."""
    return f"{_PREFIX}[{','.join(sorted(_json_texts(items)))}]"


def members(value: Any) -> list[Any] | None:
    """Decode a set; return None for any other value."""
    if not (isinstance(value, str) and value.startswith(_PREFIX + "[") and len(value) <= MAX_LENGTH):
        return None
    try:
        return list(json.loads(value.removeprefix(_PREFIX)))
    except ValueError, RecursionError:
        return None


def difference(value: Any, reference: Any) -> str:
    """Describe how a set differs from a reference set; return "" unless both are sets."""
    actual, expected = members(value), members(reference)
    if actual is None or expected is None:
        return ""
    parts = {
        "without": _json_texts(expected) - _json_texts(actual),
        "with": _json_texts(actual) - _json_texts(expected),
    }
    return " and ".join(f"{label} {_abbreviate(sorted(texts))}" for label, texts in parts.items() if texts)


def _json_texts(items: Iterable[Any]) -> set[str]:
    return {json.dumps(item, sort_keys=True) for item in items}


def _abbreviate(texts: list[str]) -> str:
    """Join the first few members, each truncated, and count the others."""
    shown = [
        text if len(text) <= _SHOWN_LENGTH else text[:_SHOWN_LENGTH] + "…" for text in texts[:_SHOWN_MEMBERS]
    ]
    more = len(texts) - len(shown)
    return ", ".join(shown) + (f" (+{more} more)" if more else "")

"""Fast decoding of ``sample`` events, the longest and most repetitive lines of a journal.

Identical node entries of a sample are decoded once and share one object. Callers may compare entries by
identity and must not modify them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

HEAD = 120
"""The length in bytes of the line prefix that contains the time and the event name."""


def sample(line: bytes, *, brief: bool) -> dict[str, Any] | None:
    """Decode a sample. Return None for other or malformed lines, leaving them to the full parser.

    With ``brief``, ``nodes`` is left empty unless an entry may contain a version.
    """
    if b'"event":"sample"' not in line[:HEAD]:
        return None
    parts_of, value_of = _decoders()
    try:
        parts = parts_of(line)
        nodes = parts.pop("nodes")
        event = {name: value_of(part) for name, part in parts.items()}
        # For an absent substring, rfind is about ten times faster than a forward search.
        if brief and b"\\" not in line and line.rfind(b'"version"') < 0:
            return {**event, "nodes": {}}
        cache: dict[bytes, Any] = {}
        entries = event["nodes"] = {}
        for name, part in parts_of(nodes).items():
            text = bytes(part)
            entry = cache.get(text)
            if entry is None:
                entry = cache[text] = value_of(text)
            entries[name] = entry
    except (KeyError, ValueError, RecursionError):
        return None
    return event


def facts_after(before: Mapping[str, Any], entry: Mapping[str, Any], *, key: bool) -> dict[str, Any]:
    """Return a node's facts after its entry in a sample. A keyframe repeats all that are still reported."""
    return {**({} if key and "facts" in entry else before), **(entry.get("facts") or {})}


@cache
def _decoders() -> tuple[Callable[[Any], dict[str, Any]], Callable[[Any], Any]]:
    """Return two JSON decoders: one that leaves an object's values raw, and one for any value."""
    import msgspec

    return msgspec.json.Decoder(dict[str, msgspec.Raw]).decode, msgspec.json.Decoder().decode

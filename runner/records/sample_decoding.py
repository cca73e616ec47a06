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
    decode_shallow, decode = _decoders()
    try:
        raw_fields = decode_shallow(line)
        raw_nodes = raw_fields.pop("nodes")
        event = {name: decode(raw_value) for name, raw_value in raw_fields.items()}
        # For an absent substring, rfind is about ten times faster than a forward search.
        # A line with a backslash could spell "version" with escapes, so it is decoded in full.
        if brief and b"\\" not in line and line.rfind(b'"version"') < 0:
            return {**event, "nodes": {}}
        # Many nodes have identical entries, so each distinct text is decoded only once.
        raw_entries = decode_shallow(raw_nodes)
        texts = list(map(bytes, raw_entries.values()))
        entry_by_text = {text: decode(text) for text in set(texts)}
        event["nodes"] = dict(zip(raw_entries, map(entry_by_text.__getitem__, texts), strict=True))
    except KeyError, ValueError, RecursionError:
        return None
    return event


def facts_after(before: Mapping[str, Any], entry: Mapping[str, Any], *, key: bool) -> dict[str, Any]:
    """Apply a node's entry in a sample to its previous facts, and return the result.

    An entry normally has only the changed facts. In a keyframe (``key``), it replaces all previous facts.
    """
    kept_facts = {} if key and "facts" in entry else before
    return {**kept_facts, **(entry.get("facts") or {})}


@cache
def _decoders() -> tuple[Callable[[Any], dict[str, Any]], Callable[[Any], Any]]:
    """Return two JSON decoders: one that leaves an object's values raw, and one for any value."""
    import msgspec

    return msgspec.json.Decoder(dict[str, msgspec.Raw]).decode, msgspec.json.Decoder().decode

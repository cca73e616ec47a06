"""Extraction of a node's own ID and of its peer lists.

Both travel as string facts under reserved names, so that they are polled, dated and expired like other facts.
A list is its sorted entries, separated by spaces. The judge resolves the entries to nodes.
"""

from __future__ import annotations

from typing import Any

from runner.observers.values import InvalidValue

PREFIX = "graph:"
ID_FACT = "graph-id"
ERROR_PREFIX = "graph-error:"
OBSERVED_GRAPHS = ("overlay", "reach", "sockets")
"""The graphs that Seatrial observes without querying the nodes."""
MAX_LENGTH = 500_000
"""The most characters in one list."""


def list_fact(graph: str) -> str:
    """Return the name of the fact that holds a node's list for a graph."""
    return PREFIX + graph


def is_peer_fact(name: str) -> bool:
    """Return whether a fact is a node's ID or one of its peer lists."""
    return name == ID_FACT or name.startswith(PREFIX)


def encode(name: str, value: Any) -> str:
    """Encode a node's ID or peer list as the text of the fact ``name``: sorted entries, space-separated.

    ``value`` is a single ID, a list, a mapping whose keys are the entries, or text separated by commas or
    spaces. Raises InvalidValue.
    """
    if isinstance(value, str):
        value = value.replace(",", " ").split()
    elif name == ID_FACT and not isinstance(value, list):
        value = [value]
    if not isinstance(value, list | dict):
        raise InvalidValue(f"is not a list of peers: {str(value)[:40]!r}")
    if any(type(entry) not in (str, int) for entry in value):
        raise InvalidValue("has an entry that is not an ID or an address: select one field, as in peers[].id")
    # Spaces separate the entries, so whitespace inside an entry is removed.
    text = " ".join(sorted({"".join(str(entry).split()) for entry in value} - {""}))
    if len(text) > MAX_LENGTH:
        raise InvalidValue(f"is longer than {MAX_LENGTH:,} characters")
    return text

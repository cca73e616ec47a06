"""What the name of a field says about a value that has two readings, such as ``1.10`` or ``1767323045``."""

from __future__ import annotations

import re
from functools import lru_cache

_VERSION = {"version", "ver", "protocol", "release"}
_INSTANT = {"timestamp", "time", "blocktime", "mediantime", "ts", "at", "date", "unix", "unixtime", "now"}
_DIFFERENCE = {
    *("age", "ago", "since", "elapsed", "idle", "up", "duration", "behind", "lag", "delay", "stale"),
    *("offset", "timeoffset", "error", "drift", "skew", "diff", "delta"),
}


@lru_cache(maxsize=1024)
def _words(path: str) -> tuple[str, ...]:
    """Split the last field of a path, in snake case or camel case, ignoring a default after ``||``."""
    field = path.partition("||")[0].rpartition(".")[2]
    return tuple(word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])", field))


def names_version(path: str) -> bool:
    """Return whether a field is named like ``protocolVersion``."""
    return not _VERSION.isdisjoint(_words(path)[-1:])


def names_difference(path: str) -> bool:
    """Return whether a field is named like ``time_since_block``, or is computed by a subtraction."""
    return " - " in path or not _DIFFERENCE.isdisjoint(_words(path))


def names_instant(path: str) -> bool:
    """Return whether a field is named like ``latest_block_time``."""
    return not _INSTANT.isdisjoint(_words(path)) and not names_difference(path)

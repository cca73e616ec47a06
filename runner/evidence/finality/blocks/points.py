"""A *point* names a block by its height and hash."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from runner.evidence.finality.blocks.hashes import canonical

EMPTY = "empty"
"""The hash of an empty slot. Two chains that both lack a block may still differ."""
Point = tuple[int, str]
NO_HASH = "reports {0} without a hash"


def point_of(value: Sequence[Any]) -> Point:
    """Parse a journaled (height, hash) pair."""
    return int(value[0]), canonical(str(value[1]))

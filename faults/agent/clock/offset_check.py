"""The check of a measured clock offset, shared by the clock tracer and its clients. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

_NEAR_NS = 1_000_000


def offset_matches(row: Mapping[str, Any]) -> bool:
    """Return whether the offset is as expected, within the measurement error plus 1 ms."""
    if not row["covered"]:
        return False
    return bool(abs(row["offset_ns"] - row["expected_ns"]) <= row["error_ns"] + _NEAR_NS)

"""The check of a measured clock offset, shared by the clock tracer and its clients. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

_NEAR_NS = 1_000_000


def offset_matches(row: Mapping[str, Any]) -> bool:
    """Return whether a process's measured clock offset is as expected, within the error plus 1 ms."""
    # ``covered`` is false if the skew cannot affect the process.
    if not row["covered"]:
        return False
    return bool(abs(row["offset_ns"] - row["expected_ns"]) <= row["error_ns"] + _NEAR_NS)

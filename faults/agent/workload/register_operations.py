"""The vocabulary of register workloads, which the load generator and the judge share. Pure."""

from __future__ import annotations

import re

READ, WRITE, CAS = "read", "write", "cas"
OK, UNKNOWN, UNSENT = "ok", "unknown", "unsent"
CONFLICT = "conflict"
"""The outcome of a compare-and-set whose comparison failed."""
NEVER_WRITTEN = "unwritten"
"""The value that the control of compare-and-set expects. The store must reject that operation."""
NO_REVISION = str(2**53 - 1)
MAX_KEYS = 1000
VARIABLES = ("value", "value_base64", "expected", "expected_base64", "revision")
"""The variables of a register's requests, besides those of ``$key``."""

_VALUE = re.compile(r"s(0|[1-9][0-9]{0,3})n(0|[1-9][0-9]{0,8})")


def register_key(prefix: str, index: int) -> str:
    """Return a register's key. The prefix is new in each run, so registers start empty."""
    return f"{prefix}r{index}"


def written_value(stream: int, number: int) -> str:
    """Return the value that a request writes, which no other request does."""
    return f"s{stream}n{number}"


def origin(value: str) -> tuple[int, int] | None:
    """Return the stream and the number of the request that writes a value; None for any other text."""
    match = _VALUE.fullmatch(value)
    return (int(match[1]), int(match[2])) if match else None

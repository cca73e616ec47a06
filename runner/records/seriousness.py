"""The order in which reports and searches present failures: safety before liveness."""

from __future__ import annotations

from collections.abc import Iterable

from runner.records.cause import Cause

_SAFETY = (
    "no_conflict", "prefix_intact", "nothing_lost", "never_back", "linearizable", "nothing_twice",
    "no_stale_read", "unchanged", "no_crash",
)  # fmt: skip
_FORK = len(_SAFETY)
LIVENESS = _FORK + 1
"""The rank of every failure that is not known to be one of safety."""


def failure_rank(causes: Iterable[Cause]) -> int:
    """Return a sort key for a violation, from its worst cause. The most serious failure has the lowest."""
    return min(map(_rank, causes), default=LIVENESS)


def _rank(cause: Cause) -> int:
    if cause.kind == "fork" and cause.fact == "finalized":
        return 0
    if cause.condition in _SAFETY and cause.kind != "unresponsive":
        return _SAFETY.index(cause.condition)
    return _FORK if cause.kind == "fork" else LIVENESS

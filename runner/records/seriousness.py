"""The order in which reports and searches present failures: safety before liveness."""

from __future__ import annotations

from collections.abc import Iterable
from math import inf

from runner.records.cause import Cause
from runner.records.checks import DAMAGE

_RANKS = {check: damage.rank for check, damage in DAMAGE.items()} | {"unchanged": 7}
_FORK = max(_RANKS.values()) + 1
LIVENESS = _FORK + 1
"""The rank of every failure that is not known to be one of safety."""


def failure_rank(causes: Iterable[Cause]) -> int:
    """Return a sort key for a violation, from its worst cause. The most serious failure has the lowest."""
    return min(map(_rank, causes), default=LIVENESS)


def violation_rank(causes: Iterable[Cause], phase: str, failed_s: float | None) -> tuple[int, bool, float]:
    """Return the sort key by which every output lists the violations of a run."""
    return failure_rank(causes), phase != "always", inf if failed_s is None else round(failed_s, 3)


def _rank(cause: Cause) -> int:
    if cause.kind == "fork" and cause.fact == "finalized":
        return 0
    if cause.condition in _RANKS and cause.kind != "unresponsive":
        return _RANKS[cause.condition]
    return _FORK if cause.kind == "fork" else LIVENESS

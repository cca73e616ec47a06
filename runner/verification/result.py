"""The result of verifying one claim of a fault, and the formatting of time ranges."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval

TOLERANCE_S = 0.15
"""Tolerance around commanded changes. Heartbeats are 50 ms apart, and kernel changes take time."""


@dataclass(frozen=True)
class ClaimResult:
    """The result for one claim in one interval. Times are on the run clock.

    ``effective`` and ``healed`` are None if not measured. ``why`` explains an unproved effect, and
    ``why_left`` a failed or unproved heal.
    """

    effective: bool | None
    healed: bool | None
    effective_at: float | None = None
    healed_at: float | None = None
    evidence: tuple[Evidence, ...] = ()
    why: str = ""
    why_left: str = ""
    remedy: str = ""
    """How to obtain the missing evidence, if the usual advice does not apply."""


def three_valued(*, disproved: bool, unverified: bool) -> bool | None:
    """Return False for a claim that is disproved, else None for one that is unverified, else True."""
    if disproved:
        return False
    return None if unverified else True


def all_healed(lefts: Sequence[tuple[bool | None, str]]) -> tuple[bool | None, str]:
    """Combine the (healed, reason) results in ``lefts`` into one such pair.

    The result is False if any check found the fault still active. Otherwise it is None if a check is
    undecided or there are no checks, and else True. The reason is that of the first check with this result.
    """
    results = [is_healed for is_healed, _ in lefts]
    healed = three_valued(disproved=False in results, unverified=not results or None in results)
    return healed, next((reason for is_healed, reason in lefts if is_healed is healed), "")


def as_commanded(index: JournalIndex, interval: Interval, end: float, measured: ClaimResult) -> ClaimResult:
    """Return ``measured`` with the times at which the agents finished applying and removing the fault.

    These are the most precise times known. The time of an unverified effect or heal is None.
    """
    injection, removal = index.model_timeline.near(interval.start), index.model_timeline.near(end)
    injected_at = injection.done if injection else interval.start
    removed_at = removal.done if removal else end
    return replace(
        measured,
        effective_at=injected_at if measured.effective else None,
        healed_at=removed_at if measured.healed else None,
    )


def format_span(start: float, end: float, zero: float) -> str:
    """Format a range in timeline seconds, as in ``from 12.31 s to 14.02 s``."""
    return f"from {start - zero:.2f} s to {end - zero:.2f} s"

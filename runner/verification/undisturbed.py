"""The claim of deliberately omitted faults, which inject nothing and need no evidence."""

from __future__ import annotations

from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.result import ClaimResult


def undisturbed_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Report the fault as effective and healed at the planned times."""
    end = index.closed if interval.end is None else interval.end
    return ClaimResult(True, True, interval.start, end)


CLAIMS = (Claim("undisturbed", undisturbed_claim),)

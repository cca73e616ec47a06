"""The claim of deliberately omitted faults, which inject nothing and need no evidence."""

from __future__ import annotations

from runner.judge.claims.claim import Claim
from runner.judge.claims.result import ClaimResult
from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Interval, Occurrence


def undisturbed_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Report the fault as effective and healed at the planned times."""
    end = index.closed if interval.end is None else interval.end
    return ClaimResult(True, True, interval.start, end)


CLAIMS = (Claim("undisturbed", undisturbed_claim),)

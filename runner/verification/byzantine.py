"""The claim of a ``byzantine`` step, which injects nothing."""

from __future__ import annotations

from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.result import ClaimResult


def byzantine_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Confirm that the step ran. One that was cancelled must not exempt its targets from a held verdict."""
    if index.model_timeline.near(interval.start) is None:
        return ClaimResult(None, None, why="the step did not run")
    return ClaimResult(True, True, interval.start, interval.start)


CLAIMS = (Claim("byzantine", byzantine_claim, at_once=True),)

"""Evidence that a cut rejects packets: a SYN across it is refused.

The cut's own claim shows that the SYN cannot have reached the receiver, and that the cut was healed.
"""

from __future__ import annotations

from faults.conditions.rejections import Rejection
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.result import ClaimResult


def rejection_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Require one refusal in the occurrence, whose intervals all use the same rules."""
    for event in index.effects:
        if event["event"] != "rejected" or event["trial"] != occurrence.name:
            continue
        sender, receiver = event["pair"]
        states = index.model_timeline.states(event["from"], event["to"])
        if event["from"] >= occurrence.start and all(Rejection.between(s, sender, receiver) for s in states):
            evidence = Evidence(f"connection {sender}→{receiver}", "refused", "refused", event["from"], True)
            return ClaimResult(effective=True, healed=True, evidence=(evidence,))
    return ClaimResult(effective=None, healed=True, why="no connection across the cut was seen to be refused")


CLAIMS = (Claim("rejected", rejection_claim, of=Rejection.key),)

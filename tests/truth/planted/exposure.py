"""Whether a planted defect falls under a claim, given the documented resolution. Uses no product code."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from math import inf

from tests.truth.planted.claims import UNRESPONSIVE, Claim, seconds
from tests.truth.planted.record import Record, Span, height_of

COUNTEREXAMPLES = ("no_crash", "never_back", "nothing_lost")
"""The checks that a single observation refutes."""
DATING_S = 0.1
"""An event this close to a heal may be a reaction to it."""
GRACE_S = 10.0
"""The longest start-up grace."""
TAKES_EFFECT_S = {"always": 0.0, "during": 0.1, "after": 1.0}
"""The time in which a fault is applied or, with the restart of its targets, healed."""


@dataclass(frozen=True)
class Defect:
    """A defect as it was planted. ``at`` is the time of its first observation."""

    kind: str
    node: str
    at: float
    facts: frozenset[str]
    before: Record
    after: Record

    def first_report(self, fact: str) -> tuple[float, float] | None:
        """Return the time and height of the first value that the node reports only with the defect."""
        recorded = self.before.reports(self.node, fact)
        changed = (report for report in self.after.reports(self.node, fact) if report not in recorded)
        return next(((t, height_of(value)) for t, value in changed), None)


def has_room(claim: Claim, defect: Defect) -> bool:
    """Return whether the defect begins early enough to be claimed. This needs no planted journal."""
    return (claim.check in COUNTEREXAMPLES and defect.kind != "silence") or any(
        _exposures(claim, defect, defect.at)
    )


def is_claimed(claim: Claim, defect: Defect) -> bool:
    """Return whether the claim is clearly false with the defect in the journal."""
    opens, closes = claim.whole
    opens += TAKES_EFFECT_S[claim.phase]
    if claim.check == "nothing_lost":
        return claim.phase == "always"
    if claim.check == "no_crash":
        return opens < defect.at < closes - DATING_S
    if defect.kind == "lost_connections":
        return any(_compared(claim, defect, start) for start, _ in _exposures(claim, defect, defect.at))
    if defect.kind in UNRESPONSIVE:
        return any(_exposures(claim, defect, defect.at))
    if claim.fact not in defect.facts:
        return False
    if claim.check == "progress":
        return any(_exposures(claim, defect, defect.at))
    if defect.kind == "stuck_node":
        return any(_is_behind(claim, defect, start) for start, _ in _exposures(claim, defect, defect.at))
    if (report := defect.first_report(claim.fact)) is None:
        return False
    if claim.check == "never_back":
        return opens + 2 * defect.before.sample_s < report[0] < closes - defect.before.sample_s
    exposures = _exposures(claim, defect, report[0])
    return any(_highest_other(claim, defect, start) >= report[1] for start, _ in exposures)


def _needed_s(claim: Claim, defect: Defect) -> float:
    """Return how long a defect must be exposed to be sure to change the result."""
    record = defect.before
    needed = record.resolution_s + claim.excused_s
    if claim.check == "progress" and defect.kind not in UNRESPONSIVE:
        stall_s = max(record.stall_s(claim.fact), 3 * seconds(claim.fields.get("interval", "0s")))
        needed += stall_s * (2 if claim.phase == "during" else 1)
    return needed + (record.resolution_s if defect.kind in UNRESPONSIVE else 0.0)


def _exposures(claim: Claim, defect: Defect, onset: float) -> Iterator[Span]:
    """Yield the last stretch of each time in which the node runs with the defect for long enough."""
    needed_s = _needed_s(claim, defect)
    # Progress is measured across flaps, and a recovery has to fail until the end of its window.
    spans = [claim.whole] if claim.check == "progress" and defect.kind not in UNRESPONSIVE else claim.spans
    for started, stopped in defect.before.running(defect.node):
        if defect.kind == "crash" and not started <= onset < stopped:
            continue  # a restart ends a crash
        # A node that never responds after its restart is starting up, unless it has a deadline.
        is_starting = onset < started + GRACE_S and claim.phase != "after"
        ready = started + (GRACE_S if is_starting else 0.0)
        for opens, closes in spans:
            end = min(closes, claim.disturbed) - defect.before.sample_s
            if claim.phase == "after" and stopped < end:
                continue
            end = min(end, stopped)
            if max(opens + TAKES_EFFECT_S[claim.phase], onset, ready) <= end - needed_s:
                yield end - needed_s, end


def _compared(claim: Claim, defect: Defect, t: float) -> list[str]:
    """Return the running nodes that are compared with the defective one from ``t`` on."""
    record, until = defect.before, t + _needed_s(claim, defect)
    others = record.nodes if len(claim.nodes) == 1 and claim.check in ("agree", "connected") else claim.nodes
    return [
        n for n in others if n != defect.node and any(a <= t and until <= b for a, b in record.running(n))
    ]


def _highest_other(claim: Claim, defect: Defect, t: float) -> float:
    heights = (defect.before.height(node, claim.fact, t) for node in _compared(claim, defect, t))
    return max(heights, default=-inf)


def _is_behind(claim: Claim, defect: Defect, t: float) -> bool:
    stuck_at = defect.after.height(defect.node, claim.fact, inf)
    return stuck_at >= 0 and _highest_other(claim, defect, t) - stuck_at > claim.fields.get("lag", 1) + 1

"""Evidence of connection resets: the agents' counts, and that the old connections are gone."""

from __future__ import annotations

from functools import partial

from runner.evidence.findings.share import names
from runner.records.events.evidence import ResetCheckEvent, ResetEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.result import TOLERANCE_S, ClaimResult

WITHIN_S = 2.0
"""The maximum delay between a reset's scheduled time and its report."""


def reset_claim(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that one reset destroyed the connections between its nodes.

    There are two sources. The agents report how many connections they destroyed and how many are left.
    Independently, the runner lists the connections before and after the reset. A survivor in either source
    disproves the reset. To confirm it, both sources must have seen connections.
    """
    resets = _reported_resets(index, occurrence, interval.start)
    checks = _survivor_checks(index, occurrence, interval.start)
    if not resets:
        return ClaimResult(
            effective=None, healed=None, why="the agent did not report resetting any connections"
        )
    reset_at = float(resets[-1]["t"])
    destroyed_count = sum(int(event.get("destroyed") or 0) for event in resets)
    remaining_count = sum(int(event.get("left") or 0) for event in resets)
    survivors = [f"{a}–{b}" for event in checks for a, b in event.get("left", ())]
    count_before = sum(int(event.get("before") or 0) for event in checks)

    summary = f"{destroyed_count} destroyed"
    if remaining_count:
        summary += f", {remaining_count} left"
    had_connections = bool(destroyed_count or remaining_count)
    all_destroyed = (remaining_count == 0) if had_connections else None
    evidence = [Evidence("connections", "none left", summary, reset_at, all_destroyed)]
    if checks:
        evidence.append(_survivor_evidence(count_before, survivors, reset_at))

    unproved = partial(ClaimResult, healed=None, effective_at=reset_at, evidence=tuple(evidence))
    if remaining_count or survivors:
        return unproved(effective=False, why=f"connections survived the reset: {summary}")
    if not destroyed_count:
        return unproved(effective=None, why="there was no connection to reset")
    if not count_before:
        reason = (
            "no connection was observed before the reset" if checks else "the connections were not sampled"
        )
        return unproved(effective=None, why=reason)
    # A reset is instantaneous, so it is healed as soon as it takes effect.
    return ClaimResult(
        effective=True, healed=True, effective_at=reset_at, healed_at=reset_at, evidence=tuple(evidence)
    )


def _reported_resets(index: JournalIndex, occurrence: Occurrence, scheduled_at: float) -> list[ResetEvent]:
    """Return the agents' reports of the fault occurrence's reset that was due at ``scheduled_at``."""
    resets = (other for other in index.occurrences.values() if "reset" in other.claims)
    later = (
        one.start for other in resets for one in other.intervals if one.start > scheduled_at + TOLERANCE_S
    )
    since, until = scheduled_at - TOLERANCE_S, min([scheduled_at + WITHIN_S, *later])
    return [
        event
        for event in index.resets
        if event["event"] == "reset"
        and since <= float(event["t"]) <= until
        and _concerns(event.get("pairs"), occurrence)
    ]


def _survivor_checks(
    index: JournalIndex, occurrence: Occurrence, scheduled_at: float
) -> list[ResetCheckEvent]:
    """Return the runner's comparisons of the connections before and after the reset at ``scheduled_at``."""
    checks = [
        event
        for event in index.resets
        if event["event"] == "reset_check" and event.get("trial") == occurrence.name
    ]
    # An occurrence can have several resets. Keep the checks whose second listing (``to``) is near this one.
    return [event for event in checks if abs(float(event["to"]) - scheduled_at) < WITHIN_S + TOLERANCE_S]


def _survivor_evidence(count_before: int, survivors: list[str], reset_at: float) -> Evidence:
    """Describe which of the ``count_before`` connections from before a reset survived it."""
    if survivors:
        seen = f"of {count_before} earlier connections, {names(survivors, 5)} survived"
    else:
        seen = f"none of {count_before} earlier connections survived"
    return Evidence(
        what="connections before and after the reset",
        expected="none survives",
        seen=seen,
        at_s=reset_at,
        agrees=not survivors,
    )


def _concerns(pairs: object, occurrence: Occurrence) -> bool:
    """Check whether a reset concerns the fault occurrence's nodes. A reset without pairs matches all."""
    if not isinstance(pairs, list) or not pairs:
        return True
    return any({str(a), str(b)} <= occurrence.involved_nodes for a, b in pairs)


CLAIMS = (Claim("reset", reset_claim, at_once=True),)

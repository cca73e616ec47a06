"""Evidence that a node's new processes were killed before they had completed their start."""

from __future__ import annotations

from math import inf

from faults.conditions.interrupted_starts import InterruptedStarts
from faults.interrupt_start import CLAIM
from runner.evidence.findings.share import names
from runner.records.events.nodes import StorageEvent
from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Interval, Occurrence
from runner.verification.claim import Claim
from runner.verification.process_age import verify_new_processes
from runner.verification.result import TOLERANCE_S, ClaimResult, as_commanded

EXPECTED = "a process is killed while it starts"
REMEDY = "begin the step with one that starts its targets, such as an 'upgrade', and let it outlast that"


def _verify(index: JournalIndex, occurrence: Occurrence, interval: Interval) -> ClaimResult:
    """Verify that each target lost a process that had started during the fault, and got a new one.

    The engine ends the fault once a start is complete, so every earlier kill meets one in progress.
    """
    end = index.closed if interval.end is None else interval.end
    evidence, missed, is_removed = [], [], True
    for node in sorted(occurrence.nodes_in(interval)):
        own = [one for one in index.storage if one["node"] == node and one["t"] >= interval.start]
        removed = min((one["t"] for one in own if one["what"] == f"{CLAIM}_end"), default=inf)
        is_removed &= removed < inf
        reported = (one for one in own if one["what"] == CLAIM and one["t"] <= removed)
        if kills := [one for one in reported if _ended_new_process(index, node, interval.start, one["t"])]:
            evidence.append(
                Evidence(f"starts of {node}", EXPECTED, _described(index, kills), kills[0]["t"], True)
            )
        else:
            missed.append(node)
    result = ClaimResult(
        effective=None if missed or not evidence else True,
        healed=is_removed or None,
        evidence=tuple(evidence),
        why=f"no start of {names(missed)} was interrupted" if missed else "",
        remedy=REMEDY if missed else "",
    )
    return as_commanded(index, interval, end, result)


def _ended_new_process(index: JournalIndex, node: str, since: float, killed: float) -> bool:
    own = [one for one in index.lifecycle_events if one.get("node") == node]
    is_new = any(one["event"] == "started" and since - TOLERANCE_S <= one["t"] <= killed for one in own)
    later = [one for one in own if one["t"] >= killed]
    exit_ = next((one for one in later if one["event"] == "exited"), None)
    restart = next((one["t"] for one in later if one["event"] == "started"), None)
    has_survived = restart is not None and verify_new_processes(index, node, killed, restart)[0] is False
    return is_new and exit_ is not None and bool(exit_.get("expected")) and not has_survived


def _described(index: JournalIndex, kills: list[StorageEvent]) -> str:
    starts = index.states.starts(kills[0]["node"])
    early = sum(
        any(one.began <= kill["t"] < min(one.ready, one.interrupted) for one in starts) for kill in kills
    )
    ready = f", {early} of them before it was ready" * bool(early)
    return f"{len(kills)} interrupted{ready}; the last was {kills[-1]['why']}"


CLAIMS = (Claim(CLAIM, _verify, InterruptedStarts.key),)

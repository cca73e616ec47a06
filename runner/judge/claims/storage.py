"""Evidence for storage faults, from the agent's ``storage`` events."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from math import inf

from faults.model import NodeStatus
from runner.judge.claims.claim import Claim
from runner.judge.claims.result import ClaimResult
from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Interval, Occurrence
from runner.records.events.nodes import StorageEvent
from runner.records.verdict import Evidence

_WHILE_DOWN = {
    "power_loss": "only synced data survives",
}
"""Disk operation → its expected effect."""


def _targets(trial: Occurrence, interval: Interval) -> list[str]:
    return [n for n in trial.targets if interval.units is None or n in interval.units]


def _events(account: JournalIndex, what: str, node: str, start: float, end: float) -> list[StorageEvent]:
    return [e for e in account.storage if (e["what"], e["node"]) == (what, node) and start <= e["t"] <= end]


def _result(found: Mapping[str, Sequence[StorageEvent]], expected: str, absent: str) -> ClaimResult:
    """Require at least one event from each node, and that all events are verified."""
    evidence = tuple(
        Evidence(f"disk of {node}", expected, e["why"], float(e["t"]), e["verified"])
        for node, events in found.items()
        for e in events
    )
    doubts = [f"disk of {node}: {absent}" for node, events in found.items() if not events]
    doubts += [f"{e.what}: {e.seen}" for e in evidence if e.agrees is None]
    effective = False if any(e.agrees is False for e in evidence) else (None if doubts else True)
    return ClaimResult(effective, None, evidence=evidence, why=doubts[0] if doubts else "")


def _downtime(account: JournalIndex, node: str, interval: Interval) -> tuple[float, float]:
    """Return the times of the node's last start before the interval, and its first start after it."""
    starts = [float(e["t"]) for e in account.life if e["event"] == "started" and e["node"] == node]
    middle = (interval.start + (account.closed if interval.end is None else interval.end)) / 2
    before = max((t for t in starts if t < middle), default=-inf)
    return before, min((t for t in starts if t >= middle), default=inf)


def _prove_operation(what: str, account: JournalIndex, trial: Occurrence, interval: Interval) -> ClaimResult:
    """Verify a disk operation. It leaves nothing to heal; the ``down`` claim verifies the restart."""
    found = {
        n: _events(account, what, n, *_downtime(account, n, interval)) for n in _targets(trial, interval)
    }
    return replace(_result(found, _WHILE_DOWN[what], "the agent reported no outcome"), healed=True)


CLAIMS = (*(Claim(what, partial(_prove_operation, what), NodeStatus.key) for what in _WHILE_DOWN),)

"""Evidence that the disks a fault should wipe were empty when their nodes restarted."""

from __future__ import annotations

from math import inf

from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Occurrence
from runner.records.verdict import Evidence

EMPTY_DISK_SUFFICES = frozenset({"churn"})
"""Faults that only need an empty disk. For a joining node, a disk never written is enough."""


def wipe_evidence(index: JournalIndex, occurrence: Occurrence) -> tuple[Evidence, ...]:
    """Return evidence of whether the disks that a fault occurrence should wipe were wiped.

    Journals that predate this check have none.
    """
    # A disk may be observed a few seconds after the fault's end, when its node restarts.
    restart_allowance_s = 5.0  # in addition to one sampling interval, ``index.every()``
    end = inf if occurrence.end is None else occurrence.end + index.every() + restart_allowance_s
    return tuple(
        Evidence(
            what=f"disk of {event['node']}",
            expected="wiped",
            seen=str(event.get("why") or ("wiped" if event.get("gone") else "not wiped")),
            at_s=float(event["t"]),
            agrees=event.get("gone"),  # whether all the node's data is gone
        )
        for event in index.wipes
        if _restarts(occurrence, event["node"])
        and occurrence.start <= event["t"] <= min(end, _next_restart(index, occurrence, event["node"]))
    )


def _restarts(occurrence: Occurrence, node: str) -> bool:
    """Return whether a fault occurrence restarts or starts the node."""
    return node in occurrence.involved_nodes and bool(occurrence.claims & {"down", "restarted", "started"})


def _next_restart(index: JournalIndex, occurrence: Occurrence, node: str) -> float:
    """Return the start of the next fault that restarts the node, to which any later wipe belongs."""
    later_occurrences = (
        other
        for other in index.occurrences.values()
        if occurrence.end is not None and other.start > occurrence.end
    )
    return min((other.start for other in later_occurrences if _restarts(other, node)), default=inf)


def unverified_wipe(occurrence: Occurrence, evidence: tuple[Evidence, ...]) -> str:
    """Return the reason why a required wipe is unverified, or an empty string."""
    unverified = [
        item for item in evidence if item.agrees is None and occurrence.kind not in EMPTY_DISK_SUFFICES
    ]
    return f"{unverified[0].what}: {unverified[0].seen}" if unverified else ""

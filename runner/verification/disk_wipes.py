"""Evidence that the disks a fault should wipe were empty when their nodes restarted.

In a ``wiped`` event, ``gone: false`` fails verification, and ``null`` leaves the fault unverified, except for
``churn``. From a ``replace`` event until the next with ``done: true``, the node counts as starting.
"""

from __future__ import annotations

from math import inf

from runner.records.verdict import Evidence
from runner.state.index import JournalIndex
from runner.state.occurrences import Occurrence

EMPTY_DISK_SUFFICES = frozenset({"churn"})
"""Faults that only need an empty disk. For a joining node, a disk never written is enough."""


def wipe_evidence(index: JournalIndex, occurrence: Occurrence) -> tuple[Evidence, ...]:
    """Return one piece of evidence for each disk wipe that was attempted for a fault occurrence.

    A journaled wipe is attributed to the occurrence by its node and time. The occurrence must restart that
    node, and the wipe must come before the next fault that does so. Old journals record no wipes.
    """
    # A disk may be observed a few seconds after the fault's end, when its node restarts.
    restart_allowance_s = 5.0  # in addition to one sampling interval, ``index.every()``
    deadline = inf if occurrence.end is None else occurrence.end + index.every() + restart_allowance_s
    evidence: list[Evidence] = []
    for wipe in index.wipes:
        node = wipe["node"]
        if not _restarts(occurrence, node):
            continue
        if occurrence.start <= wipe["t"] <= min(deadline, _next_restart(index, occurrence, node)):
            is_data_gone = wipe.get("gone")  # None if unknown
            finding = str(wipe.get("why") or ("wiped" if is_data_gone else "not wiped"))
            evidence.append(
                Evidence(
                    what=f"disk of {node}",
                    expected="wiped",
                    seen=finding,
                    at_s=float(wipe["t"]),
                    agrees=is_data_gone,
                )
            )
    return tuple(evidence)


def _restarts(occurrence: Occurrence, node: str) -> bool:
    """Return whether a fault occurrence restarts or starts the node."""
    return node in occurrence.involved_nodes and bool(occurrence.claims & {"down", "restarted", "started"})


def _next_restart(index: JournalIndex, occurrence: Occurrence, node: str) -> float:
    """Return the start of the first fault after this occurrence that restarts the node; inf if none does.

    A wipe of the node's disk after that time belongs to that fault, and not to this occurrence.
    """
    if occurrence.end is None:
        return inf
    restart_times = [
        other.start
        for other in index.occurrences.values()
        if other.start > occurrence.end and _restarts(other, node)
    ]
    return min(restart_times, default=inf)


def unverified_wipe(occurrence: Occurrence, evidence: tuple[Evidence, ...]) -> str:
    """Describe the first disk for which ``evidence`` neither proves nor disproves a wipe; "" if none."""
    if occurrence.kind in EMPTY_DISK_SUFFICES:  # such a fault needs no proof that data was deleted
        return ""
    for item in evidence:
        if item.agrees is None:
            return f"{item.what}: {item.seen}"
    return ""

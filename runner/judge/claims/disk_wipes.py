"""Evidence that the disks a fault should wipe were empty when their nodes restarted."""

from __future__ import annotations

from runner.judge.state.index import JournalIndex
from runner.judge.state.occurrences import Occurrence
from runner.records.verdict import Evidence

EMPTY_DISK_SUFFICES = frozenset({"churn"})
"""Faults that only need an empty disk. For a joining node, a disk never written is enough."""


def wipe_evidence(account: JournalIndex, trial: Occurrence) -> tuple[Evidence, ...]:
    """Return the disk observations for a fault occurrence. Journals that predate this check have none."""
    end = float("inf") if trial.end is None else trial.end + account.every() + 5.0
    return tuple(
        Evidence(
            f"disk of {event['node']}",
            "wiped",
            str(event.get("why") or ("wiped" if event.get("gone") else "not wiped")),
            float(event["t"]),
            event.get("gone"),
        )
        for event in account.wipes
        if event["node"] in trial.touched
        and trial.claims & {"down", "restarted", "started"}
        and trial.start <= event["t"] <= end
    )


def unverified_wipe(trial: Occurrence, evidence: tuple[Evidence, ...]) -> str:
    """Return the reason why a required wipe is unverified, or an empty string."""
    open_ = [e for e in evidence if e.agrees is None and trial.kind not in EMPTY_DISK_SUFFICES]
    return f"{open_[0].what}: {open_[0].seen}" if open_ else ""

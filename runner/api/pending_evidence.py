"""Follows a live network's journal, to tell when its faults have been verified."""

from __future__ import annotations

from pathlib import Path

from runner.records.journal import Tail
from runner.state.index import JournalIndex
from runner.state.occurrences import Occurrence
from runner.verification.fault_verification import prove
from runner.verification.result import TOLERANCE_S

EVIDENCE_WITHIN_S = 15.0
"""The time after a fault's start or heal in which its evidence is awaited."""


class PendingEvidence:
    """Reads each event once, and examines only recent faults. It decides how long to wait, not a result."""

    def __init__(self, journal: Path) -> None:
        self.tail = Tail(journal)
        self._index = JournalIndex()
        self._unsettled: set[str] = set()
        """The occurrences that have not ended, or whose heal is awaited."""

    def occurrences(self, injected: str = "", *, is_measuring: bool = True) -> set[str]:
        """Return the occurrences whose effect or heal has yet to be verified.

        The effect of a fault that has ended is awaited only for the step ``injected``. ``is_measuring`` is
        whether the run still had measurements to take, just before this call.
        """
        index = self._index
        for event in self.tail.read():
            index.feed(event)
            if event["event"] == "step":
                self._unsettled.add(event["trial"])
        recent = {
            name
            for name in self._unsettled
            if _has_changed_lately(index.occurrences[name], index.last_t) or self._has_ended(name)
        }
        pending = set()
        for name, proof in prove(index, recent).items():
            occurrence, has_ended = proof.occurrence, self._has_ended(name)
            lacks_effect = not proof.is_proved and (not has_ended or occurrence.step == injected)
            if "shaped" in occurrence.claims and not (is_measuring or self._needs_traffic(name)):
                lacks_effect = False  # without a baseline, only the measurement after its heal can verify it
            lacks_heal = has_ended and not (proof.healed or occurrence.has_lasting_effect)
            if (lacks_effect or lacks_heal) and _has_changed_lately(occurrence, index.last_t):
                pending.add(name)
            elif has_ended:
                self._unsettled.remove(name)
        return pending

    def margin_s(self, step: str) -> float:
        """Return how long a step's fault must stay after its evidence, which does not count near a heal."""
        active = (self._index.occurrences[name] for name in self._unsettled if not self._has_ended(name))
        # A heartbeat is older than the margin by the time that it counts as lost.
        return TOLERANCE_S if any(one.step == step and one.claims != {"cut"} for one in active) else 0.0

    def _needs_traffic(self, name: str) -> bool:
        return any(check["trial"] == name and check.get("port") for check in self._index.links)

    def _has_ended(self, name: str) -> bool:
        end = self._index.occurrences[name].end
        return end is not None and end <= self._index.last_t


def _has_changed_lately(occurrence: Occurrence, now: float) -> bool:
    edges = (t for part in occurrence.intervals for t in (part.start, part.end) if t is not None)
    return any(0 <= now - t < EVIDENCE_WITHIN_S for t in edges)

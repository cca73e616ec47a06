"""Derives from journal events which faults are active: scheduled, and applied by the hosts."""

from __future__ import annotations

from math import inf
from typing import cast

from runner.exporters.exporter import Event
from runner.plan.control_trial import CLAIM
from runner.records.events.run import StepEvent
from runner.state.occurrences import Interval, Occurrence, occurrence_of

SLACK_S = 0.001
"""The tolerance for rounded journal timestamps."""


class ActiveFaults:
    """Tracks the active faults and their target nodes."""

    def __init__(self) -> None:
        self.occurrences: dict[str, Occurrence] = {}
        self.active: dict[str, frozenset[str]] = {}
        """Active occurrence of a step → its target nodes."""
        self.instant: dict[str, frozenset[str]] = {}
        """The same for faults without a duration, such as restarts, that the last event applied."""
        self._healing = False
        self._applied_until = -inf
        self._applied_instants: set[tuple[str, Interval]] = set()

    def feed(self, event: Event) -> None:
        """Update ``active`` and ``instant`` from one journal event.

        A ``step`` event only schedules a fault. The fault becomes active or inactive when a ``model`` event
        reports that the agents have applied the change. The final heal of a run begins with ``heal`` and ends
        with ``healed``.

        On a change, ``active`` is replaced instead of mutated.
        """
        self.instant = {}
        match event["event"]:
            case "run":
                self.occurrences, self.active, self._healing = {}, {}, False
                self._applied_until, self._applied_instants = -inf, set()
            case "step":
                self.occurrences[str(event["trial"])] = occurrence_of(cast("StepEvent", event))
            case "heal":
                self._healing = True
            case "healed" if not event.get("left"):  # no fault was left behind
                self._set_active({})
            case "model":
                scheduled_at = float(event.get("asked", event["t"]))
                self._applied_until = max(self._applied_until, scheduled_at)
                # During the final heal, a change without problems has removed every fault.
                if not self._healing:
                    self._advance(self._applied_until + SLACK_S)
                elif not event.get("problems"):
                    self._set_active({})

    def _set_active(self, active: dict[str, frozenset[str]]) -> None:
        """Store the active faults and their nodes in ``active``, which stays the same object if unchanged."""
        if active != self.active:
            self.active = active

    def _advance(self, t: float) -> None:
        active = {}
        for name, occurrence in self.occurrences.items():
            if CLAIM in occurrence.claims:  # a control trial injects nothing
                continue
            if current := [interval for interval in occurrence.intervals if _covers(interval, t)]:
                active[name] = _affected_nodes(occurrence, current)
            if due := [
                interval
                for interval in occurrence.intervals
                if interval.end == interval.start <= t and (name, interval) not in self._applied_instants
            ]:
                self._applied_instants.update((name, interval) for interval in due)
                self.instant[name] = _affected_nodes(occurrence, due)
        self._set_active(active)


def _affected_nodes(occurrence: Occurrence, intervals: list[Interval]) -> frozenset[str]:
    if any(interval.units is None for interval in intervals):
        return occurrence.involved_nodes
    return frozenset().union(*(interval.units or () for interval in intervals))


def _covers(interval: Interval, t: float) -> bool:
    return interval.start <= t and (interval.end is None or t < interval.end)

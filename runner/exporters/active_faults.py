"""Derives from journal events which faults are active: scheduled, and applied by the hosts."""

from __future__ import annotations

from math import inf
from typing import cast

from runner.exporters.exporter import Event
from runner.judge.state.occurrences import Interval, Occurrence, occurrence_of
from runner.plan.control_trial import CLAIM
from runner.records.events.run import StepEvent

SLACK_S = 0.001
"""The tolerance for rounded journal timestamps."""


class ActiveFaults:
    """Tracks the active faults and their target nodes."""

    def __init__(self) -> None:
        self.occurrences: dict[str, Occurrence] = {}
        self.active: dict[str, frozenset[str]] = {}
        """Active occurrence of a step → its target nodes."""
        self._healing = False
        self._applied_until = -inf

    def feed(self, event: Event) -> None:
        """Update ``active``, the target nodes of each active fault occurrence, from one journal event.

        A ``step`` event only schedules a fault. The fault becomes active or inactive when a ``model`` event
        reports that the agents have applied the change. The final heal of a run begins with ``heal`` and ends
        with ``healed``.

        On a change, ``active`` is replaced instead of mutated.
        """
        match event["event"]:
            case "run":
                self.occurrences, self.active, self._healing = {}, {}, False
                self._applied_until = -inf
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
                    self._set_active(self._active_at(self._applied_until + SLACK_S))
                elif not event.get("problems"):
                    self._set_active({})

    def _set_active(self, active: dict[str, frozenset[str]]) -> None:
        """Store the active faults and their nodes in ``active``, which stays the same object if unchanged."""
        if active != self.active:
            self.active = active

    def _active_at(self, t: float) -> dict[str, frozenset[str]]:
        """Return the affected nodes of each fault occurrence that is active at time ``t``."""
        # ``CLAIM`` marks the steps of a control trial, which inject nothing.
        faults = {
            name: occurrence
            for name, occurrence in self.occurrences.items()
            if CLAIM not in occurrence.claims
        }
        return {
            name: nodes
            for name, occurrence in faults.items()
            if (nodes := _affected_nodes(occurrence, t)) is not None
        }


def _affected_nodes(occurrence: Occurrence, t: float) -> frozenset[str] | None:
    """Return the nodes that a fault occurrence affects at time ``t``, or None if it is inactive."""
    active_intervals = [interval for interval in occurrence.intervals if _covers(interval, t)]
    if not active_intervals:
        return None
    # An interval without ``units`` affects all the nodes that the occurrence touches.
    if any(interval.units is None for interval in active_intervals):
        return occurrence.involved_nodes
    return frozenset().union(*(interval.units or () for interval in active_intervals))


def _covers(interval: Interval, t: float) -> bool:
    return interval.start <= t and (interval.end is None or t < interval.end)

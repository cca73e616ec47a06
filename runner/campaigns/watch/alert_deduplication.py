"""Deduplicates alerts for an unhealthy network: exports only the first failure and the recovery."""

from __future__ import annotations

from runner.campaigns.trial_processes import EventCallback
from runner.exporters.exporter import Event


class AlertDeduplicator:
    """Forwards the events of consecutive trials.

    After a trial that never reached the steady state, the next trial's events are withheld until it does.
    """

    def __init__(self, heard: EventCallback) -> None:
        self._heard = heard
        self._unwell = self._steady = False
        self._held: list[Event] = []

    def __call__(self, event: Event) -> None:
        """Process an event of the current trial, whose last event is ``exit``."""
        self._steady |= event["event"] == "steady"
        self._held.append(event)
        if self._steady or not self._unwell:
            for one in self._held:
                self._heard(one)
            self._held = []
        if event["event"] == "exit":
            self._unwell, self._steady, self._held = not self._steady, False, []

"""Deduplicates alerts for an unhealthy network: exports only the first failure and the recovery."""

from __future__ import annotations

from runner.campaigns.trials.trial_processes import EventCallback
from runner.exporters.exporter import Event


class AlertDeduplicator:
    """Forwards the events of consecutive trials.

    After a trial that never reached the steady state, the next trial's events are withheld until it does.
    """

    def __init__(self, heard: EventCallback) -> None:
        self._on_event = heard
        self._previous_was_unhealthy = self._reached_steady = False
        self._deferred: list[Event] = []

    def __call__(self, event: Event) -> None:
        """Forward an event of the current trial, unless it would only repeat that the network is unhealthy.

        If the previous trial never reached the steady state, its failure is already known. The current
        trial's events are then withheld, and forwarded only if it reaches the steady state. Otherwise they
        are dropped at ``exit``, the trial's last event.
        """
        self._reached_steady |= event["event"] == "steady"
        self._deferred.append(event)
        if self._reached_steady or not self._previous_was_unhealthy:
            for deferred_event in self._deferred:
                self._on_event(deferred_event)
            self._deferred = []
        if event["event"] == "exit":
            self._previous_was_unhealthy = not self._reached_steady
            self._reached_steady = False
            self._deferred = []

"""Distributes a command's events to all of its export targets."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from typing import Any

from runner.exporters.delivery import Delivery, finish_all
from runner.exporters.event_pipe import EventPipeWriter
from runner.exporters.exporter import Event
from runner.exporters.targets import exporter_of

DRAIN_TIMEOUT_S = 5.0
"""How long the command waits for targets once all trials are over."""
MEASUREMENTS = frozenset(
    (
        *(
            "sample",
            "stop_sample",
            "missed",
            "beat",
            "port_beat",
            "sweep",
            "streams",
            "clocks",
            "clock_check",
        ),
        *(
            "nat_check",
            "links_check",
            "usage_check",
            "dns_check",
            "dns_dropped",
            "traffic",
            "reset_check",
            "rejected",
            "log_read",
            "watched",
            "found",
            "read",
            "load_control",
            "executed",
        ),
    )
)
"""Raw measurement events, which are not exported: only the judge needs them, and they are bulky."""


class Exports:
    """Open targets, each with its own thread. Raises BadTarget."""

    def __init__(self, targets: Iterable[str]) -> None:
        opened = [(text, exporter_of(text)) for text in targets]
        self._deliveries = [Delivery(text, opener) for text, opener in opened]

    @classmethod
    def to_parent(cls, descriptor: int) -> Exports:
        """Create exports that forward a trial's events to the parent, which owns the targets."""
        exports = cls(())
        exports._deliveries = [Delivery("the parent process", lambda: EventPipeWriter(descriptor))]
        return exports

    def feed(self, event: Event) -> None:
        """Queue a journal event without blocking."""
        if event["event"] not in MEASUREMENTS:
            for delivery in self._deliveries:
                delivery.put(event)

    def emit_verdict(self, verdict: Mapping[str, Any]) -> None:
        """Export the content of a run's verdict.json."""
        self.emit("verdict", verdict)

    def emit(self, event: str, about: Mapping[str, Any]) -> None:
        """Export an event that is not in a journal, adding the current timestamp."""
        self.feed({**about, "event": event, "wall": datetime.now(UTC).isoformat()})

    def unavailable_targets(self) -> dict[str, str]:
        """Map each currently unavailable target to the reason."""
        return {
            delivery.name: reason for delivery in self._deliveries if (reason := delivery.unavailable_reason)
        }

    def finish(self) -> list[str]:
        """Drain the queues for up to ``DRAIN_TIMEOUT_S`` and describe any losses."""
        return finish_all(self._deliveries, DRAIN_TIMEOUT_S)

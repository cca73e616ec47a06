"""Timestamps of reachability scans."""

from __future__ import annotations

from typing import Any

from runner.records.events.evidence import SweepEvent
from runner.records.events.observations import SampleEvent

SAME_S = 0.02
BEATS_S = 0.8
"""The maximum age of reachability derived from heartbeats, if not every sample has a scan."""


class ScanTimes:
    """Resolver of the time at which a sample's reachability was observed.

    A scan has one result. A different result under a known scan's timestamp is therefore a later observation.
    Old runners wrote these for networks that were not scanned with every sample.
    """

    def __init__(self) -> None:
        self._known: list[tuple[float, Any]] = []

    def record(self, event: SweepEvent | SampleEvent) -> float:
        """Return the scan time of a ``sweep`` or ``sample`` event, in run-clock seconds."""
        t = float(event["t"])
        at = float(event["at"] if event["event"] == "sweep" else event.get("swept", t))
        reach = event.get("reach")
        if reach:
            if any(abs(at - other) < SAME_S and reach != seen for other, seen in self._known):
                at = t - BEATS_S
            self._known = [*self._known[-7:], (at, reach)]
        return at

"""Confirms heartbeat loss between hosts: a missed heartbeat counts only if it was sent.

A receiver knows when the next heartbeat is due, but the sender's monitor process may have stalled or its host
may have lost power. The sending monitor therefore reports its current interval of uninterrupted sending
(``sending``) several times a second. A loss report is buffered until such an interval covers it, so nothing
is concluded about a silent host. The module is pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

REPORT_DELAY_S = 0.25
"""The minimum delay between a missed heartbeat's due time and its report."""
KNOWN_AFTER_S = 0.8
"""The maximum age of heartbeat-based reachability data on links without delay or loss."""
_IN_FLIGHT_S = 0.5
"""The time allowed after a sending gap for the receiver to report that heartbeats resumed."""
_FIRST_S = 0.1
"""The maximum delay from the end of a sending gap to the first heartbeat."""

Event = Mapping[str, Any]
_Pair = tuple[str, str, str | int | None, str | None]
"""Sender and receiver, plus the port and probe method for a port probe."""


class Heartbeats:
    """Matches cross-host ``beat`` and ``port_beat`` events against ``sending`` events.

    All timestamps must be on the same clock.
    """

    def __init__(self) -> None:
        self._sent: dict[str, tuple[float, float]] = {}
        self._waiting: dict[_Pair, list[dict[str, Any]]] = {}
        self._reported: dict[_Pair, bool] = {}

    def sending(self, host: str, since: float, until: float) -> list[dict[str, Any]]:
        """Record a host's interval of uninterrupted sending; return newly confirmed events."""
        self._sent[host] = (since, until)
        waiting = [pair for pair, events in self._waiting.items() if events[0]["sender"] == host]
        return [event for pair in waiting for event in self._settle(pair)]

    def beat(self, sender: str, event: Event) -> list[dict[str, Any]]:
        """Record a receiver's report about a node on host ``sender``; return confirmed events."""
        pair = (event["pair"][0], event["pair"][1], event.get("port"), event.get("way"))
        since = event["at"] - REPORT_DELAY_S if event["since"] is None else event["since"]
        self._waiting.setdefault(pair, []).append({**event, "since": since, "sender": sender})
        return self._settle(pair)

    def _settle(self, pair: _Pair) -> list[dict[str, Any]]:
        events, certain = self._waiting[pair], list[dict[str, Any]]()
        while events:
            event, later = events[0], events[1:2]
            if not event["through"]:
                since, until = self._sent.get(event["sender"], (0.0, float("-inf")))
                begun, gap = max(since, event["since"]), since > event["since"]
                if gap and later and later[0]["since"] <= begun + _FIRST_S:  # the gap explains the loss
                    del events[0]
                    continue
                if until < begun + (_IN_FLIGHT_S if gap else 0.0):
                    break
                event["since"] = begun
            del events[0], event["sender"]
            if self._reported.get(pair) is not event["through"]:
                self._reported[pair] = event["through"]
                certain.append(event)
        if not events:
            del self._waiting[pair]
        return certain

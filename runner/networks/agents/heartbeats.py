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
_NEVER_SENT = (0.0, float("-inf"))
"""The sending interval of a host that has not reported one."""

Event = Mapping[str, Any]
_Pair = tuple[str, str, str | int | None, str | None]
"""Sender and receiver, plus the port and probe method for a port probe."""


class Heartbeats:
    """Matches cross-host ``beat`` and ``port_beat`` events against ``sending`` events.

    All timestamps must be on the same clock.
    """

    def __init__(self) -> None:
        self._sending_intervals: dict[str, tuple[float, float]] = {}
        self._unconfirmed: dict[_Pair, list[dict[str, Any]]] = {}
        self._reported: dict[_Pair, bool] = {}

    def sending(self, host: str, since: float, until: float) -> list[dict[str, Any]]:
        """Record when a host sent heartbeats without a gap; return the reachability changes this confirms."""
        self._sending_intervals[host] = (since, until)
        pairs = [pair for pair, events in self._unconfirmed.items() if events[0]["sender"] == host]
        return [event for pair in pairs for event in self._pop_confirmed(pair)]

    def beat(self, sender: str, event: Event) -> list[dict[str, Any]]:
        """Queue a receiver's heartbeat report, and return the reachability changes that are now confirmed.

        ``sender`` is the host of the sending node. The event's ``since`` is when heartbeats stopped or
        resumed, and ``way`` is the method of a port probe.
        """
        pair = (event["pair"][0], event["pair"][1], event.get("port"), event.get("way"))
        # Without ``since``, take the latest time at which the change can have happened.
        since = event["at"] - REPORT_DELAY_S if event["since"] is None else event["since"]
        self._unconfirmed.setdefault(pair, []).append({**event, "since": since, "sender": sender})
        return self._pop_confirmed(pair)

    def _pop_confirmed(self, pair: _Pair) -> list[dict[str, Any]]:
        """Work through the queued heartbeat reports of a node pair, and return the real reachability changes.

        A report says that heartbeats stopped or resumed. Missed heartbeats show a cut only if the sender was
        sending them. If the sender had paused, the report is dropped. If that is not known yet, the report
        stays queued, with all later ones. A report that repeats the last reported state is dropped too.
        """
        events, confirmed = self._unconfirmed[pair], list[dict[str, Any]]()
        while events:
            event = events[0]
            is_reachable = event["through"]
            if not is_reachable:
                next_event = events[1] if len(events) > 1 else None
                if self._is_due_to_sending_gap(event, next_event):
                    del events[0]
                    continue
                loss_start = self._confirmed_loss_start(event)
                if loss_start is None:
                    break
                event["since"] = loss_start
            del events[0]
            del event["sender"]  # ``beat`` added this key only for the confirmation
            if self._reported.get(pair) is not is_reachable:
                self._reported[pair] = is_reachable
                confirmed.append(event)
        if not events:
            del self._unconfirmed[pair]
        return confirmed

    def _is_due_to_sending_gap(self, loss: Event, next_event: Event | None) -> bool:
        """Return whether heartbeats were missed only because their sender had paused.

        That is the case if the sender resumed after the ``loss`` began, and heartbeats arrived right away.
        ``next_event`` is the pair's next report, if any, which says when they arrived again.
        """
        sending_since, _ = self._sending_intervals.get(loss["sender"], _NEVER_SENT)
        has_sending_gap = sending_since > loss["since"]
        if not has_sending_gap or next_event is None:
            return False
        resumed_at: float = next_event["since"]
        return resumed_at <= sending_since + _FIRST_S

    def _confirmed_loss_start(self, loss: Event) -> float | None:
        """Return from when heartbeats were sent but lost, or None until the sender has confirmed sending."""
        sending_since, sending_until = self._sending_intervals.get(loss["sender"], _NEVER_SENT)
        missed_since: float = loss["since"]
        # Heartbeats can be lost only from the time that they were being sent.
        loss_start = max(sending_since, missed_since)
        # After a gap in sending, the receiver needs time to report that heartbeats resumed.
        has_sending_gap = sending_since > missed_since
        confirmed_at = loss_start + (_IN_FLIGHT_S if has_sending_gap else 0.0)
        return None if sending_until < confirmed_at else loss_start

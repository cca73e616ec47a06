"""A closed-loop client that keeps more and more requests in flight at one node.

A closed loop finds the peak without a search for the rate, and leaves a bounded backlog: it never has more
requests in flight than the node can answer within their timeout.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from itertools import accumulate
from statistics import median
from time import monotonic, process_time
from typing import Any

from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.workload.outcomes import DONE, ClientFailure, Outcome

BUCKET_S = 0.1
"""The resolution of the throughput over time."""
_RISING = 0.6
"""The part of the duration in which the load rises. It stays at its maximum for the rest."""
_START_FRACTION = 1 / 24
_BACKOFF_S = 0.25
"""A client pauses after a failure. Otherwise cheap refusals would take the CPU from the writes."""
_TIMEOUT_MARGIN = 0.8
_SATURATING_FAILURES, _SATURATING_LATENCY = 0.05, 1.5
_BUSY = 0.8
"""The fraction of a core from which the generator may be what requests wait for."""
_LAGS_PER_REQUEST = 3
"""A request waits for the event loop when it connects, when it is sent, and when its response is read."""

Send = Callable[[int, float], None]
"""Sends the request with this number and deadline."""


class Ramp:
    """Raises the requests in flight to ``most`` within ``seconds``. Each must get one ``settle``."""

    def __init__(self, loop: MonitorLoop, *, seconds: float, most: int, timeout: float) -> None:
        self._loop, self._seconds, self._most, self._timeout = loop, seconds, most, timeout
        self._first = max(1.0, most * _START_FRACTION)
        self._answerable = self._first
        """How many requests the node can answer within the timeout, by Little's law."""
        self._began, self._cpu_s, self._busy = monotonic(), process_time(), 0.0
        self._send: Send
        self._in_flight: dict[int, tuple[float, int]] = {}
        """Number → when it was sent, and how many were then in flight."""
        self._paused: deque[float] = deque()
        self._is_fill_due = False
        self._successes: list[tuple[float, float, int]] = []
        """The start and end of each, since the ramp began, and how many were in flight."""
        self._lags: list[float] = []
        self._node_failures = 0
        self.sent = 0

    def start(self, send: Send) -> None:
        """Begin to send."""
        self._send, self._began = send, monotonic()
        self._tick(self._began)

    @property
    def is_over(self) -> bool:
        """Whether the time is up, and every request has its outcome."""
        return not self._in_flight and monotonic() >= self._began + self._seconds

    def stop(self) -> None:
        """Send no further request."""
        self._seconds = 0.0

    def _tick(self, due: float) -> None:
        now = monotonic()
        if now >= self._began + self._seconds:
            return
        self._lags.append(now - due)
        self._busy = (process_time() - self._cpu_s) / max(now - self._began, BUCKET_S)
        self._loop.at(now + BUCKET_S / 2, lambda: self._tick(now + BUCKET_S / 2))
        self._fill()

    def _fill(self) -> None:
        self._is_fill_due, now = False, monotonic()
        if now >= self._began + self._seconds:
            return
        while self._paused and self._paused[0] <= now:
            self._paused.popleft()
        risen = min(1.0, (now - self._began) / (_RISING * self._seconds))
        wanted = int(min(self._first * (self._most / self._first) ** risen + 0.5, self._answerable))
        for _ in range(wanted - len(self._paused) - len(self._in_flight)):
            number, self.sent = self.sent, self.sent + 1
            self._in_flight[number] = now, len(self._in_flight) + 1
            self._send(number, now + self._timeout)

    def settle(self, number: int, at: float, outcome: Outcome) -> None:
        """Record a request's outcome, and let another take its place."""
        sent_at, crowd = self._in_flight.pop(number)
        if outcome is not DONE:
            self._node_failures += not isinstance(outcome[1], ClientFailure)
            self._paused.append(at + _BACKOFF_S)
            return
        self._successes.append((sent_at - self._began, at - self._began, crowd))
        answerable = crowd * _TIMEOUT_MARGIN * self._timeout / max(at - sent_at, 1e-6)
        self._answerable = max(self._first, answerable)
        if not self._is_fill_due:  # by then, the transport has freed the connection
            self._is_fill_due = True
            self._loop.at(0.0, self._fill)

    def report(self) -> dict[str, Any]:
        """Return the successes per second in each bucket (``rates``), and what limited them."""
        return {"rates": self._rates(), "limit": self._limit()}

    def _rates(self) -> list[float]:
        """Spread each success over its time in flight, because a block acknowledges many at one instant."""
        count = round(self._seconds / BUCKET_S)
        steps = [0.0] * (count + 1)
        for start, end, _ in self._successes:
            first, last = min(count, int(start / BUCKET_S)), int(end / BUCKET_S) + 1
            rate = 1 / (max(1, last - first) * BUCKET_S)
            steps[first] += rate
            steps[min(count, last)] -= rate
        return [round(max(0.0, rate), 2) for rate in accumulate(steps[:count])]

    def _limit(self) -> str:
        """Return ``node`` if requests failed or queued there; else the generator's ``cpu`` or ``window``."""
        if self._node_failures >= _SATURATING_FAILURES * self.sent:
            return "node"
        early = [end - start for start, end, crowd in self._successes if crowd <= max(1, self._most / 4)]
        late = [end - start for start, end, _ in self._successes if start >= _RISING * self._seconds]
        if not (early and late) or median(late) >= self._timeout / 2:
            return "node"
        usual_s = _SATURATING_LATENCY * median(early)
        if median(late) < usual_s:
            return "window"
        own_s = _LAGS_PER_REQUEST * median(self._lags[len(self._lags) // 2 :] or [0.0])
        return "cpu" if self._busy >= _BUSY or median(late) - own_s < usual_s else "node"

"""Open-loop request scheduler: slow nodes cannot delay the schedule.

Requests due within one tick are batched, so thousands per second need few wake-ups. The scheduler records its
own lag, which must not be blamed on the network.
"""

from __future__ import annotations

import ctypes
import heapq
import os
import select
from collections.abc import Callable
from itertools import count
from time import monotonic

from faults.agent.worker.event_loop import MonitorLoop

TURN_S = 0.001
_MAX_SLEEP_S = 0.02
"""Maximum interval between wake-ups, so that stalls are detected even when no request is due."""
_MONOTONIC, _ABSOLUTE = 1, 1
_libc = ctypes.CDLL(None, use_errno=True)

Send = Callable[[float], float]
"""Sends some or all requests due by the given time, and returns when the next one is due."""


class _Timer(ctypes.Structure):
    _fields_ = [(name, ctypes.c_long) for name in ("every_s", "every_ns", "at_s", "at_ns")]


class RequestScheduler:
    """Calls each sender when its next request is due."""

    def __init__(self, loop: MonitorLoop) -> None:
        self._loop = loop
        # The loop's timers have epoll's 1 ms resolution, which is too coarse for measuring latency.
        self._fd = _libc.timerfd_create(_MONOTONIC, os.O_NONBLOCK | os.O_CLOEXEC)
        if self._fd < 0:
            raise OSError(ctypes.get_errno(), "cannot create a timerfd")
        self._timer = _Timer()
        self._heap: list[tuple[float, int, Send]] = []
        self._order = count()
        self._armed_for = 0.0
        self._max_lags: dict[str, float] = {}
        """Caller of ``max_lag`` → maximum scheduling lag (s) since its last call."""
        # Edge-triggered, so the timerfd is never read. Pending responses are handled before each tick.
        loop.watch(self._fd, select.EPOLLIN | select.EPOLLET, self._on_timer)

    def add(self, at: float, send: Send) -> None:
        """Schedule the request sender ``send``, with its first call at the time ``at``."""
        heapq.heappush(self._heap, (at, next(self._order), send))
        self._arm(monotonic())

    def remove(self, sends: set[Send]) -> None:
        """Unschedule these senders."""
        self._heap = [(due, order, send) for due, order, send in self._heap if send not in sends]
        heapq.heapify(self._heap)

    def _on_timer(self, _: int) -> None:
        """Defer the sending until the event loop has handled the responses that are ready now."""
        self._loop.at(0.0, self._send_due)

    def _send_due(self) -> None:
        """Handle one tick of the timer: call the senders whose requests are due, and set the timer again.

        Also record the lag, which is how late this tick ran, so that the delay is not blamed on the network.
        """
        now, heap = monotonic(), self._heap
        if not heap:
            return
        # Each heap entry is (due time, insertion order, sender).
        earliest_due_at, _, _ = heap[0]
        # The tick was due when the timer was set to fire, or when the first request was due if earlier.
        lag_s = now - min(self._armed_for, earliest_due_at)
        for workload, max_lag_s in self._max_lags.items():
            if lag_s > max_lag_s:
                self._max_lags[workload] = lag_s
        while heap[0][0] <= now:  # the first sender is due
            _, order, send = heap[0]
            next_due_at = send(now)
            # Requests that are still overdue wait for the next tick.
            next_call_at = next_due_at if next_due_at > now else now + TURN_S
            heapq.heapreplace(heap, (next_call_at, order, send))
        self._arm(now)

    def max_lag(self, who: str) -> float:
        """Return the scheduler's worst lag, in seconds, since the workload ``who`` last asked; then reset it.

        The lag is how late a tick of the timer ran. A tick that is overdue and has not run yet counts too.
        """
        recorded_lag_s = self._max_lags.get(who, 0.0)
        self._max_lags[who] = 0.0
        overdue_s = monotonic() - self._armed_for if self._heap else 0.0
        return max(recorded_lag_s, overdue_s)

    def _arm(self, now: float) -> None:
        """Set the timer to fire when the next request is due.

        It waits at least one tick (``TURN_S``), so that requests are sent in batches. It waits at most
        ``_MAX_SLEEP_S``, so that a stall of this process is noticed even when no request is due.
        """
        if not self._heap:
            return
        next_due_at, _, _ = self._heap[0]
        at = min(max(next_due_at, now + TURN_S), now + _MAX_SLEEP_S)
        self._armed_for = at
        # The kernel takes the time as whole seconds and nanoseconds.
        timer, whole_s = self._timer, int(at)
        timer.at_s = whole_s
        timer.at_ns = int((at - whole_s) * 1e9)
        _libc.timerfd_settime(self._fd, _ABSOLUTE, ctypes.byref(timer), None)

    def close(self) -> None:
        """Close the timerfd."""
        self._loop.forget(self._fd)
        os.close(self._fd)

"""The agent's single-threaded event loop: epoll callbacks and timers with millisecond accuracy.

Scheduled timeline changes run in timer callbacks.
"""

from __future__ import annotations

import heapq
import itertools
import math
import select
import time
from collections.abc import Callable
from typing import NamedTuple

Call = Callable[[], None]

_FINAL_S = 0.0015
"""The final part of a timer's wait, which uses sleep because epoll has millisecond resolution."""
_GRID_S = 0.1
"""Approximate timers are rounded to multiples of this, so that they share wake-ups."""


def now() -> float:
    """Return seconds on CLOCK_MONOTONIC, the clock of all the agent's timestamps."""
    return time.clock_gettime(time.CLOCK_MONOTONIC)


class Timer:
    """A scheduled callback that can be cancelled."""

    __slots__ = ("call", "is_exact")

    def __init__(self, call: Call) -> None:
        self.call: Call | None = call
        self.is_exact = True

    def cancel(self) -> None:
        """Cancel the callback. This has no effect if it has already run."""
        self.call = None


class _HeapEntry(NamedTuple):
    """A timer in the loop's heap. ``sequence`` keeps timers with equal times in their order of creation."""

    due_at: float
    sequence: int
    timer: Timer


class Loop:
    """An epoll event loop with timers."""

    def __init__(self) -> None:
        self._poll = select.epoll()
        self._readers: dict[int, Call] = {}
        self._writers: dict[int, Call] = {}
        self._timers: list[_HeapEntry] = []  # a heap, so the next timer comes first
        self._sequence = itertools.count()
        self._stopped = False

    def when_readable(self, fd: int, call: Call) -> None:
        """Call back when ``fd`` is readable or at EOF. Raises PermissionError for a regular file."""
        self._readers[fd] = call
        self._update_registration(fd)

    def when_writable(self, fd: int, call: Call | None) -> None:
        """Call back while ``fd`` is writable. None removes the callback."""
        if call is None:
            self._writers.pop(fd, None)
        else:
            self._writers[fd] = call
        self._update_registration(fd)

    def forget(self, fd: int) -> None:
        """Unregister ``fd``. Call this before closing it."""
        self._readers.pop(fd, None)
        self._writers.pop(fd, None)
        self._update_registration(fd)

    def _update_registration(self, fd: int) -> None:
        """Make epoll watch ``fd`` for exactly the events that have a callback."""
        mask = 0
        if fd in self._readers:
            mask |= select.EPOLLIN
        if fd in self._writers:
            mask |= select.EPOLLOUT
        try:
            if not mask:
                self._poll.unregister(fd)
            else:
                self._poll.modify(fd, mask)
        except FileNotFoundError:  # ``fd`` is not registered yet
            if mask:
                self._poll.register(fd, mask)

    def at(self, when: float, call: Call) -> Timer:
        """Schedule a callback for monotonic time ``when`` (seconds). A past time is due immediately."""
        timer = Timer(call)
        heapq.heappush(self._timers, _HeapEntry(when, next(self._sequence), timer))
        return timer

    def after(self, seconds: float, call: Call) -> Timer:
        """Schedule a callback after a delay."""
        return self.at(now() + seconds, call)

    def after_about(self, seconds: float, call: Call) -> Timer:
        """Schedule periodic work that may run 50 ms early or late, which saves most wake-ups."""
        # Round the due time to a multiple of ``_GRID_S``, so that nearby timers share one wake-up.
        due_at = now() + max(seconds, _GRID_S)
        timer = self.at(round(due_at / _GRID_S) * _GRID_S, call)
        timer.is_exact = False
        return timer

    def stop(self) -> None:
        """Return from ``run`` after the present callback."""
        self._stopped = True

    def run(self) -> None:
        """Dispatch events until ``stop`` is called."""
        while not self._stopped:
            self.step()

    def step(self, most: float = 3600.0) -> None:
        """Poll once, for at most ``most`` seconds, and run the callbacks that are due."""
        for fd, event in self._poll.poll(self._timeout_s(most)):
            # The reader gets every event except "writable", and the writer every event except "readable",
            # so errors and hang-ups reach both.
            call = self._readers.get(fd) if event & ~select.EPOLLOUT else None
            if call:
                call()
            call = self._writers.get(fd) if event & ~select.EPOLLIN else None
            if call:
                call()
            if self._timers and self._timers[0].due_at <= now():
                break  # the earliest timer is due, and timeline changes take priority over input
        self._run_due_timers()

    def _timeout_s(self, max_s: float) -> float:
        """Return how long epoll may block without making the next timer late, at most ``max_s`` seconds.

        epoll counts whole milliseconds, which is too coarse for an exact timer. So epoll is set to wake up
        slightly early. Once the timer is due within ``_FINAL_S``, this method sleeps for that last moment
        itself, and returns 0.
        """
        wait_s = min(max_s, self._timers[0].due_at - now()) if self._timers else max_s
        # The next timer is approximate, so round up to epoll's resolution of 1 ms.
        if 0 < wait_s < max_s and self._may_overrun():
            return math.ceil(wait_s * 1000) / 1000
        # The next timer is too close for that resolution.
        if 0 < wait_s <= _FINAL_S and wait_s < max_s:
            time.sleep(wait_s)
            return 0.0
        # Wake up slightly early, after whole milliseconds. The next iteration sleeps for the remainder.
        early_wait_ms = int((wait_s - _FINAL_S / 2) * 1000)
        return max(0.0, early_wait_ms / 1000)

    def _may_overrun(self) -> bool:
        """Return whether the loop may wake up slightly late for the next timer.

        It may, unless that timer or one that is due just after it is exact.
        """
        until = self._timers[0].due_at + 2 * _FINAL_S  # a late wake-up could delay the timers due by then
        # Visit only the timers due by ``until``. In the heap, entry i has the children 2i+1 and 2i+2.
        # A child is never due before its parent, so the children of a later timer need no visit.
        positions_to_visit = [0]
        for position in positions_to_visit:  # the list grows during the loop
            if position < len(self._timers) and self._timers[position].due_at <= until:
                if self._timers[position].timer.is_exact:
                    return False
                positions_to_visit += [2 * position + 1, 2 * position + 2]
        return True

    def _run_due_timers(self) -> None:
        """Pop the due timers off the heap, and run those not cancelled."""
        current_time = now()
        while self._timers and self._timers[0].due_at <= current_time and not self._stopped:
            call = heapq.heappop(self._timers).timer.call
            if call:
                call()

"""The event loop of the monitor process: epoll, timers and cooperative tasks.

The process is single-threaded. Long operations, such as reachability scans and socket dumps, run as *tasks*:
generators that yield after each time slice, so that heartbeats stay on schedule.
"""

from __future__ import annotations

import heapq
import select
from collections.abc import Callable, Generator
from itertools import count
from time import monotonic
from typing import Any, Optional, TypeVar

SLICE_S = 0.01
"""How long a task may run before it yields."""

R = TypeVar("R")
Task = Generator[Optional[float], None, R]
"""A generator that yields its resume time (monotonic seconds; None: at once) and returns a result."""


class MonitorTimer:
    """A scheduled callback that can be cancelled."""

    __slots__ = ("call",)

    def __init__(self, call: Callable[[], None]) -> None:
        self.call: Callable[[], None] | None = call

    def cancel(self) -> None:
        """Cancel the callback. This has no effect if it has already run."""
        self.call = None


class MonitorLoop:
    """Runs callbacks for ready descriptors and due timers until ``stop`` is called."""

    def __init__(self) -> None:
        self._epoll = select.epoll()
        self._handlers: dict[int, Callable[[int], None]] = {}
        self._timers: list[tuple[float, int, MonitorTimer]] = []
        self._order = count()
        self._alive = True

    def at(self, when: float, call: Callable[[], None]) -> MonitorTimer:
        """Call once at ``when`` (monotonic seconds), or as soon as possible if that has passed."""
        timer = MonitorTimer(call)
        heapq.heappush(self._timers, (when, next(self._order), timer))
        return timer

    def watch(self, fd: int, events: int, call: Callable[[int], None]) -> None:
        """Call back with the event mask whenever ``fd`` is ready (level-triggered).

        A reused descriptor number can cause a spurious call, so descriptors must be non-blocking.
        """
        self._handlers[fd] = call
        self._epoll.register(fd, events)

    def change(self, fd: int, events: int) -> None:
        """Change the event mask of a watched descriptor."""
        self._epoll.modify(fd, events)

    def forget(self, fd: int) -> None:
        """Unregister ``fd``. Call this before closing it."""
        if self._handlers.pop(fd, None) is not None:
            self._epoll.unregister(fd)

    def task(self, work: Task[R], done: Callable[[R], Any], failed: Callable[[Exception], Any]) -> None:
        """Run a task, starting in the next iteration, and pass its result to ``done``.

        The task ``work`` is a generator that yields the monotonic time at which to resume it, or None for as
        soon as possible. ``failed`` receives any exception that the task or ``done`` raises.
        """

        def step() -> None:
            try:
                resume_at = next(work)
            except StopIteration as finished:
                try:
                    done(finished.value)
                except Exception as error:
                    failed(error)
            except Exception as error:
                failed(error)
            else:
                self.at(monotonic() if resume_at is None else resume_at, step)

        self.at(monotonic(), step)

    def stop(self) -> None:
        """Make ``run`` return after the current iteration."""
        self._alive = False

    def run(self) -> None:
        """Dispatch events until ``stop`` is called."""
        timers, handlers, poll = self._timers, self._handlers, self._epoll.poll
        while self._alive:
            now = monotonic()
            # ``timers`` is a heap of (due time, insertion order, timer). A cancelled timer has no ``call``.
            while timers and timers[0][0] <= now:
                _, _, timer = heapq.heappop(timers)
                call = timer.call
                if call is not None:
                    call()
            timeout_s = max(0.0, timers[0][0] - monotonic()) if timers else -1
            for fd, events in poll(timeout_s, 512):  # at most 512 events; a timeout of -1 waits indefinitely
                handler = handlers.get(fd)
                if handler is not None:
                    handler(events)

    def close(self) -> None:
        """Close the epoll descriptor. Call this after unregistering all descriptors."""
        self._epoll.close()

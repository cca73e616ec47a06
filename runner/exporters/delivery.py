"""Delivers events to one target through a bounded queue and a worker thread.

Producers never block. Events that overflow the queue or are undelivered at shutdown are counted as lost.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Sequence

from runner.exporters.exporter import Event, Exporter, PermanentError, RetryableError

QUEUE_CAPACITY = 5000
"""The queue capacity, in events."""
BATCH = 500
FIRST_PAUSE_S, LONGEST_PAUSE_S = 0.25, 15.0


class Delivery:
    """Delivers events to an exporter, which the worker thread creates by calling ``opened``."""

    def __init__(self, name: str, opened: Callable[[], Exporter], *, room: int = QUEUE_CAPACITY) -> None:
        """Start the worker thread. ``opened`` creates the exporter, and ``room`` is the queue's capacity."""
        self.name = name
        self._open_exporter = opened
        self._capacity = room
        self._queue: deque[Event] = deque()
        self._changed = threading.Condition()
        self._closing = threading.Event()
        """Set once no more events follow."""
        self._given_up = threading.Event()
        """Set once the command no longer waits for the queue to drain."""
        self._offered = self._delivered = 0
        self._failure = ""
        self._closed = False
        self._backoff_s = FIRST_PAUSE_S
        self._retry_at = 0.0
        """The monotonic time before which the server has asked not to be contacted again."""
        self.min_drain_s = 0.0
        """The minimum time to keep retrying at shutdown. An exporter sets it with the same attribute."""
        self.unavailable_reason = ""
        """The reason that the target is currently unavailable; otherwise empty."""
        self._thread = threading.Thread(target=self._work, name=f"export {name}", daemon=True)
        self._thread.start()

    def put(self, event: Event) -> None:
        """Queue an event, or drop it if the queue is full."""
        with self._changed:
            self._offered += 1
            if len(self._queue) < self._capacity:
                self._queue.append(event)
                self._changed.notify()
            else:
                self._failure = self._failure or "the export queue was full"

    def finish(self) -> None:
        """Signal that no more events follow; call ``wait`` to drain the queue."""
        with self._changed:
            self._closing.set()
            self._changed.notify()

    def wait(self, seconds: float) -> str:
        """Wait for the queue to drain, for up to ``seconds``, or ``min_drain_s`` if that is longer.

        Return a message about what did not reach the target, or "" if everything did.
        """
        began = time.monotonic()
        self._thread.join(max(seconds, 0.0))
        # Read ``min_drain_s`` only now: the worker sets it when it has opened the exporter.
        self._thread.join(max(began + self.min_drain_s - time.monotonic(), 0.0))
        self._given_up.set()
        with self._changed:
            lost = self._offered - self._delivered
            reason = self._failure or "delivery timed out"
            if not lost:
                return "" if self._closed else f"{self.name} did not receive the final update: {reason}"
            return f"{lost} of {self._offered} events did not reach {self.name}: {reason}"

    def _work(self) -> None:
        """Run the worker thread: send batches of events until the queue is drained, then close the exporter.

        After a temporary error, the same batch is sent again. After any other error, the batch is dropped.

        An exporter may need to be called even without new events. Its ``send`` then returns the seconds until
        that call, and gets an empty batch if no event arrives by then.
        """
        exporter: Exporter | None = None
        wake_after_s: float | None = None
        batch: Sequence[Event] | None = None
        while not self._given_up.is_set():
            # Retry a batch that failed; otherwise wait for the next. None means that the queue is drained.
            batch = batch or self._next_batch(wake_after_s)
            if batch is None:
                break
            try:
                exporter = exporter or self._open_exporter()
                self.min_drain_s = getattr(exporter, "min_drain_s", 0.0)
                wake_after_s = exporter.send(batch)
            except (RetryableError, OSError) as error:
                self._wait_for_retry(error)
                wake_after_s = 0.0  # if the failed batch was empty, retry without waiting for events
                continue
            except PermanentError as error:
                # ``count`` is the number of rejected events; None means all of them.
                delivered = 0 if error.count is None else len(batch) - error.count
                self._record_attempt(delivered, str(error))
            except Exception as error:  # an exporter bug must not disturb the trial
                self._record_attempt(0, f"{type(error).__name__}: {error}")
            else:
                self._record_attempt(len(batch))
            # The batch is finished, whether it was delivered or rejected.
            batch = None
            self._backoff_s = FIRST_PAUSE_S
            self.unavailable_reason = ""
        if exporter is None:
            self._closed = True
        else:
            self._close_exporter(exporter)

    def _wait_for_retry(self, error: RetryableError | OSError) -> None:
        """Record a temporary failure of the target, and wait for the backoff or the server's own delay."""
        self._record_attempt(delivered=0, failure=_describe_error(error))
        self.unavailable_reason = _describe_error(error)
        self._back_off(error.after_s if isinstance(error, RetryableError) else None)

    def _close_exporter(self, exporter: Exporter) -> None:
        """Close the exporter, retrying until it succeeds or the command stops waiting.

        A failure other than RetryableError is recorded, and the exporter then counts as closed.
        """
        while True:
            # Once the command has stopped waiting, do not try before the server's requested delay is over.
            if self._given_up.is_set() and time.monotonic() < self._retry_at:
                return
            try:
                exporter.close()
            except RetryableError as error:
                self._record_attempt(0, str(error))
                self._back_off(error.after_s)
                if self._given_up.is_set():
                    return
                continue
            except PermanentError as error:
                # Events that the exporter had buffered were counted as delivered, so subtract those rejected.
                self._record_attempt(-(error.count or 0), str(error))
            except Exception as error:
                self._record_attempt(0, str(error))
            break
        self._closed = True

    def _back_off(self, retry_after_s: float | None) -> None:
        """Wait before a retry: for ``retry_after_s`` if the server requested it, or with exponential backoff.

        The start of shutdown (``_closing``) interrupts and resets the backoff, but not the server's delay.
        Every wait ends when the command stops waiting for deliveries (``_given_up``).
        """
        delay_s = self._backoff_s
        self._backoff_s = min(2 * delay_s, LONGEST_PAUSE_S)
        if retry_after_s:
            self._retry_at = time.monotonic() + retry_after_s
            self._given_up.wait(min(retry_after_s, threading.TIMEOUT_MAX))
        elif self._closing.is_set():
            self._given_up.wait(delay_s)
        elif self._closing.wait(delay_s):  # shutdown began during the wait
            self._backoff_s = FIRST_PAUSE_S

    def _next_batch(self, within_s: float | None) -> Sequence[Event] | None:
        """Return the next batch: empty on timeout, and None once finished and drained."""
        with self._changed:
            self._changed.wait_for(lambda: self._queue or self._closing.is_set(), within_s)
            if not self._queue and self._closing.is_set():
                return None
            return [self._queue.popleft() for _ in range(min(BATCH, len(self._queue)))]

    def _record_attempt(self, delivered: int, failure: str = "") -> None:
        """Add to the number of delivered events, and remember the latest failure."""
        with self._changed:
            self._delivered += delivered
            self._failure = failure or self._failure


def _describe_error(error: Exception) -> str:
    return (error.strerror if isinstance(error, OSError) else None) or str(error) or type(error).__name__


def finish_all(deliveries: Sequence[Delivery], within_s: float) -> list[str]:
    """Drain all deliveries concurrently within ``within_s``, and describe their losses."""
    for delivery in deliveries:
        delivery.finish()
    deadline = time.monotonic() + within_s
    return [loss for delivery in deliveries if (loss := delivery.wait(deadline - time.monotonic()))]

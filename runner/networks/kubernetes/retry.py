"""The retry policy for an overloaded or failing API server.

API Priority and Fairness rejects a request with 429 and ``Retry-After`` before processing it, so any request
can be retried. A restart or an etcd leader election causes 5xx responses for a few seconds. Only reads are
retried then, because a write may already have been applied.
"""

from __future__ import annotations

import time

MAX_RETRY_S = 30.0
"""The total retry time for one request."""
FIRST_PAUSE_S, LONGEST_PAUSE_S = 0.5, 4.0


class Backoff:
    """The backoff state of one request. ``reads`` is true for a read-only request."""

    def __init__(self, *, reads: bool) -> None:
        self._reads = reads
        self._began = time.monotonic()
        self._pause = FIRST_PAUSE_S
        self._stopped = False

    def wait(self, status: int, after: str | None) -> bool:
        """Sleep before a retry, honouring the ``Retry-After`` seconds in ``after``.

        Return False if the status is not retryable or the delay would exceed the time limit.
        """
        # After a server error, a write may have taken effect, so only reads are repeated.
        is_retryable = status == 429 or (self._reads and status >= 500)
        if not is_retryable:
            return False
        pause_s = float(after) if after and after.isdecimal() else self._pause
        self._pause = min(2 * self._pause, LONGEST_PAUSE_S)
        if time.monotonic() + pause_s > self._began + MAX_RETRY_S:
            self._stopped = True
            return False
        time.sleep(pause_s)
        return True

    @property
    def error_suffix(self) -> str:
        """A suffix for the error message if the retry time was exhausted."""
        return f"; gave up, because retries are limited to {MAX_RETRY_S:g} s" if self._stopped else ""

"""The exporter interface and its errors."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

Event = Mapping[str, Any]
"""A journal event, or ``verdict`` with the content of verdict.json.

Multi-trial commands also emit ``exit`` (a trial's process exited with ``code``), ``waiting`` (``why``,
``until``, ``detail``), ``gate`` (``answer``, ``reasons``) and ``stopped`` (``why``).
"""
UNHEALTHY_NETWORK = "unwell network"
"""The ``waiting`` reason when ``watch`` pauses for an unhealthy network; ``detail`` has symptoms."""
RUN_KEY = "of"
"""The event key that identifies the run when trials run concurrently."""


class RetryableError(Exception):
    """A retryable failure: the target is down or busy. ``after_s`` is its requested delay."""

    def __init__(self, why: str, *, after_s: float | None = None) -> None:
        super().__init__(why)
        self.after_s = after_s


class PermanentError(Exception):
    """A permanent rejection of ``count`` events; None means the whole batch."""

    def __init__(self, why: str, *, count: int | None = None) -> None:
        super().__init__(why)
        self.count = count


class BadTarget(ValueError):
    """An invalid export target; the message gives the expected form."""


class Exporter(Protocol):
    """Sends events to one target. All calls come from one thread and may block."""

    def send(self, events: Sequence[Event]) -> float | None:
        """Send a batch of events in order.

        Normally, return None. An exporter that needs a timer returns a number of seconds instead. If no event
        arrives within that time, ``send`` is called with an empty batch.

        Raise PermanentError for a permanent failure. Raise RetryableError or OSError to be called again with
        the same batch object.
        """

    def close(self) -> None:
        """Flush and release the target. Raise PermanentError, or RetryableError to be retried."""

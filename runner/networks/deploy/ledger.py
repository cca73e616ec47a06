"""Collects what a back end learns about the containers that are not nodes, until the engine journals it."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from typing import Any

from runner.records.containers import ContainerKind
from runner.redaction import redact

MAX_TEXT = 300


@dataclass(frozen=True)
class Container:
    """A container that is not a node. All attempts of one task have the same ``instance``."""

    name: str
    kind: ContainerKind
    instance: str
    owner: str = ""


class ContainerLedger:
    """A thread-safe queue of ``container`` and ``container_gap`` events; ``judge.containers`` has the rule.

    Back ends record every exit that Seatrial did not cause. ``mask`` removes their secrets from a text.
    """

    def __init__(self, mask: Callable[[str], str] = str) -> None:
        """Create an empty ledger. ``mask`` removes secrets from a text. The default leaves the text
        unchanged.
        """
        self._mask = mask
        self._lock = threading.Lock()
        self._events: list[dict[str, Any]] = []
        self._failing: set[Container] = set()
        """The containers that have failed and not succeeded since."""

    def failed(
        self, container: Container, *, code: int | None, text: str = "", may_retry: bool = False
    ) -> None:
        """Record a failure. ``code`` is None if there is no exit code; ``text`` gives the cause.

        ``may_retry`` marks an attempt of a task that has not been given up yet.
        """
        with self._lock:
            self._failing.add(container)
            self._queue_event(
                "container", text, **asdict(container), failed=True, code=code, may_retry=may_retry
            )

    def unfinished(
        self, container: Container, text: str = "its result is unknown", *, is_cut_short: bool = False
    ) -> None:
        """Record that a task, a container that is meant to exit, is still running at the end of the run.

        This counts as a failure without an exit code. With ``is_cut_short``, the run could not wait for the
        task, so the failure is not final. If ``container.kind`` is ``service``, the container may not be a
        task at all.
        """
        fields = {"failed": True, "code": None, "unfinished": True, "may_retry": is_cut_short}
        with self._lock:
            self._queue_event("container", text, **asdict(container), **fields)

    def succeeded(self, container: Container) -> None:
        """Record that a task has completed, which matters only after a failed attempt."""
        with self._lock:
            if container in self._failing:
                self._failing.remove(container)
                self._queue_event("container", "", **asdict(container), failed=False, code=0)

    def gap(self, text: str) -> None:
        """Record a gap in observation, in which a container's failure may have been missed, and its cause."""
        with self._lock:
            self._queue_event("container_gap", text)

    def drain(self) -> list[dict[str, Any]]:
        """Remove and return the events so far. Their ``at`` is on the monotonic clock."""
        with self._lock:
            events, self._events = self._events, []
        return events

    def _queue_event(self, event: str, text: str, **fields: Any) -> None:
        """Queue an event, with its text masked, redacted and shortened. The caller holds the lock."""
        text = redact(" ".join(self._mask(text).split()))[:MAX_TEXT]
        self._events.append({"event": event, "at": time.monotonic(), **fields, "text": text})

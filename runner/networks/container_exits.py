"""Crashes that only the container runtime sees.

An agent finds processes by polling. A container that fails at start-up and is restarted by its policy can
come and go between two polls, so the runtime's record of exits is compared with the agent's.
"""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError, OnEvent

_SIGNALLED = (137, 143)
"""The exit codes for SIGKILL and SIGTERM, which faults send."""
_FLUSH_WITHIN_S = 10.0


class ContainerExit(NamedTuple):
    """An exit in a runtime's record. ``code`` is None if the record no longer has it."""

    code: int | None
    is_requested: bool = False
    """Whether the runtime was asked to stop the container."""


OnExit = Callable[[str, ContainerExit], None]


class ExitAudit:
    """Passes the agents' events on, and adds ``crashed`` for the exits that no agent reported."""

    def __init__(self, on_event: OnEvent, link: Callable[[], Fleet]) -> None:
        self._on_event, self._link = on_event, link
        self._lock = threading.Lock()
        self._unmatched: Counter[str] = Counter()
        """Node → the number of exits that its agent has reported, but the runtime has not."""
        self._running_since: dict[str, float] = {}

    def forward(self, event: Mapping[str, Any]) -> None:
        """Record an agent's event and pass it on. This runs in a link's thread."""
        if event["event"] == "exited" and event["pid"] is not None:
            with self._lock:
                self._unmatched[event["node"]] += 1
                self._running_since.pop(event["node"], None)
        elif event["event"] == "started" and event["pid"] is not None:
            self._running_since[event["node"]] = event["at"]
        self._on_event(event)

    def forget(self, node: str) -> None:
        """Stop expecting the exits of a node's previous container, whose record is gone."""
        with self._lock:
            self._unmatched.pop(node, None)

    def check(self, node: str, ended: ContainerExit) -> None:
        """Match an exit with the agent's reports. This may block, so do not call it in a link's thread."""
        if self._match(node):
            return
        is_current = self._flush(node)
        if self._match(node) or ended.is_requested or ended.code in _SIGNALLED:
            return
        # The runtime reports late, but the exit precedes the start of the process that runs now.
        at = self._running_since.get(node, time.monotonic())
        # A program may exit with code 0 when the kubelet stops it, and with any code after a fault's signal
        # that an unreachable agent has yet to report.
        fields = {"pid": None, "code": ended.code, "program": "", "certain": is_current and bool(ended.code)}
        self._on_event({"event": "crashed", "at": at, "node": node, **fields})

    def _match(self, node: str) -> bool:
        with self._lock:
            is_reported = self._unmatched[node] > 0
            self._unmatched[node] -= is_reported
        return is_reported

    def _flush(self, node: str) -> bool:
        """Wait for the events that the node's agent has yet to send; return whether it is reachable."""
        link = self._link()
        with suppress(LinkError):
            # The agent may answer the first request before it handles an exit that is ready at the same time.
            replies = [link.request("watched", within_s=_FLUSH_WITHIN_S) for _ in range(2)]
            return all(node in reply["nodes"] for reply in replies)
        return False

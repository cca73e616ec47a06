"""The journal's record of planned halts: from a node's halt until its new version starts."""

from __future__ import annotations

import re
from collections.abc import Sequence
from math import inf

from runner.evidence.findings.spans import Span
from runner.records.events.nodes import HaltedEvent, StartedEvent

DATING_S = 0.5
"""A node's last log lines may be dated this long before or after its exit."""
_NEVER_PLANNED = (-7, -8, -11, 135, 136, 139)
"""SIGBUS, SIGFPE and SIGSEGV, also as a shell reports them. A deliberate panic may end in SIGABRT."""


class PlannedHalts:
    """The periods in which each node's old version is expected to fail."""

    def __init__(self) -> None:
        self.spans: dict[str, list[Span]] = {}
        self.exits: dict[str, list[float]] = {}
        """Node → the times of its exits that no fault caused, whether planned or not."""
        self._awaited_version: dict[str, str] = {}
        self._expressions: dict[str, Sequence[str]] = {}

    def record(self, event: HaltedEvent | StartedEvent) -> None:
        """Begin a period at a halt, or end it at the start of the new version."""
        node, t = event["node"], float(event["t"])
        if event["event"] == "halted":
            self.spans.setdefault(node, []).append((t, inf))
            self._awaited_version[node] = event["version"]
            self._expressions[node] = event.get("expressions", ())
        elif node in self._awaited_version and self._awaited_version[node] == event.get("version"):
            del self._awaited_version[node]
            self.spans[node] = [(start, min(end, t)) for start, end in self.spans[node]]

    def includes(self, node: str, t: float, slack_s: float = 0.0) -> bool:
        """Return whether a node is halted by plan at a time, or halts up to ``slack_s`` later."""
        return any(start - slack_s <= t < end for start, end in self.spans.get(node, ()))

    def explains(self, node: str, t: float, code: int | None, stop_panic: str = "") -> bool:
        """Return whether an exit is part of a planned halt.

        ``stop_panic`` was logged during a graceful stop. It is a new failure unless it announces the halt.
        """
        expressions = self._expressions.get(node, ()) if stop_panic else ()
        is_new_panic = expressions and not any(re.search(one, stop_panic) for one in expressions)
        return self.includes(node, t) and code not in _NEVER_PLANNED and not is_new_panic

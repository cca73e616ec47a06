"""The journal's record of planned halts: from a node's halt until its new version starts."""

from __future__ import annotations

from math import inf

from runner.predicates.spans import Span
from runner.records.events.nodes import HaltedEvent, StartedEvent

DATING_S = 0.5
"""A node's last log lines may be dated this long before or after its exit."""


class PlannedHalts:
    """The periods in which each node's old version is expected to fail."""

    def __init__(self) -> None:
        self.spans: dict[str, list[Span]] = {}
        self.exits: dict[str, list[float]] = {}
        """Node → the times of its exits that no fault caused, whether planned or not."""
        self._awaited_version: dict[str, str] = {}

    def record(self, event: HaltedEvent | StartedEvent) -> None:
        """Begin a period at a halt, or end it at the start of the new version."""
        node, t = event["node"], float(event["t"])
        if event["event"] == "halted":
            self.spans.setdefault(node, []).append((t, inf))
            self._awaited_version[node] = event["version"]
        elif node in self._awaited_version and self._awaited_version[node] == event.get("version"):
            del self._awaited_version[node]
            self.spans[node] = [(start, min(end, t)) for start, end in self.spans[node]]

    def includes(self, node: str, t: float, slack_s: float = 0.0) -> bool:
        """Return whether a node is halted by plan at a time, or halts up to ``slack_s`` later."""
        return any(start - slack_s <= t < end for start, end in self.spans.get(node, ()))

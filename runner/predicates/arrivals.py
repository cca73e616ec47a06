"""When each node first logged each message or block. Times are seconds on the run's clock."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from dataclasses import dataclass, field

ID_PATTERN_PREFIX = "propagates: "
"""Marks a log pattern whose first group is the ID of a message."""


@dataclass
class Message:
    """A message, first logged by any node between ``earliest`` and ``latest``."""

    id: str
    earliest: float
    latest: float
    arrivals: dict[str, tuple[float, float]] = field(default_factory=dict)
    """Node → the interval in which it first logged the message."""


class Arrivals:
    """The messages that match one pattern."""

    def __init__(self) -> None:
        self._by_id: dict[str, Message] = {}
        self._ordered: list[Message] = []
        self._is_sorted = True
        self._widest_s = 0.0

    def record(self, node: str, ids: Iterable[str], start: float, end: float) -> None:
        """Record the IDs that a node logged in an interval."""
        for name in ids:
            if name not in self._by_id:
                self._by_id[name] = Message(name, start, end)
                self._ordered.append(self._by_id[name])
            message = self._by_id[name]
            message.earliest, message.latest = min(message.earliest, start), min(message.latest, end)
            message.arrivals[node] = min(message.arrivals.get(node, (start, end)), (start, end))
        self._is_sorted, self._widest_s = False, max(self._widest_s, end - start)

    def undated(self, since: float, until: float) -> list[Message]:
        """Return the messages that were read so late that they may be from before or after a period."""
        return [
            message for message in self.between(until, since + self._widest_s) if message.earliest < since
        ]

    def between(self, since: float, until: float) -> list[Message]:
        """Return the messages that were first logged in a period, oldest first."""
        if not self._is_sorted:
            self._ordered.sort(key=_time)
            self._is_sorted = True
        return self._ordered[
            bisect_left(self._ordered, since, key=_time) : bisect_right(self._ordered, until, key=_time)
        ]


def _time(message: Message) -> float:
    return message.latest

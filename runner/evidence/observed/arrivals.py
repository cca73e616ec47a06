"""When each node first logged each message or block. Times are seconds on the run's clock."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from runner.evidence.observed.node_clocks import LineTime

ID_PATTERN_PREFIX = "propagates: "
"""Marks a log pattern whose first group is the ID of a message."""


class Sighting(NamedTuple):
    """A line that appeared in a log between two times, and its own timestamp if that is plausible."""

    start: float
    end: float
    stamp: LineTime | None = None

    @property
    def t(self) -> float:
        """The best estimate of the time, for figures."""
        return self.stamp.t if self.stamp else self.end

    @property
    def error_s(self) -> float:
        """The uncertainty of ``t``."""
        return self.stamp.error_s if self.stamp else self.end - self.start

    @property
    def bounds(self) -> tuple[float, float]:
        """The earliest and the latest time at which the line was logged, as used for verdicts.

        This is the interval in which the line appeared in the log. A timestamp inside that interval narrows
        it to the timestamp's error. A timestamp never widens it, so a wrong clock cannot hide a delay.
        """
        if self.stamp is None or not self.start <= self.stamp.t <= self.end:
            return self.start, self.end
        stamp = self.stamp
        return max(self.start, stamp.t - stamp.error_s), min(self.end, stamp.t + stamp.error_s)


@dataclass
class Message:
    """A message, first logged by any node between ``earliest`` and ``latest``."""

    id: str
    earliest: float
    latest: float
    arrivals: dict[str, tuple[float, float]] = field(default_factory=dict)
    """Node → the interval in which it first logged the message."""
    sightings: dict[str, Sighting] = field(default_factory=dict)
    """Node → the line from which its interval is derived."""

    def first_sighting(self) -> tuple[str, float]:
        """Return the node that logged the message first, and the best estimate of that time."""
        t, node = min((sighting.t, node) for node, sighting in self.sightings.items())
        return node, t

    def set_sighting(self, node: str, sighting: Sighting) -> None:
        """Record when a node first logged this message, and update when any node first did.

        These times are known only as intervals. For example, if n1 logged the message within 1..4 s and n2
        within 2..3 s, it was first logged between ``earliest`` = 1 s and ``latest`` = 3 s.
        """
        adds_another_node = node not in self.sightings and bool(self.sightings)
        self.sightings[node] = sighting
        self.arrivals[node] = sighting.bounds
        intervals: Collection[tuple[float, float]]
        if adds_another_node:  # the present bounds already cover the other nodes
            intervals = [(self.earliest, self.latest), sighting.bounds]
        else:  # a replaced sighting may have set the bounds, so compute them from scratch
            intervals = self.arrivals.values()
        self.earliest = min(start for start, _ in intervals)
        self.latest = min(end for _, end in intervals)


class Arrivals:
    """The messages that match one pattern."""

    def __init__(self) -> None:
        self._by_id: dict[str, Message] = {}
        self._ordered: list[Message] = []
        self._is_sorted = True
        self._longest_sighting_s = 0.0

    def record(
        self,
        node: str,
        ids: Iterable[str],
        start: float,
        end: float,
        stamps: Mapping[str, LineTime | None] | None = None,
    ) -> None:
        """Record the IDs that a node logged in an interval, and the times in their lines by ID."""
        for message_id in ids:
            if message_id not in self._by_id:
                self._by_id[message_id] = Message(message_id, start, end)
                self._ordered.append(self._by_id[message_id])
            message = self._by_id[message_id]
            # Keep only the node's earliest sighting.
            known = message.sightings.get(node)
            if known is None or (start, end) < (known.start, known.end):
                message.set_sighting(node, Sighting(start, end, (stamps or {}).get(message_id)))
        self._is_sorted = False
        self._longest_sighting_s = max(self._longest_sighting_s, end - start)

    def discard_stamps(self, nodes: Collection[str], since: float) -> None:
        """Ignore the timestamps in the lines that ``nodes`` logged from ``since`` on.

        This is needed when a fault has changed the nodes' clocks, because these timestamps may have been
        converted with the old clock offset. The lines are then dated only by when they appeared in the log.
        """
        for message in self._ordered:
            for node in nodes:
                sighting = message.sightings.get(node)
                if sighting and sighting.stamp and sighting.end >= since:
                    message.set_sighting(node, sighting._replace(stamp=None))
                    self._is_sorted = False

    def undated(self, since: float, until: float) -> list[Message]:
        """Return the messages whose time is too uncertain to place them in or outside a period.

        The time at which a message was first logged is known only as an interval, which is long if the logs
        were read late. Return the messages whose interval spans the whole period from ``since`` to ``until``.
        For example, for the period 5..6 s, return a message that was first logged within 3..8 s.
        """
        # ``between`` selects by the interval's end. One that starts before ``since`` ends by this time.
        latest_end = since + self._longest_sighting_s
        candidates = self.between(until, latest_end)
        return [message for message in candidates if message.earliest < since]

    def between(self, since: float, until: float) -> list[Message]:
        """Return the messages that were first logged in a period, oldest first."""
        if not self._is_sorted:
            self._ordered.sort(key=_time)
            self._is_sorted = True
        return self._ordered[
            bisect_left(self._ordered, since, key=_time) : bisect_right(self._ordered, until, key=_time)
        ]


def _time(message: Message) -> float:
    """Return the sort key of a message: the latest time at which it can have been first logged."""
    return message.latest

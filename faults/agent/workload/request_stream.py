"""A stream: one workload's requests to one node, and their outcomes since the last report."""

from __future__ import annotations

from math import inf
from typing import Any

from faults.agent.workload import number_ranges
from faults.agent.workload.keys import Key, stream_prefix
from faults.agent.workload.outcomes import (
    ACKED,
    DONE,
    REFUSED,
    UNKNOWN,
    ClientFailure,
    ErrorResponse,
    Outcome,
)
from faults.agent.workload.transports import Transport

_AT_ONCE = 100
"""Maximum overdue requests sent per tick, so that responses are read in between."""
_REASONS = 20
"""Maximum distinct reasons reported in full; a node may vary its message with every request."""


class Stream:
    """Sends request i at ``first + i * every`` (monotonic s), in an open loop.

    Latency is measured from that scheduled time. The stream starts at request ``number``; earlier requests
    belong to another host.
    """

    def __init__(
        self,
        node: str,
        place: int,
        prefix: str,
        *,
        first: float,
        every: float,
        timeout: float,
        number: int = 0,
    ) -> None:
        self.node, self._node_index, self._key_prefix = node, place, stream_prefix(prefix, place)
        self.first, self._every, self._timeout = first, every, timeout
        self.sent = self._settled = self._reported = number
        """All requests with a number below ``sent`` have been issued."""
        self.end: float = inf
        """The first request number that belongs to another host."""
        self._acked: list[tuple[int, float]] = []
        self._others: dict[str, dict[str, list[int]]] = {}
        self._causes: dict[str, list[int]] = {}
        self.way: Transport

    @property
    def settled(self) -> bool:
        """Whether every issued request has an outcome."""
        return self._settled == self.sent

    def send(self, now: float) -> float:
        """Send the requests that are due, and return the scheduled time of the next one."""
        node_index, key, ask = self._node_index, self._key_prefix, self.way.ask
        number, until = self.sent, now + self._timeout
        due = self.first + number * self._every
        last = min(number + _AT_ONCE, self.end)
        while due <= now and number < last:
            self.sent = number + 1
            ask((node_index, number), key + b"%09d" % number, until)
            number += 1
            due = self.first + number * self._every
        return due if number < self.end else inf

    def done(self, asked: Key, at: float, outcome: Outcome) -> None:
        """Record a request's outcome."""
        self._settled += 1
        if outcome is DONE:
            self._acked.append((asked[1], at))
            return
        kind, why = outcome
        if isinstance(why, (ClientFailure, ErrorResponse)):
            self._causes.setdefault(why.cause, []).append(asked[1])
        reasons = self._others.setdefault(UNKNOWN if kind == UNKNOWN else REFUSED, {})
        if why not in reasons and len(reasons) >= _REASONS:
            why = why.partition(":")[0]
        reasons.setdefault(why, []).append(asked[1])

    def report(self) -> dict[str, Any] | None:
        """Return this stream's entry for a ``load`` event, or None if nothing is new."""
        if self.sent == self._reported and not self._acked and not self._others:
            return None
        acked, others = sorted(self._acked), self._others
        causes = {cause: number_ranges.format_ranges(sorted(of)) for cause, of in self._causes.items()}
        self._acked, self._others, self._causes, self._reported = [], {}, {}, self.sent
        first, every = self.first, self._every
        return {
            "sent": self.sent,
            ACKED: number_ranges.format_ranges([number for number, _ in acked]),
            "ms": [round((at - first - number * every) * 1000, 1) for number, at in acked],
            **{
                kind: {why: number_ranges.format_ranges(sorted(numbers)) for why, numbers in reasons.items()}
                for kind, reasons in others.items()
            },
            **({"causes": causes} if others else {}),
        }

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
    Accepted,
    ClientFailure,
    ErrorResponse,
    Outcome,
    Pooled,
    reason_template,
)
from faults.agent.workload.transports import Transport

_MAX_PER_TICK = 100
"""Maximum overdue requests sent per tick, so that responses are read in between."""
_MAX_REASONS = 20
"""Maximum distinct reasons reported in full; a node may vary its message with every request."""
_MAX_EXAMPLES = 1000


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
        """Create the stream with the index ``place``. The caller then sets its ``transport``.

        Request i is due at ``first + i * every``. ``number`` is the first request that this host sends.
        ``prefix`` begins every key of the workload.
        """
        self.node = node
        self._node_index = place
        self._key_prefix = stream_prefix(prefix, place)
        self.first = first
        self._interval_s = every
        self._timeout = timeout
        self.sent = number
        """All requests with a number below ``sent`` have been issued."""
        self._settled = number
        """Counts the requests that have an outcome, so it equals ``sent`` when none is in flight."""
        self._reported = number
        """The value of ``sent`` at the last report."""
        self.end: float = inf
        """The first request number that belongs to another host."""
        self._acked: list[tuple[int, float]] = []
        """The (number, time) of each acknowledgement that has not been reported yet."""
        self._failures: dict[str, dict[str, list[int]]] = {}
        """Kind of failure → reason → request numbers."""
        self._causes: dict[str, list[int]] = {}
        """The ``cause`` of a typed reason → request numbers."""
        self._examples: dict[str, str] = {}
        """The template of a reason → its first example, which stands for those with other keys."""
        self.transport: Transport

    @property
    def settled(self) -> bool:
        """Whether every issued request has an outcome."""
        return self._settled == self.sent

    def send(self, now: float) -> float:
        """Send the requests that are due, and return the scheduled time of the next one; inf if none."""
        # Request n is due at ``first + n * interval``. Numbers from ``end`` on belong to another host.
        node_index, key_prefix, send_request = self._node_index, self._key_prefix, self.transport.ask
        number = self.sent
        deadline = now + self._timeout
        due = self.first + number * self._interval_s
        batch_end = min(number + _MAX_PER_TICK, self.end)
        while due <= now and number < batch_end:
            self.sent = number + 1
            # A request is identified by (stream, number), and its key ends in that number as nine digits.
            send_request((node_index, number), key_prefix + b"%09d" % number, deadline)
            number += 1
            due = self.first + number * self._interval_s
        return due if number < self.end else inf

    def done(self, request_key: Key, at: float, outcome: Outcome) -> None:
        """Record the outcome of a request (stream, number), which finished at the time ``at``."""
        _, number = request_key
        self._settled += 1
        if outcome is DONE:
            self._acked.append((number, at))
            return
        kind, reason = outcome
        if isinstance(reason, Accepted):
            self._causes.setdefault(reason.cause, []).append(number)
            reason = reason.failure
        if isinstance(reason, (ClientFailure, ErrorResponse, Pooled)):
            self._causes.setdefault(reason.cause, []).append(number)
        # Every definite failure is reported as refused, even that of a request that was never sent.
        reasons = self._failures.setdefault(UNKNOWN if kind == UNKNOWN else REFUSED, {})
        if len(self._examples) >= _MAX_EXAMPLES:
            self._examples.clear()
        reason = self._examples.setdefault(reason_template(reason), reason)
        # Once there are too many distinct reasons, drop the details that follow the colon.
        if reason not in reasons and len(reasons) >= _MAX_REASONS:
            reason = reason.partition(":")[0]
        reasons.setdefault(reason, []).append(number)

    def report(self) -> dict[str, Any] | None:
        """Return the outcomes since the last call as an entry of a ``load`` event; None if nothing is new.

        The entry lists request numbers as ranges: the acknowledged ones, and the failed ones by kind (refused
        or unknown) and reason. ``causes`` groups the failures with a typed reason by its cause.
        """
        if self.sent == self._reported and not self._acked and not self._failures:
            return None
        acked, failures = sorted(self._acked), self._failures
        causes = _as_ranges(self._causes)
        # Start collecting for the next report.
        self._acked, self._failures, self._causes = [], {}, {}
        self._reported = self.sent
        # A latency is measured from the request's scheduled time, which is ``first + number * interval``.
        first_at, interval_s = self.first, self._interval_s
        latencies_ms = ((acked_at - first_at - number * interval_s) * 1000 for number, acked_at in acked)
        return {
            "sent": self.sent,
            ACKED: number_ranges.format_ranges([number for number, _ in acked]),
            # Four digits are all that the event loop's timing supports, and keep the journal small.
            "ms": [round(ms, 3 if ms < 10 else 2 if ms < 100 else 1) for ms in latencies_ms],
            **{kind: _as_ranges(numbers_by_reason) for kind, numbers_by_reason in failures.items()},
            **({"causes": causes} if failures else {}),
        }


def _as_ranges(numbers_by_key: dict[str, list[int]]) -> dict[str, str]:
    """Format each list of request numbers as ranges."""
    return {key: number_ranges.format_ranges(sorted(numbers)) for key, numbers in numbers_by_key.items()}

"""One node's clients during an overload: rising writes, rising read calls, and large values."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from time import monotonic
from typing import Any

from faults.agent.protocol.excerpt import excerpt
from faults.agent.queries.model import HttpQuery, read_request
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes
from faults.agent.workload import number_ranges
from faults.agent.workload.connection_pool import Pool
from faults.agent.workload.keys import Key, stream_prefix
from faults.agent.workload.large_values import MAX_RESPONSE_BYTES
from faults.agent.workload.outcomes import (
    DONE,
    REFUSED,
    UNKNOWN,
    Outcome,
    ResponseClassifier,
    reason_template,
)
from faults.agent.workload.overload.ramp import Ramp
from faults.agent.workload.transports import Done, Transport

_VALUE_INTERVAL_S = 0.1
_MAX_REASONS, _MAX_REASON_CHARS = 20, 100
_MAX_ERROR_BYTES = 1024
"""A longer response to a read call is no error, so it is not parsed."""

Open = Callable[[Done], Transport]


class Outcomes:
    """The requests that succeeded, and the reasons of the others."""

    def __init__(self) -> None:
        self.acked: list[int] = []
        self._reasons: Counter[str] = Counter()

    def add(self, number: int, outcome: Outcome) -> None:
        """Count one request."""
        if outcome is DONE:
            self.acked.append(number)
            return
        reason = excerpt(reason_template(outcome[1]), _MAX_REASON_CHARS)
        is_listed = reason in self._reasons or len(self._reasons) < _MAX_REASONS
        self._reasons[reason if is_listed else "other reasons"] += 1

    def report(self) -> dict[str, Any]:
        """Return the ranges of ``acked`` numbers, and how many requests ``failed`` for each reason."""
        return {"acked": number_ranges.format_ranges(sorted(self.acked)), "failed": dict(self._reasons)}


class _Writer:
    """Writes the keys of one stream."""

    def __init__(self, prefix: str, stream: int, open_transport: Open) -> None:
        self._stream, self._key_prefix, self._outcomes = stream, stream_prefix(prefix, stream), Outcomes()
        self._transport = open_transport(self._settle)
        self.look = self._transport.look

    def _send(self, number: int, until: float) -> None:
        self._transport.ask((self._stream, number), self._key_prefix + b"%09d" % number, until)

    def _settle(self, key: Key, at: float, outcome: Outcome) -> None:
        self._outcomes.add(key[1], outcome)

    def close(self) -> None:
        self._transport.close()


class RisingWrites(_Writer):
    """Writes at the pace of a ramp."""

    def __init__(self, ramp: Ramp, prefix: str, stream: int, open_transport: Open) -> None:
        self._ramp = ramp
        super().__init__(prefix, stream, open_transport)
        ramp.start(self._send)

    def _settle(self, key: Key, at: float, outcome: Outcome) -> None:
        self._outcomes.add(key[1], outcome)
        self._ramp.settle(key[1], at, outcome)

    def report(self) -> dict[str, Any] | None:
        """Return the results, once there are all."""
        return {**self._outcomes.report(), **self._ramp.report()} if self._ramp.is_over else None

    def close(self) -> None:
        """Stop at once."""
        self._ramp.stop()
        super().close()


class LargeWrites(_Writer):
    """Writes the ``numbers`` of a stream, each at its own turn, so that the sizes grow across all nodes."""

    def __init__(
        self, loop: MonitorLoop, spec: Mapping[str, Any], prefix: str, timeout: float, open_transport: Open
    ) -> None:
        super().__init__(prefix, int(spec["stream"]), open_transport)
        self._timeout, self._left = timeout, len(spec["numbers"])
        self._timers = [
            loop.at(monotonic() + turn * _VALUE_INTERVAL_S, partial(self._send_now, number))
            for turn, number in spec["numbers"]
        ]

    def _send_now(self, number: int) -> None:
        self._send(number, monotonic() + self._timeout)

    def _settle(self, key: Key, at: float, outcome: Outcome) -> None:
        self._left -= 1
        super()._settle(key, at, outcome)

    def report(self) -> dict[str, Any] | None:
        """Return the results, once there are all."""
        return None if self._left else self._outcomes.report()

    def close(self) -> None:
        """Stop at once."""
        for timer in self._timers:
            timer.cancel()
        super().close()


class RisingReads:
    """Sends HTTP ``calls`` to one node in turn, at the pace of a ramp."""

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        ramp: Ramp,
        most: int,
        calls: Sequence[Mapping[str, Any]],
    ) -> None:
        self._ramp, self._outcomes, self._classifier = ramp, Outcomes(), ResponseClassifier({})
        self._queries: list[HttpQuery] = [
            read_request(call["node"], call, MAX_RESPONSE_BYTES) for call in calls
        ]
        self._pools = {
            query.endpoint: Pool(loop, nodes, query, most, self._on_response, self._on_failure)
            for query in self._queries
        }
        ramp.start(self._send)

    def _send(self, number: int, until: float) -> None:
        query = self._queries[number % len(self._queries)]
        self._pools[query.endpoint].ask(number, query.data, until)

    def _on_response(self, number: int, at: float, status: int, body: bytes) -> None:
        outcome = self._classifier.judge(status, body if len(body) < _MAX_ERROR_BYTES else b"")
        is_answer = outcome[0] == REFUSED and status // 100 == 2  # such as the result false of eth_syncing
        self._settle(number, at, DONE if is_answer else outcome)

    def _on_failure(self, number: int, was_sent: bool, reason: str) -> None:
        self._settle(number, monotonic(), (UNKNOWN, reason))

    def _settle(self, number: int, at: float, outcome: Outcome) -> None:
        self._outcomes.add(number, outcome)
        self._ramp.settle(number, at, outcome)

    def look(self, now: float) -> None:
        """Expire overdue requests."""
        for pool in self._pools.values():
            pool.look(now)

    def report(self) -> dict[str, Any] | None:
        """Return the results, once there are all."""
        return {**self._outcomes.report(), **self._ramp.report()} if self._ramp.is_over else None

    def close(self) -> None:
        """Stop at once."""
        self._ramp.stop()
        for pool in self._pools.values():
            pool.close()

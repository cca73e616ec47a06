"""Queries that the runner executes (gRPC), so that they are scheduled and sampled like any other query.

Runs use ``grpc_client`` instead. This relay remains for programs that use the released agent protocol.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import count
from time import monotonic
from typing import Any

from faults.agent.monitor.event_loop import MonitorLoop, MonitorTimer
from faults.agent.monitor.queries.forwarding import Emit
from faults.agent.monitor.queries.model import INVALID_CALL as INVALID_CALL
from faults.agent.monitor.queries.model import Exchange, QueryResult, RunnerCall

GRACE_S = 2.0
"""The time beyond a query's timeout in which the runner must report its outcome."""
RELAY_LATE = "relay late"
"""The outcome of a query that the runner or its link delayed. It is no evidence about the node."""


class _Call(Exchange):
    def expire(self) -> None:
        """Ignore the timeout: only the runner, which executes the call, knows whether the node is slow."""


class RunnerCalls:
    """Emits ``call`` events, and completes them with ``called`` requests."""

    def __init__(self, loop: MonitorLoop, emit: Emit) -> None:
        self._loop, self._emit, self._numbers = loop, emit, count()
        self._pending: dict[int, tuple[Exchange, MonitorTimer]] = {}

    def ask(self, query: RunnerCall, timeout: float, done: Callable[[QueryResult], None]) -> Exchange:
        """Emit a ``call`` event, which requests that the runner execute a gRPC query.

        ``done`` receives the outcome within ``timeout`` + ``GRACE_S`` seconds, even if the runner is silent.
        """
        number, exchange = next(self._numbers), _Call(query, done)
        late_outcome = {"call": number, "why": RELAY_LATE}
        timer = self._loop.at(exchange.started_at + timeout + GRACE_S, lambda: self.complete(late_outcome))
        self._pending[number] = exchange, timer
        fields = {"call": number, "query": query.number, "post": query.post, "timeout": timeout}
        self._emit({"event": "call", "at": exchange.started_at, **fields})
        return exchange

    def complete(self, fields: Mapping[str, Any]) -> None:
        """Complete the pending call that ``fields`` names with the outcome in them, unless it has expired."""
        body = str(fields.get("body", "")).encode()
        result = QueryResult(monotonic(), int(fields.get("status", 0)), body, str(fields.get("why", "")))
        if fields["call"] in self._pending:
            exchange, timer = self._pending.pop(fields["call"])
            timer.cancel()
            exchange.settle(result)

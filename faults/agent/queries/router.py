"""Node queries over HTTP, over gRPC or by command, singly or concurrently."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from time import monotonic

from faults.agent.queries.commands import Commands
from faults.agent.queries.http_client import HttpClient
from faults.agent.queries.model import (
    Entry,
    Exchange,
    GrpcQuery,
    NodeCommand,
    PendingQuery,
    ProgramQuery,
    Query,
    QueryResult,
    Subscription,
)
from faults.agent.queries.programs import Programs
from faults.agent.queries.subscriptions import SubscriptionClient
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes


class QueryRouter:
    """Routes each query to the HTTP, gRPC or subscription client, or to the command runner."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes) -> None:
        self._loop, self._nodes = loop, nodes
        self._grpc: HttpClient | None = None
        self._http = HttpClient(loop, nodes)
        self._subscriptions = SubscriptionClient(loop, nodes)
        self._commands = Commands(loop, nodes)
        self._programs = Programs(loop, nodes)

    def ask(self, query: Query, timeout: float, done: Callable[[QueryResult], None]) -> Exchange:
        """Start a query. ``done`` receives the outcome, possibly before this returns.

        A command is killed after ``timeout`` seconds. Otherwise the caller enforces the timeout with
        ``Exchange.expire``.
        """
        if isinstance(query, ProgramQuery):
            return self._programs.ask(query, timeout, done)
        if isinstance(query, NodeCommand):
            return self._commands.ask(query, timeout, done)
        if isinstance(query, PendingQuery):  # the runner has yet to complete the query, so it fails at once
            exchange = Exchange(query, done)
            exchange.settle(QueryResult(monotonic(), why=query.why))
            return exchange
        if isinstance(query, GrpcQuery):
            from faults.agent.queries.grpc_client import GrpcClient

            self._grpc = self._grpc or GrpcClient(self._loop, self._nodes)
            return self._grpc.ask(query, done)
        if isinstance(query, Subscription):
            return self._subscriptions.ask(query, done)
        return self._http.ask(query, done)

    def fetch(
        self, entries: Mapping[str, Entry], timeout: float, done: Callable[[dict[str, QueryResult]], None]
    ) -> None:
        """Run queries concurrently and pass all outcomes to ``done`` within ``timeout`` seconds."""
        outcomes: dict[str, QueryResult] = {}
        exchanges: list[Exchange] = []

        def callback_for(key: str) -> Callable[[QueryResult], None]:
            def record_outcome(outcome: QueryResult) -> None:
                outcomes[key] = outcome
                if len(outcomes) == len(entries):
                    timer.cancel()
                    done({entry_key: outcomes[entry_key] for entry_key in entries})

            return record_outcome

        def expire_all() -> None:
            for exchange in exchanges:
                exchange.expire()

        # An expired query also gets an outcome, so this timer ensures that ``done`` is called.
        timer = self._loop.at(monotonic() + timeout, expire_all)
        if not entries:  # no outcome will arrive
            timer.cancel()
            done({})
        exchanges += [self.ask(entry.query, timeout, callback_for(key)) for key, entry in entries.items()]

    def close(self) -> None:
        """Kill all commands and close all connections."""
        self._commands.close()
        self._programs.close()
        self._http.close()
        self._subscriptions.close()
        if self._grpc is not None:
            self._grpc.close()

"""A gRPC client with the connection pool, retries and outcomes of the HTTP client."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic

from faults.agent.queries.grpc_session import GrpcSession, Outcome
from faults.agent.queries.http_client import Connection, HttpClient
from faults.agent.queries.http_parser import MalformedResponse
from faults.agent.queries.model import INVALID_CALL, Endpoint, Exchange, HttpQuery, QueryResult
from faults.agent.worker.node_registry import WatchedNode

ENDLESS = f"{INVALID_CALL}the stream did not end in time; limit it with 'messages', or increase 'timeout'"


class _Call(Exchange):
    """A gRPC call in flight. A stream that sends messages but does not end is not a timeout of the node."""

    connection: _GrpcConnection | None = None

    def expire(self) -> None:
        """Time the call out. A stream that is still delivering messages gets the outcome ``ENDLESS``."""
        # ``ENDLESS`` blames the query, since a node that is still sending is not unresponsive.
        if self.connection is not None and self.connection.current is self and self.connection.is_streaming:
            self.connection.fail(ENDLESS)
        super().expire()


class _GrpcConnection(Connection):
    def __init__(self, fetcher: HttpClient, endpoint: Endpoint) -> None:
        super().__init__(fetcher, endpoint)
        self._session = GrpcSession()

    @property
    def is_streaming(self) -> bool:
        """Whether the current call is a stream that has delivered a message."""
        return self.current is not None and self.current.query.is_stream and bool(self._session.messages)

    def ask(self, node: WatchedNode, exchange: Exchange) -> None:
        """Start a call on this idle connection, connecting first if necessary."""
        assert isinstance(exchange, _Call)
        self.current, exchange.connection = exchange, self
        self._session.start(exchange.query)
        self._unsent += self._session.output()
        if self.sock is None:
            self._connect(node)
        else:
            self._send()

    def _has_response(self) -> bool:
        return bool(self._session.headers)

    def _take(self, data: bytes) -> None:
        """Feed received bytes to the session, complete the call if it has ended, and send any output."""
        session, exchange = self._session, self.current
        try:
            session.feed(data)
        except MalformedResponse as error:
            self.fail(str(error))
            return
        # ``exchange.done`` is None once the call has timed out or been cancelled.
        is_abandoned = exchange is not None and exchange.done is None
        if is_abandoned and session.outcome is None and self.is_streaming:
            session.cancel(Outcome())  # an abandoned stream may never end
        self._unsent += session.output()
        if exchange is not None and session.outcome is not None:
            # A ``once`` query has a connection of its own, which is not reused.
            keep_alive = not session.is_closing and not exchange.query.once
            self._complete(QueryResult(monotonic(), *session.outcome), keep_alive)
        elif not data or session.is_refused or (session.is_closing and exchange is None):
            # The server closed the connection (empty ``data``), or is closing it and will not respond to a
            # call: it has refused the current one, or there is none.
            self._broken("reset")
        if self._unsent:
            self._send()


class GrpcClient(HttpClient):
    """Sends ``GrpcQuery`` requests."""

    connection_type = _GrpcConnection

    def ask(self, asked: HttpQuery, done: Callable[[QueryResult], None]) -> Exchange:
        """Start a call. The caller enforces the timeout with ``Exchange.expire``."""
        exchange = _Call(asked, done)
        self.submit(exchange)
        return exchange

"""A concurrent HTTP client with keep-alive connections inside the nodes' network namespaces.

A failed request is an observation rather than an exception: ``refused``, ``timeout``, ``reset``,
``unreachable``, or a description of the malformed response.
"""

from __future__ import annotations

import errno
import select
import socket
from collections.abc import Callable
from time import monotonic

from faults.agent.protocol.reply import Refused
from faults.agent.queries.http_parser import MAX_BODY, MalformedResponse, Response
from faults.agent.queries.model import Endpoint, Exchange, HttpQuery, QueryResult
from faults.agent.queries.socket_errors import REASONS, reason_of
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

STUCK_S = 5.0
"""The age at which an abandoned request's connection is closed. Until then, a repeat is queued."""
IDLE_S = 2.5
"""How long an unused connection stays open. Servers such as bitcoind's cannot stop until it is closed."""
_MAX_CONNECTIONS = 32  # per endpoint


class Connection:
    """A connection to one endpoint, with at most one request in flight.

    An identical request may be queued behind an abandoned request.
    """

    def __init__(self, fetcher: HttpClient, place: Endpoint) -> None:
        self._http_client, self.place = fetcher, place
        self.sock: socket.socket | None = None
        self._connected = False
        self._responded_at = 0.0
        self.current: Exchange | None = None  # the request in flight
        self.next: Exchange | None = None  # a request that is queued behind ``current``
        self._unsent = b""
        self._response = Response()
        self._port = 0  # the local port
        self._blocked = False  # whether it waits to send more
        # For TLS: advances the handshake, and returns the epoll events that it awaits, or 0 once it is done.
        self._handshake: Callable[[], int] | None = None

    def ask(self, node: WatchedNode, exchange: Exchange) -> None:
        """Send a request. The connection must be idle."""
        self.current = exchange
        max_body_bytes = exchange.query.max_response_bytes or MAX_BODY
        self._unsent = exchange.query.data
        self._response = Response(max_body_bytes)
        if self.sock is None:
            self._connect(node)
        else:
            self._send()

    def _connect(self, node: WatchedNode) -> None:
        """Open a socket in the node's namespace and start connecting. An error fails the request."""
        node_name, host, port, tls = self.place
        try:
            family = socket.AF_INET6 if ":" in host else socket.AF_INET
            sock = self.sock = self._http_client.nodes.open(node, family, socket.SOCK_STREAM)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls is not None:
                sock = self.sock = secured = tls.wrap(sock, host)
                self._handshake = secured.handshake
            code = sock.connect_ex((host, port))
        except (OSError, Refused) as error:
            self.fail(REASONS.get(getattr(error, "errno", None) or 0, "unreachable"))
            return
        if code not in (0, errno.EINPROGRESS):
            self.fail(REASONS.get(code, "unreachable"))
            return
        self._port = sock.getsockname()[1]
        # Register the connection as Seatrial's own, which keeps it out of the peer graph.
        if not host.startswith("127."):
            self._http_client.nodes.probe_connections.add((node_name, self._port))
        self._http_client.loop.watch(sock.fileno(), select.EPOLLOUT, self._ready)

    def _ready(self, events: int) -> None:
        """Handle the socket's epoll ``events``: continue to connect, to receive or to send."""
        if self.sock is None:
            return
        if not self._connected:
            self._continue_connecting(self.sock, events)
        elif events & ~select.EPOLLOUT:  # any event other than writability: readable, closed or failed
            self._receive()
        elif self._unsent:
            self._send()

    def _continue_connecting(self, sock: socket.socket, events: int) -> None:
        """Advance the TCP and TLS handshakes after the epoll ``events``, and send the request once done.

        An error in either handshake fails the request.
        """
        # Without TLS, only writability or an error shows that the TCP handshake has ended.
        is_writable_or_failed = events & (select.EPOLLOUT | select.EPOLLERR | select.EPOLLHUP)
        if not self._handshake and not is_writable_or_failed:
            return
        code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        if code:
            self.fail(REASONS.get(code, "unreachable"))
            return
        try:
            # ``_handshake`` advances TLS. It returns the epoll events that it needs next, or 0 when done.
            awaited_events = self._handshake() if self._handshake else 0
        except OSError as error:
            self.fail(reason_of(error))
            return
        self._connected = not awaited_events
        self._http_client.loop.change(sock.fileno(), awaited_events or select.EPOLLIN)
        self._send()  # does nothing while the TLS handshake continues

    def _send(self) -> None:
        """Send as much of the request as possible, and watch for writability while any remains."""
        if self.sock is None or not self._connected:
            return
        try:
            self._unsent = self._unsent[self.sock.send(self._unsent) :]
        except BlockingIOError:
            pass
        except OSError as error:
            self._broken(reason_of(error))
            return
        was_blocked = self._blocked
        self._blocked = bool(self._unsent)  # the socket did not take the whole request
        if self._blocked != was_blocked:
            write_event = select.EPOLLOUT if self._blocked else 0
            self._http_client.loop.change(self.sock.fileno(), select.EPOLLIN | write_event)

    def _receive(self) -> None:
        """Read the available bytes from the socket, and parse them as part of the response."""
        assert self.sock is not None
        try:
            data = self.sock.recv(1 << 16)
        except BlockingIOError:
            return
        except OSError as error:
            self._broken(reason_of(error))
            return
        self._take(data)

    def _take(self, data: bytes) -> None:
        """Parse received bytes, and deliver the response once it is complete.

        Empty ``data`` means that the node has closed the connection.
        """
        exchange = self.current
        if exchange is None:  # EOF or unsolicited data on an idle connection
            self.close()
            return
        try:
            complete = self._response.feed(data) if data else self._response.end()
        except MalformedResponse as error:
            self.fail(str(error))
            return
        if complete:
            response = self._response
            redirect_note = (
                f"it redirects to {response.redirect_location}" if response.redirect_location else ""
            )
            # Reuse needs an open connection and a fully sent request. A ``once`` query never shares one.
            keep_alive = response.keep_alive and bool(data) and not self._unsent and not exchange.query.once
            self._complete(
                QueryResult(monotonic(), response.status, response.body, redirect_note), keep_alive
            )
        elif not data:
            self._broken("reset")

    def _complete(self, result: QueryResult, keep_alive: bool) -> None:
        """Deliver the response, close the connection unless ``keep_alive``, and submit the queued request."""
        exchange, queued = self.current, self.next
        assert exchange is not None
        if keep_alive and not self._responded_at:
            self._close_when_idle()
        self._responded_at, self.current, self.next = monotonic(), None, None
        if not keep_alive:
            self.close()
        exchange.settle(result)
        if queued is not None:
            self._http_client.submit(queued)

    def _close_when_idle(self) -> None:
        if self.sock is None:
            return
        now = monotonic()
        due = (now if self.current else self._responded_at) + IDLE_S
        if due <= now:
            self.close()
        else:
            self._http_client.loop.at(due, self._close_when_idle)

    def _has_response(self) -> bool:
        return self._response.has_data

    def _broken(self, reason: str) -> None:
        """Handle a premature close of the connection: retry the current request, or fail it with ``reason``.

        It is retried if the connection was reused and no response had begun: the node may have restarted.
        """
        if self._responded_at and not self._has_response() and self.current is not None:
            exchange, self.current = self.current, None
            queued, self.next = self.next, None
            self.close()
            self._http_client.submit(exchange)
            if queued is not None:
                self._http_client.submit(queued)
        else:
            self.fail(reason)

    def fail(self, why: str) -> None:
        """Close the connection, fail the current request and resubmit the queued request."""
        exchange, self.current = self.current, None
        queued, self.next = self.next, None
        self.close()
        if exchange is not None:
            exchange.settle(QueryResult(monotonic(), why=why))
        if queued is not None:
            self._http_client.submit(queued)

    def close(self) -> None:
        """Close the connection and remove it from the pool."""
        if self.sock is not None:
            self._http_client.loop.forget(self.sock.fileno())
            self.sock.close()
            self.sock = None
        node_name, _host, _port, _tls = self.place
        self._http_client.nodes.probe_connections.discard((node_name, self._port))
        self._http_client.forget(self)

    def has_abandoned_request(self, query: HttpQuery) -> bool:
        """Return whether an identical, abandoned request is in flight with nothing queued behind it.

        A request is abandoned once it has timed out or been cancelled, which sets its ``done`` to None.
        """
        current = self.current
        return (
            current is not None
            and current.done is None
            and (self.next is None or self.next.done is None)
            and self._connected
            and current.query == query
        )

    @property
    def is_stuck(self) -> bool:
        """Whether no caller awaits a response on this connection, and it is unlikely to deliver one.

        The request in flight (``current``) and any queued request (``next``) must be abandoned, which means
        that ``done`` is None. In addition, the connection is not established yet, or the request in flight is
        at least ``STUCK_S`` old.
        """
        current = self.current
        return (
            current is not None
            and current.done is None
            and (self.next is None or self.next.done is None)
            and (not self._connected or monotonic() - current.started_at >= STUCK_S)
        )


class HttpClient:
    """An HTTP client with a connection pool."""

    connection_type: type[Connection] = Connection

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes) -> None:
        self.loop, self.nodes = loop, nodes
        self._pool: dict[Endpoint, list[Connection]] = {}
        nodes.on_change(self._replaced)

    def ask(self, asked: HttpQuery, done: Callable[[QueryResult], None]) -> Exchange:
        """Send a request. ``done`` receives the outcome, possibly before this returns.

        The caller enforces the timeout with ``Exchange.expire``.
        """
        exchange = Exchange(asked, done)
        self.submit(exchange)
        return exchange

    def submit(self, exchange: Exchange) -> None:
        """Submit a request on a pooled connection or a new connection."""
        # The request has already timed out or been cancelled.
        if exchange.done is None:
            return
        try:
            node = self.nodes.get(exchange.query.node)
        except Refused:
            exchange.settle(QueryResult(monotonic(), why="unreachable"))
            return
        endpoint = exchange.query.endpoint
        connections = self._pool.setdefault(endpoint, [])
        # Close the stuck connections that carry only abandoned requests.
        for connection in [pooled for pooled in connections if pooled.is_stuck]:
            connection.close()
        # Use an idle connection, or queue behind an identical abandoned request. A ``once`` query always gets
        # a new connection, so that it is never sent twice.
        reusable: list[Connection] = [] if exchange.query.once else connections
        for connection in reusable:
            if connection.current is None:
                connection.ask(node, exchange)
                return
            if connection.has_abandoned_request(exchange.query):
                connection.next = exchange
                return
        if len(connections) >= _MAX_CONNECTIONS:
            exchange.settle(QueryResult(monotonic(), why="timeout"))
            return
        connection = self.connection_type(self, endpoint)
        connections.append(connection)
        connection.ask(node, exchange)

    def forget(self, connection: Connection) -> None:
        """Remove a closed connection from the pool."""
        connections = self._pool.get(connection.place, [])
        if connection in connections:
            connections.remove(connection)

    def _replaced(self, names: frozenset[str]) -> None:
        """Fail the requests and close the connections of nodes whose namespace or address has changed."""
        for endpoint, connections in list(self._pool.items()):
            node_name = endpoint[0]
            if node_name in names:
                for connection in list(connections):
                    if connection.next is not None:  # a queued request, which ``fail`` would resubmit
                        connection.next.settle(QueryResult(monotonic(), why="reset"))
                    connection.fail("reset")

    def close(self) -> None:
        """Close all connections and fail their requests, as if every node had been replaced."""
        self._replaced(frozenset(endpoint[0] for endpoint in self._pool))

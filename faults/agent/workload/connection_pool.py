"""A pool of keep-alive HTTP connections to one endpoint, opened on demand.

To sustain thousands of requests per second, a response that arrives in one read with previously seen headers
is not parsed. Requests queue while no connection is free.
"""

from __future__ import annotations

import contextlib
import errno
import select
import socket
from collections import deque
from collections.abc import Callable
from time import monotonic
from typing import Any

from faults.agent.protocol.reply import Refused
from faults.agent.queries.http_parser import MAX_BODY, MalformedResponse, Response
from faults.agent.queries.model import HttpQuery
from faults.agent.queries.socket_errors import REASONS, reason_of
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNodes

_READ_SIZE = 1 << 14
_IDLE_S = 1.5
"""Idle timeout. Many servers close a connection after 2 s, and a request that races with the close is
lost.
"""
_CONNECT_TIMEOUT_S = 1.0
"""Connect timeout. A new attempt avoids the kernel's exponential SYN backoff."""
_BACKOFF_S = 0.01  # after an attempt that failed
_MAX_CONNECTING = 4
"""Maximum concurrent connection attempts; a few connections usually drain a burst quickly."""
_HEADER_CACHE_SIZE = 256  # size of the response header cache
_NONE_FREE = "no connection was free"
_CONTENT_LENGTH = b"\r\ncontent-length:"

ResponseCallback = Callable[[Any, float, int, bytes], None]
"""Callback with the request's token and the response's arrival time, status and body."""
FailureCallback = Callable[[Any, bool, str], None]
"""Callback for a request without a response: its token, whether sending had begun, and the reason."""


class Connection:
    """One connection, with at most one request in flight."""

    __slots__ = (
        "_connected",
        "_handshake",
        "_pool",
        "_response",
        "_sock",
        "_unsent",
        "deadline",
        "last_active_at",
        "recv",
        "send",
        "token",
    )

    def __init__(self, pool: Pool, sock: socket.socket, handshake: Callable[[], int] | None = None) -> None:
        """Take over a socket that is still connecting.

        For TLS, ``handshake`` advances the handshake and returns the epoll events to await, or 0 when done.
        """
        self._pool, self._sock, self._handshake = pool, sock, handshake
        self.send, self.recv = sock.send, sock.recv
        self._connected = False
        self._response: Response | None = None  # partially received
        self._unsent = b""
        self.token: Any = None
        """Identifies the request in flight; None if there is none."""
        self.deadline = self.last_active_at = monotonic()
        pool.loop.watch(sock.fileno(), select.EPOLLOUT, self._on_socket_event)

    @property
    def connecting(self) -> bool:
        """Whether the TCP or TLS handshake is still in progress."""
        return not self._connected

    def ask(self, token: Any, data: bytes, until: float) -> bool:
        """Send a request with the deadline ``until``; return False if the connection is broken.

        ``token`` identifies the request in the pool's callbacks. If False is returned, nothing was sent.
        """
        try:
            sent = self.send(data)
        except BlockingIOError:
            sent = 0
        except OSError:
            return False
        self.token, self.deadline = token, until
        if sent < len(data):
            self._unsent = data[sent:]
            self._pool.loop.change(self._sock.fileno(), select.EPOLLIN | select.EPOLLOUT)
        return True

    def _on_socket_event(self, events: int) -> None:
        """Continue any connecting or sending, then read the response."""
        if not self._connected or self._unsent:
            may_be_readable = self._write(events)
            if not may_be_readable:
                return
        try:
            data = self.recv(_READ_SIZE)
        except BlockingIOError:
            return
        except OSError as error:
            self._pool.broken(self, reason_of(error))
            return
        # Fast path: if the first read for the request in flight (``token``) is a complete response with
        # cached headers, it needs no parsing.
        if self._response is None and self.token is not None:
            header_end = data.find(b"\r\n\r\n") + 4
            cached = self._pool.header_cache.get(data[:header_end])
            if cached is not None:
                status, response_size = cached
                if response_size == len(data):
                    self.last_active_at = now = monotonic()
                    token, self.token = self.token, None
                    self._pool.on_response(token, now, status, data[header_end:])
                    self._pool.free(self)
                    return
        self._parse_response(data)

    def _write(self, events: int) -> bool:
        """Handle a socket event while the connection is being established, or a request is partly sent.

        ``events`` is the epoll event mask. Return whether the caller should go on to read from the socket.
        """
        is_writable = events & select.EPOLLOUT
        if not self._connected:
            code = self._sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            if code:
                self._pool.unreachable(self, REASONS.get(code, "unreachable"))
            elif self._handshake or is_writable:
                self._establish()
            return False
        if is_writable:
            with contextlib.suppress(OSError):  # the next read reports the failure
                sent_count = self.send(self._unsent)
                self._unsent = self._unsent[sent_count:]
            if not self._unsent:  # the request is sent, so wait only for the response
                self._pool.loop.change(self._sock.fileno(), select.EPOLLIN)
        other_events = events & ~select.EPOLLOUT  # received data, an error or a hang-up
        return bool(other_events)

    def _establish(self) -> None:
        """Advance the TLS handshake, if any, and hand the connection to the pool once it is complete."""
        try:
            awaited_events = self._handshake() if self._handshake else 0
        except OSError as error:
            self._pool.unreachable(self, reason_of(error))
            return
        self._pool.loop.change(self._sock.fileno(), awaited_events or select.EPOLLIN)
        self.last_active_at = monotonic()
        if not awaited_events:
            self._connected = True
            self._pool.connected(self)

    def _parse_response(self, data: bytes) -> None:
        """Parse received bytes (empty at EOF). Deliver a complete response, then reuse or drop the socket."""
        if self.token is None:  # no request is in flight, so this is EOF or unsolicited data
            self._pool.broken(self, "reset")
            return
        is_first_read = self._response is None
        response = self._response = self._response or Response(self._pool.max_response_bytes)
        try:
            complete = response.feed(data) if data else response.end()
        except MalformedResponse as error:
            self._pool.broken(self, str(error))
            return
        if not complete:
            if not data:
                self._pool.broken(self, "reset")
            return
        self._response = None
        self.last_active_at = monotonic()
        token, self.token = self.token, None
        keep_alive = response.keep_alive and bool(data) and not self._unsent
        if is_first_read and keep_alive:
            self._pool.cache_headers(data, response.status)
        self._pool.on_response(token, self.last_active_at, response.status, response.body)
        if keep_alive:
            self._pool.free(self)
        else:
            self._pool.broken(self, why="")  # only discards the connection: its request has been answered

    def close(self) -> None:
        """Unregister and close the socket."""
        self._pool.loop.forget(self._sock.fileno())
        self._sock.close()


class Pool:
    """The connections and request queue for one endpoint. Each request gets exactly one callback."""

    def __init__(
        self,
        loop: MonitorLoop,
        nodes: WatchedNodes,
        endpoint: HttpQuery,
        max_connections: int,
        on_response: ResponseCallback,
        failed: FailureCallback,
    ) -> None:
        """Create a pool of connections to the node, host and port of the query ``endpoint``."""
        self.loop, self._nodes = loop, nodes
        self._endpoint = endpoint
        self._max_connections = max_connections
        self.max_response_bytes = endpoint.max_response_bytes or MAX_BODY
        self.on_response, self._failed = on_response, failed
        self.header_cache: dict[bytes, tuple[int, int]] = {}
        """Response headers with a Content-Length → status and total response size in bytes."""
        self._connections: list[Connection] = []
        self._idle: list[Connection] = []
        self._connecting_count = 0
        self._waiting: deque[tuple[Any, bytes, float]] = deque()
        """The (token, request bytes, deadline) of each request that awaits a connection."""
        self._backoff_until = 0.0
        """When to connect again after a failed attempt; 0 unless the pool is backing off."""
        self._queue_timeout_reason = _NONE_FREE
        """The reason to report for a request that times out in the queue."""

    def ask(self, token: Any, data: bytes, until: float) -> None:
        """Send a request as soon as there is a connection, and give it up at ``until`` (monotonic s).

        ``token`` identifies the request in the pool's callbacks.
        """
        idle = self._idle
        while idle:
            connection = idle.pop()
            if connection.ask(token, data, until):
                return
            self._discard(connection)
        self._waiting.append((token, data, until))
        self._connect()

    def _connect(self) -> None:
        """Open another connection for the queued requests, within the limits and unless backing off."""
        if (
            self._connecting_count >= min(len(self._waiting), _MAX_CONNECTING)
            or len(self._connections) >= self._max_connections
            or self._backoff_until
        ):
            return
        endpoint = self._endpoint
        try:
            node = self._nodes.get(endpoint.node)
            family = socket.AF_INET6 if ":" in endpoint.host else socket.AF_INET
            sock = self._nodes.open(node, family, socket.SOCK_STREAM)
        except (Refused, OSError) as error:
            self._connect_failed("unreachable" if isinstance(error, Refused) else str(error.strerror))
            return
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        tls_socket = endpoint.tls.wrap(sock, endpoint.host) if endpoint.tls else None
        sock = tls_socket or sock
        code = sock.connect_ex((endpoint.host, endpoint.port))
        if code not in (0, errno.EINPROGRESS):
            sock.close()
            self._connect_failed(REASONS.get(code, "unreachable"))
            return
        self._connecting_count += 1
        self._connections.append(Connection(self, sock, tls_socket.handshake if tls_socket else None))

    def connected(self, connection: Connection) -> None:
        """Put a newly established connection to use."""
        self._connecting_count -= 1
        self._queue_timeout_reason = _NONE_FREE
        self.free(connection)
        self._connect()

    def unreachable(self, connection: Connection, why: str) -> None:
        """Discard a connection that could not be established."""
        self._discard(connection)
        self._connect_failed(why)

    def _connect_failed(self, reason: str) -> None:
        """Handle a failed attempt to connect: wait for ``_BACKOFF_S`` before the next attempt.

        Queued requests keep waiting if an established connection can still serve them. Otherwise they fail
        now, with ``reason``.
        """
        self._queue_timeout_reason = reason
        established_count = len(self._connections) - self._connecting_count
        if established_count == 0:
            waiting, self._waiting = self._waiting, deque()
            for token, _, _ in waiting:
                self._failed(token, False, reason)  # False: nothing was sent
        if not self._backoff_until:
            self._backoff_until = monotonic() + _BACKOFF_S
            self.loop.at(self._backoff_until, self._reconnect)

    def _reconnect(self) -> None:
        self._backoff_until = 0.0
        self._connect()

    def free(self, connection: Connection) -> None:
        """Give a connection the next queued request, or mark it idle."""
        if not self._waiting:
            self._idle.append(connection)
        elif connection.ask(*self._waiting[0]):  # sends the request; False if the connection is broken
            self._waiting.popleft()
        else:
            self._discard(connection)
            self._connect()

    def broken(self, connection: Connection, why: str) -> None:
        """Discard a connection and fail its request in flight, if any."""
        token, connection.token = connection.token, None
        self._discard(connection)
        if token is not None:
            self._failed(token, True, why)  # True: sending had begun
        self._connect()

    def cache_headers(self, answer: bytes, status: int) -> None:
        """Cache the status and size of a whole raw response by its headers, if they have a Content-Length.

        A later response with the same headers and size then needs no parsing.
        """
        header_end = answer.find(b"\r\n\r\n") + 4
        if _CONTENT_LENGTH in answer[:header_end].lower():
            if len(self.header_cache) >= _HEADER_CACHE_SIZE:
                self.header_cache.clear()
            self.header_cache[answer[:header_end]] = status, len(answer)

    def look(self, now: float) -> None:
        """Expire overdue requests and connections; call this several times a second."""
        waiting = self._waiting
        while waiting:
            token, _, deadline = waiting[0]
            if deadline > now:
                break
            waiting.popleft()
            self._failed(token, False, self._queue_timeout_reason)  # False: nothing was sent
        self._expire_busy_connections(now)
        while self._idle and now - self._idle[0].last_active_at > _IDLE_S:
            self._discard(self._idle[0])
        if waiting:
            self._connect()

    def _expire_busy_connections(self, now: float) -> None:
        """Drop the connections that take too long to connect, or whose request in flight is overdue."""
        if len(self._idle) >= len(self._connections):  # all are idle
            return
        for connection in self._connections[:]:  # a copy, because a timeout removes its entry
            has_request = connection.token is not None
            if connection.connecting:
                if now - connection.last_active_at > _CONNECT_TIMEOUT_S:
                    self._queue_timeout_reason = "timeout"
                    self._discard(connection)
            elif has_request and connection.deadline <= now:
                self.broken(connection, "timeout")

    def _discard(self, connection: Connection) -> None:
        if connection.connecting:
            self._connecting_count -= 1
        if connection in self._idle:
            self._idle.remove(connection)
        self._connections.remove(connection)
        connection.close()

    def reset(self, why: str) -> None:
        """Close all connections and fail the requests in flight. Queued requests stay queued."""
        for connection in self._connections[:]:
            token, connection.token = connection.token, None
            self._discard(connection)
            if token is not None:
                self._failed(token, True, why)  # True: sending had begun

    def close(self) -> None:
        """Close all connections without invoking callbacks."""
        self._waiting.clear()
        for connection in self._connections[:]:
            self._discard(connection)

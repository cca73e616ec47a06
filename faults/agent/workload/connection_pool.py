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

from faults.agent.monitor.event_loop import MonitorLoop
from faults.agent.monitor.node_registry import WatchedNodes
from faults.agent.monitor.queries.http_parser import MAX_BODY, MalformedResponse, Response
from faults.agent.monitor.queries.model import HttpQuery
from faults.agent.monitor.queries.socket_errors import REASONS, reason_of
from faults.agent.reply import Refused

_BLOCK = 1 << 14
_IDLE_S = 1.5
"""Idle timeout. Many servers close a connection after 2 s, and a request that races with the close is
lost.
"""
_CONNECTING_S = 1.0
"""Connect timeout. A new attempt avoids the kernel's exponential SYN backoff."""
_PAUSE_S = 0.01  # after an attempt that failed
_AT_ONCE = 4
"""Maximum concurrent connection attempts; a few connections usually drain a burst quickly."""
_HEADS = 256  # size of the response header cache
_NONE_FREE = "no connection was free"
_LENGTH = b"\r\ncontent-length:"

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
        "recv",
        "send",
        "token",
        "until",
        "used",
    )

    def __init__(self, pool: Pool, sock: socket.socket, handshake: Callable[[], int] | None = None) -> None:
        self._pool, self._sock, self._handshake = pool, sock, handshake
        self.send, self.recv = sock.send, sock.recv
        self._connected = False
        self._response: Response | None = None  # partially received
        self._unsent = b""
        self.token: Any = None
        self.until = self.used = monotonic()
        pool.loop.watch(sock.fileno(), select.EPOLLOUT, self._ready)

    @property
    def connecting(self) -> bool:
        """Whether the TCP or TLS handshake is still in progress."""
        return not self._connected

    def ask(self, token: Any, data: bytes, until: float) -> bool:
        """Send a request; return False if the connection is broken and nothing was sent."""
        try:
            sent = self.send(data)
        except BlockingIOError:
            sent = 0
        except OSError:
            return False
        self.token, self.until = token, until
        if sent < len(data):
            self._unsent = data[sent:]
            self._pool.loop.change(self._sock.fileno(), select.EPOLLIN | select.EPOLLOUT)
        return True

    def _ready(self, events: int) -> None:
        if (not self._connected or self._unsent) and not self._write(events):
            return
        try:
            data = self.recv(_BLOCK)
        except BlockingIOError:
            return
        except OSError as error:
            self._pool.broken(self, reason_of(error))
            return
        if self._response is None and self.token is not None:
            stop = data.find(b"\r\n\r\n") + 4
            known = self._pool.heads.get(data[:stop])
            if known is not None and known[1] == len(data):
                self.used = now = monotonic()
                token, self.token = self.token, None
                self._pool.answered(token, now, known[0], data[stop:])
                self._pool.free(self)
                return
        self._read(data)

    def _write(self, events: int) -> bool:
        """Continue connecting or sending; return whether the socket may be readable."""
        if not self._connected:
            code = self._sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
            if code:
                self._pool.unreachable(self, REASONS.get(code, "unreachable"))
            elif self._handshake or events & select.EPOLLOUT:
                self._establish()
            return False
        if events & select.EPOLLOUT:
            with contextlib.suppress(OSError):  # the next read reports the failure
                self._unsent = self._unsent[self.send(self._unsent) :]
            if not self._unsent:
                self._pool.loop.change(self._sock.fileno(), select.EPOLLIN)
        return bool(events & ~select.EPOLLOUT)

    def _establish(self) -> None:
        try:
            awaited = self._handshake() if self._handshake else 0
        except OSError as error:
            self._pool.unreachable(self, reason_of(error))
            return
        self._pool.loop.change(self._sock.fileno(), awaited or select.EPOLLIN)
        self.used = monotonic()
        if not awaited:
            self._connected = True
            self._pool.connected(self)

    def _read(self, data: bytes) -> None:
        if self.token is None:  # between requests, only EOF is valid
            self._pool.broken(self, "reset")
            return
        first = self._response is None
        answer = self._response = self._response or Response(MAX_BODY)
        try:
            complete = answer.feed(data) if data else answer.end()
        except MalformedResponse as error:
            self._pool.broken(self, str(error))
            return
        if not complete:
            if not data:
                self._pool.broken(self, "reset")
            return
        self._response, self.used = None, monotonic()
        token, self.token = self.token, None
        keep = answer.keep and bool(data) and not self._unsent
        if first and keep:
            self._pool.cache_headers(data, answer.status)
        self._pool.answered(token, self.used, answer.status, answer.body)
        if keep:
            self._pool.free(self)
        else:
            self._pool.broken(self, "")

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
        place: HttpQuery,
        most: int,
        answered: ResponseCallback,
        failed: FailureCallback,
    ) -> None:
        self.loop, self._nodes, self._endpoint, self._max_connections = loop, nodes, place, most
        self.answered, self._failed = answered, failed
        self.heads: dict[bytes, tuple[int, int]] = {}
        """Response headers with a Content-Length → status and total response size in bytes."""
        self._all: list[Connection] = []
        self._idle: list[Connection] = []
        self._connecting = 0
        self._waiting: deque[tuple[Any, bytes, float]] = deque()
        self._pause = 0.0
        self._failure = _NONE_FREE

    def ask(self, token: Any, data: bytes, until: float) -> None:
        """Send a request as soon as there is a connection, and give it up at ``until`` (monotonic s)."""
        idle = self._idle
        while idle:
            connection = idle.pop()
            if connection.ask(token, data, until):
                return
            self._forget(connection)
        self._waiting.append((token, data, until))
        self._connect()

    def _connect(self) -> None:
        """Open another connection if one is needed."""
        if (
            self._connecting >= min(len(self._waiting), _AT_ONCE)
            or len(self._all) >= self._max_connections
            or self._pause
        ):
            return
        endpoint = self._endpoint
        try:
            node = self._nodes.get(endpoint.node)
            family = socket.AF_INET6 if ":" in endpoint.host else socket.AF_INET
            sock = self._nodes.open(node, family, socket.SOCK_STREAM)
        except (Refused, OSError) as error:
            self._give_up("unreachable" if isinstance(error, Refused) else str(error.strerror))
            return
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        secured = endpoint.tls.wrap(sock, endpoint.host) if endpoint.tls else None
        sock = secured or sock
        code = sock.connect_ex((endpoint.host, endpoint.port))
        if code not in (0, errno.EINPROGRESS):
            sock.close()
            self._give_up(REASONS.get(code, "unreachable"))
            return
        self._connecting += 1
        self._all.append(Connection(self, sock, secured.handshake if secured else None))

    def connected(self, connection: Connection) -> None:
        """Put a newly established connection to use."""
        self._connecting -= 1
        self._failure = _NONE_FREE
        self.free(connection)
        self._connect()

    def unreachable(self, connection: Connection, why: str) -> None:
        """Discard a connection that could not be established."""
        self._forget(connection)
        self._give_up(why)

    def _give_up(self, why: str) -> None:
        """Back off after a failed attempt; fail the queued requests if no connection is established."""
        self._failure = why
        if len(self._all) == self._connecting:
            waiting, self._waiting = self._waiting, deque()
            for token, _, _ in waiting:
                self._failed(token, False, why)
        if not self._pause:
            self._pause = monotonic() + _PAUSE_S
            self.loop.at(self._pause, self._reconnect)

    def _reconnect(self) -> None:
        self._pause = 0.0
        self._connect()

    def free(self, connection: Connection) -> None:
        """Give a connection the next queued request, or mark it idle."""
        if not self._waiting:
            self._idle.append(connection)
        elif connection.ask(*self._waiting[0]):
            self._waiting.popleft()
        else:
            self._forget(connection)
            self._connect()

    def broken(self, connection: Connection, why: str) -> None:
        """Discard a connection and fail its request in flight, if any."""
        token, connection.token = connection.token, None
        self._forget(connection)
        if token is not None:
            self._failed(token, True, why)
        self._connect()

    def cache_headers(self, answer: bytes, status: int) -> None:
        """Cache the headers of a response that arrived in one read."""
        stop = answer.find(b"\r\n\r\n") + 4
        if _LENGTH in answer[:stop].lower():
            if len(self.heads) >= _HEADS:
                self.heads.clear()
            self.heads[answer[:stop]] = status, len(answer)

    def look(self, now: float) -> None:
        """Expire overdue requests and connections; call this several times a second."""
        waiting = self._waiting
        while waiting and waiting[0][2] <= now:
            self._failed(waiting.popleft()[0], False, self._failure)
        busy = len(self._idle) < len(self._all)
        for connection in self._all[:] if busy else ():
            if connection.connecting:
                if now - connection.used > _CONNECTING_S:
                    self._failure = "timeout"
                    self._forget(connection)
            elif connection.token is not None and connection.until <= now:
                self.broken(connection, "timeout")
        while self._idle and now - self._idle[0].used > _IDLE_S:
            self._forget(self._idle[0])
        if waiting:
            self._connect()

    def _forget(self, connection: Connection) -> None:
        if connection.connecting:
            self._connecting -= 1
        if connection in self._idle:
            self._idle.remove(connection)
        self._all.remove(connection)
        connection.close()

    def reset(self, why: str) -> None:
        """Close all connections and fail the requests in flight. Queued requests stay queued."""
        for connection in self._all[:]:
            token, connection.token = connection.token, None
            self._forget(connection)
            if token is not None:
                self._failed(token, True, why)

    def close(self) -> None:
        """Close all connections without invoking callbacks."""
        self._waiting.clear()
        for connection in self._all[:]:
            self._forget(connection)

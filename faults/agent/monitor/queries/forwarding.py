"""TCP connections that the runner opens inside a node's network namespace, with optional TLS.

Bytes arrive in ``forward`` requests and return in ``forwarded`` events.
"""

from __future__ import annotations

import errno
import select
import socket
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from faults.agent.monitor.event_loop import MonitorLoop
from faults.agent.monitor.node_registry import WatchedNodes
from faults.agent.monitor.queries.model import HttpQuery, read_request
from faults.agent.monitor.queries.socket_errors import reason_of
from faults.agent.reply import Refused

Emit = Callable[[dict[str, Any]], None]


class _Stream:
    """One forwarded connection. Creating it raises OSError or Refused."""

    def __init__(self, owner: Forwarder, number: int, target: HttpQuery) -> None:
        """Start a non-blocking connection to ``target`` inside its node's namespace, as stream ``number``."""
        self._owner, self._number, self.node = owner, number, target.node
        self._unsent, self._received, self._connected = b"", 0, False
        family = socket.AF_INET6 if ":" in target.host else socket.AF_INET
        self._sock = owner.nodes.open(owner.nodes.get(target.node), family, socket.SOCK_STREAM)
        self._sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._tls = target.tls.wrap(self._sock, target.host) if target.tls else None
        self._sock = self._tls or self._sock  # with TLS, all further calls go through its wrapper
        code = self._sock.connect_ex((target.host, target.port))
        if code not in (0, errno.EINPROGRESS):
            self._sock.close()
            raise OSError(code, "")
        self._local_end = target.node, self._sock.getsockname()[1]
        # Register the connection as Seatrial's own, which keeps it out of the peer graph.
        is_loopback = target.host.startswith("127.")
        if not is_loopback:
            owner.nodes.probe_connections.add(self._local_end)
        owner.loop.watch(self._sock.fileno(), select.EPOLLOUT, self._on_ready)

    def write(self, data: bytes) -> None:
        """Queue bytes for the node, and start sending them if the connection is established."""
        self._unsent += data
        if self._connected:
            self._on_ready(events=0)

    def _on_ready(self, events: int) -> None:
        """Advance the connection or the transfer, and end the stream on an error."""
        try:
            # ``_connect`` returns 0 once the handshakes are complete, and only then is data transferred.
            awaited_events = self._connect() or self._transfer()
        except OSError as error:
            self._owner.end(self._number, reason_of(error, "unreachable"))
        else:
            self._owner.loop.change(self._sock.fileno(), awaited_events)

    def _connect(self) -> int:
        """Advance the TCP and TLS handshakes. Return the epoll events to wait for, or 0 once connected."""
        if self._connected:
            return 0
        if code := self._sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, "")
        awaited_events = self._tls.handshake() if self._tls else 0
        self._connected = not awaited_events
        return awaited_events

    def _transfer(self) -> int:
        """Forward received bytes to the runner, send queued ones, and return the epoll events to wait for."""
        with suppress(BlockingIOError):
            data = self._sock.recv(1 << 16)
            if not data:
                raise OSError(errno.ECONNRESET, "")
            chunk_fields = {"offset": self._received, "octets": b64encode(data).decode()}
            self._owner.emit({"event": "forwarded", "stream": self._number, **chunk_fields})
            self._received += len(data)
        if self._unsent:
            with suppress(BlockingIOError):
                sent_bytes = self._sock.send(self._unsent)
                self._unsent = self._unsent[sent_bytes:]
        return select.EPOLLIN | (select.EPOLLOUT if self._unsent else 0)

    def close(self) -> None:
        self._owner.loop.forget(self._sock.fileno())
        self._owner.nodes.probe_connections.discard(self._local_end)
        self._sock.close()


class Forwarder:
    """The forwarded connections, by the numbers that the runner gave them."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes, emit: Emit) -> None:
        self.loop, self.nodes, self.emit = loop, nodes, emit
        self._streams: dict[int, _Stream] = {}
        nodes.on_change(self._on_nodes_changed)

    def forward(self, fields: Mapping[str, Any]) -> None:
        """Handle a ``forward`` request: ``open`` a connection, send ``octets``, or ``close`` it."""
        number, data = int(fields["stream"]), b64decode(fields.get("octets", ""))
        if "open" in fields and number not in self._streams:
            # ``most`` is the response size limit, which is unused here. With TLS, ALPN offers HTTP/2.
            target = read_request(str(fields["node"]), fields["open"], most=None, protocol="h2")
            try:
                self._streams[number] = _Stream(self, number, target)
            except (OSError, Refused) as error:
                reason = reason_of(error, "unreachable") if isinstance(error, OSError) else "unreachable"
                self.end(number, reason)
        if number in self._streams and fields.get("close"):
            self._streams.pop(number).close()
        elif number in self._streams:
            self._streams[number].write(data)

    def end(self, number: int, why: str) -> None:
        """Close a connection and report the reason to the runner."""
        if number in self._streams:
            self._streams.pop(number).close()
        self.emit({"event": "forwarded", "stream": number, "why": why})

    def _on_nodes_changed(self, names: frozenset[str]) -> None:
        """End the connections of nodes whose namespace or address has changed."""
        affected_streams = [number for number, stream in self._streams.items() if stream.node in names]
        for number in affected_streams:
            self.end(number, "reset")

    def close(self) -> None:
        """Close all connections."""
        while self._streams:
            self._streams.popitem()[1].close()

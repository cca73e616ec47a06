"""A daemon's client connections: one at a time, all from one run, with support for reconnecting.

A connection starts with ``hello`` and the run ID. A different run is refused with a message that names the
host's owner. A connection from the same run replaces the previous one, which is assumed broken. Events are
numbered and buffered until acknowledged. The connection number is embedded in each request ID, so late
replies to an earlier connection are discarded.

``hello`` has ``run``, and ``seen``, the ``seq`` of the last event that the client received. The later events
are sent again, after a ``lost`` event with their ``count`` if the buffer has dropped some. ``{"do": "ack",
"seq": N}`` has no ID and no reply, and discards the events up to N. Any client may send ``holder`` instead of
``hello``, to get the daemon's status without taking it over.
"""

from __future__ import annotations

import contextlib
import json
import re
import socket
import struct
from collections.abc import Callable, Mapping
from typing import Any

from faults.agent.event_loop import Loop, now
from faults.agent.host.event_buffer import EventBuffer
from faults.agent.protocol.json_lines import LineReader, LineWriter, encode

_EVENT = b'{"event"'
_ID = re.compile(rb'\{"id": ?(\d+)')
_ID_BITS = 40
_TIMEOUT_S = 10.0
"""Timeout for a new connection to send ``hello``, and for draining output."""
_BACKLOG = 16


class Connection:
    """An accepted line-based connection."""

    def __init__(self, loop: Loop, sock: socket.socket, line: Callable[[Connection, bytes], None]) -> None:
        """Start reading from a socket. The callback ``line`` receives this connection and each line."""
        self._loop = loop
        self._sock = sock
        self._on_line = line
        # SO_PEERCRED gives the client's pid, uid and gid in 12 bytes. ``peer`` is the pid.
        self.peer = int(struct.unpack("=iII", sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0])
        self.ended: Callable[[], None] = lambda: None
        """Called when the connection closes."""
        self._is_open = True
        self._writer = LineWriter(loop, sock.fileno(), self.close)
        LineReader(loop, sock.fileno(), self._handle_received, self.close)

    def _handle_received(self, line: bytes) -> None:
        if self._is_open:
            self._on_line(self, line)

    def send(self, line: bytes) -> None:
        """Send a line, unless the connection is closed."""
        if self._is_open:
            self._writer.write(line)

    def drain(self) -> None:
        """Block until all output is sent, the peer disconnects, or the timeout expires."""
        if self._is_open:
            self._writer.drain(_TIMEOUT_S)

    def close(self) -> None:
        """Close the connection and call ``ended``. Idempotent."""
        if self._is_open:
            self._is_open = False
            self._loop.forget(self._sock.fileno())
            self._sock.close()
            self.ended()


class SocketChannel:
    """A daemon's channel on a Unix socket, serving the run ``run``.

    ``describe`` returns the host's owner and status. ``greet`` returns extra fields for the reply to
    ``hello``.
    """

    def __init__(
        self,
        loop: Loop,
        listener: socket.socket,
        run: str,
        events: EventBuffer,
        describe: Callable[[], dict[str, Any]],
        greet: Callable[[Mapping[str, Any]], Mapping[str, Any]],
    ) -> None:
        """Prepare to serve the run with the ID ``run`` on the socket ``listener``.

        ``events`` buffers events for replay. ``describe`` returns the details of the run that has locked the
        host. ``greet`` receives a client's ``hello`` request, and returns extra fields for the reply.
        """
        self._loop = loop
        self._listener = listener
        self._run = run
        self._events = events
        self._describe = describe
        self._greet = greet
        self._client: Connection | None = None
        self._connection_number = 0
        self._hello: Mapping[str, Any] = {}
        self._on_line: Callable[[bytes], None] = lambda _: None
        self.gone_at = now()
        """Monotonic time since which no client has been connected."""
        self.left = False
        """Whether a client has ever connected."""
        self.gives_way: Callable[[], bool] = lambda: False
        """Called when another run connects. True means that this daemon exits to make way for it."""

    @property
    def peer(self) -> int:
        """The pid of the connected client, or 0."""
        return self._client.peer if self._client else 0

    @property
    def connected(self) -> bool:
        """Whether there is a client."""
        return self._client is not None

    # --- Channel interface

    def open(self, line: Callable[[bytes], None], end: Callable[[], None]) -> None:
        """Start accepting connections, and pass each request to the callback ``line``.

        The callback ``end`` is never called, because a daemon outlives its client's disconnect.
        """
        self._on_line = line
        self._listener.listen(_BACKLOG)
        self._listener.setblocking(False)
        self._loop.when_readable(self._listener.fileno(), self._accept)

    def send(self, line: bytes) -> None:
        """Send an event or a reply from the agent to the client.

        An event is also numbered and buffered, so that it can be replayed after a reconnect. A reply is
        dropped if its request came from an earlier connection.
        """
        if line.startswith(_EVENT):
            numbered = self._events.number(line)
            if self._client:
                self._client.send(numbered)
            return
        match = _ID.match(line)
        if match is None:
            return
        # ``_forward_request`` put the connection number into the high bits of the ID. Take it out again.
        connection_number, request_id = divmod(int(match[1]), 1 << _ID_BITS)
        if self._client and connection_number == self._connection_number:
            self._client.send(b'{"id": %d%s' % (request_id, line[match.end() :]))

    def drain(self) -> None:
        """Block until all output has been sent to the client."""
        if self._client:
            self._client.drain()

    def greeting(self) -> Mapping[str, Any]:
        """Return the daemon's extra fields for the reply to ``hello``."""
        return self._greet(self._hello)

    # --- connections

    def _accept(self) -> None:
        """Accept a connection, which must send ``hello`` within the timeout."""
        try:
            sock, _ = self._listener.accept()
        except OSError:
            return
        sock.setblocking(False)
        connection = Connection(self._loop, sock, self._handle_line)
        hello_timer = self._loop.after(_TIMEOUT_S, lambda: self._on_hello_timeout(connection))
        connection.ended = hello_timer.cancel

    def _on_hello_timeout(self, connection: Connection) -> None:
        if connection is not self._client:
            connection.close()

    def _handle_line(self, connection: Connection, line: bytes) -> None:
        """Handle a line: a request from the current client, or the handshake of a new connection."""
        if connection is self._client:
            self._forward_request(line)
            return
        try:
            request = json.loads(line)
            request_id, action = int(request["id"]), str(request["do"])
            run, last_seen_event = str(request.get("run", "")), int(request.get("seen") or 0)
        except (ValueError, KeyError, TypeError):
            connection.close()
            return
        # ``holder`` queries which run has locked this host, and needs no handshake.
        if action == "holder":
            connection.send(encode({"id": request_id, "ok": self._describe()}))
        elif action != "hello":
            _refuse(connection, request_id, "the first request must be 'hello', with the run ID", "refused")
        elif run != self._run and self.gives_way():  # this daemon is exiting to make way for the other run
            return  # the next daemon replies, after this one has healed and exited
        elif run != self._run:
            _refuse(connection, request_id, lock_message(self._describe()), "held")
        else:
            self._adopt_client(connection, line, request, last_seen_event)

    def _adopt_client(
        self, connection: Connection, line: bytes, hello: Mapping[str, Any], last_seen_event: int
    ) -> None:
        """Make a connection the current client, answer its ``hello``, and replay the events it missed.

        ``line`` is the raw ``hello`` request and ``hello`` its parsed form. ``last_seen_event`` is the
        sequence number of the last event that the client received.
        """
        previous, self._client = self._client, connection
        if previous:
            previous.ended = _ignore_close  # being replaced must not count as a disconnect
            previous.close()
        connection.ended = self._client_ended
        self._connection_number += 1
        # ``left`` records whether a client has ever connected, so ``again`` marks a reconnect.
        self._hello = {**hello, "again": self.left}
        self.left = True
        self._events.acknowledge(last_seen_event)
        lost_count, missed_events = self._events.after(last_seen_event)
        self._forward_request(line)  # the reply to hello must precede the replayed events
        if lost_count:
            connection.send(encode({"event": "lost", "at": round(now(), 6), "count": lost_count}))
        for event in missed_events:
            connection.send(event)

    def _client_ended(self) -> None:
        self._client = None
        self.gone_at = now()

    def _forward_request(self, line: bytes) -> None:
        """Pass a request to the agent, with the connection number in the high bits of its ID.

        That number lets ``send`` discard replies to an earlier connection. An ``ack`` request is handled here
        instead.
        """
        if b'"ack"' in line and self._handle_ack(line):  # the cheap search avoids parsing most lines
            return
        id_limit = 1 << _ID_BITS  # the bits from here on are reserved for the connection number
        # ``_ID`` matches only a leading ``id`` key, so other requests are re-encoded.
        match = _ID.match(line)
        if match is None or int(match[1]) >= id_limit:
            line = _with_id_first(line)
            match = _ID.match(line)
        if match and int(match[1]) < id_limit:  # a larger ID is passed on without the connection number
            request_id = int(match[1]) | (self._connection_number << _ID_BITS)
            line = b'{"id": %d%s' % (request_id, line[match.end() :])
        self._on_line(line)

    def _handle_ack(self, line: bytes) -> bool:
        """If the line is an ``ack`` request, discard the events that it acknowledges and return True."""
        with contextlib.suppress(ValueError, KeyError, TypeError):
            request = json.loads(line)
            if request["do"] == "ack":
                self._events.acknowledge(int(request["seq"]))
                return True
        return False


def lock_message(holder: Mapping[str, Any]) -> str:
    """Return a message that names the run that has locked the host.

    If that run has no connected client, the message also says when its faults will have healed.
    """
    owner = f" of {holder['owner']}" if holder.get("owner") else ""
    text = f"this host is held by run {holder.get('run')}{owner} since {holder.get('since')}"
    if holder.get("client") is False:
        remaining_s = float(holder.get("ends_in_s") or 0)
        text += (
            f"; its runner has disconnected, and its faults heal within {remaining_s:.0f} s: try again then, "
            "or heal the host"
        )
    return text


def _refuse(connection: Connection, request_id: int, text: str, kind: str) -> None:
    """Reply with an error, and close the connection."""
    connection.send(encode({"id": request_id, "error": text, "kind": kind}))
    connection.drain()
    connection.close()


def _with_id_first(line: bytes) -> bytes:
    """Re-encode a request with ``id`` as its first key. Invalid input is returned unchanged."""
    try:
        request = json.loads(line)
        return encode(
            {"id": int(request["id"]), **{key: value for key, value in request.items() if key != "id"}}
        ).rstrip()
    except (ValueError, KeyError, TypeError):
        return line


def _ignore_close() -> None:
    """Ignore the closing of a replaced connection."""

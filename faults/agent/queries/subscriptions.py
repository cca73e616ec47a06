"""Subscriptions: open one on a connection of its own, take its first event, and close it."""

from __future__ import annotations

import json
import os
import re
import struct
from collections.abc import Callable
from contextlib import suppress
from time import monotonic

from faults.agent.queries.http_client import Connection, HttpClient
from faults.agent.queries.http_parser import MAX_BODY, MAX_HEAD, MalformedResponse, Response
from faults.agent.queries.model import NO_EVENT, Exchange, HttpQuery, QueryResult, Subscription
from faults.agent.worker.node_registry import WatchedNode

TEXT, CLOSE, PING, PONG = 1, 8, 9, 10
FINAL = 0x80
_NORMAL_CLOSURE = struct.pack(">H", 1000)
_UPGRADED = b"HTTP/1.1 101"
_LINE_END = re.compile(rb"\r?\n")


def frame(opcode: int, payload: bytes) -> bytes:
    """Encode a WebSocket frame, masked as RFC 6455 requires of a client."""
    size, mask = len(payload), os.urandom(4)
    if size < 126:
        length = bytes([0x80 | size])
    else:
        length = struct.pack(">BH", 0xFE, size) if size < 1 << 16 else struct.pack(">BQ", 0xFF, size)
    masked = bytes(byte ^ mask[index % 4] for index, byte in enumerate(payload))
    return bytes([FINAL | opcode]) + length + mask + masked


class EventStream:
    """Turns the bytes of a subscription into bytes to send (``output``) and an outcome. Free of I/O."""

    def __init__(self, query: Subscription) -> None:
        self._query = query
        self._response = Response()
        self._data = b""
        self._parts: list[bytes] = []  # of the incomplete message: WebSocket fragments, or data lines
        self._received_bytes = 0
        self._awaits_acknowledgement = query.transport != "events"
        self.is_upgraded = False
        self.output = b""

    @property
    def is_subscribed(self) -> bool:
        """Whether the node has accepted the subscription."""
        return not self._awaits_acknowledgement and (self.is_upgraded or self._response.status == 200)

    def feed(self, data: bytes) -> tuple[int, bytes] | None:
        """Return the status and body of the first event or of a refusal, or None if neither is complete.

        Empty ``data`` means EOF. Raises MalformedResponse.
        """
        self._received_bytes += len(data)
        if self._received_bytes > MAX_BODY + MAX_HEAD:
            raise MalformedResponse("too large")
        if self._query.transport == "websocket" and not self._response.has_data:
            self._data += data
            if self.is_upgraded or _UPGRADED.startswith(self._data[: len(_UPGRADED)]):
                return self._first_event(self._frames())
            data, self._data = self._data, b""  # the node has refused the upgrade
        response = self._response
        is_complete = response.feed(data) if data else response.end()
        if response.status == 200 and self._query.transport != "websocket":
            event = self._first_event(self._lines(response.take_partial_body()))
            if event is not None:
                return event
            if is_complete and self.is_subscribed and not self._data:
                raise MalformedResponse(NO_EVENT)
            return (200, self._data) if is_complete else None
        return (response.status, response.body) if is_complete else None

    def _first_event(self, messages: list[bytes]) -> tuple[int, bytes] | None:
        for message in messages:
            if not self._awaits_acknowledgement or _is_refusal(message):
                return 200, message
            self._awaits_acknowledgement = False
        return None

    def _lines(self, body: bytes) -> list[bytes]:
        """Return the messages that ``body`` completes: JSON lines, or the data of server-sent events."""
        *lines, self._data = _LINE_END.split(self._data + body)
        if self._query.transport == "lines":
            return [line for line in lines if line.strip()]
        messages = []
        for line in lines:
            if line.startswith(b"data:"):
                self._parts.append(line[5:].removeprefix(b" "))
            elif not line and self._parts:
                messages.append(b"\n".join(self._parts))
                self._parts = []
        return messages

    def _frames(self) -> list[bytes]:
        """Finish the WebSocket handshake, and return the messages that the received frames complete."""
        if not self.is_upgraded:
            _head, separator, frames = self._data.partition(b"\r\n\r\n")
            if not separator:
                return []
            self.is_upgraded, self._data = True, frames
            self.output += frame(TEXT, self._query.message)
        messages = []
        data, offset = self._data, 0
        while len(data) >= offset + 2:
            opcode, size = data[offset] & 0x0F, data[offset + 1] & 0x7F
            start = offset + 2 + {126: 2, 127: 8}.get(size, 0)
            end = start + (size if size < 126 else int.from_bytes(data[offset + 2 : start], "big"))
            if len(data) < end:
                break
            if opcode == PING:
                self.output += frame(PONG, data[start:end])
            elif opcode == CLOSE:
                self.output += frame(CLOSE, _NORMAL_CLOSURE)  # the node then closes the connection
            elif opcode < CLOSE:
                self._parts.append(data[start:end])
                if data[offset] & FINAL:
                    messages.append(b"".join(self._parts))
                    self._parts = []
            offset = end
        self._data = data[offset:]
        return messages


def _is_refusal(message: bytes) -> bool:
    """Return whether the first message is something other than an acknowledgement."""
    try:
        reply = json.loads(message)
    except (ValueError, RecursionError):
        return True
    return not isinstance(reply, dict) or bool(reply.get("error"))


class _Wait(Exchange):
    """The wait for a subscription's first event."""

    connection: _SubscriptionConnection | None = None

    def expire(self) -> None:
        """Close the subscription. A node that accepted it has responded, so the outcome is ``NO_EVENT``."""
        if self.connection is not None and self.connection.current is self:
            self.connection.fail(NO_EVENT if self.connection.stream.is_subscribed else "timeout")
        super().expire()


class _SubscriptionConnection(Connection):
    stream: EventStream

    def ask(self, node: WatchedNode, exchange: Exchange) -> None:
        """Connect and subscribe."""
        assert isinstance(exchange, _Wait)
        self.stream, exchange.connection = EventStream(exchange.query), self
        super().ask(node, exchange)

    def _take(self, data: bytes) -> None:
        try:
            outcome = self.stream.feed(data)
        except MalformedResponse as error:
            self.fail(str(error))
            return
        if outcome is not None:
            self._complete(QueryResult(monotonic(), *outcome), keep_alive=False)
        elif not data:
            self.fail("reset")
        elif self.stream.output:
            self._unsent, self.stream.output = self._unsent + self.stream.output, b""
            self._send()

    def close(self) -> None:
        """Close the connection. Without a closing frame, a WebSocket server would log an error."""
        if self.sock is not None and self.stream.is_upgraded:
            with suppress(OSError):
                self.sock.send(frame(CLOSE, _NORMAL_CLOSURE))
        super().close()


class SubscriptionClient(HttpClient):
    """Sends ``Subscription`` requests."""

    connection_type = _SubscriptionConnection

    def ask(self, asked: HttpQuery, done: Callable[[QueryResult], None]) -> Exchange:
        """Subscribe. The caller enforces the timeout with ``Exchange.expire``."""
        exchange = _Wait(asked, done)
        self.submit(exchange)
        return exchange

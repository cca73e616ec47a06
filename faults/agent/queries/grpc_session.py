"""The client side of an HTTP/2 connection that carries one gRPC call at a time. Pure.

Messages stay serialized: the runner has the protobuf types.
"""

from __future__ import annotations

import json
import struct
import zlib
from base64 import b64encode
from typing import NamedTuple
from urllib.parse import unquote

from faults.agent.queries import hpack
from faults.agent.queries.http_parser import MAX_BODY, MalformedResponse
from faults.agent.queries.model import SCHEMA_PENDING, GrpcQuery

NOT_GRPC = "no gRPC connection; check the port and 'tls'"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 7, 8, 9
END_STREAM = ACK = 1
END_HEADERS, PADDED, PRIORITY = 4, 8, 32
_ENABLE_PUSH, _INITIAL_WINDOW_SIZE = 2, 4
_CANCEL = 8
_FRAME_HEADER_BYTES, _MESSAGE_HEADER_BYTES = 9, 5
_MAX_FRAME, _MAX_HEADERS = 1 << 14, 1 << 16
_DEFAULT_WINDOW, _RECEIVE_WINDOW = 65_535, 1 << 24
_MAX_DETAILS = 4096
_CODES = {
    "1": ("CANCELLED", 500),
    "3": ("INVALID_ARGUMENT", 400),
    "4": ("DEADLINE_EXCEEDED", 504),
    "5": ("NOT_FOUND", 404),
    "6": ("ALREADY_EXISTS", 500),
    "7": ("PERMISSION_DENIED", 403),
    "8": ("RESOURCE_EXHAUSTED", 429),
    "9": ("FAILED_PRECONDITION", 400),
    "10": ("ABORTED", 500),
    "11": ("OUT_OF_RANGE", 400),
    "12": ("UNIMPLEMENTED", 501),
    "13": ("INTERNAL", 500),
    "14": ("UNAVAILABLE", 503),
    "15": ("DATA_LOSS", 500),
    "16": ("UNAUTHENTICATED", 401),
}
"""A gRPC status → its name, and the HTTP status that stands for it."""


class Outcome(NamedTuple):
    """The end of a call, as in ``QueryResult``. ``body`` is a JSON list of base64 messages."""

    status: int = 0
    body: bytes = b""
    why: str = ""


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    """Encode an HTTP/2 frame."""
    # The header's first word holds the 24-bit length and the 8-bit frame type.
    return struct.pack(">IBI", len(payload) << 8 | kind, flags, stream) + payload


class GrpcSession:
    """Turns calls and received bytes into bytes to send (``output``) and an ``outcome``."""

    def __init__(self) -> None:
        """Queue the client's connection preface and settings, and enlarge the connection's receive window."""
        # Each setting is a 16-bit identifier and a 32-bit value.
        settings = struct.pack(">HIHI", _ENABLE_PUSH, 0, _INITIAL_WINDOW_SIZE, _RECEIVE_WINDOW)
        self._output = bytearray(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self._output += frame(SETTINGS, flags=0, stream=0, payload=settings)
        self._output += frame(WINDOW_UPDATE, flags=0, stream=0, payload=struct.pack(">I", _RECEIVE_WINDOW))
        self._partial_frame = b""
        self._header_block = b""
        self._header_flags = 0
        self._decoder = hpack.HeaderDecoder()
        self._unacknowledged_bytes = 0
        """The received bytes by which the receive window has not been extended again yet."""
        self._window = self._initial_window = _DEFAULT_WINDOW
        """The bytes that flow control allows to be sent: on the connection, and on each new stream."""
        self.is_established = False
        self.is_closing = False
        """Whether the server accepts no more calls on this connection."""
        self.is_refused = False
        """Whether the server will not process the current call, because it is closing."""
        self._stream = -1
        """The current call's stream ID. Each call adds 2, so the first is 1."""
        self._query: GrpcQuery | None = None
        self._reset_call()

    def _reset_call(self) -> None:
        self._unsent, self._partial_message, self._response_bytes = b"", bytearray(), 0
        self._stream_window = self._initial_window
        self.headers: dict[str, str] = {}
        self.messages: list[bytes] = []
        self.outcome: Outcome | None = None

    def start(self, query: GrpcQuery) -> None:
        """Begin a call. Without a request message, the call ends when the connection is established."""
        self._reset_call()
        self._query = query
        if not query.data:
            return
        # A client's HTTP/2 streams have odd IDs.
        self._stream += 2
        block = hpack.encode(query.headers)
        for offset in range(0, len(block), _MAX_FRAME):
            flags = END_HEADERS if offset + _MAX_FRAME >= len(block) else 0
            kind = HEADERS if offset == 0 else CONTINUATION
            self._output += frame(kind, flags, self._stream, block[offset : offset + _MAX_FRAME])
        self._unsent = query.data

    def output(self) -> bytes:
        """Take the bytes to send, with as much of the request as flow control allows."""
        while True:
            size = min(len(self._unsent), self._window, self._stream_window, _MAX_FRAME)
            if size <= 0:
                break
            part, self._unsent = self._unsent[:size], self._unsent[size:]
            self._output += frame(DATA, 0 if self._unsent else END_STREAM, self._stream, part)
            self._window -= size
            self._stream_window -= size
        data, self._output = bytes(self._output), bytearray()
        return data

    def cancel(self, outcome: Outcome) -> None:
        """End the call before the server does."""
        self._output += frame(RST_STREAM, 0, self._stream, struct.pack(">I", _CANCEL))
        self._unsent, self.outcome = b"", outcome

    def feed(self, received: bytes) -> None:
        """Split bytes from the server into HTTP/2 frames, and handle the complete ones.

        Raises MalformedResponse, for example if the server's first frame is not SETTINGS.
        """
        data = self._partial_frame + received
        offset = 0
        while len(data) - offset >= _FRAME_HEADER_BYTES:
            size_and_type, flags, stream = struct.unpack_from(">IBI", data, offset)
            size, kind = size_and_type >> 8, size_and_type & 255  # a 24-bit size, then an 8-bit type
            is_wrong_first_frame = not self.is_established and kind != SETTINGS
            if size > _MAX_FRAME or is_wrong_first_frame:
                raise MalformedResponse(NOT_GRPC)
            end = offset + _FRAME_HEADER_BYTES + size
            if end > len(data):
                break
            stream_id = stream & 0x7FFFFFFF  # the top bit is reserved
            payload = data[end - size : end]
            try:
                self._take_frame(kind, flags, stream_id, payload)
            except (struct.error, IndexError, zlib.error):
                raise MalformedResponse("its gRPC response is malformed") from None
            offset = end
        self._partial_frame = data[offset:]

    def _take_frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        """Dispatch one HTTP/2 frame by its type and stream."""
        is_current = stream == self._stream and self.outcome is None
        if kind == DATA:
            self._replenish_window(len(payload))
        if kind in (DATA, HEADERS) and flags & PADDED:
            payload = payload[1 : len(payload) - payload[0]]  # the first byte is the padding's length
        if kind in (HEADERS, CONTINUATION):
            self._take_headers(kind, flags, payload, is_current)
        elif stream == 0:  # the frame is about the whole connection
            self._take_control(kind, flags, payload)
        elif is_current and kind == DATA:
            self._take_data(payload)
            if flags & END_STREAM and self.outcome is None:
                self._finish()
        elif is_current and kind == WINDOW_UPDATE:
            self._stream_window += struct.unpack(">I", payload)[0]
        elif is_current and kind == RST_STREAM:
            self._unsent = b""
            self.outcome = Outcome(503, why="UNAVAILABLE: the server reset the stream")

    def _replenish_window(self, size: int) -> None:
        """Count received data, and extend the connection's receive window once half of it is used."""
        self._unacknowledged_bytes += size
        if self._unacknowledged_bytes >= _RECEIVE_WINDOW // 2:
            self._output += frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", self._unacknowledged_bytes))
            self._unacknowledged_bytes = 0

    def _take_control(self, kind: int, flags: int, payload: bytes) -> None:
        """Handle a frame about the whole connection: SETTINGS, PING, WINDOW_UPDATE or GOAWAY."""
        if kind == SETTINGS and not flags & ACK:
            settings = dict(struct.iter_unpack(">HI", payload))  # 16-bit identifier → 32-bit value
            window = settings.get(_INITIAL_WINDOW_SIZE, self._initial_window)
            # A new initial window size also changes the open stream's window, by the difference.
            self._stream_window += window - self._initial_window
            self._initial_window = window
            self.is_established = True
            self._output += frame(SETTINGS, ACK, 0)
            # A query without a request message only tests the connection, and ends here.
            if self._query is not None and not self._query.data:
                self.outcome = Outcome(why=SCHEMA_PENDING)
        elif kind == PING and not flags & ACK:
            self._output += frame(PING, ACK, 0, payload)
        elif kind == WINDOW_UPDATE:
            self._window += struct.unpack(">I", payload)[0]
        elif kind == GOAWAY:
            # GOAWAY names the last stream that the server may process.
            (last_stream,) = struct.unpack_from(">I", payload)
            self.is_closing = True
            self.is_refused = last_stream < self._stream

    def _take_headers(self, kind: int, flags: int, payload: bytes, is_current: bool) -> None:
        """Collect a header block. Once it is complete, decode it, and finish the call if it ends the call.

        ``kind`` is HEADERS or CONTINUATION. ``is_current`` means that the frame belongs to the call in
        progress. The call ends with the stream, or with an HTTP status other than 200.
        """
        if kind == HEADERS:
            # With the PRIORITY flag, five bytes of priority data precede the headers.
            self._header_block = payload[5:] if flags & PRIORITY else payload
            self._header_flags = flags
        else:
            self._header_block += payload
        if len(self._header_block) > _MAX_HEADERS:
            raise MalformedResponse("too large")
        if flags & END_HEADERS:
            # Decode even a cancelled call's headers, because they update the connection's HPACK table.
            headers = self._decoder.decode(self._header_block)
            if is_current:
                self.headers.update(headers)
                ends_stream = self._header_flags & END_STREAM
                if ends_stream or self.headers.get(":status") != "200":
                    self._finish(is_open=not ends_stream)

    def _take_data(self, payload: bytes) -> None:
        """Split response data into gRPC messages, and append the complete ones to ``messages``.

        Cancel the call with a failure if the response exceeds ``MAX_BODY`` bytes, or with a success once it
        has as many messages as the query asks for.
        """
        assert self._query is not None
        wanted_message_count = self._query.messages
        self._partial_message += payload
        while self.outcome is None and len(self._partial_message) >= _MESSAGE_HEADER_BYTES:
            is_compressed, size = struct.unpack_from(">BI", self._partial_message)
            end = _MESSAGE_HEADER_BYTES + size
            # Do not wait for a message that is too large. Its declared size is enough to cancel the call.
            fits_limit = self._response_bytes + end <= MAX_BODY
            if fits_limit:
                if len(self._partial_message) < end:
                    return  # wait for the rest of the message
                message = bytes(self._partial_message[_MESSAGE_HEADER_BYTES:end])
                del self._partial_message[:end]
                if is_compressed:  # adding 32 makes zlib detect gzip or deflate from the header
                    message = zlib.decompressobj(32 + zlib.MAX_WBITS).decompress(message, MAX_BODY)
                self.messages.append(message)
                size = len(message)  # the limit applies to the decompressed size
            self._response_bytes += _MESSAGE_HEADER_BYTES + size
            if self._response_bytes > MAX_BODY:
                self.cancel(Outcome(why="too large"))
            elif len(self.messages) == wanted_message_count:
                self.cancel(self._success())

    def _success(self) -> Outcome:
        """Return the outcome of a successful call: status 200, and a JSON list of base64 messages."""
        return Outcome(200, json.dumps([b64encode(message).decode() for message in self.messages]).encode())

    def _finish(self, is_open: bool = False) -> None:
        """Set the call's outcome from its gRPC and HTTP statuses.

        ``is_open`` means that the server has not ended the stream, which must therefore be reset.
        """
        grpc_status, http_status = self.headers.get("grpc-status"), self.headers.get(":status", "")
        if grpc_status == "0" and not self._partial_message:
            outcome = self._success()
        elif grpc_status not in (None, "0"):
            outcome = _failure(str(grpc_status), self.headers.get("grpc-message", ""))
        elif len(http_status) == 3 and http_status[0] in "345" and http_status.isdecimal():
            # The response is a plain HTTP error, as from a proxy.
            if http_status == "404":
                # The method was not found. Report 501, because callers take 404 to mean an absent block.
                outcome = Outcome(501, why=NOT_GRPC)
            elif http_status == "429":
                outcome = Outcome(429, why="")  # callers recognize a rate limit only if it has no reason
            else:
                outcome = Outcome(int(http_status), why=NOT_GRPC)
        else:
            outcome = Outcome(500, why="INTERNAL: the response is incomplete")
        if is_open or self._unsent:
            self.cancel(outcome)
        self.outcome = outcome


def _failure(code: str, details: str) -> Outcome:
    """Convert a gRPC error status to an outcome with the equivalent HTTP status."""
    name, status = _CODES.get(code, ("UNKNOWN", 500))
    # Absent blocks and rate limits are recognized by their bare status.
    return Outcome(status, why="" if status in (404, 429) else f"{name}: {unquote(details)[:_MAX_DETAILS]}")

"""A minimal HTTP/1.1 response parser: strict, incremental, size-limited and free of I/O."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import NamedTuple

MAX_BODY = 1 << 20
MAX_HEAD = 1 << 15
_MAX_CHUNK_LINE = 1024  # maximum length of a chunk-size line

_STATUS = re.compile(rb"http/1\.([01]) (\d{3})(?: [^\r\n]*)?\r\n")
_LENGTH = re.compile(rb"\r\ncontent-length:[ \t]*([0-9]{1,15})[ \t]*(?=\r\n)")
_CODING = re.compile(rb"\r\ntransfer-encoding:[ \t]*([^\r]*?)[ \t]*(?=\r\n)")
_CONNECTION = re.compile(rb"\r\nconnection:[ \t]*([^\r]*?)[ \t]*(?=\r\n)")
_ENCODING = re.compile(rb"\r\ncontent-encoding:[ \t]*([^\r]*?)[ \t]*(?=\r\n)")
_LOCATION = re.compile(rb"\r\nlocation:[ \t]*([!-~]{1,300})", re.IGNORECASE)
_CHUNK = re.compile(rb"([0-9a-fA-F]{1,8})[ \t]*(?:;[^\r\n]*)?\r\n")


class MalformedResponse(Exception):
    """The response is invalid or too large."""


class _Head(NamedTuple):
    """The parsed status line and headers. See ``Response``."""

    status: int
    length: int | None = None
    chunked: bool = False
    keep: bool = False
    elsewhere: str = ""


@lru_cache(maxsize=1024)
def _read_head(raw_head: bytes) -> _Head:
    """Parse a header block. Cached, because headers often repeat. Raises MalformedResponse."""
    head = raw_head.lower()
    status_line = _STATUS.match(head)
    if status_line is None:
        raise MalformedResponse("not an HTTP response")
    minor_version, status = status_line[1], int(status_line[2])
    if status == 101:  # Switching Protocols: what follows is not HTTP
        raise MalformedResponse("not an HTTP response")
    if status < 200:  # an interim response has no body
        return _Head(status)
    length, chunked, keep_alive = _framing(head, status, is_http_1_1=minor_version == b"1")
    # A redirect's URL is case-sensitive, so it is taken from the original bytes.
    location = _LOCATION.search(raw_head) if 300 <= status < 400 else None
    for encoding in _ENCODING.findall(head):
        if encoding != b"identity":
            raise MalformedResponse(
                f"the response is compressed with {encoding.decode(errors='replace')}, which was not "
                "requested"
            )
    return _Head(status, length, chunked, keep_alive, location[1].decode() if location else "")


def _framing(head: bytes, status: int, *, is_http_1_1: bool) -> tuple[int | None, bool, bool]:
    """Return the content length, whether the body is chunked, and whether keep-alive applies.

    ``head`` is the lowercased header block. Keep-alive is the default only in HTTP/1.1.
    """
    lengths, codings = set(_LENGTH.findall(head)), _CODING.findall(head)
    # Reject a Content-Length that is invalid, repeated, or combined with a Transfer-Encoding.
    if head.count(b"\r\ncontent-length") > len(lengths) or len(lengths) > 1 or (lengths and codings):
        raise MalformedResponse("the HTTP response has an ambiguous length")
    connection = b",".join(_CONNECTION.findall(head))
    keep_alive = b"close" not in connection if is_http_1_1 else b"keep-alive" in connection
    if status in (204, 304):  # these never have a body
        return 0, False, keep_alive
    if codings and codings != [b"chunked"]:
        raise MalformedResponse("unknown transfer coding")
    length = int(lengths.pop()) if lengths else None
    is_chunked = bool(codings)
    # A body with neither a length nor chunks ends at EOF, so the connection cannot be reused.
    return length, is_chunked, keep_alive and (length is not None or is_chunked)


class Response:
    """A response that is parsed incrementally, with a body of at most ``most`` bytes.

    The attributes are valid once ``feed`` returns True. ``keep_alive`` means a reusable connection.
    A redirect is not followed.
    """

    __slots__ = (
        *("_body", "_chunked", "_content_length", "_data", "_in_body", "_max_bytes", "_size"),
        *("body", "redirect_location", "keep_alive", "status"),
    )

    def __init__(self, most: int = MAX_BODY) -> None:
        self._max_bytes = most
        self.redirect_location = ""
        self._data = b""
        self._body: list[bytes] = []
        self._in_body = False
        self._chunked = False
        self._size = 0
        self._content_length: int | None = None  # None: read until EOF
        self.status = 0
        self.body = b""
        self.keep_alive = False

    @property
    def has_data(self) -> bool:
        """Whether any bytes have been received."""
        return self._in_body or bool(self._data)

    def feed(self, data: bytes) -> bool:
        """Parse more bytes and return whether the response is complete. Raises MalformedResponse."""
        self._data = self._data + data if self._data else data
        while not self._in_body:
            if not self._consume_head():
                return False
        if self._chunked:
            return self._consume_chunks()
        self._body.append(self._data)
        self._size += len(self._data)
        self._data = b""
        self._check_size(self._size)
        if self._content_length is None or self._size < self._content_length:
            return False
        if self._size > self._content_length:
            raise MalformedResponse("the HTTP response is longer than declared")
        return self._complete(b"".join(self._body))

    def end(self) -> bool:
        """Handle EOF and return whether it completes the response."""
        # Only a body with neither chunks nor a content length ends at EOF.
        if self._in_body and not self._chunked and self._content_length is None:
            return self._complete(b"".join(self._body))
        return False

    def take_partial_body(self) -> bytes:
        """Return the part of the body that has arrived since the last call, for a response that streams."""
        parts, self._body = self._body, []
        return b"".join(parts)

    def _complete(self, body: bytes) -> bool:
        """Store the finished body. Always return True, which callers pass on as "complete"."""
        self.body, self._data = body, b""
        return True

    def _check_size(self, size: int) -> None:
        if size > self._max_bytes:
            raise MalformedResponse("too large")

    def _consume_head(self) -> bool:
        """Consume the header block if it is complete, and return whether parsing can continue."""
        end = self._data.find(b"\r\n\r\n", 0, MAX_HEAD)
        if end < 0:
            # Wait for more data, unless the block is too long or cannot be the start of a status line.
            if len(self._data) >= MAX_HEAD or not b"HTTP/1.".startswith(self._data[:7]):
                raise MalformedResponse("not an HTTP response")
            return False
        # Keep the last header's CRLF, which the header patterns need, and skip the blank line.
        raw_head, self._data = self._data[: end + 2], self._data[end + 4 :]
        head = _read_head(raw_head)
        self.status = head.status
        # Discard an interim (1xx) response. Any remaining data begins the next header block.
        if head.status < 200:
            return bool(self._data)
        if head.length is not None:
            self._check_size(head.length)
        self._content_length, self._chunked = head.length, head.chunked
        self.keep_alive, self.redirect_location = head.keep, head.elsewhere
        self._in_body = True
        return True

    def _consume_chunks(self) -> bool:
        """Move whole chunks from the data to the body; True after the last one and its trailer."""
        data, offset = self._data, 0
        while (size_line := _CHUNK.match(data, offset)) is not None:
            length, start = int(size_line[1], 16), size_line.end()
            self._check_size(self._size + length)
            if length == 0:
                self._data = data[offset:]
                return self._consume_trailer(start - offset)
            end = start + length
            if len(data) < end + 2:  # the chunk or its closing CRLF is incomplete
                break
            if data[end : end + 2] != b"\r\n":
                raise MalformedResponse("an HTTP chunk is longer than its declared size")
            self._body.append(data[start:end])
            self._size += length
            offset = end + 2
        self._data = data = data[offset:]
        # A size line that does not match is invalid once it is complete or too long.
        if size_line is None and (b"\n" in data[:_MAX_CHUNK_LINE] or len(data) >= _MAX_CHUNK_LINE):
            raise MalformedResponse("an HTTP chunk has no valid size")
        return False

    def _consume_trailer(self, start: int) -> bool:
        """Complete a chunked response if its trailer, which begins at ``start``, has fully arrived."""
        trailer = self._data[start:]
        # The trailer ends with a blank line, and may consist of nothing else.
        terminator = b"\r\n" if trailer.startswith(b"\r\n") else b"\r\n\r\n"
        _, found_terminator, excess = trailer.partition(terminator)
        if not found_terminator:
            if len(trailer) > MAX_HEAD:
                raise MalformedResponse("too large")
            return False
        if excess:
            raise MalformedResponse("the HTTP response is longer than declared")
        return self._complete(b"".join(self._body))

"""The status API: a minimal HTTP/1.1 server with keep-alive and bounded memory.

It supports GET, HEAD and POST, and returns an error status for anything else. It has its own epoll instance,
which the node's event loop polls.
"""

from __future__ import annotations

import contextlib
import json
import select
import socket
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from runner.devnet.events import Unanswered

MAX_REQUEST = 8192
MAX_BODY = 4096
MAX_CONNECTIONS = 64
MAX_UNSENT = 256 * 1024
_REASONS = {
    200: "OK",
    400: "Bad Request",
    404: "Not Found",
    405: "Method Not Allowed",
    413: "Content Too Large",
    431: "Request Header Fields Too Large",
    503: "Service Unavailable",
    505: "HTTP Version Not Supported",
}

Responder = Callable[[str, bytes | None], tuple[int, Any]]


class _Rejected(Exception):
    def __init__(self, status: int) -> None:
        super().__init__(_REASONS[status])
        self.status = status


@dataclass
class _Client:
    sock: socket.socket
    got: bytearray = field(default_factory=bytearray)
    unsent: bytes = b""
    closing: bool = False


@dataclass
class _Head:
    method: str
    path: str
    keep: bool
    length: int = 0


def _parse_head(head: bytes) -> _Head:
    """Parse the request line and headers. Raises ``_Rejected``."""
    lines = head.decode("latin-1").split("\r\n")
    request_line = lines[0].split(" ")
    if len(request_line) != 3 or not request_line[1].startswith("/"):
        raise _Rejected(400)
    method, path, version = request_line
    if version not in ("HTTP/1.1", "HTTP/1.0"):
        raise _Rejected(505)
    if method not in ("GET", "HEAD", "POST"):
        raise _Rejected(405)
    parsed = _Head(method, path.partition("?")[0], keep=version == "HTTP/1.1")
    for line in lines[1:]:
        name, colon, value = line.partition(":")
        if not colon or not name or name != name.strip():
            raise _Rejected(400)
        _apply_header(parsed, name.lower(), value.strip().lower())
    max_length = MAX_BODY if method == "POST" else 0
    if parsed.length > max_length:
        raise _Rejected(413)
    return parsed


def _apply_header(head: _Head, name: str, value: str) -> None:
    """Update a request's keep-alive flag or body length from a lower-case header. Raises ``_Rejected``."""
    if name == "connection":
        # Keep-alive is the default in HTTP/1.1, and must be requested in HTTP/1.0.
        head.keep = value != "close" and (head.keep or value == "keep-alive")
    elif name == "content-length":
        if not (value.isdecimal() and value.isascii()):
            raise _Rejected(400)
        # A very long number is not parsed, but counts as too large.
        head.length = int(value) if len(value) < 10 else MAX_BODY + 1
    elif name == "transfer-encoding":  # chunked bodies are not supported
        raise _Rejected(413)


class StatusServer:
    """An HTTP server for the handler ``answer(path, posted) -> (status, JSON value)``.

    ``posted`` is the POST body, or None for other methods. If ``answer`` raises ``Unanswered``, no response
    is sent.
    """

    def __init__(self, host: str, port: int, answer: Responder) -> None:
        self._handler = answer
        self._listener = socket.create_server((host, port), backlog=64)
        self._listener.setblocking(False)
        self.epoll = select.epoll()
        self.epoll.register(self._listener, select.EPOLLIN)
        self._clients: dict[int, _Client] = {}

    def serve(self) -> None:
        """Handle all ready sockets without blocking."""
        for fd, event in self.epoll.poll(0):
            if fd == self._listener.fileno():
                self._accept()
            elif fd in self._clients:
                client = self._clients[fd]
                try:
                    self._handle_client(client, event)
                except OSError:
                    self._close(client)

    def _accept(self) -> None:
        """Accept one client. At the connection limit, close the oldest connection to make room."""
        try:
            sock, _ = self._listener.accept()
        except OSError:
            return
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if len(self._clients) >= MAX_CONNECTIONS:
            self._close(next(iter(self._clients.values())))
        self._clients[sock.fileno()] = _Client(sock)
        self.epoll.register(sock, select.EPOLLIN)

    def _close(self, client: _Client) -> None:
        self._clients.pop(client.sock.fileno(), None)
        client.sock.close()

    def _handle_client(self, client: _Client, event: int) -> None:
        """Read a client's data into its buffer (``got``) and send responses; close on EOF or an error."""
        if event & select.EPOLLIN:
            data = client.sock.recv(16384)
            if not data:
                self._close(client)
                return
            client.got += data
        elif event & (select.EPOLLHUP | select.EPOLLERR):
            self._close(client)
            return
        self._answer_requests(client)
        self._send(client)

    def _answer_requests(self, client: _Client) -> None:
        """Parse the complete requests in a client's buffer (``got``), and queue their responses.

        An incomplete request stays in the buffer. An invalid one gets an error, and closes the connection.
        """
        while not client.closing and len(client.unsent) < MAX_UNSENT:
            head_end = client.got.find(b"\r\n\r\n")
            is_head_incomplete = head_end < 0
            if is_head_incomplete and len(client.got) <= MAX_REQUEST:
                return  # wait for the rest of the headers
            try:
                if is_head_incomplete or head_end > MAX_REQUEST:
                    raise _Rejected(431)  # the headers are too large
                head = _parse_head(bytes(client.got[:head_end]))
                body_start = head_end + 4  # after the blank line
                body_end = body_start + head.length
                if len(client.got) < body_end:
                    return  # wait for the rest of the body
                posted = bytes(client.got[body_start:body_end]) if head.method == "POST" else None
                del client.got[:body_end]
                status, value = self._handler(head.path, posted)
            except Unanswered:  # the handler deliberately leaves the client hanging
                return
            except _Rejected as rejection:
                head = _Head(method="GET", path="", keep=False)  # send a body, and no keep-alive
                status, value = rejection.status, {"error": _REASONS[rejection.status]}
                client.got.clear()
            client.closing = not head.keep
            client.unsent += _response(status, value, keep=head.keep, body=head.method != "HEAD")

    def _send(self, client: _Client) -> None:
        """Send queued responses; then wait to write the rest, close, or wait for the next request."""
        if client.unsent:
            with contextlib.suppress(BlockingIOError):
                sent_bytes = client.sock.send(client.unsent)
                client.unsent = client.unsent[sent_bytes:]
        if client.unsent:
            self.epoll.modify(client.sock, select.EPOLLOUT)
        elif client.closing:
            self._close(client)
        else:
            self.epoll.modify(client.sock, select.EPOLLIN)


def _response(status: int, value: Any, *, keep: bool, body: bool) -> bytes:
    """Encode an HTTP response. ``keep`` selects keep-alive; ``body`` is false for a HEAD request."""
    text = json.dumps(value, separators=(",", ":")).encode()
    head = (
        f"HTTP/1.1 {status} {_REASONS[status]}\r\nContent-Type: application/json\r\n"
        f"Content-Length: {len(text)}\r\nConnection: {'keep-alive' if keep else 'close'}\r\n\r\n"
    )
    return head.encode() + (text if body else b"")

"""The monitor process's non-blocking JSON Lines stream to the agent."""

from __future__ import annotations

import json
import select
import socket
from collections.abc import Callable
from typing import Any

from faults.agent.worker.event_loop import MonitorLoop

_BACKLOG_BYTES = 4 << 20
_MAX_BUFFERED_BYTES = 256 << 20


class AgentStream:
    """Calls ``take`` with every line that comes, and ``ended`` when the stream ends."""

    def __init__(
        self, loop: MonitorLoop, sock: socket.socket, take: Callable[[bytes], None], ended: Callable[[], None]
    ) -> None:
        self._loop, self._sock, self._on_line, self._on_end = loop, sock, take, ended
        self._partial_line: list[bytes] = []
        self._output = bytearray()
        sock.setblocking(False)
        loop.watch(sock.fileno(), select.EPOLLIN, self._on_ready)

    @property
    def is_backlogged(self) -> bool:
        """Whether the output buffer is above its backpressure threshold."""
        return len(self._output) > _BACKLOG_BYTES

    def send(self, message: dict[str, Any]) -> None:
        """Send a JSON object, buffering it if the socket is full."""
        self.send_line(json.dumps(message, separators=(",", ":")).encode())

    def send_line(self, line: bytes) -> None:
        """Send an encoded line, appending the newline. End the stream if the output buffer overflows."""
        was_buffering = bool(self._output)
        self._output += line + b"\n"
        if len(self._output) > _MAX_BUFFERED_BYTES:
            self._on_end()
        elif not was_buffering:
            self._flush()
            if self._output:
                self._loop.change(self._sock.fileno(), select.EPOLLIN | select.EPOLLOUT)

    def _flush(self) -> None:
        """Send buffered output until the buffer is empty or the socket is full."""
        try:
            while self._output:
                with memoryview(self._output) as view:
                    sent = self._sock.send(view[: 1 << 18])
                del self._output[:sent]
        except BlockingIOError:
            return
        except OSError:
            self._on_end()

    def _on_ready(self, events: int) -> None:
        """Handle epoll events: flush buffered output if writable, and read on any other event."""
        if events & select.EPOLLOUT and self._output:
            self._flush()
            if not self._output:
                self._loop.change(self._sock.fileno(), select.EPOLLIN)
        if events & ~select.EPOLLOUT:
            self._receive()

    def _receive(self) -> None:
        """Read what is available, and pass on each non-blank line that it completes."""
        try:
            data = self._sock.recv(1 << 18)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._on_end()
            return
        if b"\n" not in data:
            self._partial_line.append(data)
            return
        *lines, rest = (b"".join(self._partial_line) + data).split(b"\n")
        self._partial_line = [rest] if rest else []
        for line in lines:
            if line.strip():
                self._on_line(line)

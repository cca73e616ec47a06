"""Non-blocking JSON Lines I/O on file descriptors. Lines are never interleaved or truncated."""

from __future__ import annotations

import json
import os
import select
from collections import deque
from collections.abc import Callable
from typing import Any

from faults.agent.event_loop import Loop, now

_READ_BYTES = 1 << 18
_MAX_BUFFERED_BYTES = 64 << 20


def encode(value: dict[str, Any]) -> bytes:
    """Encode a value as a JSON line."""
    return json.dumps(value, ensure_ascii=False).encode("utf-8", "replace") + b"\n"


class LineReader:
    """Calls ``line`` for each complete line of ``fd``, without the newline, and ``end`` once at EOF."""

    def __init__(self, loop: Loop, fd: int, line: Callable[[bytes], None], end: Callable[[], None]) -> None:
        self._loop = loop
        self._fd = fd
        self._on_line = line
        self._on_eof = end
        self._partial_line: list[bytes] = []
        os.set_blocking(fd, False)
        loop.when_readable(fd, self._read)

    def _read(self) -> None:
        """Read what is available, and pass on each non-blank line that it completes."""
        try:
            chunk = os.read(self._fd, _READ_BYTES)
        except BlockingIOError:
            return
        except OSError:
            chunk = b""
        if not chunk:
            self._loop.forget(self._fd)
            self._on_eof()
            return
        first_part, *later_parts = chunk.split(b"\n")
        self._partial_line.append(first_part)
        for part in later_parts:
            complete_line = b"".join(self._partial_line)
            self._partial_line = [part]
            if complete_line.strip():
                self._on_line(complete_line)


class LineWriter:
    """Writes complete lines to ``fd`` in order, buffering them if the reader is slow.

    ``broken`` is called once if the reader disconnects or the buffer overflows.
    """

    def __init__(self, loop: Loop, fd: int, broken: Callable[[], None]) -> None:
        self._loop = loop
        self._fd = fd
        self._on_broken = broken
        self._queue: deque[bytes] = deque()
        self._buffered_bytes = 0
        self._disconnected = False
        os.set_blocking(fd, False)

    def write(self, line: bytes) -> None:
        """Send a line, adding the newline if it is missing."""
        if self._disconnected:
            return
        if not line.endswith(b"\n"):
            line += b"\n"
        self._queue.append(line)
        self._buffered_bytes += len(line)
        if self._buffered_bytes > _MAX_BUFFERED_BYTES:
            self._disconnect()  # treat a stalled reader as disconnected
        elif len(self._queue) == 1:  # otherwise a flush is already waiting for the descriptor
            self._flush()

    def _flush(self) -> None:
        """Write as much of the buffer as possible, and wait for writability if any remains."""
        try:
            while self._queue:
                line = self._queue[0]
                sent = os.write(self._fd, line)
                self._buffered_bytes -= sent
                if sent < len(line):
                    self._queue[0] = line[sent:]
                    break
                self._queue.popleft()
        except BlockingIOError:
            pass
        except OSError:
            self._disconnect()
            return
        self._loop.when_writable(self._fd, self._flush if self._queue else None)

    def _disconnect(self) -> None:
        """Drop the buffered output, stop writing, and notify the owner."""
        self._disconnected = True
        self._queue.clear()
        self._loop.forget(self._fd)
        self._on_broken()

    def drain(self, within: float = 3600.0) -> None:
        """Flush the buffer at shutdown, blocking for at most ``within`` seconds."""
        deadline = now() + within
        poll = select.poll()
        poll.register(self._fd, select.POLLOUT)
        while self._queue and not self._disconnected and (remaining_s := deadline - now()) > 0:
            poll.poll(remaining_s * 1000)
            self._flush()

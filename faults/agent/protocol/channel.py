"""The agent's line-based connection to its client."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Protocol

from faults.agent.event_loop import Loop
from faults.agent.protocol.json_lines import LineReader, LineWriter


class Channel(Protocol):
    """The interface of a client connection."""

    def open(self, line: Callable[[bytes], None], end: Callable[[], None]) -> None:
        """Start reading. Call ``line`` for each request (without newline) and ``end`` at final EOF."""

    def send(self, line: bytes) -> None:
        """Send a reply or event without blocking. The trailing newline is optional."""

    def drain(self) -> None:
        """Block until all output has been written. Use only at shutdown."""

    def greeting(self) -> Mapping[str, Any]:
        """Return extra fields for the reply to ``hello``."""


class StdioChannel:
    """A channel over stdin and stdout. The agent exits when either is closed."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._out: LineWriter | None = None

    def open(self, line: Callable[[bytes], None], end: Callable[[], None]) -> None:
        """Start reading requests from stdin."""
        self._out = LineWriter(self._loop, 1, end)
        LineReader(self._loop, 0, line, end)

    def send(self, line: bytes) -> None:
        """Write a line."""
        assert self._out
        self._out.write(line)

    def drain(self) -> None:
        """Flush the remaining output."""
        assert self._out
        self._out.drain()

    def greeting(self) -> Mapping[str, Any]:
        """Return no extra fields for the reply to the ``hello`` handshake."""
        return {}

"""Forwards events as JSON lines from a trial's process to its parent, which owns the targets.

The trial's end of the pipe is an ordinary exporter, so a busy parent never delays the trial.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress

from runner.exporters.exporter import Event, PermanentError

CHUNK = 1 << 20


class EventPipeWriter:
    """Writes to a pipe inherited from the parent. Raises OSError for an invalid descriptor."""

    def __init__(self, descriptor: int) -> None:
        os.set_inheritable(descriptor, False)  # nodes must not inherit the pipe
        self._descriptor = descriptor
        self._last_batch: Sequence[Event] = ()
        self._unwritten = b""

    def send(self, events: Sequence[Event]) -> None:
        """Write events. Raises PermanentError if the parent has closed the pipe."""
        # A retry passes the same batch again, and continues with the unwritten bytes.
        if events is not self._last_batch:
            self._last_batch = events
            self._unwritten = b"".join(json.dumps(event, default=str).encode() + b"\n" for event in events)
        try:
            while self._unwritten:
                self._unwritten = self._unwritten[os.write(self._descriptor, self._unwritten) :]
        except BrokenPipeError:
            raise PermanentError("the trial's parent process has exited") from None

    def close(self) -> None:
        """Close the pipe to signal EOF."""
        os.close(self._descriptor)


class EventPipeReader:
    """The parent's end: poll ``read_fd``, and pass ``write_fd`` to the trial's process."""

    def __init__(self) -> None:
        self.read_fd, self.write_fd = os.pipe()
        os.set_blocking(self.read_fd, False)
        self._line = bytearray()
        self.is_open = True

    def started(self) -> None:
        """Close the parent's copy of the write end once the trial's process has started."""
        os.close(self.write_fd)

    def events(self) -> Iterator[Event]:
        """Yield the events received since the last call, without blocking."""
        while self.is_open:
            try:
                data = os.read(self.read_fd, CHUNK)
            except BlockingIOError:
                return
            if not data:  # the writer has closed the pipe
                self.close()
            self._line += data
            *complete_lines, incomplete_line = self._line.split(b"\n")
            self._line = incomplete_line
            for line in complete_lines:
                with suppress(ValueError):  # skip a line that is not valid JSON
                    yield json.loads(line)

    def close(self) -> None:
        """Close the read end."""
        if self.is_open:
            self.is_open = False
            os.close(self.read_fd)

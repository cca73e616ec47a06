"""Immediate delivery of new log lines with inotify, for crash points. The monitor's polling is too slow."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from functools import partial

from faults.agent.event_loop import Loop
from faults.agent.kernel import syscalls

_CHUNK = 1 << 16
"""The most bytes read per log and loop iteration, and the most kept of an unfinished line."""


class LogWatch:
    """Passes a node's name and its new complete lines to ``on_lines``."""

    def __init__(self, loop: Loop, on_lines: Callable[[str, bytes], None]) -> None:
        self._loop = loop
        self._on_lines = on_lines
        self._inotify: int | None = None
        self._files: dict[str, tuple[int, int]] = {}
        """Node → the log's descriptor and its inotify watch."""
        self._unfinished: dict[str, bytes] = {}
        self._with_backlog: set[str] = set()

    def follow(self, logs: Mapping[str, str]) -> None:
        """Watch exactly these logs (node → path), new ones from their current end. Raises OSError."""
        if self._inotify is None:
            if not logs:
                return
            self._inotify = syscalls.inotify_init()
            self._loop.when_readable(self._inotify, partial(self._on_change, self._inotify))
        for name in self._files.keys() - logs.keys():
            fd, watch = self._files.pop(name)
            syscalls.inotify_remove(self._inotify, watch)
            os.close(fd)
        for name in logs.keys() - self._files.keys():
            fd = os.open(logs[name], os.O_RDONLY | os.O_CREAT | os.O_CLOEXEC, 0o644)
            try:
                self._files[name] = fd, syscalls.inotify_watch_writes(self._inotify, logs[name])
            except OSError:
                os.close(fd)
                raise
            os.lseek(fd, 0, os.SEEK_END)
            self._unfinished[name] = b""

    def _on_change(self, inotify: int) -> None:
        """Discard the inotify events, and read every log for which no read is scheduled yet."""
        os.read(inotify, _CHUNK)  # reading every log also covers an overflow of the event queue
        for name in self._files.keys() - self._with_backlog:
            self._read(name)

    def _read(self, name: str) -> None:
        """Deliver the complete lines of a log's next chunk. If more may follow, continue on the next tick."""
        self._with_backlog.discard(name)
        if name not in self._files:  # the log is no longer watched
            return
        fd, _ = self._files[name]
        chunk = os.read(fd, _CHUNK)
        if not chunk:
            return
        lines, _, partial_line = (self._unfinished[name] + chunk).rpartition(b"\n")
        self._unfinished[name] = partial_line[-_CHUNK:]
        self._on_lines(name, lines)
        if len(chunk) == _CHUNK:
            self._with_backlog.add(name)
            self._loop.after(0, partial(self._read, name))

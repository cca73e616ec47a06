"""Small kernel files that are read repeatedly. Opening one costs more than reading it, so they stay open."""

from __future__ import annotations

import os

MAX_BYTES = 1024


class OpenFiles:
    """A cache of descriptors by path."""

    def __init__(self) -> None:
        self._used: dict[str, int] = {}
        self._unused: dict[str, int] = {}

    def read(self, path: str) -> bytes:
        """Read the first ``MAX_BYTES`` of a file and keep it open. Return ``b""`` if it cannot be read."""
        if path in self._unused:
            self._used[path] = self._unused.pop(path)
        try:
            if path not in self._used:
                self._used[path] = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            return os.pread(self._used[path], MAX_BYTES, 0)
        except OSError:
            if path in self._used:  # its process has exited, and another may get the same PID
                os.close(self._used.pop(path))
            return b""

    def close_unused(self) -> None:
        """Close the files that have not been read since the previous call."""
        for fd in self._unused.values():
            os.close(fd)
        self._used, self._unused = {}, self._used  # the remaining files are unused until they are read again

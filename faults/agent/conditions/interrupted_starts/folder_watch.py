"""Immediate notice of changes in a data folder, with inotify."""

from __future__ import annotations

import contextlib
import os
import struct
from collections.abc import Callable, Iterator
from itertools import islice

from faults.agent.event_loop import Loop
from faults.agent.kernel import syscalls

_EVENT = struct.Struct("iIII")
"""``inotify_event``: the watch, the mask, a cookie, and the length of the name that follows."""
_IN_MODIFY, _IN_ISDIR = 2, 1 << 30
_MAX_FOLDERS = 256
_MAX_ENTRIES = 2000
"""Per folder. With the other limit, it keeps a large database from blocking the agent."""


class FolderWatch:
    """Calls ``on_change`` after a file in or below ``path`` was written, created, renamed or deleted."""

    def __init__(self, loop: Loop, path: str, on_change: Callable[[], None]) -> None:
        """Begin to watch. Raises OSError."""
        self._loop, self._path, self._on_change = loop, path, on_change
        self.entry_changes = 0
        """How many files and folders were created, renamed or deleted."""
        self._inotify = syscalls.inotify_init()
        os.set_blocking(self._inotify, False)
        self._add_folders()
        loop.when_readable(self._inotify, self.poll)

    def poll(self) -> None:
        """Handle the changes up to this instant."""
        try:
            events = os.read(self._inotify, 1 << 18)
        except BlockingIOError:
            return
        masks, offset = [], 0
        while offset < len(events):
            _, mask, _, length = _EVENT.unpack_from(events, offset)
            masks.append(mask)
            offset += _EVENT.size + length
        self.entry_changes += sum(not mask & _IN_MODIFY for mask in masks)
        if any(mask & _IN_ISDIR for mask in masks):
            self._add_folders()
        self._on_change()

    def close(self) -> None:
        """Stop watching."""
        self._loop.forget(self._inotify)
        os.close(self._inotify)

    def _add_folders(self) -> None:
        for folder in islice(_folders(self._path), _MAX_FOLDERS):
            with contextlib.suppress(OSError):
                syscalls.inotify_watch_changes(self._inotify, folder)


def _folders(root: str) -> Iterator[str]:
    found = [root]
    for folder in found:
        yield folder
        with contextlib.suppress(OSError), os.scandir(folder) as entries:
            found += [one.path for one in islice(entries, _MAX_ENTRIES) if one.is_dir(follow_symlinks=False)]

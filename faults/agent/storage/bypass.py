"""Detection of durable writes that an fsync fault cannot affect, because their file has O_SYNC or O_DSYNC."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable, Iterator

from faults.agent.kernel.seccomp import O_DSYNC
from faults.agent.storage.patterns import matching_name


class BypassWatch:
    """The synchronously opened files of one node that match the pattern of an active fault."""

    def __init__(self, data: str, pattern: str, pids: Iterable[int]) -> None:
        """Watch the files that the processes ``pids`` already have open with O_SYNC or O_DSYNC.

        Only files in the node's data folder ``data`` that match the fault's ``pattern`` are watched.
        """
        self._data, self._pattern = data, pattern
        self._versions: dict[str, tuple[str, tuple[int, int] | None]] = {}
        """Path → its name in the data folder, and its (mtime, size) when it was first seen."""
        self.affected: set[str] = set()
        """The files on which the fault has affected a sync call. LMDB, for one, also syncs such files."""
        for pid in pids:
            self.add(_synchronous_files(pid))

    def add(self, paths: Iterable[str]) -> None:
        """Watch files that are open, or about to be opened, with O_SYNC or O_DSYNC."""
        for path in paths:
            if path not in self._versions and (name := matching_name(path, self._data, self._pattern)):
                self._versions[path] = name, _version(path)

    def files(self) -> list[str]:
        """Return the names of the files whose writes have bypassed the fsync fault.

        A file that is open with O_SYNC or O_DSYNC is durable without a sync call, so the fault misses its
        writes. Such a file is reported if it has changed, unless the fault has also affected a sync call on
        it.
        """
        written: set[str] = set()
        for path, (name, first_mtime_and_size) in self._versions.items():
            if _version(path) != first_mtime_and_size:
                written.add(name)
        return sorted(written - self.affected)


def _version(path: str) -> tuple[int, int] | None:
    """Return a file's modification time and size, which change when it is written; None if it is gone."""
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_mtime_ns, status.st_size


def _synchronous_files(pid: int) -> Iterator[str]:
    """Yield the paths that a process has open with O_SYNC or O_DSYNC."""
    descriptors: list[str] = []
    with contextlib.suppress(OSError):  # the process may exit, or close a file, at any time
        descriptors = os.listdir(f"/proc/{pid}/fd")
    for descriptor in descriptors:
        with contextlib.suppress(OSError):
            path = os.readlink(f"/proc/{pid}/fd/{descriptor}")
            if path.startswith("/"):
                with open(f"/proc/{pid}/fdinfo/{descriptor}", "rb") as file:
                    _, _, after_label = file.read().partition(b"flags:")
                    flags = int(after_label.split()[0], base=8)
                if flags & O_DSYNC:  # O_SYNC includes this bit
                    yield path

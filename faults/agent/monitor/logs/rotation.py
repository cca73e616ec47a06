"""The files of one node's log, followed through rotation.

Polling and reading are separate. A poll only records each file's size, which dates the bytes up to that size
however much later they are read.
"""

from __future__ import annotations

import contextlib
import os
import re
import stat
import time
from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Container, Iterator
from functools import lru_cache

from faults.agent.monitor.logs import container_logs
from faults.agent.monitor.logs.line_matching import Block, Interval, Splitter

_CHUNK = 1 << 16
_FINGERPRINT = 1 << 10
_MAX_MARKS = 4096
_KEPT_FILES = 4
"""Idle rotated files that stay open, because the node may not have reopened its log yet."""
_IDLE_S = 2.0
_COPY_AGE_S = 0.25
"""A copy that is older than this at the last poll before a truncation does not account for the lost bytes."""
_ROTATED = re.compile(r"[-._](\d[-\d._:TZ]*|old|bak|prev)")
_NEVER = float("inf")

Lost = Callable[[Interval, str], None]
"""Called with the time and the cause (``truncated``, ``copied``, ``unreadable``) of a possible loss."""


def _identity(status: os.stat_result) -> tuple[int, int]:
    return status.st_dev, status.st_ino


def _version(status: os.stat_result) -> tuple[int, int, int]:
    return status.st_ino, status.st_size, status.st_mtime_ns


class _File:
    """An open file, the position in it, and the times at which its unread bytes were written."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        self.status = os.fstat(self.fd)
        self.grew = 0.0
        self.settled = False
        """Whether the last poll found no change."""
        self.rewind()

    def rewind(self) -> None:
        self.offset = self.size = 0
        self.head = self.tail = b""
        """The first bytes of the file, and the bytes before ``offset``."""
        self.marks: deque[tuple[int, Interval]] = deque()
        self.splitter = Splitter()

    def skip(self) -> None:
        self.offset = self.size = self.status.st_size
        length = min(self.offset, _FINGERPRINT)
        self.head, self.tail = os.pread(self.fd, length, 0), os.pread(self.fd, length, self.offset - length)

    def mark(self, written: Interval) -> None:
        if self.status.st_size > self.size:
            if len(self.marks) >= _MAX_MARKS:
                written = Interval(self.marks.pop()[1].start, written.end)
            self.size, self.grew = self.status.st_size, written.end
            self.marks.append((self.size, written))

    def is_renamed(self) -> bool:
        try:
            return _identity(os.stat(self.path)) != _identity(self.status)
        except OSError:
            return True

    def continues(self, other: _File) -> bool:
        """Check that this file has the bytes already read from ``other``, as far as it is long enough."""
        parts = ((other.head, 0), (other.tail, other.offset - len(other.tail)))
        return all(part.startswith(os.pread(self.fd, len(part), at)) for part, at in parts)

    def read(self) -> tuple[bytes, Interval] | None:
        """Read the next chunk; return None if the file was truncated since the last poll."""
        size, written = self.marks[0]
        known = len(self.tail)
        data = os.pread(self.fd, known + min(_CHUNK, size - self.offset), self.offset - known)
        if len(data) <= known or not data.startswith(self.tail):
            return None
        self.tail, data = data[-_FINGERPRINT:], data[known:]
        self.head += data[: _FINGERPRINT - len(self.head)]
        self.offset += len(data)
        if self.offset == size:
            self.marks.popleft()
        return data, written


class NodeLog:
    """All files of one node. ``reserved``: the paths of all nodes, which are never rotated copies."""

    def __init__(self, clock: Callable[[], float], lost: Lost, reserved: Container[str]) -> None:
        self._clock, self._lost, self._reserved = clock, lost, reserved
        self.path = ""
        self.found = False
        """Whether a file at ``path`` has been opened."""
        self.bytes_read = 0
        self._polled = self._listed = clock()
        self._files: list[_File] = []
        self._current: dict[str, tuple[int, int]] = {}
        self._accounted: dict[str, set[tuple[int, int, int]]] = {}
        """Path → versions of its rotated files that need no reading."""
        self._orphans: list[Block] = []

    def move(self, path: str, existing: str) -> None:
        """Follow the log at another path.

        Its existing content is skipped (``end``), has no write time (``undated``), or counts as written now.
        """
        self.path, self.found = path, False
        self._current, self._accounted = {}, {}
        began = self._clock()
        for name in container_logs.files(path) if path else ():
            self._new_siblings(name)
            with contextlib.suppress(OSError):
                file = self._open(name)
                if file and existing == "end":
                    file.skip()
                elif file:
                    file.mark(Interval(0.0 if existing == "undated" else began, self._clock()))

    def poll(self) -> None:
        """Record the size of every file, and detect rotation."""
        began = self._clock()
        for file in list(self._files):
            try:
                self._poll(file)
            except OSError:
                self._fail(file)
        names = container_logs.files(self.path) if self.path else []
        self._current = {name: self._current[name] for name in names if name in self._current}
        with contextlib.suppress(OSError):  # a file that cannot be opened holds back ``read_until``
            for name in names:
                if not any(_is_rotated(name, other) for other in names):
                    self._discover(name)
            self._listed = began
        self._polled = began
        if len(self._files) > 1:
            self._retire()

    def _poll(self, file: _File) -> None:
        before, file.status = file.status, os.fstat(file.fd)
        settled, file.settled = file.settled, _version(before) == _version(file.status)
        if file.settled:
            return
        written = Interval(self._polled, self._clock())
        truncated = file.status.st_size < file.size or not file.continues(file)
        # An empty file that was modified has been written and emptied, unless a truncation is just ending.
        self._recover(file, written, truncated=truncated or (settled and file.status.st_size == 0))
        file.mark(written)

    def _recover(self, file: _File, written: Interval, *, truncated: bool) -> None:
        """Handle copytruncate: continue in the copy, and read the original from its start."""
        copy = self._copy_of(file, truncated=truncated)
        if copy is None and not truncated:
            return
        unread = Interval(file.marks[0][1].start if file.marks else written.start, written.end)
        if copy is None:
            self._orphans += file.splitter.flush(_NEVER)
            self._lost(unread, "truncated")
        else:
            size = copy.status.st_size
            recent = (
                time.clock_gettime(time.CLOCK_REALTIME) - copy.status.st_mtime
                <= written.end - written.start + _COPY_AGE_S
            )
            complete = recent and (not file.marks or size >= file.size)
            self._lost(unread, "copied" if complete else "truncated")
            self._take_over(file, copy, written)
        file.rewind()

    def _take_over(self, file: _File, copy: _File, written: Interval) -> None:
        copy.offset = copy.size = file.offset
        copy.tail, copy.splitter = file.tail, file.splitter
        for size, when in (*file.marks, (copy.status.st_size, written)):
            if min(size, copy.status.st_size) > copy.size:
                copy.size = min(size, copy.status.st_size)
                copy.marks.append((copy.size, when))
        self._accounted[file.path].add(_version(copy.status))
        copy.path = ""  # closed once it is read: the next rotation may overwrite it
        self._files.insert(self._files.index(file), copy)
        if any(s.st_mtime_ns >= copy.status.st_mtime_ns for _, s in self._new_siblings(file.path)):
            self._lost(written, "truncated")  # rotated more than once between two polls

    def _copy_of(self, file: _File, *, truncated: bool) -> _File | None:
        for name, _ in () if file.is_renamed() else self._new_siblings(file.path):
            try:
                copy = _File(name)
            except OSError:
                continue
            # A log of identical lines can regrow to look untouched; only its copy shows the truncation.
            unread = os.pread(copy.fd, _CHUNK, file.offset)
            if copy.continues(file) and (truncated or unread != os.pread(file.fd, len(unread), file.offset)):
                return copy
            os.close(copy.fd)
        return None

    def _discover(self, name: str) -> None:
        with contextlib.suppress(FileNotFoundError):
            if self._current.get(name) == _identity(os.stat(name)):
                return
            # The siblings are files that were created and renamed between two polls.
            for path in (*(sibling for sibling, _ in self._new_siblings(name)), name):
                if file := self._open(path):
                    file.path = name
                    file.mark(Interval(self._listed, self._clock()))

    def _open(self, name: str) -> _File | None:
        """Open a regular file, unless it is already open under any name."""
        if not stat.S_ISREG(os.stat(name).st_mode):
            return None
        file = _File(name)
        self.found, self._current[name] = True, _identity(file.status)
        if any(_identity(other.status) == self._current[name] for other in self._files):
            os.close(file.fd)
            return None
        self._files.append(file)
        return file

    def _new_siblings(self, path: str) -> list[tuple[str, os.stat_result]]:
        """List the rotated files of a path that appeared since it was first seen, oldest first."""
        siblings = [(name, status) for name, status in _siblings(path) if name not in self._reserved]
        versions = {_version(status) for _, status in siblings}
        known = self._accounted[path] = self._accounted.get(path, versions) & versions
        open_files = {_identity(file.status) for file in self._files if file.path}
        new = [(n, s) for n, s in siblings if _version(s) not in known and _identity(s) not in open_files]
        return sorted(new, key=lambda sibling: sibling[1].st_mtime_ns)

    def _retire(self) -> None:
        current = set(self._current.values())
        rotated = [f for f in self._files if not f.marks and _identity(f.status) not in current]
        for newer, file in enumerate(sorted(rotated, key=lambda f: -f.grew)):
            deleted = file.status.st_nlink == 0 and self._polled - file.grew > _IDLE_S
            # Until the node writes to the new file, it may still have the deleted one open.
            if newer >= _KEPT_FILES or (deleted and any(f.grew > file.grew for f in self._files)):
                self._close(file)

    def _close(self, file: _File) -> None:
        self._orphans += file.splitter.flush(_NEVER)
        self._accounted.get(file.path, set()).add(_version(file.status))
        self._files.remove(file)
        os.close(file.fd)

    def _fail(self, file: _File) -> None:
        self._lost(Interval(self.read_until(), self._clock()), "unreadable")
        self.found = self.found and _identity(file.status) not in self._current.values()
        self._close(file)

    @property
    def has_backlog(self) -> bool:
        """Whether polled bytes are waiting to be read."""
        return any(file.marks for file in self._files)

    def read(self) -> Iterator[Block]:
        """Yield the lines of the oldest unread chunk."""
        file = min((f for f in self._files if f.marks), key=lambda f: f.marks[0][1].start, default=None)
        if file is None:
            return
        try:
            chunk = file.read()
            if chunk is None:
                file.status = os.fstat(file.fd)
                written = Interval(self._polled, self._clock())
                self._recover(file, written, truncated=True)
                file.mark(written)
                return
        except OSError:
            self._fail(file)
            return
        self.bytes_read += len(chunk[0])
        # A writer without O_APPEND leaves a hole after a truncation.
        yield from file.splitter.feed(chunk[0].lstrip(b"\0"), chunk[1])

    def flush(self, before: float) -> Iterator[Block]:
        """Yield unfinished last lines: those begun before a time, and those of closed files."""
        for file in [f for f in self._files if not f.marks]:
            if file.path:
                yield from file.splitter.flush(before)
            else:
                self._close(file)
        orphans, self._orphans = self._orphans, []
        yield from orphans

    def read_until(self) -> float:
        """Return the time before which everything written has been searched."""
        unread = (file.marks[0][1].start for file in self._files if file.marks)
        partial = (file.splitter.unsearched_since() for file in self._files)
        return min([self._listed, *unread, *partial, *(block.written.start for block in self._orphans)])

    def close(self) -> None:
        """Close all files."""
        for file in list(self._files):
            self._close(file)


def _is_rotated(name: str, original: str) -> bool:
    return name.startswith(original) and bool(_ROTATED.fullmatch(name, len(original)))


def _siblings(path: str) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the regular files that are named like rotated versions of a path, such as ``node.log.1``."""
    try:
        folder, base = os.path.split(os.path.realpath(path) if os.path.islink(path) else path)
        names = _listing(folder or ".", os.stat(folder or ".").st_mtime_ns)
    except OSError:
        return
    for name in names[bisect_left(names, base) : bisect_left(names, base + "~")]:
        if _is_rotated(name, base):
            with contextlib.suppress(OSError):
                status = os.stat(os.path.join(folder, name))
                if stat.S_ISREG(status.st_mode):
                    yield os.path.join(folder, name), status


@lru_cache(maxsize=64)
def _listing(folder: str, modified_ns: int) -> list[str]:
    """List a directory once per modification: a thousand logs may share it."""
    return sorted(os.listdir(folder))

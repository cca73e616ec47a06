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

from faults.agent.logs import container_logs
from faults.agent.logs.line_matching import Block, Interval, Splitter

_CHUNK = 1 << 16
_FINGERPRINT = 1 << 10
_MAX_UNREAD_PARTS = 4096
_KEPT_FILES = 4
"""Idle rotated files that stay open, because the node may not have reopened its log yet."""
_IDLE_S = 2.0
_COPY_AGE_S = 0.25
"""A copy that is older than this at the last poll before a truncation does not account for the lost bytes."""
_ROTATED = re.compile(r"[-._](\d[-\d._:TZ]*|old|bak|prev)")
_END_OF_TIME = float("inf")

Lost = Callable[[Interval, str], None]
"""Called with the time and the cause (``truncated``, ``copied``, ``unreadable``) of a possible loss."""


def _identity(status: os.stat_result) -> tuple[int, int]:
    return status.st_dev, status.st_ino


def _version(status: os.stat_result) -> tuple[int, int, int]:
    """Return a value that changes whenever a file is replaced or written."""
    return status.st_ino, status.st_size, status.st_mtime_ns


class _File:
    """An open file, the position in it, and the times at which its unread bytes were written."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        self.status = os.fstat(self.fd)
        self.grew_at = 0.0
        self.settled = False
        """Whether the last poll found no change."""
        self.rewind()

    def rewind(self) -> None:
        """Return to the start of the file, and forget what was polled and read."""
        self.offset = self.size = 0
        self.head = self.tail = b""
        """The first bytes of the file, and the bytes before ``offset``."""
        self.unread_parts: deque[tuple[int, Interval]] = deque()
        """The unread parts: the offset at which each ends, and when it was written."""
        self.splitter = Splitter()

    def skip(self) -> None:
        """Skip the existing content, but keep its first and last bytes to detect a truncation."""
        self.offset = self.size = self.status.st_size
        length = min(self.offset, _FINGERPRINT)
        self.head, self.tail = os.pread(self.fd, length, 0), os.pread(self.fd, length, self.offset - length)

    def record_growth(self, written: Interval) -> None:
        """Record that the bytes added since the last poll were written in this interval."""
        if self.status.st_size > self.size:
            # If there are too many unread parts, extend the last one.
            if len(self.unread_parts) >= _MAX_UNREAD_PARTS:
                _, last_written = self.unread_parts.pop()
                written = Interval(last_written.start, written.end)
            self.size = self.status.st_size
            self.grew_at = written.end
            self.unread_parts.append((self.size, written))

    @property
    def unread_since(self) -> float:
        """The earliest time at which the unread bytes may have been written. The file must have some."""
        _, written = self.unread_parts[0]
        return written.start

    def is_renamed(self) -> bool:
        """Return whether ``path`` no longer leads to this file."""
        try:
            return _identity(os.stat(self.path)) != _identity(self.status)
        except OSError:
            return True

    def has_bytes_read_from(self, other: _File) -> bool:
        """Return whether this file has the same content as the part of ``other`` that has been read.

        This recognizes a rotated copy of ``other``. If ``other`` is this file, it shows that the file was not
        overwritten. Only two samples are compared: the first bytes (``head``) and the last bytes read
        (``tail``). Bytes beyond the end of this file do not count as a difference.
        """
        fingerprints = ((other.head, 0), (other.tail, other.offset - len(other.tail)))
        return all(
            expected.startswith(os.pread(self.fd, len(expected), offset)) for expected, offset in fingerprints
        )

    def read(self) -> tuple[bytes, Interval] | None:
        """Return the next chunk and its write interval; None if truncated since the last poll."""
        part_end, written = self.unread_parts[0]
        # Reread the bytes before the offset: if they have changed, the file was truncated and has regrown.
        overlap = len(self.tail)
        data = os.pread(self.fd, overlap + min(_CHUNK, part_end - self.offset), self.offset - overlap)
        if len(data) <= overlap or not data.startswith(self.tail):
            return None
        # Keep the last bytes read and the file's first bytes, to detect later truncations.
        self.tail, data = data[-_FINGERPRINT:], data[overlap:]
        self.head += data[: _FINGERPRINT - len(self.head)]
        self.offset += len(data)
        if self.offset == part_end:
            self.unread_parts.popleft()
        return data, written


class NodeLog:
    """All files of one node. ``reserved``: the paths of all nodes, which are never rotated copies."""

    def __init__(self, clock: Callable[[], float], lost: Lost, reserved: Container[str]) -> None:
        self._clock, self._report_loss, self._reserved = clock, lost, reserved
        self.path = ""
        self.found = False
        """Whether a file at ``path`` has been opened."""
        self.bytes_read = 0
        self._bytes_passed = 0
        """The bytes that were read or skipped, without holes."""
        self._polled_at = self._listed_at = clock()
        self._files: list[_File] = []
        self._current_files: dict[str, tuple[int, int]] = {}
        self._handled_versions: dict[str, set[tuple[int, int, int]]] = {}
        """Path → versions of its rotated files that need no reading."""
        self._orphaned_lines: list[Block] = []

    def move(self, path: str, existing: str) -> None:
        """Follow the log at another path. An empty path stops looking for new files.

        ``existing`` selects what happens to the content that is already there: ``end`` skips it, ``undated``
        reads it without a known write time, and any other value reads it as written now.
        """
        self.path, self.found = path, False
        self._current_files, self._handled_versions = {}, {}
        started_at = self._clock()
        names = container_logs.files(path) if path else []
        for name in names:
            self._new_siblings(name)  # the first call records the existing rotated files as needing no read
            with contextlib.suppress(OSError):
                file = self._open(name)
                if file and existing == "end":
                    file.skip()
                    self._bytes_passed += file.size
                elif file:
                    file.record_growth(Interval(0.0 if existing == "undated" else started_at, self._clock()))

    def poll(self) -> None:
        """Record how much each of the log's files has grown, and open any new files after a rotation.

        The new content is not read here. Recording the sizes is enough to date it, however late it is read.
        """
        started_at = self._clock()
        for file in list(self._files):
            try:
                self._poll(file)
            except OSError:
                self._fail(file)
        # ``self.path`` may match several files. Forget those that are gone, then open the new ones.
        names = container_logs.files(self.path) if self.path else []
        self._current_files = {
            name: self._current_files[name] for name in names if name in self._current_files
        }
        # ``_listed_at`` is the time by which all files are known. It does not advance if one cannot be
        # opened, so that the lines in that file do not count as searched.
        with contextlib.suppress(OSError):
            for name in names:
                is_rotated_copy = any(_is_rotated(name, other) for other in names)
                if not is_rotated_copy:
                    self._discover(name)
            self._listed_at = started_at
        self._polled_at = started_at
        if len(self._files) > 1:
            self._close_idle_rotated()

    def _poll(self, file: _File) -> None:
        """Record a file's new size, after handling any truncation since the last poll."""
        previous_status, file.status = file.status, os.fstat(file.fd)
        # A file is settled if it has not changed since the previous poll.
        was_settled = file.settled
        file.settled = _version(previous_status) == _version(file.status)
        if file.settled:
            return
        written = Interval(self._polled_at, self._clock())
        has_shrunk = file.status.st_size < file.size
        # A truncated file may have regrown. The bytes that were read from it earlier then differ.
        truncated = has_shrunk or not file.has_bytes_read_from(file)
        # An empty file that has changed must have been written and then truncated. The exception is a file
        # that also changed at the previous poll: both polls may have seen the same truncation.
        was_emptied = was_settled and file.status.st_size == 0
        self._recover(file, written, truncated=truncated or was_emptied)
        file.record_growth(written)

    def _recover(self, file: _File, written: Interval, *, truncated: bool) -> None:
        """Handle a copytruncate rotation, if there was one: continue in the copy, and rewind the original.

        ``truncated`` means that a truncation is already known; otherwise only a copy can reveal one.
        ``written`` is the interval since the last poll.

        Lines written between the copying and the truncation are in neither file, so a possible loss is always
        reported. Its cause is ``copied`` if the copy has all known bytes, and ``truncated`` otherwise.
        """
        copy = self._find_copy(file, truncated=truncated)
        if copy is None and not truncated:
            return
        unread_since = file.unread_since if file.unread_parts else written.start
        unread_interval = Interval(unread_since, written.end)
        if copy is None:
            self._orphaned_lines += file.splitter.flush(_END_OF_TIME)
            self._report_loss(unread_interval, "truncated")
        else:
            # The copy accounts for the lost bytes only if it is recent and holds all that were polled.
            copy_age_s = time.clock_gettime(time.CLOCK_REALTIME) - copy.status.st_mtime
            since_last_poll_s = written.end - written.start
            is_recent = copy_age_s <= since_last_poll_s + _COPY_AGE_S
            covers_unread_parts = not file.unread_parts or copy.status.st_size >= file.size
            is_complete = is_recent and covers_unread_parts
            self._report_loss(unread_interval, "copied" if is_complete else "truncated")
            self._continue_in_copy(file, copy, written)
        file.rewind()

    def _continue_in_copy(self, file: _File, copy: _File, written: Interval) -> None:
        """Continue reading in the rotated ``copy`` of a truncated ``file``, where reading had stopped.

        The copy takes over the read position, and the times at which the unread parts were written. Any
        further bytes in the copy were written since the last poll, in the interval ``written``.
        """
        copy.offset = copy.size = file.offset
        copy.tail, copy.splitter = file.tail, file.splitter
        # Carry over the unread parts as far as the copy has them, followed by the rest of the copy.
        for part_end, part_written in (*file.unread_parts, (copy.status.st_size, written)):
            end_in_copy = min(part_end, copy.status.st_size)
            if end_in_copy > copy.size:
                copy.size = end_in_copy
                copy.unread_parts.append((copy.size, part_written))
        self._handled_versions[file.path].add(_version(copy.status))  # so that it is not opened again
        # A file without a path is closed once it is read. The next rotation may overwrite this one.
        copy.path = ""
        self._files.insert(self._files.index(file), copy)
        # Another new copy that is at least as recent means several rotations between two polls, so lines
        # may have been lost.
        if any(status.st_mtime_ns >= copy.status.st_mtime_ns for _, status in self._new_siblings(file.path)):
            self._report_loss(written, "truncated")

    def _find_copy(self, file: _File, *, truncated: bool) -> _File | None:
        """Find and open the copy that a copytruncate rotation made of ``file``; return None if there is none.

        The copy is a new rotated file that has the bytes already read from ``file``. That is enough if
        ``file`` is known to be ``truncated``. Otherwise the copy must also prove the truncation: after the
        read position, its bytes must differ from those now in ``file``.
        """
        if file.is_renamed():  # a file that was rotated by renaming has no copy
            return None
        for name, _ in self._new_siblings(file.path):
            try:
                copy = _File(name)
            except OSError:
                continue
            # A log of identical lines can regrow to look untouched; only its copy shows the truncation.
            unread_in_copy = os.pread(copy.fd, _CHUNK, file.offset)
            if copy.has_bytes_read_from(file) and (
                truncated or unread_in_copy != os.pread(file.fd, len(unread_in_copy), file.offset)
            ):
                return copy
            os.close(copy.fd)
        return None

    def _discover(self, name: str) -> None:
        """Open the file at ``name`` if it is new, for example because a rotation has replaced the old one.

        The log may have been rotated several times since the last poll. The files in between already have
        names such as ``node.log.1``, and are opened first.
        """
        with contextlib.suppress(FileNotFoundError):
            if self._current_files.get(name) == _identity(os.stat(name)):
                return
            missed_paths = [sibling for sibling, _ in self._new_siblings(name)]
            for path in (*missed_paths, name):
                if file := self._open(path):
                    file.path = name
                    file.record_growth(Interval(self._listed_at, self._clock()))

    def _open(self, name: str) -> _File | None:
        """Open a regular file, unless it is already open under any name; return None if not opened.

        Even if it is already open, record it as the current file at ``name``, and the log as ``found``.
        """
        if not stat.S_ISREG(os.stat(name).st_mode):
            return None
        file = _File(name)
        identity = _identity(file.status)
        self.found = True
        self._current_files[name] = identity
        if any(_identity(other.status) == identity for other in self._files):
            os.close(file.fd)
            return None
        self._files.append(file)
        return file

    def _new_siblings(self, path: str) -> list[tuple[str, os.stat_result]]:
        """List the rotated files of ``path``, such as ``node.log.1``, that have yet to be read, oldest first.

        Files that are open or have been read are left out. So are those that existed at the first call for
        this path, which only records them. A file is recognized by its inode, size and modification time (its
        version), because each rotation renames it.
        """
        siblings = [(name, status) for name, status in _siblings(path) if name not in self._reserved]
        versions = {_version(status) for _, status in siblings}
        # At the first call, all versions count as handled. Versions that no longer exist are forgotten.
        handled = self._handled_versions.get(path, versions) & versions
        self._handled_versions[path] = handled
        open_files = {_identity(file.status) for file in self._files if file.path}
        new = [
            (sibling_name, sibling_status)
            for sibling_name, sibling_status in siblings
            if _version(sibling_status) not in handled and _identity(sibling_status) not in open_files
        ]
        return sorted(new, key=lambda sibling: sibling[1].st_mtime_ns)

    def _close_idle_rotated(self) -> None:
        """Close the fully read rotated files to which the node is unlikely to write again.

        A node keeps writing to a rotated file until it reopens its log, so the ``_KEPT_FILES`` most recently
        written ones stay open. One of those is closed only if it has been deleted and is idle, and another
        file has grown since.
        """
        current = set(self._current_files.values())
        rotated = [
            candidate
            for candidate in self._files
            if not candidate.unread_parts and _identity(candidate.status) not in current
        ]
        newest_first = sorted(rotated, key=lambda candidate: -candidate.grew_at)
        for newer_count, file in enumerate(newest_first):
            is_deleted_and_idle = file.status.st_nlink == 0 and self._polled_at - file.grew_at > _IDLE_S
            # Until the node writes to the new file, it may still have the deleted one open.
            if newer_count >= _KEPT_FILES or (
                is_deleted_and_idle and any(candidate.grew_at > file.grew_at for candidate in self._files)
            ):
                self._close(file)

    def _close(self, file: _File) -> None:
        """Close a file, keeping its unfinished last lines to be searched later."""
        self._orphaned_lines += file.splitter.flush(_END_OF_TIME)
        if file.path in self._handled_versions:  # so that it is not read again as a newly rotated file
            self._handled_versions[file.path].add(_version(file.status))
        self._files.remove(file)
        os.close(file.fd)

    def _fail(self, file: _File) -> None:
        """Report a file as unreadable, and close it."""
        self._report_loss(Interval(self.read_until(), self._clock()), "unreadable")
        # The log counts as absent if this was a current file, as opposed to a rotated one.
        self.found = self.found and _identity(file.status) not in self._current_files.values()
        self._close(file)

    @property
    def bytes_logged(self) -> int:
        """The bytes of all files up to the last poll, also those that are unread or rotated away."""
        unread = (min(file.size - file.offset, 512 * file.status.st_blocks) for file in self._files)
        return self._bytes_passed + sum(unread)

    @property
    def has_backlog(self) -> bool:
        """Whether polled bytes are waiting to be read."""
        return any(file.unread_parts for file in self._files)

    def read(self) -> Iterator[Block]:
        """Yield the lines of the oldest unread chunk, or none if its file was truncated or is unreadable."""
        file = min(
            (candidate for candidate in self._files if candidate.unread_parts),
            key=lambda candidate: candidate.unread_since,
            default=None,
        )
        if file is None:
            return
        try:
            chunk = file.read()
            if chunk is None:  # truncated since the last poll
                file.status = os.fstat(file.fd)
                written = Interval(self._polled_at, self._clock())
                self._recover(file, written, truncated=True)
                file.record_growth(written)
                return
        except OSError:
            self._fail(file)
            return
        data, chunk_written = chunk
        self.bytes_read += len(data)
        data = data.lstrip(b"\0")  # a writer without O_APPEND leaves a hole after a truncation
        self._bytes_passed += len(data)
        yield from file.splitter.feed(data, chunk_written)

    def flush(self, before: float) -> Iterator[Block]:
        """Yield the last lines that still lack a line break, so that they are searched too.

        An open file's line is yielded only if it has had unsearched text since the time ``before``. The
        unfinished lines of closed files are always yielded. Rotated copies that have been fully read are
        closed.
        """
        # Only fully read files are flushed. A file without a path is a rotated copy.
        for file in [candidate for candidate in self._files if not candidate.unread_parts]:
            if file.path:
                yield from file.splitter.flush(before)
            else:
                self._close(file)
        orphans, self._orphaned_lines = self._orphaned_lines, []
        yield from orphans

    def read_until(self) -> float:
        """Return the time up to which the log has been searched completely.

        That is the earliest write time of any text that is still waiting: unread bytes, or an unfinished
        line. It is no later than the last check for new files (``_listed_at``).
        """
        unread = (file.unread_since for file in self._files if file.unread_parts)
        unfinished = (file.splitter.unsearched_since() for file in self._files)
        from_closed_files = (block.written.start for block in self._orphaned_lines)
        return min([self._listed_at, *unread, *unfinished, *from_closed_files])

    def close(self) -> None:
        """Close all files."""
        for file in list(self._files):
            self._close(file)


def _is_rotated(name: str, original: str) -> bool:
    """Return whether ``name`` is ``original`` with a rotation suffix, such as ``.1`` or ``.old``."""
    return name.startswith(original) and bool(_ROTATED.fullmatch(name, len(original)))


def _siblings(path: str) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the regular files that are named like rotated versions of a path, such as ``node.log.1``."""
    try:
        folder, base = os.path.split(os.path.realpath(path) if os.path.islink(path) else path)
        names = _list_folder(folder or ".", os.stat(folder or ".").st_mtime_ns)
    except OSError:
        return
    # The names are sorted, so those with the prefix form one slice. "~" sorts after any rotation suffix.
    for name in names[bisect_left(names, base) : bisect_left(names, base + "~")]:
        if _is_rotated(name, base):
            with contextlib.suppress(OSError):
                status = os.stat(os.path.join(folder, name))
                if stat.S_ISREG(status.st_mode):
                    yield os.path.join(folder, name), status


@lru_cache(maxsize=64)
def _list_folder(folder: str, modified_ns: int) -> list[str]:
    """List a directory once per modification: a thousand logs may share it."""
    return sorted(os.listdir(folder))

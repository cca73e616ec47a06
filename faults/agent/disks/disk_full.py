"""Disk-full faults: the file system itself returns ENOSPC, to any program.

A tmpfs that Seatrial mounted is shrunk to its used size. Any other file system gets a ballast file that
occupies all free space; the undo record is written before the file. Space that the node frees is filled
again.
"""

from __future__ import annotations

import contextlib
import errno
import os
import signal
from collections.abc import Callable, Mapping
from typing import Any, Optional

from faults.agent.disks.volumes import Volume
from faults.agent.event_loop import Loop
from faults.agent.kernel import syscalls
from faults.agent.kernel.syscalls import reconfigure

BALLAST = ".seatrial-ballast-"
_TRIES = 20
Done = Callable[[Optional[str]], None]
"""A completion callback that receives an error message or None."""


class TmpfsShrinker:
    """A tmpfs volume that is made full by shrinking it."""

    def __init__(self, volume: Volume) -> None:
        self._volume = volume

    def fill(self, done: Done) -> None:
        """Shrink the volume to its used size and call ``done`` synchronously."""
        for _ in range(_TRIES):
            stats = os.statvfs(self._volume.folder)
            if not stats.f_bfree:
                done(None)
                return
            try:
                used_bytes = (stats.f_blocks - stats.f_bfree) * stats.f_frsize
                reconfigure(self._volume.root, size=str(used_bytes))
            except OSError as problem:
                if problem.errno != errno.EINVAL:  # EINVAL: usage grew meanwhile, so retry
                    done(f"{self._volume.folder} cannot be shrunk: {problem.strerror}")
                    return
        done(f"{self._volume.folder} grows faster than it can be filled")

    def full(self) -> bool:
        """Return whether the volume has no free blocks."""
        return not os.statvfs(self._volume.folder).f_bfree

    def free(self) -> str | None:
        """Restore the volume's size; return an error message or None."""
        try:
            reconfigure(self._volume.root, size=str(self._volume.size))
        except OSError as problem:
            return f"{self._volume.folder} cannot be restored to its original size: {problem.strerror}"
        return None


class Ballast:
    """A file that occupies all free space of a folder's file system. A child process writes it."""

    def __init__(self, loop: Loop, folder: str, owner: str, mounted: os.stat_result | None = None) -> None:
        """Choose the file's path in ``folder``. It is written only while that is the ``mounted`` folder."""
        self._mounted = mounted
        self._loop = loop
        self._folder = folder
        self.path = os.path.join(folder, BALLAST + owner)
        self._child = 0
        """The PID of the process that is writing the file, or 0."""
        self._pidfd = -1
        self._was_written = False

    def fill(self, done: Done) -> None:
        """Fill the disk with a ballast file in a child process, then pass an error or None to ``done``.

        If a fill is already running, call ``done`` immediately.
        """
        if self._child:
            done(None)
            return
        read_fd, write_fd = os.pipe2(os.O_CLOEXEC)
        self._child = os.fork()
        if self._child == 0:
            error = "the ballast file that fills the disk could not be written"
            with contextlib.suppress(BaseException):
                error = _allocate_all(self.path, self._mounted) or ""
            os.write(write_fd, error.encode())
            os._exit(0)
        os.close(write_fd)
        self._pidfd = syscalls.pidfd_open(self._child)

        def on_child_exit() -> None:
            self._reap()
            self._was_written = True
            with open(read_fd, "rb") as pipe:
                done(pipe.read().decode() or None)

        self._loop.when_readable(self._pidfd, on_child_exit)

    def full(self) -> bool:
        """Return whether the file system has no available blocks."""
        return not os.statvfs(self._folder).f_bavail

    def was_deleted(self) -> bool:
        """Return whether the file is missing after a fill. A disk that was already full never gets one."""
        return self._was_written and not os.path.exists(self.path)

    def free(self) -> str | None:
        """Stop any running fill and delete the file; return an error message or None."""
        if self._child:
            syscalls.pidfd_send_signal(self._pidfd, signal.SIGKILL)
            self._reap()
        return undo_ballast({"path": self.path})

    def _reap(self) -> None:
        """Wait for the child process that wrote the ballast file, and stop watching it."""
        self._loop.forget(self._pidfd)
        os.close(self._pidfd)
        os.waitpid(self._child, 0)
        self._child = 0


def can_fill() -> bool:
    """Return whether posix_fallocate works here, by trying it on a memfd."""
    fd = syscalls.memfd_create("seatrial")
    try:
        os.posix_fallocate(fd, 0, 1)
        return True
    except OSError:
        return False
    finally:
        os.close(fd)


def undo_ballast(record: Mapping[str, Any]) -> str | None:
    """Undo a ``ballast`` record by deleting its ``path``; return an error message or None."""
    path = str(record["path"])
    if not os.path.basename(path).startswith(BALLAST):
        return f"{path} is not one of Seatrial's ballast files"
    try:
        os.unlink(path)
    except FileNotFoundError:
        return None
    except OSError as problem:
        return f"{path} could not be removed: {problem.strerror}"
    return None


def _allocate_all(path: str, mounted: os.stat_result | None) -> str | None:
    """Allocate all free blocks to the file; return an error message or None.

    The chunk size is halved after each ENOSPC, until it is smaller than one block.
    """
    folder = os.open(os.path.dirname(path), os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        # Without its volume, the folder is on the host's disk. The next refill finds the volume again.
        if mounted and not os.path.samestat(os.fstat(folder), mounted):
            return None
        flags = os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
        fd = os.open(os.path.basename(path), flags, 0o600, dir_fd=folder)
    finally:
        os.close(folder)
    try:
        stats = os.fstatvfs(fd)
        chunk_size = max(stats.f_bfree, 1) * stats.f_frsize
        while chunk_size >= stats.f_frsize:
            try:
                os.posix_fallocate(fd, os.fstat(fd).st_size, chunk_size)
            except OSError as problem:
                if problem.errno != errno.ENOSPC:
                    return f"{path}: {problem.strerror}"
                chunk_size //= 2
        return None
    finally:
        os.close(fd)

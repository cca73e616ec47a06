"""An agent's private state folder, locked by one process at a time.

A process must hold a flock on the file ``lock`` while it applies or undoes faults; the file's contents
identify that process. Files are opened through the folder's descriptor, so replacing the folder's path cannot
redirect them.

The folder has mode 0700, must belong to the agent's user, and must not be a symlink. It is deleted once it is
empty. It holds these files:

- ``lock``: one JSON line, ``{"run", "owner", "since", "pid", "started"}``, with the daemon's node claims.
- ``socket``: the daemon's socket.
- ``undo.jsonl``: the undo log.
- ``undone.jsonl``: the records that were undone after a daemon was killed, with ``by`` and ``at``. The next
  clean exit deletes it.
- ``events.jsonl``: undelivered events, which the next daemon of the same run delivers.
- ``daemon.log``: errors of the daemon and its watchdog.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import re
import stat
import time
from collections.abc import Mapping
from typing import Any

from faults.agent.undo import FILE, NEW, start_ticks

LOCK, SOCKET, LOG = "lock", "socket", "daemon.log"
UNDONE, EVENTS = "undone.jsonl", "events.jsonl"
FILES = {LOCK, SOCKET, LOG, UNDONE, EVENTS, FILE, FILE + NEW}
"""Every file name that an agent may create in the folder."""

LAB = "lab"
"""The run ID in the lock file of a local lab agent, whose client is its parent process."""

_lock_fds: set[int] = set()
"""Descriptors of the locks that this process holds. Forked children close them."""


class FolderError(Exception):
    """The folder cannot be used; the message says why and what to do."""


class FolderLocked(Exception):
    """Another process has locked the folder."""


class StateFolder:
    """An open state folder.

    Raises FolderError if it cannot be opened or belongs to another user, and FileNotFoundError if it is
    missing and ``make`` is false.
    """

    def __init__(self, path: str, *, make: bool = True) -> None:
        self.name = os.path.abspath(path)
        try:
            self.fd = self._open_folder(make)
        except FileNotFoundError:
            raise
        except OSError as problem:
            text = (
                f"{self.name} is not a usable state folder ({problem.strerror}); remove it, or use another "
                "--state"
            )
            raise FolderError(text) from None
        try:
            self._ensure_private()
        except BaseException:
            os.close(self.fd)
            raise

    def _open_folder(self, create: bool) -> int:
        """Open the folder without following a symlink, creating it first if ``create`` is true."""
        flags = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC
        if not create:
            return os.open(self.name, flags)
        while True:  # retry, because an exiting daemon may remove the folder between mkdir and open
            try:
                os.makedirs(os.path.dirname(self.name), mode=0o755, exist_ok=True)
                with contextlib.suppress(FileExistsError):
                    os.mkdir(self.name, 0o700)
            except OSError as problem:
                raise FolderError(
                    f"{self.name} cannot be created ({problem.strerror}); use another --state"
                ) from None
            with contextlib.suppress(FileNotFoundError):
                return os.open(self.name, flags)

    def _ensure_private(self) -> None:
        """Raise FolderError unless this user owns the folder, and restrict its mode to that user."""
        status = os.fstat(self.fd)
        if status.st_uid != os.geteuid():
            raise FolderError(
                f"{self.name} belongs to user {status.st_uid}, but the agent runs as user {os.geteuid()}; run"
                " as the owner, or use another --state"
            )
        if stat.S_IMODE(status.st_mode) != 0o700:
            os.fchmod(self.fd, 0o700)

    @property
    def path(self) -> str:
        """A path through the descriptor, valid while it is open even if the folder is replaced."""
        return f"/proc/self/fd/{self.fd}"

    def file(self, name: str) -> str:
        """Return the path of a file in the folder."""
        return f"{self.path}/{name}"

    def append(self, name: str, rows: list[dict[str, Any]]) -> None:
        """Add JSON lines to a file. Raises OSError."""
        self._write(name, rows, os.O_APPEND)

    def write(self, name: str, rows: list[dict[str, Any]]) -> None:
        """Overwrite a file with JSON lines. Raises OSError."""
        self._write(name, rows, os.O_TRUNC)

    def _write(self, name: str, rows: list[dict[str, Any]], mode_flag: int) -> None:
        flags = os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC | mode_flag
        fd = os.open(self.file(name), flags, 0o600)
        with open(fd, "wb") as file:
            file.write(b"".join(json.dumps(row).encode() + b"\n" for row in rows))

    def rows(self, name: str) -> list[dict[str, Any]]:
        """Read a file of JSON lines, skipping partial or invalid lines; empty if it is unreadable."""
        try:
            with open(self.file(name), "rb") as file:
                lines = file.read().split(b"\n")[:-1]
        except OSError:
            return []
        rows = []
        for line in lines:
            with contextlib.suppress(ValueError):
                row = json.loads(line)
                if isinstance(row, dict):
                    rows.append(row)
        return rows

    def remove(self, name: str) -> None:
        """Remove a file, ignoring errors."""
        with contextlib.suppress(OSError):
            os.unlink(self.file(name))

    def holder(self) -> dict[str, Any] | None:
        """Return the lock holder (run, owner, pid, started, since), or None if it has exited."""
        rows = self.rows(LOCK)
        if not rows or not rows[0].get("pid"):
            return None
        holder = rows[0]
        # The start time differs if the process has exited, even if its pid has been reused.
        return holder if start_ticks(int(holder["pid"])) == holder.get("started") else None

    def lock(self, holder: Mapping[str, Any]) -> Lock:
        """Lock the folder without blocking. Raises FolderLocked if it is locked, or OSError."""
        try:
            fd = os.open(self.file(LOCK), os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        except FileNotFoundError:  # the folder itself is removed
            raise FolderLocked from None
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if os.fstat(fd).st_ino != os.stat(self.file(LOCK)).st_ino:
                raise BlockingIOError  # the previous holder unlinked the lock file meanwhile
        except (BlockingIOError, FileNotFoundError):
            os.close(fd)
            raise FolderLocked from None
        lock = Lock(self, fd)
        lock.write_holder(holder)
        return lock

    @property
    def removed(self) -> bool:
        """Whether the folder was removed after it was opened."""
        return not os.fstat(self.fd).st_nlink

    def reopen(self) -> None:
        """Reopen the folder's path under the same descriptor, creating the folder if necessary."""
        reopened = StateFolder(self.name)
        os.dup2(reopened.fd, self.fd, inheritable=False)
        reopened.close()

    def close(self) -> None:
        """Close the folder's descriptor."""
        os.close(self.fd)


class Lock:
    """A folder's lock. It ends with this process, because forked children do not keep it."""

    def __init__(self, folder: StateFolder, fd: int) -> None:
        self._folder = folder
        self._fd = fd
        _lock_fds.add(fd)

    def write_holder(self, holder: Mapping[str, Any]) -> None:
        """Write ``holder``, with pid and start time, to the lock file.

        Write errors are ignored, so that a full disk does not prevent locking.
        """
        row = {**holder, "pid": os.getpid(), "started": start_ticks(os.getpid())}
        with contextlib.suppress(OSError):
            self._folder.write(LOCK, [row])

    def release(self) -> None:
        """Release the lock, delete an empty daemon log, and remove the folder if nothing else remains."""
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                if not os.path.getsize(self._folder.file(LOG)):
                    self._folder.remove(LOG)
            if set(os.listdir(self._folder.path)) <= {LOCK}:
                self._folder.remove(LOCK)
                with contextlib.suppress(OSError):
                    os.rmdir(self._folder.name)
            else:
                with contextlib.suppress(OSError):
                    self._folder.write(LOCK, [])  # the folder stays, so only erase the holder
            _lock_fds.discard(self._fd)
            os.close(self._fd)
            self._fd = -1


def owner_label(user: str, pid: int, host: str, run_folder: str) -> str:
    """Return the ``owner`` by which locks and undo records identify a runner."""
    return f"{user} (pid {pid} on {host}, {run_folder})"


def is_owned_within(owner: object, folder: str) -> bool:
    """Return whether the run folder in ``owner``, ``USER (pid N on HOST, FOLDER)``, is within ``folder``."""
    match = re.search(r"\(pid \d+ on [^,]*, (/.*)\)\Z", str(owner), re.DOTALL)
    return match is not None and f"{match[1]}/".startswith(f"{folder.rstrip('/')}/")


def utc_timestamp() -> str:
    """Return the current UTC time in RFC 3339 format."""
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def boot_id() -> str:
    """Return the kernel's boot ID; empty if it is unavailable."""
    try:
        with open("/proc/sys/kernel/random/boot_id") as file:
            return file.read().strip()
    except OSError:
        return ""


def _close_inherited_locks() -> None:
    """Close the lock descriptors in a forked child, so that it cannot keep its parent's locks held."""
    for fd in _lock_fds:
        with contextlib.suppress(OSError):
            os.close(fd)
    _lock_fds.clear()


os.register_at_fork(after_in_child=_close_inherited_locks)

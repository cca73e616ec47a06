"""The write-ahead undo log: each change is recorded before it is made in the kernel.

The file is JSON Lines. ``{"n": 7, "what": "stopped", …}`` opens a record and ``{"done": 7}`` closes it. A
partial line from an interrupted write is ignored. ``undo_handlers`` applies records; its caller must hold the
directory's lock (``host.state_folder``).
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
from collections.abc import Collection, Mapping
from typing import Any

FILE, NEW = "undo.jsonl", ".new"
_MAX_CLOSED = 4096
"""The number of closed records above which the file is compacted."""

Record = dict[str, Any]
"""``n`` (number), ``what`` (kind) and the fields of the kind."""


def start_ticks(pid: int) -> int:
    """Return a process's start time in clock ticks since boot, or 0 if it does not exist.

    PID and start time together identify a process even if the PID is reused.
    """
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            stat = file.read(1024)
    except OSError:
        return 0
    # The command name is in parentheses, and may itself contain spaces and parentheses.
    fields_after_name = stat[stat.rindex(b")") + 2 :].split()
    return int(fields_after_name[19])  # the starttime field


def same_process(record: Mapping[str, Any]) -> bool:
    """Return whether a record's process (``pid``, ``started``) exists, possibly as a zombie."""
    return bool(record["started"]) and start_ticks(int(record["pid"])) == record["started"]


def read_open(folder: str) -> list[Record]:
    """Return a directory's open records, oldest first. Ignore a missing file and partial lines."""
    records_by_number, _, _ = _read(os.path.join(folder, FILE))
    return list(records_by_number.values())


class UndoLog:
    """One agent's undo log. Raises OSError if the file cannot be read or written.

    ``folder`` None disables the log, for an agent whose changes do not outlive it. ``kinds`` restricts the
    recorded kinds (None: all). Other kinds are skipped and get the number 0.
    """

    def __init__(self, folder: str | None, kinds: Collection[str] | None = None) -> None:
        """Open the log in ``folder``, load its open records, and cut off a partially written last line.

        A record is open until its change has been undone. Without a ``folder``, nothing is recorded. With
        ``kinds``, only those kinds of change are.
        """
        self._path = os.path.join(folder, FILE) if folder is not None else None
        self._kinds = kinds
        self.holder: Mapping[str, Any] | None = None
        """The owning run (``run``, ``owner``, ``since``), stored in each record's ``of`` field."""
        self._records: dict[int, Record] = {}
        self._last_number = 0
        self._closed_count = 0
        self._unwritten_closures: list[int] = []
        self._fd = -1
        if self._path is not None:
            self._records, self._last_number, valid_length = _read(self._path)
            self._fd = os.open(self._path, _FLAGS, 0o600)
            os.ftruncate(self._fd, valid_length)

    def takes(self, what: str) -> bool:
        """Return whether records of this kind are written."""
        return self._fd >= 0 and (self._kinds is None or what in self._kinds)

    def record_undo(self, what: str, **fields: Any) -> int:
        """Record a change before it is made, and return the record's number.

        ``what`` is the kind of change; the number is 0 if this log skips that kind. Raises OSError if the
        write fails, as on a full disk. The caller must then not make the change.
        """
        if not self.takes(what):
            return 0
        record = {"n": self._last_number + 1, "what": what, **fields}
        if self.holder:
            record["of"] = self.holder  # the run that owns the record
        self._append(_encode_line(record))
        self._last_number += 1
        self._records[self._last_number] = record
        return self._last_number

    def done(self, number: int) -> None:
        """Close a record. This never raises: a failed write is retried with the next write."""
        if self._records.pop(number, None) is None:
            return
        self._unwritten_closures.append(number)
        self._closed_count += 1
        with contextlib.suppress(OSError):
            if self._closed_count > _MAX_CLOSED:
                self._compact()
            else:
                self._append(b"")  # writes only the pending ``done`` entries

    def open(self) -> list[Record]:
        """Return the open records, oldest first."""
        return list(self._records.values())

    def close(self) -> None:
        """Close the file."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def _append(self, line: bytes) -> None:
        """Append the ``done`` entries that are not yet written, then ``line``. Roll back a partial write."""
        data = b"".join(_encode_line({"done": number}) for number in self._unwritten_closures) + line
        size_before = os.fstat(self._fd).st_size
        try:
            if os.write(self._fd, data) < len(data):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), self._path)
        except OSError:
            os.ftruncate(self._fd, size_before)
            raise
        self._unwritten_closures.clear()

    def _compact(self) -> None:
        """Atomically replace the file with one that holds only the open records. Raises OSError."""
        assert self._path is not None
        self._closed_count = 0
        new_path = self._path + NEW
        fd = os.open(new_path, _FLAGS | os.O_TRUNC, 0o600)
        data = b"".join(map(_encode_line, self._records.values()))
        if os.write(fd, data) < len(data):
            os.close(fd)
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), new_path)
        os.replace(new_path, self._path)
        os.close(self._fd)
        self._fd = fd
        self._unwritten_closures.clear()


_FLAGS = os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC | os.O_NOFOLLOW


def _encode_line(value: Record) -> bytes:
    return json.dumps(value).encode() + b"\n"


def _read(path: str) -> tuple[dict[int, Record], int, int]:
    """Parse an undo log, in which ``{"n": …}`` opens a record and ``{"done": n}`` closes it.

    Returns the open records by number, the highest number, and the length in bytes of the complete lines.
    """
    records: dict[int, Record] = {}
    last_number = 0
    try:
        with open(path, "rb") as file:
            data = file.read()
    except FileNotFoundError:
        return records, last_number, 0
    valid_length = data.rfind(b"\n") + 1
    for line in data[:valid_length].splitlines():
        try:
            entry = json.loads(line)
            if "done" in entry:
                records.pop(entry["done"], None)
                continue
            number = int(entry["n"])
            entry["what"]  # a record without a kind raises KeyError
        except (ValueError, KeyError, TypeError, OverflowError):
            continue
        if "keeper" in entry:  # the name of ``tracer`` in the ``clock`` records of releases up to 0.6
            entry["tracer"] = entry.pop("keeper")
        records[number] = {**entry, "n": number}
        last_number = max(last_number, number)
    return records, last_number, valid_length

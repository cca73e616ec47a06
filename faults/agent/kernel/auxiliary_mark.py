"""The environment variable that tells auxiliary programs from the nodes whose namespaces they run in."""

from __future__ import annotations

import os

AUXILIARY_ENV = {"SEATRIAL_BESIDE": "1"}
_MARK = b"SEATRIAL_BESIDE="
_READ_FLAGS = os.O_RDONLY | os.O_CLOEXEC
_MAX_ENVIRONMENT_BYTES = 1 << 16


def has_auxiliary_mark(pid: int | str) -> bool:
    """Return whether a process's environment has the mark. Raises OSError if it exits or has exited."""
    if environment := read_file(f"/proc/{pid}/environ", _MAX_ENVIRONMENT_BYTES):
        return _MARK in environment
    # The environment also reads as empty during ``execve``, and once an exit has released the memory.
    fields = stat_fields(pid)
    parent, memory_bytes = int(fields[1]), int(fields[20])
    if not memory_bytes:
        raise ProcessLookupError(pid)
    try:
        return _MARK in read_file(f"/proc/{parent}/environ", _MAX_ENVIRONMENT_BYTES)
    except OSError:  # the parent is outside this PID namespace, or belongs to another user
        return False


def stat_fields(task: int | str) -> list[bytes]:
    """Return the fields of ``/proc/TASK/stat`` from the state on. Raises OSError."""
    return read_file(f"/proc/{task}/stat").rpartition(b")")[2].split()


def read_file(path: str, size: int = 8192) -> bytes:
    """Read the start of a file, in half the time of a file object."""
    fd = os.open(path, _READ_FLAGS)
    try:
        return os.read(fd, size)
    finally:
        os.close(fd)

"""Finds new processes without listing /proc while nothing forks."""

from __future__ import annotations

import os
import time

_RELIST_S = 1.0
"""The longest time between listings. A virtual ``/proc/loadavg``, as under LXCFS, may never change."""


class NewProcesses:
    """Lists /proc only if the kernel has recently allocated a PID."""

    def __init__(self) -> None:
        self._listed: set[str] = set()
        self._listed_at = float("-inf")
        self._last_pids = b"", b""
        """The latest PID at the two previous calls."""

    def since_last_call(self) -> list[int]:
        """Return the PIDs that have appeared; at first, all of them."""
        last_pid, now = _last_pid(), time.monotonic()
        # Skip the listing of /proc if the kernel has allocated no PID since the two previous calls.
        # One call is not enough, because a process appears in /proc only after it gets its PID.
        pid_two_calls_ago, pid_one_call_ago = self._last_pids
        is_unchanged = last_pid and last_pid == pid_one_call_ago == pid_two_calls_ago
        self._last_pids = pid_one_call_ago, last_pid
        if is_unchanged and now - self._listed_at < _RELIST_S:
            return []
        previous = self._listed
        self._listed, self._listed_at = set(os.listdir("/proc")), now
        return [int(name) for name in self._listed - previous if name.isdecimal()]


def _last_pid() -> bytes:
    """Return the PID that was allocated last, or nothing if the kernel does not say."""
    try:
        fd = os.open("/proc/loadavg", os.O_RDONLY | os.O_CLOEXEC)
        try:
            # The PID is the last field. A 0 there means that it is unknown, and is stripped to nothing.
            return os.read(fd, 128).rpartition(b" ")[2].strip().lstrip(b"0")
        finally:
            os.close(fd)
    except OSError:
        return b""

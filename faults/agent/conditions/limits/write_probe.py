"""A test write to a node's data folder, to check that it is writable and measure sustained speed.

A child process writes an unlinked file from inside the node's cgroup, so it is throttled like the node. The
size is bounded by one second at the requested speed, by ``MOST``, and by a quarter of the free space.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import signal
from collections.abc import Callable
from typing import Any

from faults.agent.conditions.limits.cgroups import Cgroup
from faults.agent.event_loop import Loop, Timer, now
from faults.agent.kernel import syscalls

WITHIN_S = 4.0
MOST = 32 << 20
FASTEST = 128 << 20
"""Highest measurable limit in bytes/s. Above it, the 0.1 s burst hides the limit in ``MOST`` bytes."""
_BLOCK, _WRITE_CHECK_BYTES = 4 << 10, 16 << 10
_UNTIMED_DIVISOR = 4
"""The first 1/_UNTIMED_DIVISOR of the data uses up the burst allowance and is not timed."""
Done = Callable[[dict[str, Any]], None]
"""A callback that receives the result. Unknown values are None.

The keys are ``free`` (bytes), ``written``, ``why`` (the reason for a failed write or an unknown speed) and
three rates in bytes/s: ``accepts_bytes_s`` (until write returns), ``bytes_s`` (until fsync returns) and,
after a timeout, ``most_bytes_s`` (an upper bound on ``accepts_bytes_s``).
"""


class WriteProbe:
    """One test write in a child process, sized to verify a limit of ``speed`` bytes/s if given."""

    def __init__(self, loop: Loop, folder: str, group: Cgroup | None, speed: int | None, done: Done) -> None:
        """Start a test write to ``folder`` from inside the node's cgroup ``group``, if it has one.

        ``done`` is called with the result once the child process has exited or timed out.
        """
        self._loop = loop
        self._done = done
        self._free_bytes = _free_bytes(folder)
        self._untimed_bytes, self._timed_bytes, self._unmeasured_reason = _choose_sizes(
            speed, self._free_bytes
        )
        self._result_fd, write_fd = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        self._started_at = now()
        self._child = os.fork()
        if self._child == 0:
            _write_and_report(folder, self._untimed_bytes, self._timed_bytes, group, write_fd)
        os.close(write_fd)
        self._pidfd = syscalls.pidfd_open(self._child)
        self._timer: Timer | None = loop.after(WITHIN_S, self._on_timeout)
        loop.when_readable(self._pidfd, self._on_child_exit)

    def _on_timeout(self) -> None:
        """Handle a timeout: kill the child and report now, as it may stay blocked in the kernel."""
        self._timer = None
        with contextlib.suppress(ProcessLookupError):
            syscalls.pidfd_send_signal(self._pidfd, signal.SIGKILL)
        self._report(f"the test write took more than {WITHIN_S:g} s")

    def _on_child_exit(self) -> None:
        """Report the result unless a timeout has already done so, and reap the child."""
        if self._timer:
            self._timer.cancel()
            # This reason is used only if the child exited without sending all of its timestamps.
            self._report("the process of the test write was killed")
        self._loop.forget(self._pidfd)
        os.close(self._pidfd)
        os.close(self._result_fd)
        os.waitpid(self._child, 0)

    def _report(self, unfinished_reason: str) -> None:
        """Read the test write's timestamps from the child process, and pass the disk's speed to the callback.

        ``unfinished_reason`` is the reason (``why``) to give if timestamps are missing. ``bytes_s`` is the
        speed including fsync, ``accepts_bytes_s`` excludes it, and ``most_bytes_s`` is an upper bound.
        """
        # Up to three times: after the untimed part, after the timed write, and after its fsync.
        times, error = self._read_progress()
        expected_count = 3 if self._timed_bytes else 1
        reason = error or (unfinished_reason if len(times) < expected_count else self._unmeasured_reason)
        timed_out = self._timer is None
        max_speed = self._speed_bound(times) if timed_out and not error else None
        self._done(
            {
                "free": self._free_bytes,
                "written": bool(times),
                "why": reason,
                "bytes_s": _speed(self._timed_bytes, times[0], times[2]) if len(times) == 3 else None,
                "accepts_bytes_s": _speed(self._timed_bytes, times[0], times[1]) if len(times) > 1 else None,
                "most_bytes_s": max_speed,
            }
        )

    def _read_progress(self) -> tuple[list[float], str | None]:
        """Return the times at which the child process completed its stages, and its error if it had one."""
        reports: list[dict[str, Any]] = []
        with contextlib.suppress(BlockingIOError):
            reports = [json.loads(line) for line in os.read(self._result_fd, 1 << 16).splitlines()]
        times = [float(report["at"]) for report in reports if report["why"] is None]
        error = next((str(report["why"]) for report in reports if report["why"]), None)
        return times, error

    def _speed_bound(self, times: list[float]) -> float | None:
        """Return an upper bound on the speed of the write that is still in progress, as if it ended now.

        ``times`` has the end of each completed stage: the untimed write, the timed write, and its fsync.
        Return None if both writes have returned, or if no speed is being measured.
        """
        if not self._timed_bytes or len(times) >= 2:
            return None
        if times:  # the untimed part has finished, so the timed write is the one in progress
            return _speed(self._timed_bytes, times[0], now())
        return _speed(self._untimed_bytes, self._started_at, now())


def _choose_sizes(speed: int | None, free: int | None) -> tuple[int, int, str | None]:
    """Size a test write that verifies a disk limit of ``speed`` bytes/s, given ``free`` bytes of space.

    Returns the bytes to write first without timing (they use up the throttle's burst allowance), the bytes to
    time, and the reason if the speed cannot be measured. Without timed bytes, the write only checks that the
    disk is writable.
    """
    if speed is None:
        return _WRITE_CHECK_BYTES, 0, None
    # One second's worth of data, within fixed bounds.
    size = max(min(speed, MOST), 3 * _BLOCK)
    if speed > FASTEST:
        return _WRITE_CHECK_BYTES, 0, f"a disk speed above {FASTEST >> 20} MiB/s is not measured"
    if free is not None and size > free // 4:
        return (
            _BLOCK,
            0,
            f"too little free space to measure the disk speed: the test needs {size} of {free} bytes",
        )
    untimed_bytes = max(size // _UNTIMED_DIVISOR, _BLOCK)
    return untimed_bytes, size - untimed_bytes, None


def _speed(size: int, since: float, until: float) -> int:
    """Return the rate in bytes/s at which ``size`` bytes were written, at least 1."""
    return max(1, round(size / max(until - since, 1e-6)))


def _write_and_report(
    folder: str, untimed_bytes: int, timed_bytes: int, group: Cgroup | None, result_fd: int
) -> None:
    """Make a test write in the forked child, from inside the node's cgroup ``group``, then exit.

    A timestamp is sent to ``result_fd`` after the untimed bytes are synced, after the timed bytes are
    written, and after those are synced.
    """

    def report(error: str | None) -> None:
        os.write(result_fd, json.dumps({"at": now(), "why": error}).encode() + b"\n")

    try:
        if group:
            group.admit(os.getpid())
        fd = _open_anonymous(folder)
        untimed_data, timed_data = os.urandom(untimed_bytes), os.urandom(timed_bytes)
        _write_all(fd, untimed_data)
        os.fsync(fd)
        report(None)
        if timed_bytes:
            _write_all(fd, timed_data)
            report(None)
            os.fsync(fd)
            report(None)
    except OSError as problem:
        report(problem.strerror or str(problem))
    finally:
        os._exit(0)


def _write_all(fd: int, data: bytes) -> None:
    remaining = memoryview(data)
    while remaining:
        remaining = remaining[os.write(fd, remaining) :]


def _open_anonymous(folder: str) -> int:
    """Create an unlinked file in a folder, with O_TMPFILE if supported, and return its descriptor."""
    try:
        return os.open(folder, os.O_TMPFILE | os.O_WRONLY, 0o600)
    except OSError as problem:
        if problem.errno not in (errno.EOPNOTSUPP, errno.EISDIR):
            raise
    path = os.path.join(folder, f".seatrial-{os.getpid()}")
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    os.unlink(path)
    return fd


def _free_bytes(folder: str) -> int | None:
    """Return the available bytes of a folder's file system, or None if they cannot be read."""
    try:
        stats = os.statvfs(folder)
    except OSError:
        return None
    return stats.f_bavail * stats.f_frsize

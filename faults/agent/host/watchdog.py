"""A small watchdog process that undoes all recorded faults when the daemon dies.

It is forked from the daemon, keeps only the state folder, the daemon's pidfd and stdio open, and sleeps. The
daemon restarts it if it exits. If both are killed, the next daemon or ``heal`` undoes the records.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import sys
import time
import traceback
from typing import Any

from faults.agent.host.state_folder import UNDONE, FolderLocked, Lock, StateFolder
from faults.agent.kernel import syscalls
from faults.agent.server.undo_handlers import undo_all
from faults.agent.undo import UndoLog

_UNDO_TIMEOUT_S, _UNDO_RETRY_S = 8.0, 0.25
"""Undo retry limit and interval: the clock tracer may still be restoring, or a process exiting."""
_LOCK_TRIES, _LOCK_RETRY_S = 100, 0.02


def undo_open(
    folder: StateFolder, undo: UndoLog, by: str, within: float = _UNDO_TIMEOUT_S
) -> list[dict[str, Any]]:
    """Undo all open records of a locked folder; return those that failed, each with ``why``.

    Failures are retried for ``within`` seconds. Undone records are appended to ``undone.jsonl`` with ``by``,
    which names the caller, and the monotonic time ``at``.
    """
    deadline = time.monotonic() + within
    while True:
        undone, failed = undo_all(undo.open(), undo.done)
        at = round(time.clock_gettime(time.CLOCK_MONOTONIC), 6)
        if undone:
            with contextlib.suppress(OSError):
                folder.append(UNDONE, [{**record, "by": by, "at": at} for record in undone])
        if not failed or time.monotonic() > deadline:
            return failed
        time.sleep(_UNDO_RETRY_S)


def start(folder: StateFolder, run: str) -> tuple[int, int]:
    """Fork a watchdog of the calling process; returns its pid and pidfd. Raises OSError."""
    daemon_pidfd = syscalls.pidfd_open(os.getpid())
    pid = os.fork()
    if pid:
        os.close(daemon_pidfd)
        return pid, syscalls.pidfd_open(pid)
    exit_code = 1
    try:
        _init_child({folder.fd, daemon_pidfd})
        _watch(folder, daemon_pidfd, run)
        exit_code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(exit_code)


def _watch(folder: StateFolder, daemon_pidfd: int, run: str) -> None:
    """Wait for the daemon to exit, then lock its state folder and undo the changes still in its undo log.

    ``run`` names the run in the lock.
    """
    poll = select.poll()
    poll.register(daemon_pidfd, select.POLLIN)
    poll.poll()
    lock = _lock_with_retries(folder, run)
    if lock is None:
        return
    undo = UndoLog(folder.path)
    failed = undo_open(folder, undo, by="watcher")
    for record in failed:
        print(f"could not undo: {record}", file=sys.stderr)
    lock.release()


def _lock_with_retries(folder: StateFolder, run: str) -> Lock | None:
    """Lock the folder. Return None if it stays locked, or is removed meanwhile."""
    for _ in range(_LOCK_TRIES):
        try:
            return folder.lock({"run": run, "owner": "watcher"})
        except FolderLocked:
            # The lock is held by another process that will undo the records, or by a daemon descriptor that
            # is about to close.
            if folder.removed:
                return None
            time.sleep(_LOCK_RETRY_S)
    return None


def _init_child(keep_fds: set[int]) -> None:
    """Drop the daemon's signal handlers and descriptors (except ``keep_fds``), and rename the process."""
    signal.set_wakeup_fd(-1)
    for signum in (signal.SIGTERM, signal.SIGCHLD):
        signal.signal(signum, signal.SIG_DFL)
    for signum in (signal.SIGINT, signal.SIGHUP):
        signal.signal(signum, signal.SIG_IGN)
    for name in os.listdir("/proc/self/fd"):
        if int(name) > 2 and int(name) not in keep_fds:
            with contextlib.suppress(OSError):
                os.close(int(name))
    with contextlib.suppress(OSError), open("/proc/self/comm", "w") as comm:
        comm.write("seatrial-watch")


def end(pid: int, pidfd: int) -> None:
    """Kill and reap the watchdog, once nothing is left to undo."""
    with contextlib.suppress(OSError):
        syscalls.pidfd_send_signal(pidfd, signal.SIGKILL)
    with contextlib.suppress(ChildProcessError):
        os.waitpid(pid, 0)
    os.close(pidfd)

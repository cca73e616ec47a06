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

from faults.agent.host.state_folder import UNDONE, FolderLocked, StateFolder
from faults.agent.kernel import syscalls
from faults.agent.undo import UndoLog
from faults.agent.undo_handlers import undo_all

_WITHIN_S, _AGAIN_S = 8.0, 0.25
"""Undo retry limit and interval: the clock tracer may still be restoring, or a process exiting."""
_LOCK_TRIES, _LOCK_AGAIN_S = 100, 0.02


def undo_open(folder: StateFolder, undo: UndoLog, by: str, within: float = _WITHIN_S) -> list[dict[str, Any]]:
    """Undo all open records of a locked folder; return those that failed, each with ``why``.

    Undone records are appended to ``undone.jsonl`` with ``by`` and the monotonic time ``at``.
    """
    until = time.monotonic() + within
    while True:
        undone, left = undo_all(undo.open(), undo.done)
        at = round(time.clock_gettime(time.CLOCK_MONOTONIC), 6)
        if undone:
            with contextlib.suppress(OSError):
                folder.append(UNDONE, [{**record, "by": by, "at": at} for record in undone])
        if not left or time.monotonic() > until:
            return left
        time.sleep(_AGAIN_S)


def start(folder: StateFolder, run: str) -> tuple[int, int]:
    """Fork a watchdog of the calling process; returns its pid and pidfd. Raises OSError."""
    parent = syscalls.pidfd_open(os.getpid())
    pid = os.fork()
    if pid:
        os.close(parent)
        return pid, syscalls.pidfd_open(pid)
    code = 1
    try:
        _init_child({folder.fd, parent})
        _watch(folder, parent, run)
        code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(code)


def _watch(folder: StateFolder, parent: int, run: str) -> None:
    poll = select.poll()
    poll.register(parent, select.POLLIN)
    poll.poll()
    for _ in range(_LOCK_TRIES):
        try:
            lock = folder.lock({"run": run, "owner": "watcher"})
            break
        except FolderLocked:
            # The lock is held by another process that will undo the records, or by a daemon descriptor that
            # is about to close.
            if folder.removed:
                return
            time.sleep(_LOCK_AGAIN_S)
    else:
        return
    undo = UndoLog(folder.path)
    left = undo_open(folder, undo, "watcher")
    for record in left:
        print(f"could not undo: {record}", file=sys.stderr)
    lock.release()


def _init_child(kept: set[int]) -> None:
    """Drop the daemon's signal handlers and descriptors (except ``kept``), and rename the process."""
    signal.set_wakeup_fd(-1)
    for number in (signal.SIGTERM, signal.SIGCHLD):
        signal.signal(number, signal.SIG_DFL)
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    for name in os.listdir("/proc/self/fd"):
        if int(name) > 2 and int(name) not in kept:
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

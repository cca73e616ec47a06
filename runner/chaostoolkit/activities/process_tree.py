"""Kills process trees. Linux only, and independent of Chaos Toolkit."""

from __future__ import annotations

import ctypes
import os
import signal
import time
from contextlib import suppress

_SET_PDEATHSIG = 1
_SET_CHILD_SUBREAPER = 36
_PIDFD_OPEN = 434


def pidfd_open(pid: int) -> int:
    """Return a descriptor that becomes readable when the process exits. Raises OSError.

    Some Python builds lack ``os.pidfd_open``, and this program cannot import the agent's wrapper.
    """
    fd: int = ctypes.CDLL(None, use_errno=True).syscall(_PIDFD_OPEN, pid, 0)
    if fd < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return fd


def become_subreaper() -> None:
    """Become a child subreaper, so that orphaned descendants cannot escape cleanup."""
    ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, 1, 0, 0, 0)


def set_parent_death_signal(number: int) -> None:
    """Have the kernel send this process the signal ``number`` when its parent exits (PR_SET_PDEATHSIG)."""
    ctypes.CDLL(None).prctl(_SET_PDEATHSIG, number, 0, 0, 0)


def descendants(pid: int, spare: frozenset[int] = frozenset()) -> list[int]:
    """Return the descendants of ``pid``, excluding the subtrees rooted at ``spare``."""
    children: dict[int, list[int]] = {}
    for name in filter(str.isdigit, os.listdir("/proc")):
        # The parent's PID is the second field after the command name, which may contain spaces.
        with suppress(OSError, IndexError), open(f"/proc/{name}/stat") as stat:
            parent = int(stat.read().rsplit(")", 1)[1].split()[1])
            children.setdefault(parent, []).append(int(name))
    pids, queue = list[int](), [pid]
    while queue:
        new = [child for child in children.get(queue.pop(), ()) if child not in spare]
        pids += new
        queue += new
    return pids


def kill_descendants(spare: frozenset[int] = frozenset()) -> None:
    """Send SIGKILL to all descendants, excluding the subtrees rooted at ``spare``."""
    for pid in descendants(os.getpid(), spare):
        with suppress(OSError):
            os.kill(pid, signal.SIGKILL)


def kill_and_reap(within_s: float, spare: frozenset[int] = frozenset()) -> bool:
    """Kill and reap all descendants outside ``spare``; return False on timeout.

    The scan is repeated, because a process may fork during it.
    """
    deadline = time.monotonic() + within_s
    while True:
        _, has_children = reap()
        if not has_children or not descendants(os.getpid(), spare):
            return True
        kill_descendants(spare)
        if time.monotonic() > deadline:
            return False
        time.sleep(0.005)


def reap() -> tuple[set[int], bool]:
    """Reap exited children; return their PIDs and whether any children remain."""
    reaped = set[int]()
    while True:
        try:
            pid = os.waitpid(-1, os.WNOHANG)[0]
        except ChildProcessError:
            return reaped, False
        if pid == 0:
            return reaped, True
        reaped.add(pid)


def signal_name(number: int) -> str:
    """Return a name such as ``SIGKILL``, or ``signal 36`` for a real-time signal that has none."""
    try:
        return signal.Signals(number).name
    except ValueError:
        return f"signal {number}"

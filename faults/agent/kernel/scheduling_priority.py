"""Scheduling priority, to keep faults, heartbeats and packets on time while nodes saturate the CPU.

The calls are best-effort, because they need privileges.
"""

from __future__ import annotations

import contextlib
import os

_NICE = -10


def raise_priority() -> None:
    """Lower the nice value of this thread and its future children, to run ahead of the nodes."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, min(_NICE, os.getpriority(os.PRIO_PROCESS, 0)))


def raise_session_priority() -> None:
    """Lower the nice value of the session, if this process leads it.

    With autogroup scheduling, a nice value counts only within its session, and each node has its own.
    """
    if os.getsid(0) == os.getpid():
        with contextlib.suppress(OSError), open("/proc/self/autogroup", "w") as group:
            group.write(str(_NICE))


def set_realtime() -> None:
    """Give this process, but not its children, SCHED_RR priority. Use this only for short work.

    With only a low nice value, a process on a busy host waits 1 to 10 ms for the next scheduler tick.
    """
    with contextlib.suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(1))

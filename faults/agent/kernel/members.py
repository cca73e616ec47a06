"""A node's members: all processes in its network namespace, including double-forked processes.

Nodes that share a namespace are distinguished by cgroup or ancestry (``discovery.location``), using the same
scan of /proc. The agent's session is excluded, because the monitor process enters the nodes' namespaces. So
are auxiliary programs that were started alongside the nodes.
"""

from __future__ import annotations

import os
import time
from collections.abc import Collection, Mapping
from typing import NamedTuple


class Member(NamedTuple):
    """A process. ``state`` is the proc(5) letter (R, S, D, T…); ``started`` is in ticks since boot."""

    pid: int
    state: str
    comm: str
    started: int
    parent: int
    exiting: bool = False
    """Whether it is exiting or has SIGKILL pending. A stopped process becomes runnable in order to exit."""

    @property
    def stopped(self) -> bool:
        """Whether the process is stopped by a signal or a tracer."""
        return self.state in "Tt"


class ExcludedProcesses:
    """Processes that are never members: the client, and the agent's and auxiliary programs' sessions."""

    def __init__(self) -> None:
        self.sessions = {os.getsid(0)}
        self.client: dict[int, int] = {}
        """Start times by PID of the client and its ancestors. The runner's argv may resemble a node's."""

    def serve(self, pid: int) -> Mapping[int, int]:
        """Exclude the client ``pid`` and its ancestors from all nodes; return their start times by PID."""
        self.client = {}
        while pid > 0 and pid not in self.client:
            try:
                with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
                    fields = file.read(1024).rpartition(b")")[2].split()
            except OSError:
                break
            # After the command name, field 1 is the parent and field 19 the start time.
            self.client[pid] = int(fields[19])
            pid = int(fields[1])
        return self.client


def start_time(member: Member) -> float:
    """Return when a process started, on the monotonic clock, to a hundredth of a second."""
    suspended_s = time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic()
    return member.started / os.sysconf("SC_CLK_TCK") - suspended_s


def is_alive(pid: int) -> bool:
    """Return whether a process exists and is not a zombie."""
    try:
        os.stat(f"/proc/{pid}/ns/net")  # a zombie is still in /proc, but has no namespaces
    except OSError:
        return False
    return True


def members(inodes: Collection[int], foreign: ExcludedProcesses) -> dict[int, list[Member]]:
    """Return the live processes of each network namespace (by inode), from one scan of /proc."""
    by_inode: dict[int, list[Member]] = {inode: [] for inode in inodes}
    for name in os.listdir("/proc"):
        if not name.isdecimal():
            continue
        try:
            inode = os.stat(f"/proc/{name}/ns/net").st_ino  # fails for zombies
        except OSError:
            continue
        if inode in by_inode and (member := read(int(name), foreign)):
            by_inode[inode].append(member)
    return by_inode


def all_processes(foreign: ExcludedProcesses) -> dict[int, Member]:
    """Return all live processes by PID, except those in ``foreign``."""
    pids = [int(name) for name in os.listdir("/proc") if name.isdecimal()]
    return {pid: member for pid in pids if (member := read(pid, foreign))}


def read(pid: int, foreign: ExcludedProcesses) -> Member | None:
    """Read a process from /proc. Return None if it has exited, is a kernel thread, or is in ``foreign``.

    ``foreign`` holds the agent's and its helpers' sessions, and the client's processes (pid → start time).
    """
    try:
        if os.getsid(pid) in foreign.sessions:
            return None
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            stat = file.read(1024)
    except OSError:
        return None
    comm_end = stat.rindex(b")")
    # Fields after the command name: state (0), parent (1), flags (6), start time (19), pending signals (28).
    fields = stat[comm_end + 2 :].split(None, 29)
    state, flags = fields[0].decode(), int(fields[6])
    if state in "ZX" or flags & _KERNEL_THREAD:  # Z: zombie, X: dead
        return None
    start_ticks = int(fields[19])
    is_client_process = foreign.client.get(pid) == start_ticks  # the start time rules out a reused PID
    if is_client_process:
        return None
    comm = stat[stat.index(b"(") + 1 : comm_end].decode(errors="replace")
    has_begun_exit = flags & (_EXITING | _SIGNALED)
    exiting = bool(has_begun_exit or int(fields[28]) & _SIGKILL_PENDING)
    return Member(pid, state, comm, start_ticks, parent=int(fields[1]), exiting=exiting)


_KERNEL_THREAD, _EXITING, _SIGNALED = 0x0020_0000, 0x4, 0x400
_SIGKILL_PENDING = 1 << 8

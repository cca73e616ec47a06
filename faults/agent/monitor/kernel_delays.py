"""The kernel's counters of the time in which tasks could not run. Reading them needs no privileges.

All counters are cumulative seconds. A counter that the kernel does not offer reads as 0.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from typing import NamedTuple

from faults.agent.conditions.limits.cgroup_hierarchies import (
    CPU,
    Hierarchy,
    find,
    read,
    table,
    with_controller,
)

MAX_THREADS = 32
"""The most threads of one node whose run-queue delay is read."""
_TICKS = os.sysconf("SC_CLK_TCK")
_FULL = re.compile(r"^full .*total=([0-9]+)", re.MULTILINE)


class HostDelays(NamedTuple):
    """The delays that affect the whole host, per CPU."""

    throttled: float
    steal: float
    io: float
    memory: float


class ThreadTimes(NamedTuple):
    """A thread's time on a CPU, and its time on the run queue."""

    ran_s: float
    waited_s: float


class NodeDelays(NamedTuple):
    """The scheduling counters of a node's processes."""

    cpu_s: dict[int, float]
    """PID → CPU time."""
    threads: dict[str, ThreadTimes]
    """By thread ID."""
    limited_s: float
    """Throttling by cgroups that do not contain the agent, such as those of ``starve`` or a container."""


class KernelDelays:
    """Reads the counters of the host and of nodes."""

    def __init__(self) -> None:
        try:
            self._hierarchy: Hierarchy | None = with_controller(find(), CPU)
        except (OSError, ValueError):
            self._hierarchy = None
        self._own = self._cgroups(os.getpid())
        self._cpus = len(os.sched_getaffinity(0))

    def capacity(self) -> float:
        """Return the cores that the nodes can use. A quota below one core counts as a shortage."""
        return max(1.0, min([float(self._cpus), *filter(None, map(_quota, self._own))]))

    def host(self) -> HostDelays:
        """Read the counters of the host and of the agent's own cgroups."""
        throttled_s = max(map(_throttled_s, self._own), default=0.0)  # the kernel sums it over the CPUs
        return HostDelays(throttled_s / self._cpus, _steal_s(), _pressure_s("io"), _pressure_s("memory"))

    def node(self, pids: Iterable[int]) -> NodeDelays:
        """Read the counters of a node's processes. Processes that have exited are left out."""
        cpu_s: dict[int, float] = {}
        times: dict[str, ThreadTimes] = {}
        for pid in pids:
            try:
                with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
                    fields = file.read(1024).rpartition(b")")[2].split()
                cpu_s[pid] = sum(map(int, fields[11:15])) / _TICKS  # with its finished children
                threads = os.listdir(f"/proc/{pid}/task")
            except OSError:
                continue
            for thread in threads[: MAX_THREADS - len(times)]:
                times[thread] = thread_times(f"{pid}/task/{thread}")
        limits = {group for pid in list(cpu_s)[:1] for group in self._cgroups(pid)} - set(self._own)
        return NodeDelays(cpu_s, times, sum(map(_throttled_s, limits)))

    def _cgroups(self, pid: int) -> list[str]:
        """Return the folders of a process's CPU cgroup and of its ancestors."""
        folder = self._hierarchy.group_of(pid) if self._hierarchy else None
        folders = []
        while self._hierarchy and folder and folder.startswith(self._hierarchy.mount):
            folders.append(folder)
            folder = folder.rpartition("/")[0]
        return folders


def thread_times(task: str) -> ThreadTimes:
    """Read ``/proc/TASK/schedstat``."""
    try:
        file = os.open(f"/proc/{task}/schedstat", os.O_RDONLY | os.O_CLOEXEC)
        try:
            fields = os.read(file, 128).split()
            return ThreadTimes(int(fields[0]) / 1e9, int(fields[1]) / 1e9)
        finally:
            os.close(file)
    except (OSError, IndexError):
        return ThreadTimes(0.0, 0.0)


def _throttled_s(cgroup: str) -> float:
    stat = table(cgroup + "/cpu.stat")
    return stat.get("throttled_usec", 0) / 1e6 + stat.get("throttled_time", 0) / 1e9


def _quota(cgroup: str) -> float | None:
    """Return a cgroup's CPU limit in cores, if it has one."""
    limit = read(cgroup + "/cpu.max").split()
    quota, period = limit or [read(f"{cgroup}/cpu.cfs_{name}_us") for name in ("quota", "period")]
    return int(quota) / int(period) if quota.isdecimal() and period.isdecimal() else None


def _steal_s() -> float:
    """Return the time in which the hypervisor ran something else, as the mean over the CPUs."""
    try:
        with open("/proc/stat", "rb") as file:
            return int(file.readline().split()[8]) / _TICKS / (os.cpu_count() or 1)
    except (OSError, IndexError):
        return 0.0


def _pressure_s(resource: str) -> float:
    """Return the time in which all tasks that were not idle waited for a resource (PSI ``full``)."""
    found = _FULL.search(read(f"/proc/pressure/{resource}"))
    return int(found[1]) / 1e6 if found else 0.0

"""The kernel's counters of the time in which tasks could not run. Reading them needs no privileges.

All counters are cumulative seconds. A counter that the kernel does not offer reads as 0.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from typing import NamedTuple

from faults.agent.kernel.cgroup_hierarchies import CPU, Hierarchy, find, read, with_controller
from faults.agent.monitor.open_files import MAX_BYTES, OpenFiles

MAX_THREADS = 32
"""The most threads of one node whose run-queue delay is read."""
MAX_MEMBERSHIPS = 64
_TICKS = os.sysconf("SC_CLK_TCK")
_CPU_COUNT = os.cpu_count() or 1
_FULL = re.compile(rb"^full .*total=([0-9]+)", re.MULTILINE)
_THROTTLED = re.compile(rb"^throttled_(usec|time) ([0-9]+)", re.MULTILINE)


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
        self._own_cgroups = self._cgroups(os.getpid())
        self._cpus = len(os.sched_getaffinity(0))
        self._files = OpenFiles()
        self._folders: dict[bytes, list[str]] = {}
        """The contents of ``/proc/PID/cgroup`` → the folders that they name."""

    def capacity(self) -> float:
        """Return how many CPU cores are available to the nodes on this host.

        That is the number of CPUs on which this process may run, or the lowest CPU quota of its cgroups if
        that is less. The result is at least 1, so that the delays from a smaller quota count as a CPU
        shortage of the host.
        """
        quotas = filter(None, map(cpu_quota, self._own_cgroups))
        return max(1.0, min([float(self._cpus), *quotas]))

    def host(self) -> HostDelays:
        """Read the total seconds for which the whole host has been delayed, by cause.

        The causes are a CPU quota on a cgroup that contains the agent (throttling), the hypervisor (steal
        time), and waiting for I/O or memory.
        """
        throttled_s = max(map(self._throttled_s, self._own_cgroups), default=0.0)
        io_s = _pressure_s(self._files.read("/proc/pressure/io"))
        memory_s = _pressure_s(self._files.read("/proc/pressure/memory"))
        steal_s = _steal_s(self._files.read("/proc/stat"))
        # The kernel sums the throttled time over the CPUs.
        return HostDelays(throttled=throttled_s / self._cpus, steal=steal_s, io=io_s, memory=memory_s)

    def node(self, pids: Iterable[int]) -> NodeDelays:
        """Read the counters of a node's processes. Processes that have exited are left out."""
        cpu_s: dict[int, float] = {}
        times: dict[str, ThreadTimes] = {}
        for pid in pids:
            # These are the fields after the parenthesized command name; none if the process has exited.
            fields = self._files.read(f"/proc/{pid}/stat").rpartition(b")")[2].split(None, 15)
            try:
                threads = os.listdir(f"/proc/{pid}/task")
            except OSError:
                continue
            if not fields:
                continue
            cpu_s[pid] = sum(map(int, fields[11:15])) / _TICKS  # utime, stime, cutime and cstime
            for thread in threads[: MAX_THREADS - len(times)]:
                times[thread] = self.thread(f"{pid}/task/{thread}")
        first_pid = next(iter(cpu_s), None)
        return NodeDelays(cpu_s, times, self._node_throttled_s(first_pid))

    def _node_throttled_s(self, pid: int | None) -> float:
        """Sum the throttled seconds of the cgroups that contain a node's process, but not the agent.

        ``pid`` is None if the node has no process.
        """
        cgroups = [] if pid is None else self._cached_cgroups(pid)
        return sum(map(self._throttled_s, set(cgroups) - set(self._own_cgroups)))

    def thread(self, task: str) -> ThreadTimes:
        """Return a thread's seconds on a CPU and on the run queue; zeros if they cannot be read.

        ``task`` is its folder below /proc. Its ``schedstat`` file counts nanoseconds.
        """
        fields = self._files.read(f"/proc/{task}/schedstat").split()
        return ThreadTimes(int(fields[0]) / 1e9, int(fields[1]) / 1e9) if fields else ThreadTimes(0.0, 0.0)

    def close_unused(self) -> None:
        """Close the files that have not been read since the previous call."""
        self._files.close_unused()

    def _throttled_s(self, cgroup: str) -> float:
        """Return the seconds for which a cgroup was throttled (v2 counts microseconds, v1 nanoseconds)."""
        match = _THROTTLED.search(self._files.read(cgroup + "/cpu.stat"))
        if not match:
            return 0.0
        key_suffix, throttled = match.groups()
        units_per_s = 1e6 if key_suffix == b"usec" else 1e9
        return int(throttled) / units_per_s

    def _cached_cgroups(self, pid: int) -> list[str]:
        """Return ``_cgroups(pid)``, cached by the contents of the process's cgroup file."""
        membership = self._files.read(f"/proc/{pid}/cgroup")
        if len(membership) == MAX_BYTES:  # it may be truncated
            return self._cgroups(pid)
        if not self._folders.get(membership):
            if len(self._folders) > MAX_MEMBERSHIPS:
                self._folders.clear()
            self._folders[membership] = self._cgroups(pid)
        return self._folders[membership]

    def _cgroups(self, pid: int) -> list[str]:
        """Return the folders of a process's CPU cgroup and of its ancestors."""
        folder = self._hierarchy.group_of(pid) if self._hierarchy else None
        folders = []
        while self._hierarchy and folder and folder.startswith(self._hierarchy.mount):
            folders.append(folder)
            folder = folder.rpartition("/")[0]
        return folders


def cpu_quota(cgroup: str) -> float | None:
    """Return a cgroup's CPU limit in cores, if it has one."""
    # The cgroup may use ``quota`` microseconds of CPU time in each ``period``.
    cgroup_v2_limit = read(cgroup + "/cpu.max").split()
    if cgroup_v2_limit:
        quota, period = cgroup_v2_limit
    else:
        quota = read(f"{cgroup}/cpu.cfs_quota_us")
        period = read(f"{cgroup}/cpu.cfs_period_us")
    # An unlimited quota is "max" or -1.
    return int(quota) / int(period) if quota.isdecimal() and period.isdecimal() else None


def _steal_s(stat: bytes) -> float:
    """Return the time in which the hypervisor ran something else, as the mean over the CPUs."""
    # The first line of /proc/stat sums all CPUs. Its field 8 is the steal time in ticks.
    fields = stat.partition(b"\n")[0].split()
    return int(fields[8]) / _TICKS / _CPU_COUNT if len(fields) > 8 else 0.0


def _pressure_s(pressure: bytes) -> float:
    """Return the seconds in which all non-idle tasks waited for a resource.

    ``pressure`` is the content of a PSI file, whose ``full`` line gives the total in microseconds.
    """
    match = _FULL.search(pressure)
    return int(match[1]) / 1e6 if match else 0.0

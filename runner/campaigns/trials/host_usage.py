"""Reads the CPU and memory that this machine has left, and that process trees use."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from faults.agent.kernel import cgroup_hierarchies as cgroups
from faults.agent.monitor.kernel_delays import cpu_quota

_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


class Usage(NamedTuple):
    """The CPU time so far, and the current memory in bytes."""

    cpu_s: float
    memory: int


class Host:
    """This machine, within the CPU affinity and the cgroup limits of this process."""

    def __init__(self, proc: str = "/proc") -> None:
        self._proc = proc
        self._cpu_names = {f"cpu{number}" for number in os.sched_getaffinity(0)}
        self._memory_cgroups = list(_own_cgroups(cgroups.MEMORY))
        self.cpus = len(self._cpu_names)
        self.cores = min([self.cpus, *filter(None, map(cpu_quota, _own_cgroups(cgroups.CPU)))])
        """The number of ``cpus``, or a lower CPU quota."""

    def idle_s(self) -> float:
        """Return the total time for which the ``cpus`` have been idle or waiting for I/O."""
        rows = (line.split() for line in cgroups.read(f"{self._proc}/stat").splitlines())
        return sum(int(row[4]) + int(row[5]) for row in rows if row[0] in self._cpu_names) / _TICKS_PER_S

    def free_memory(self) -> int:
        """Return the bytes that can be allocated without swapping or reaching a cgroup's limit."""
        available = cgroups.read(f"{self._proc}/meminfo").partition("MemAvailable:")[2].split()
        free = [int(available[0]) * 1024 if available else 0]
        for folder in self._memory_cgroups:
            stat = cgroups.table(f"{folder}/memory.stat")
            cache = stat.get("total_inactive_file", stat.get("inactive_file", 0))
            used = cgroups.read(f"{folder}/memory.current") or cgroups.read(f"{folder}/memory.usage_in_bytes")
            limits = (cgroups.read(f"{folder}/memory.{name}") for name in ("max", "high", "limit_in_bytes"))
            free += [int(limit) - int(used or 0) + cache for limit in limits if limit.isdecimal()]
        return min(free)

    def trees(self, roots: Iterable[int]) -> dict[int, Usage]:
        """Return the usage of each process with its descendants, including the CPU time of reaped ones."""
        own: dict[int, Usage] = {}
        children = defaultdict[int, list[int]](list)
        for pid in map(int, filter(str.isdecimal, os.listdir(self._proc))):
            try:
                with open(f"{self._proc}/{pid}/stat", "rb") as file:
                    fields = file.read().rpartition(b")")[2].split()  # those after the command name
                own[pid] = Usage(sum(map(int, fields[11:15])) / _TICKS_PER_S, int(fields[21]) * _PAGE_BYTES)
            except OSError, IndexError:
                continue  # it has exited
            children[int(fields[1])].append(pid)
        usage = {}
        for root in own.keys() & roots:
            tree = [root]
            for pid in tree:
                tree += children.pop(pid, ())
            usage[root] = Usage(sum(own[pid].cpu_s for pid in tree), sum(own[pid].memory for pid in tree))
        return usage


def _own_cgroups(controller: str) -> Iterator[str]:
    """Yield the folders of this process's cgroup and of its ancestors."""
    hierarchy = cgroups.with_controller(cgroups.find(), controller)
    folder = hierarchy.group_of("self") if hierarchy else None
    while hierarchy and folder and folder.startswith(hierarchy.mount):
        yield folder
        folder = folder.rpartition("/")[0]

"""The memory, open files and threads of each node: sums over its processes, read from /proc.

Memory is anonymous, shared and swapped memory. Mapped files and the page cache are left out, because they
grow in a healthy node and the kernel can reclaim them.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Collection, Mapping
from typing import NamedTuple

from faults.agent.kernel.auxiliary_mark import has_auxiliary_mark, read_file
from faults.agent.kernel.cgroup_pids import RUNTIME_INIT_PREFIX

INTERVAL_PER_NODE_S = 0.014
MAX_INTERVAL_S = 1.4
"""With samples 0.5 s apart, up to 35 nodes are read at every sample, and over 70 at every third."""
MEMORY_STEP = 0.01
"""A smaller relative change of memory is not reported, so that a steady node adds nothing to the journal."""
SETTLED_S = 2.0
_LISTING_LOAD = 0.01
"""The fraction of a core that listing one process's descriptors may take."""
_STATUS = re.compile(
    rb"RssAnon:\s+(\d+).*\n.*\nRssShmem:\s+(\d+)(?:.*\n)+?VmSwap:\s+(\d+)(?:.*\n)+?Threads:\s+(\d+)"
)
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")


class Resources(NamedTuple):
    """What one node uses. ``memory`` is in bytes."""

    memory: int
    open_files: int
    threads: int


class ResourceMeter:
    """Reads the nodes' resources, and returns those that changed."""

    def __init__(self) -> None:
        self._reported: dict[str, Resources | None] = {}
        self._due_at = 0.0
        self._counts_in_stat = abs(os.stat("/proc/self/fd").st_size - len(os.listdir("/proc/self/fd"))) <= 1
        """Since Linux 6.2, the size of ``/proc/PID/fd`` is the number of its entries."""
        self._settled: dict[int, bool] = {}
        """PID → whether it belongs to its node, once that can no longer change."""
        self._listings: dict[int, tuple[int, float]] = {}
        """PID → its number of descriptors, and until when that is reused."""

    def changes(
        self, pids: Mapping[str, Collection[int]], replaced: Collection[str] = ()
    ) -> dict[str, Resources | None]:
        """Return the new values by node; None for a node without a readable process.

        ``pids`` has each node's candidate processes. The ``replaced`` nodes are read even if none is due.
        """
        now, nodes = time.monotonic(), replaced
        if now >= self._due_at:
            self._due_at = now + min(MAX_INTERVAL_S, INTERVAL_PER_NODE_S * len(pids))
            nodes = [*pids, *(self._reported.keys() - pids.keys())]
            alive = {pid for members in pids.values() for pid in members}
            for cache in (self._settled, self._listings):
                for pid in cache.keys() - alive:
                    del cache[pid]
        changed = {}
        for node in nodes:
            old, new = self._reported.get(node), self._read(pids.get(node, ()))
            if old and new and old[1:] == new[1:] and abs(new.memory - old.memory) < MEMORY_STEP * old.memory:
                continue
            if new != old or node not in self._reported:
                changed[node] = self._reported[node] = new
        return changed

    def _read(self, pids: Collection[int]) -> Resources | None:
        memory_kib = open_files = threads = 0
        for pid in self.members(pids):
            try:
                if not (match := _STATUS.search(read_file(f"/proc/{pid}/status"))):  # a zombie
                    continue
                open_files += self._open_files(pid)
            except PermissionError:
                return None
            except OSError:
                continue
            memory_kib += int(match[1]) + int(match[2]) + int(match[3])
            threads += int(match[4])
        return Resources(1024 * memory_kib, open_files, threads) if threads else None

    def _open_files(self, pid: int) -> int:
        if self._counts_in_stat:
            return os.stat(f"/proc/{pid}/fd").st_size
        count, until = self._listings.get(pid, (0, 0.0))
        if (now := time.monotonic()) >= until:
            began = time.thread_time()
            count = len(os.listdir(f"/proc/{pid}/fd"))
            self._listings[pid] = count, now + (time.thread_time() - began) / _LISTING_LOAD
        return count

    def members(self, pids: Collection[int]) -> list[int]:
        """Leave out Seatrial's processes, and young ones that the node did not start, like health checks."""
        belongs, unsettled = {}, []
        for pid in pids:
            if pid in self._settled:
                belongs[pid] = self._settled[pid]
                continue
            try:
                name, _, stat = read_file(f"/proc/{pid}/stat").rpartition(b")")
                is_helper = has_auxiliary_mark(pid)
            except PermissionError:
                return []
            except OSError:
                continue
            fields = stat.split()
            if f"({RUNTIME_INIT_PREFIX}".encode() not in name:
                is_helper |= int(fields[3]) == os.getsid(0)
                unsettled.append((int(fields[19]) / _TICKS_PER_S, pid, int(fields[1]), is_helper))
        for started, pid, parent, is_helper in sorted(unsettled):
            is_settled = time.clock_gettime(time.CLOCK_BOOTTIME) - started > SETTLED_S
            is_first = not any(belongs.values())
            belongs[pid] = not is_helper and (is_settled or is_first or belongs.get(parent, False))
            if is_settled:
                self._settled[pid] = belongs[pid]
        return [pid for pid, is_member in belongs.items() if is_member]

"""Memory accounting and OOM victim selection for processes that already exceed a limit.

The kernel's OOM killer acts only on new allocations. Memory that a process allocated before joining a cgroup
stays charged to its previous cgroup, and cgroup v1 rejects a limit below the current usage.
"""

from __future__ import annotations

from collections.abc import Iterable

from faults.agent.kernel.cgroup_hierarchies import read

SLACK = 1.05
"""Tolerated ratio of usage to limit, because shared memory cannot be attributed exactly."""


def memory_of(pid: int) -> int:
    """Return a process's anonymous and shmem memory in bytes, as proportional set size (PSS)."""
    rollup = _read_sizes(f"/proc/{pid}/smaps_rollup")
    if not rollup:
        return _memory_upper_bound(pid)
    return sum(rollup.get(field, 0) for field in ("Pss_Anon", "Pss_Shmem"))


def choose_victims(pids: Iterable[int], size: int) -> list[int]:
    """Choose pids to kill, largest first, until the rest fit in ``size`` bytes (times ``SLACK``)."""
    pids = list(pids)
    if sum(map(_memory_upper_bound, pids)) <= size * SLACK:  # RSS is cheaper to read than PSS
        return []
    memory_by_pid = {pid: memory_of(pid) for pid in pids}
    victims: list[int] = []
    for pid in sorted(memory_by_pid, key=lambda p: memory_by_pid[p], reverse=True):
        if sum(memory_by_pid.values()) <= size * SLACK:
            break
        del memory_by_pid[pid]
        victims.append(pid)
    return victims


def _memory_upper_bound(pid: int) -> int:
    """Return an upper bound for ``memory_of`` that counts shared pages in full (RSS)."""
    status = _read_sizes(f"/proc/{pid}/status")
    return status.get("RssAnon", 0) + status.get("RssShmem", 0)


def _read_sizes(path: str) -> dict[str, int]:
    """Parse a file of ``Name: 12 kB`` lines into sizes in bytes."""
    rows = (line.split() for line in read(path).splitlines())
    size_rows = (row for row in rows if len(row) == 3 and row[2] == "kB")
    return {label.rstrip(":"): int(size_kib) * 1024 for label, size_kib, _ in size_rows}

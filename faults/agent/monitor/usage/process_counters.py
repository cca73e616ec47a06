"""The CPU time and disk writes of one node, summed over all processes that it has had.

The kernel adds a child's counters to its parent's when the parent reaps it. It does not for an orphan, or if
the parent ignores SIGCHLD. So the totals grow by each process's gain, less what it has inherited from
children that were already counted.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import NamedTuple

from faults.agent.kernel.auxiliary_mark import read_file

_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_MAX_PASSES = 4


class _Process(NamedTuple):
    started: int
    parent: int
    ticks: int
    reaped_ticks: int
    written: int
    """Including that of reaped children, which the kernel does not report separately."""


_NEW = _Process(0, 0, 0, 0, 0)


class ProcessCounters:
    """One node's totals. They lack what a process used after its last reading, unless the node reaps it."""

    def __init__(self) -> None:
        self._processes: dict[int, _Process] = {}
        """By PID, parents first. A zombie stays until it is reaped."""
        self._ticks = self._written = 0
        self._is_read = False
        self._hides_writes = False

    @property
    def cpu_s(self) -> float | None:
        """User and system time; None until a process has been read."""
        return self._ticks / _TICKS_PER_S if self._is_read else None

    @property
    def written(self) -> int | None:
        """The bytes that the processes have dirtied in the page cache or written directly, if readable."""
        return self._written if self._is_read and not self._hides_writes else None

    def update(self, members: Iterable[int]) -> None:
        """Add the gains since the last call. ``members`` are the node's living processes."""
        previous = self._processes
        pids = list(dict.fromkeys([*previous, *members]))
        # A child that is reaped just after its parent was read would be missing from both, so read again.
        for _ in range(_MAX_PASSES):
            self._hides_writes = False
            current = {pid: one for pid in pids if (one := self._read(pid, previous.get(pid)))}
            if len(current) == len(pids):
                break
            pids = list(current)
        inherited: dict[int, tuple[int, int]] = {}
        for pid in previous.keys() - current.keys():
            ended, heir = previous[pid], previous[pid].parent
            for _ in previous:  # bounded, because reused PIDs can form a cycle
                if heir in current or heir not in previous:
                    break
                heir = previous[heir].parent
            ticks, written = inherited.get(heir, (0, 0))
            inherited[heir] = ticks + ended.ticks + ended.reaped_ticks, written + ended.written
        for pid, new in current.items():
            old = previous.get(pid, _NEW)
            ticks, written = inherited.get(pid, (0, 0))
            self._ticks += max(0, new.ticks - old.ticks) + max(0, new.reaped_ticks - old.reaped_ticks - ticks)
            self._written += max(0, new.written - old.written - written)
        self._processes = dict(sorted(current.items(), key=lambda item: item[1].started))
        self._is_read |= bool(current)

    def _read(self, pid: int, old: _Process | None) -> _Process | None:
        """Return None if the process has ended, also if another one has its PID by now."""
        try:
            fields = read_file(f"/proc/{pid}/stat").rpartition(b")")[2].split(None, 21)
        except OSError:
            return None
        if not fields or (old and old.started != int(fields[19])):
            return None
        try:
            written = int(read_file(f"/proc/{pid}/io").split()[11])
        except (OSError, IndexError):
            written = (old or _NEW).written
            self._hides_writes |= fields[20] != b"0"  # only root may read that of an exiting process
        user, system, reaped_user, reaped_system = map(int, fields[11:15])
        return _Process(int(fields[19]), int(fields[1]), user + system, reaped_user + reaped_system, written)

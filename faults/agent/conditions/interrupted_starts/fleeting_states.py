"""Tells a phase of a start from the instant between two file operations.

LevelDB, for example, never opens again if it is killed between creating its manifest and ``CURRENT``. A
real crash almost never meets that instant, but kills that aim at the first writes often would. A busy host
stretches it, so it is measured by the node's own work, and not by the clock.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterable

from faults.agent.kernel.auxiliary_mark import stat_fields

WORK_S = 0.03
UNWATCHED_WORK_S = 0.3
"""The CPU time to wait for, if the node's files cannot be watched."""
MAX_ENTRY_CHANGES = 100
"""A node that keeps creating files for this long is in a phase too."""


class PhaseWait:
    """The wait of one kill that is due."""

    def __init__(self, entry_changes: int, *, is_watched: bool) -> None:
        self._first_changes, self._changes = entry_changes, -1
        self._work_s = WORK_S if is_watched else UNWATCHED_WORK_S
        self._enough_cpu_s = 0.0
        self._pids: list[int] = []

    def is_over(self, find_pids: Callable[[], list[int]], entry_changes: int) -> bool:
        """Return whether the node sleeps or has done some work, since its files last came or went."""
        if entry_changes != self._changes:  # a scan of all processes is too slow for every attempt
            self._pids = find_pids()
        cpu_s, is_asleep = _activity(self._pids)
        if entry_changes != self._changes:
            self._changes, self._enough_cpu_s = entry_changes, cpu_s + self._work_s
            return self.is_overdue(entry_changes)
        return is_asleep or cpu_s >= self._enough_cpu_s

    def is_overdue(self, entry_changes: int) -> bool:
        """Return whether the files have kept changing for so long that any instant will do."""
        return entry_changes > self._first_changes + MAX_ENTRY_CHANGES


def _activity(pids: Iterable[int]) -> tuple[float, bool]:
    """Return the processes' CPU time, and whether no thread runs, waits for a CPU or waits for a disk."""
    ticks, is_asleep = 0, True
    for pid in pids:
        with contextlib.suppress(OSError, IndexError):
            ticks += sum(map(int, stat_fields(pid)[11:15]))  # with those of its ended children
            threads = os.listdir(f"/proc/{pid}/task")
            is_asleep = is_asleep and all(stat_fields(f"{pid}/task/{one}")[0] not in b"RD" for one in threads)
    return ticks / os.sysconf("SC_CLK_TCK"), is_asleep

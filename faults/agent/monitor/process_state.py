"""The state and start time of nodes' processes, read from /proc independently of the agent's reports.

Membership is by network namespace, or by cgroup for containers and pods. The agent's processes and auxiliary
programs (with ``AUXILIARY`` in their environment) are excluded. In a shared namespace, the agent names a
node's processes, and each of them then counts until it exits.
"""

from __future__ import annotations

import collections
import contextlib
import os
import time
from collections.abc import Iterable
from typing import NamedTuple

from faults.agent.monitor.cgroup_pids import RUNTIME_INIT_PREFIX, pids_in
from faults.agent.monitor.node_registry import WatchedNode

AUXILIARY = b"SEATRIAL_BESIDE="
RUNNING, STOPPED, NONE = "running", "stopped", "none"
_MAKING = f"({RUNTIME_INIT_PREFIX}".encode()
_READ = os.O_RDONLY | os.O_CLOEXEC
_MOST_STAT = 1024
_TICKS = os.sysconf("SC_CLK_TCK")
_SETTLED_S = 2.0
"""A younger process may still have its parent's environment."""
_ordinary: dict[str, int] = {}
"""Processes known not to be auxiliary (PID → start in ticks), to avoid rereading the environment."""
_PLACED_S = 2.0
"""How long the namespace of an established process is cached."""


class _CachedStat(NamedTuple):
    """A cached descriptor of ``/proc/PID/stat``, because opening the file costs more than reading it."""

    file: int
    inode: int
    until: float


_kept: dict[str, _CachedStat] = {}
_listed: dict[str, dict[int, int]] = {}
"""Node in a shared namespace → PID → start time of its living processes."""


class ProcessSummary(NamedTuple):
    """A summary of a node's processes.

    ``state`` is ``running`` (at least one is not stopped), ``stopped`` or ``none``. ``oldest`` is the
    earliest start time in ticks since boot, or None without processes.
    """

    state: str
    oldest: int | None

    def start_time(self) -> float | None:
        """Return the earliest start time in monotonic seconds, accurate to one tick."""
        if self.oldest is None:
            return None
        slept = time.clock_gettime(time.CLOCK_BOOTTIME) - time.clock_gettime(time.CLOCK_MONOTONIC)
        return self.oldest / _TICKS - slept


_NO_PROCESSES = ProcessSummary(NONE, None)


def summarize_processes(nodes: Iterable[WatchedNode], home: int) -> dict[str, ProcessSummary]:
    """Return the current process summary of each node.

    ``home`` is the inode of the monitor process's own namespace, which never identifies a node.
    """
    nodes = list(nodes)
    inodes = {n.name: n.identity[1] for n in nodes}
    shared = {i for i, count in collections.Counter(inodes.values()).items() if count > 1} | {home}
    summaries = {n.identity[1]: _NO_PROCESSES for n in nodes if not n.group and n.identity[1] not in shared}
    all_pids = [name for name in os.listdir("/proc") if name.isdecimal()] if summaries else []
    now = time.monotonic()
    for name in all_pids:
        try:
            if (kept := _kept.get(name)) is not None:
                if now < kept.until and kept.inode in summaries:
                    with contextlib.suppress(ProcessLookupError):  # the PID was reused
                        stat = os.pread(kept.file, _MOST_STAT, 0)
                        summaries[kept.inode], _ = _add_stat(summaries[kept.inode], stat)
                        continue
                _close_cached(name)
            inode = os.stat(f"/proc/{name}/ns/net").st_ino
            if inode in summaries:
                summaries[inode] = _add_process(summaries[inode], name)
                if name in _ordinary:
                    _kept[name] = _CachedStat(os.open(f"/proc/{name}/stat", _READ), inode, now + _PLACED_S)
        except OSError:
            continue
    for name in _kept.keys() - set(all_pids):
        _close_cached(name)
    if len(_ordinary) > 2 * len(all_pids) + 1000:  # most of them have ended
        _ordinary.clear()
    grouped = {n.name: _in_group(n) if n.group else _of_listed(n) for n in nodes if n.group or n.shared}
    return {
        name: summaries[i] for name, i in inodes.items() if i in summaries and name not in grouped
    } | grouped


def known_processes(nodes: Iterable[WatchedNode]) -> dict[str, list[int]]:
    """Return the PIDs of each node that has any, without scanning /proc. Younger processes may be missing."""
    by_namespace: dict[int, list[int]] = {}
    for pid, kept in _kept.items():
        by_namespace.setdefault(kept.inode, []).append(int(pid))
    pids_by_node = {}
    for node in nodes:
        if node.group:
            pids = [pid for pid in pids_in(node.group) if pid != node.sandbox]
        else:
            pids = list(_listed.get(node.name, ()) if node.shared else by_namespace.get(node.identity[1], ()))
        if pids:
            pids_by_node[node.name] = sorted(pids)
    return pids_by_node


def _of_listed(node: WatchedNode) -> ProcessSummary:
    summary, before, alive = _NO_PROCESSES, _listed.get(node.name, {}), {}
    for pid in {*before, *node.pids}:
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            added, started = _add_stat(summary, file.read(_MOST_STAT))
            if before.get(pid, started) == started:  # otherwise the PID was reused
                summary, alive[pid] = added, started
    _listed[node.name] = alive
    return summary


def _in_group(node: WatchedNode) -> ProcessSummary:
    summary = _NO_PROCESSES
    for pid in pids_in(node.group):
        if pid != node.sandbox:
            with contextlib.suppress(OSError):
                summary = _add_process(summary, str(pid))
    return summary


def _add_process(summary: ProcessSummary, pid: str) -> ProcessSummary:
    """Add a process to a summary, unless it is excluded. Raises OSError if it has exited."""
    if os.getsid(int(pid)) == os.getsid(0):
        return summary
    fd = os.open(f"/proc/{pid}/stat", _READ)  # in half the time of a file object
    try:
        stat = os.read(fd, _MOST_STAT)
    finally:
        os.close(fd)
    updated, started = _add_stat(summary, stat)
    return summary if updated != summary and _is_auxiliary(pid, started) else updated


def _add_stat(summary: ProcessSummary, stat: bytes) -> tuple[ProcessSummary, int]:
    """Add a ``/proc/PID/stat`` line to a summary. Also return the process's start time."""
    fields = stat[stat.rindex(b")") + 2 :].split(None, 20)
    letter, started = fields[0], int(fields[19])
    if letter in b"ZX" or _MAKING in stat:
        return summary, started
    state = STOPPED if letter in b"Tt" and summary.state != RUNNING else RUNNING
    return ProcessSummary(state, started if summary.oldest is None else min(started, summary.oldest)), started


def _close_cached(pid: str) -> None:
    os.close(_kept.pop(pid).file)


def _is_auxiliary(pid: str, started: int) -> bool:
    """Return whether a process is an auxiliary program. Raises OSError if it has exited."""
    if _ordinary.get(pid) == started:
        return False
    with open(f"/proc/{pid}/environ", "rb", buffering=0) as file:
        if AUXILIARY in file.read(1 << 16):
            return True
    if time.clock_gettime(time.CLOCK_BOOTTIME) - started / _TICKS > _SETTLED_S:
        _ordinary[pid] = started
    return False

"""The state and start time of nodes' processes, read from /proc independently of the agent's reports.

Membership is by network namespace, or by cgroup for containers and pods. The agent's processes and auxiliary
programs (see ``kernel.auxiliary_mark``) are excluded. In a shared namespace, the agent names a
node's processes, and each of them then counts until it exits.
"""

from __future__ import annotations

import collections
import contextlib
import os
import time
from collections.abc import Iterable
from typing import NamedTuple

from faults.agent.kernel.auxiliary_mark import has_auxiliary_mark, read_file
from faults.agent.kernel.cgroup_pids import RUNTIME_INIT_PREFIX, pids_in
from faults.agent.worker.node_registry import WatchedNode

RUNNING, STOPPED, NONE = "running", "stopped", "none"
_RUNTIME_INIT_COMM = f"({RUNTIME_INIT_PREFIX}".encode()
_READ_FLAGS = os.O_RDONLY | os.O_CLOEXEC
_MAX_STAT_BYTES = 1024
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_SETTLED_S = 2.0
"""A younger process may still have its parent's environment."""
_non_auxiliary: dict[str, int] = {}
"""Processes known not to be auxiliary (PID → start in ticks), to avoid rereading the environment."""
_NAMESPACE_CACHE_S = 2.0
"""How long the namespace of an established process is cached."""


class _CachedStat(NamedTuple):
    """A cached descriptor of ``/proc/PID/stat``, because opening the file costs more than reading it."""

    file: int
    inode: int
    until: float


_cached_stats: dict[str, _CachedStat] = {}
os.register_at_fork(after_in_child=_cached_stats.clear)  # a child closes the inherited descriptors
_listed_processes: dict[str, dict[int, int]] = {}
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
        # ``oldest`` counts ticks since boot, including system suspends, which the monotonic clock leaves out.
        suspended_s = time.clock_gettime(time.CLOCK_BOOTTIME) - time.clock_gettime(time.CLOCK_MONOTONIC)
        return self.oldest / _TICKS_PER_S - suspended_s


_NO_PROCESSES = ProcessSummary(NONE, None)


def summarize_processes(
    nodes: Iterable[WatchedNode], own_inode: int, candidates: dict[str, list[int]] | None = None
) -> dict[str, ProcessSummary]:
    """Return, for each node, whether its processes are running and when the oldest one started.

    A node's processes are found in one of three ways:

    - If the node has a cgroup (``group``), they are the members of that cgroup.
    - If it is in a ``shared`` network namespace, they are the PIDs that the agent has listed.
    - Otherwise they are all processes in its network namespace. That works only if no other node uses the
      namespace, and it is not the monitor process's own (``own_inode``). If not, the node is left out.

    ``candidates`` receives the PIDs that were found for each node, including those that are excluded.
    """
    candidates = {} if candidates is None else candidates
    nodes = list(nodes)
    inodes = {node.name: node.identity[1] for node in nodes}  # of their network namespaces
    node_count_by_inode = collections.Counter(inodes.values())
    shared_inodes = {inode for inode, count in node_count_by_inode.items() if count > 1} | {own_inode}
    # Start with an empty summary for each private namespace. The scan of /proc fills them in.
    summaries = {
        inodes[node.name]: _NO_PROCESSES
        for node in nodes
        if not node.group and inodes[node.name] not in shared_inodes
    }
    by_namespace = _scan_processes(summaries)
    by_node = {}
    for node in nodes:
        name, inode = node.name, inodes[node.name]
        if node.group:
            candidates[name] = [pid for pid in pids_in(node.group) if pid != node.sandbox]
            by_node[name] = _summarize_cgroup(candidates[name])
        elif node.shared:
            by_node[name] = _summarize_listed(node)
            candidates[name] = list(_listed_processes[name])
        elif inode in summaries:
            by_node[name], candidates[name] = summaries[inode], by_namespace[inode]
    return by_node


def _scan_processes(summaries: dict[int, ProcessSummary]) -> dict[int, list[int]]:
    """Add every process in /proc to the summary of its network namespace, updating ``summaries`` in place.

    ``summaries`` is keyed by the namespace's inode. Return the PIDs in each of those namespaces.

    This runs for every sample, so it must be cheap. Once a process is known to belong to a node, its
    namespace is cached for a short time, and its stat file is kept open (``_cached_stats``).
    """
    all_pids = [name for name in os.listdir("/proc") if name.isdecimal()] if summaries else []
    now = time.monotonic()
    found: dict[int, list[int]] = collections.defaultdict(list)
    for name in all_pids:
        try:
            # Fast path: read the stat file that is still open.
            cached = _cached_stats.get(name)
            if cached is not None:
                if now < cached.until and cached.inode in summaries:
                    with contextlib.suppress(ProcessLookupError):  # the PID was reused
                        stat = os.pread(cached.file, _MAX_STAT_BYTES, 0)
                        summaries[cached.inode], _ = _add_stat(summaries[cached.inode], stat)
                        found[cached.inode].append(int(name))
                        continue
                _close_cached(name)
            # Slow path: look up the namespace, and open the stat file.
            inode = os.stat(f"/proc/{name}/ns/net").st_ino
            if inode not in summaries:
                continue
            found[inode].append(int(name))
            summaries[inode] = _add_process(summaries[inode], name)
            # Only a process that is known to belong to the node may take the fast path next time.
            if name in _non_auxiliary:
                stat_fd = os.open(f"/proc/{name}/stat", _READ_FLAGS)
                _cached_stats[name] = _CachedStat(file=stat_fd, inode=inode, until=now + _NAMESPACE_CACHE_S)
        except OSError:  # typically, the process has exited
            continue
    _prune_caches(all_pids)
    return found


def _prune_caches(all_pids: list[str]) -> None:
    """Drop cached data about processes that have exited. ``all_pids`` are those that the last scan listed."""
    for name in _cached_stats.keys() - set(all_pids):
        _close_cached(name)
    if len(_non_auxiliary) > 2 * len(all_pids) + 1000:  # most of them have ended
        _non_auxiliary.clear()


def known_processes(nodes: Iterable[WatchedNode]) -> dict[str, list[int]]:
    """Return the PIDs of each node that has any, without scanning /proc. Younger processes may be missing."""
    by_namespace: dict[int, list[int]] = {}
    for pid, cached in _cached_stats.items():
        by_namespace.setdefault(cached.inode, []).append(int(pid))
    pids_by_node = {}
    for node in nodes:
        if node.group:  # the cgroup of a container or pod
            pids = [pid for pid in pids_in(node.group) if pid != node.sandbox]
        elif node.shared:  # in a shared namespace, the agent lists the node's processes
            pids = list(_listed_processes.get(node.name, ()))
        else:
            _, namespace_inode = node.identity
            pids = list(by_namespace.get(namespace_inode, ()))
        if pids:
            pids_by_node[node.name] = sorted(pids)
    return pids_by_node


def _summarize_listed(node: WatchedNode) -> ProcessSummary:
    """Summarize the processes of a node that shares its network namespace with other programs.

    The namespace does not identify such a node, so the agent lists its PIDs (``node.pids``). A PID that was
    listed once is remembered in ``_listed_processes``, and counts until its process exits.
    """
    summary = _NO_PROCESSES
    # Both map a PID to its start time.
    previous = _listed_processes.get(node.name, {})
    alive = {}
    for pid in {*previous, *node.pids}:
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            updated, started = _add_stat(summary, file.read(_MAX_STAT_BYTES))
            pid_was_reused = pid in previous and previous[pid] != started
            if not pid_was_reused:
                summary = updated
                alive[pid] = started
    _listed_processes[node.name] = alive
    return summary


def _summarize_cgroup(pids: Iterable[int]) -> ProcessSummary:
    summary = _NO_PROCESSES
    for pid in pids:
        with contextlib.suppress(OSError):
            summary = _add_process(summary, str(pid))
    return summary


def _add_process(summary: ProcessSummary, pid: str) -> ProcessSummary:
    """Add a process to a summary, unless it is excluded. Raises OSError if it has exited.

    The agent's own session and auxiliary programs are excluded.
    """
    if os.getsid(int(pid)) == os.getsid(0):
        return summary
    updated, started = _add_stat(summary, read_file(f"/proc/{pid}/stat", _MAX_STAT_BYTES))
    if updated == summary:
        return updated  # the process makes no difference, so save the read of its environment
    return summary if _is_auxiliary(pid, started) else updated


def _add_stat(summary: ProcessSummary, stat: bytes) -> tuple[ProcessSummary, int]:
    """Add a ``/proc/PID/stat`` line to a summary. Also return the process's start time."""
    # Split what follows the command name, which is in parentheses and may contain spaces.
    fields = stat[stat.rindex(b")") + 2 :].split(None, 20)
    state_letter, started = fields[0], int(fields[19])
    # Leave out dead processes (Z, X), and runc before it has executed the container's program.
    if state_letter in b"ZX" or _RUNTIME_INIT_COMM in stat:
        return summary, started
    # A node counts as stopped only if all its processes are, by a signal (T) or a tracer (t).
    state = STOPPED if state_letter in b"Tt" and summary.state != RUNNING else RUNNING
    earliest_start = started if summary.oldest is None else min(started, summary.oldest)
    return ProcessSummary(state, earliest_start), started


def _close_cached(pid: str) -> None:
    os.close(_cached_stats.pop(pid).file)


def _is_auxiliary(pid: str, started: int) -> bool:
    """Return whether a process's environment marks it as auxiliary, such as an observer's command.

    ``started`` is its start time in ticks since boot. Raises OSError if it has exited.
    """
    if _non_auxiliary.get(pid) == started:
        return False
    if has_auxiliary_mark(pid):
        return True
    # Cache the result only for an older process: a young one may still have its parent's environment.
    age_s = time.clock_gettime(time.CLOCK_BOOTTIME) - started / _TICKS_PER_S
    if age_s > _SETTLED_S:
        _non_auxiliary[pid] = started
    return False

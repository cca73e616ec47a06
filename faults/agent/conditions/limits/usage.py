"""Measurement of nodes' CPU time and memory use, and a test write to their data folders.

Values come from the node's cgroups where available, otherwise from its processes in /proc.

In the reply, ``memory`` is the processes' anonymous and shared memory. The ``_limit`` fields are read from
the kernel, and are null without a limit. In ``disk``, ``accepts_bytes_s`` is the rate at which the timed
writes returned, which is what applications experience, and ``bytes_s`` includes the flush. After a timeout,
``most_bytes_s`` is an upper bound on the first. ``why`` explains a failed write or an unknown speed.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from faults.agent.conditions.limits.cgroups import Cgroup
from faults.agent.conditions.limits.node_limits import NO_LIMITS
from faults.agent.conditions.limits.oom_victims import memory_of
from faults.agent.conditions.limits.reconciler import LimitsReconciler
from faults.agent.conditions.limits.write_probe import WriteProbe
from faults.agent.event_loop import Loop, now
from faults.agent.kernel.cgroup_hierarchies import ACCOUNT, CPU, IO, MEMORY, table
from faults.agent.node_state import Node
from faults.agent.processes.reconciler import Nodes

_TRIES = 3
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")


class Usage:
    """The handler of the ``usage`` request."""

    def __init__(self, loop: Loop, nodes: Nodes, limits: LimitsReconciler) -> None:
        self._loop = loop
        self._nodes = nodes
        self._limits = limits

    def measure(
        self, names: list[str], speeds: Mapping[str, int], answer: Callable[[dict[str, Any]], None]
    ) -> None:
        """Measure the nodes, and call ``answer`` when every test write has finished or timed out.

        ``speeds`` maps each node whose disk speed is to be measured to the limit to verify, in bytes/s. A
        node whose limits change meanwhile is measured again, so that each result describes one state. If they
        keep changing, its ``disk`` result is None.
        """
        result: dict[str, Any] = {}
        tries_left = dict.fromkeys(names, _TRIES)

        def on_probe_done(
            name: str, limits_at_start: Mapping[str, Any] | None, disk: dict[str, Any] | None
        ) -> None:
            """Store a node's disk result, or measure again if its limits changed during the probe."""
            limits_unchanged = limits_at_start == self._limits.wanted(name)
            tries_left[name] -= 1
            if not limits_unchanged and tries_left[name]:
                measure_node(name, self._pids([name])[name])
                return
            result[name]["disk"] = disk if limits_unchanged else None
            del tries_left[name]
            if not tries_left:
                answer(result)

        def measure_node(name: str, pids: list[int]) -> None:
            result[name] = self._read_usage(name, pids)
            self._probe_disk(
                self._nodes[name], speeds.get(name), partial(on_probe_done, name, self._limits.wanted(name))
            )

        for name, pids in self._pids(names).items():
            measure_node(name, pids)
        if not names:
            answer(result)

    def _pids(self, names: list[str]) -> dict[str, list[int]]:
        members = self._nodes.members(self._nodes[node_name] for node_name in names)
        return {name: [member.pid for member in members[name]] for name in names}

    def _read_usage(self, name: str, pids: list[int]) -> dict[str, Any]:
        """Return a node's current CPU and memory use, with its limits."""
        limits = self._limits.node_limits(name)
        cpu_cgroup = limits.group(CPU) if limits else None
        memory_cgroup = limits.group(MEMORY) if limits else None
        cpuacct = limits.group(ACCOUNT) if limits else None
        return {
            "at": round(now(), 6),
            **_cpu_usage(cpu_cgroup, cpuacct, pids),
            "memory": sum(memory_of(pid) for pid in pids),
            **_memory_usage(memory_cgroup),
            **(limits.limits() if limits else NO_LIMITS),
        }

    def _probe_disk(
        self, node: Node, speed: int | None, done: Callable[[dict[str, Any] | None], None]
    ) -> None:
        """Start a test write to the node's data folder, and pass its result to ``done``.

        ``speed`` is the disk speed limit to verify in bytes/s, if any. The result is None if the node has no
        data folder.
        """
        folder = node.spec.data
        if folder is None:
            done(None)
            return
        limits = self._limits.node_limits(node.name)
        io_cgroup = limits.group(IO) if limits else None
        WriteProbe(self._loop, folder, io_cgroup, speed, done)  # the constructor starts the write


def _cpu_usage(group: Cgroup | None, cpuacct: Cgroup | None, pids: list[int]) -> dict[str, Any]:
    """Return a node's CPU seconds used, and the throttling statistics of its CPU cgroup (``group``).

    The CPU time comes from that cgroup, or else from the v1 ``cpuacct`` cgroup, or else from the processes.
    ``cpu_of`` says whether a cgroup or the processes were the source.
    """
    throttled_s = periods = None
    used_s = None
    if group:
        stat = table(f"{group.folder}/cpu.stat")
        periods = stat.get("nr_periods")
        # Cgroup v2 reports microseconds (``_usec``), and v1 nanoseconds.
        if "throttled_time" in stat:
            throttled_s = stat["throttled_time"] / 1e9
        elif "throttled_usec" in stat:
            throttled_s = stat["throttled_usec"] / 1e6
        used_s = stat["usage_usec"] / 1e6 if "usage_usec" in stat else None
    if cpuacct and used_s is None and cpuacct.get("cpuacct.usage"):
        used_s = int(cpuacct.get("cpuacct.usage")) / 1e9
    source = "processes" if used_s is None else "group"
    if used_s is None:
        used_s = sum(_cpu_time_of(pid) for pid in pids)
    return {"cpu_s": used_s, "cpu_of": source, "cpu_throttled_s": throttled_s, "cpu_periods": periods}


def _memory_usage(group: Cgroup | None) -> dict[str, Any]:
    """Return the cgroup's peak memory use and its count of limit hits and OOM events."""
    peak: str = ""
    failures = None
    if group and group.tree.version == 2:
        peak = group.get("memory.peak")
        events = table(f"{group.folder}/memory.events")
        failures = events.get("max", 0) + events.get("oom", 0)
    elif group:
        peak = group.get("memory.max_usage_in_bytes")
        # failcnt counts limit hits, but a nested cgroup may report only oom_kill.
        failures = int(group.get("memory.failcnt") or 0)
        failures += table(f"{group.folder}/memory.oom_control").get("oom_kill", 0)
    return {"memory_peak": int(peak) if peak else None, "memory_failures": failures}


def _cpu_time_of(pid: int) -> float:
    """Return the CPU time of a process, in seconds."""
    try:
        with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
            # The command name is in parentheses and may contain spaces, so split only what follows it.
            fields_after_name = file.read(1024).rpartition(b")")[2].split()
    except OSError:
        return 0.0
    user_ticks, system_ticks = int(fields_after_name[11]), int(fields_after_name[12])
    return (user_ticks + system_ticks) / _TICKS_PER_S

"""One node's cgroups and their CPU, memory and disk bandwidth limits.

``reconciler`` decides when they apply and to which processes.
"""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Callable, Mapping
from typing import Any

from faults.agent.conditions.limits import disk_throttle
from faults.agent.conditions.limits.cgroup_hierarchies import (
    ACCOUNT,
    CPU,
    IO,
    MEMORY,
    Hierarchy,
    read,
    with_controller,
)
from faults.agent.conditions.limits.cgroups import Cgroup, CgroupError
from faults.agent.conditions.limits.oom_victims import choose_victims, memory_of
from faults.agent.undo import UndoLog, start_ticks

RESOURCES = {"cpu": (CPU, ACCOUNT), "memory": (MEMORY,), "disk_bytes_s": (IO,)}
"""The limits that cgroups enforce, with the controllers that each needs."""
NO_LIMITS: Mapping[str, Any] = {"cpu_limit": None, "memory_limit": None, "disk_limit": None}
"""The value of ``NodeLimits.limits`` for a node without limits."""
_PERIOD_US, _LONG_PERIOD_US, _LEAST_QUOTA_US = 100_000, 1_000_000, 1000
_PAGE = os.sysconf("SC_PAGE_SIZE")
_LEAST_MEMORY = 16 * _PAGE
_UNLIMITED = 1 << 60
"""Cgroup v1 reports unlimited memory as at least this many bytes."""
_NO_LIMIT = {
    (1, "cpu"): {"cpu.cfs_quota_us": "-1"},
    (2, "cpu"): {"cpu.max": "max"},
    (1, "memory"): {"memory.memsw.limit_in_bytes": "-1", "memory.limit_in_bytes": "-1"},
    (2, "memory"): {"memory.max": "max", "memory.swap.max": "max"},
}
Pids = Callable[[], list[int]]


class NodeLimits:
    """A node's cgroups. ``data`` is the agent's path to its data folder; ``owner`` tags their names."""

    def __init__(
        self, name: str, owner: str, trees: list[Hierarchy], undo: UndoLog, data: str | None
    ) -> None:
        self.name = name
        self.wanted: Mapping[str, Any] = {}
        self._groups: dict[str, Cgroup] = {}
        """The cgroups by their hierarchy's mount point."""
        self._leaving: list[Cgroup] = []
        self._owner = owner
        self._trees = trees
        self._undo = undo
        self._data = data
        self._records: dict[str, int] = {}
        self._set: dict[str, dict[str, str]] = {}
        self._known: set[tuple[int, int]] = set()
        self._before: dict[tuple[int, int], int] = {}
        """(pid, start time) → bytes in use when it joined, which stay charged to its old cgroup."""
        self._ended: set[tuple[int, int]] = set()
        """Processes that were killed for exceeding the memory limit and are still exiting."""
        self._misplaced_pids: list[int] = []
        self._device: str | None = None
        self._write_through_record = 0

    @property
    def leaving(self) -> bool:
        """Whether any cgroup is waiting to be removed."""
        return bool(self._leaving)

    def group(self, controller: str) -> Cgroup | None:
        """Return the node's cgroup in the controller's hierarchy, or None."""
        tree = with_controller(self._trees, controller)
        return self._groups.get(tree.mount) if tree else None

    # --- applying limits

    def limits(self) -> dict[str, Any]:
        """Read the limits back from the kernel. None means unlimited.

        The keys are ``cpu_limit`` (cores), ``memory_limit`` (bytes, including memory allocated before the
        processes joined) and ``disk_limit`` (bytes written per second).
        """
        cpu, memory, disk = self.group(CPU), self.group(MEMORY), self.group(IO)
        size = _memory_limit(memory.folder) if memory else None
        bounded = size is not None and size < _UNLIMITED
        return {
            "cpu_limit": _cpu_quota(cpu.folder) if cpu else None,
            "memory_limit": (size or 0) + sum(self._before.values()) if bounded else None,
            "disk_limit": disk_throttle.speed_of(disk, self._device) if disk and self._device else None,
        }

    def hold(self, wanted: Mapping[str, Any], pids: Pids) -> list[str]:
        """Apply these limits, lift all others, and return any errors."""
        problems = []
        before, self.wanted = self.wanted, wanted
        for resource in RESOURCES:
            try:
                if resource in wanted and (resource not in before or wanted[resource] != before[resource]):
                    self._limit(resource, pids)
                elif resource in before and resource not in wanted:
                    self._lift(resource)
            except (CgroupError, OSError) as problem:
                problems.append(f"{self.name}: {problem}")
        needed = {
            t.mount
            for w in RESOURCES
            if w in wanted
            for c in RESOURCES[w]
            if (t := with_controller(self._trees, c))
        }
        for mount in [m for m in self._groups if m not in needed]:
            self._leaving.append(self._groups.pop(mount))
        return problems

    def settle(self) -> list[str]:
        """Remove unused cgroups, and set the memory limit once killed processes have exited.

        Returns messages for whatever is still pending. Call again until the list is empty.
        """
        problems = [
            f"{self.name}: process {pid} uses more memory than the limit allows" for pid in self._ending()
        ]
        if not problems and "memory" in self.wanted and self.group(MEMORY):
            try:
                self._put_memory(int(self.wanted["memory"]))
            except CgroupError as problem:
                problems.append(f"{self.name}: {problem}")
        for group in list(self._leaving):
            why = group.leave()
            if why is None:
                self._leaving.remove(group)
                self._undo.done(self._records.pop(group.tree.mount, 0))
            else:
                problems.append(f"{self.name}: {why}")
        return problems

    def _limit(self, resource: str, pids: Pids) -> None:
        if not pids() and not self._groups:
            return  # the limits are applied when the node starts
        for controller in RESOURCES[resource]:
            tree = with_controller(self._trees, controller)
            if tree is None and controller != ACCOUNT:
                raise CgroupError(f"this machine has no cgroup controller {controller}")
            if tree is not None:
                self._join(tree, pids)
                if controller != ACCOUNT:
                    self._groups[tree.mount].enable(controller)
        if resource == "memory":
            self._kill_over_limit(pids())
        self._put(resource)

    def _join(self, tree: Hierarchy, pids: Pids) -> None:
        if tree.mount in self._groups:
            return
        previous = next((g for g in self._leaving if g.tree == tree), None)
        if previous:
            self._leaving.remove(previous)
        self._groups[tree.mount] = previous or self._made(tree, pids())
        self._enter(self._groups[tree.mount], pids)

    def _made(self, tree: Hierarchy, pids: list[int]) -> Cgroup:
        def note(record: Mapping[str, Any]) -> None:
            former = self._records.get(tree.mount, 0)
            try:
                self._records[tree.mount] = self._undo.record_undo("group", node=self.name, **record)
            except OSError as problem:
                raise CgroupError(
                    f"the undo record of a cgroup cannot be written: {problem.strerror}"
                ) from None
            self._undo.done(former)

        memory_by_pid = {pid: memory_of(pid) for pid in pids}
        group = Cgroup(tree, self._owner, self.name, pids, note)
        if MEMORY in tree.controllers:
            self._before |= {(pid, start_ticks(pid)): size for pid, size in memory_by_pid.items()}
        return group

    def _enter(self, group: Cgroup, pids: Pids) -> None:
        for pid in group.enter(lambda: [p for p in pids() if p not in self._misplaced_pids]):
            if MEMORY in group.tree.controllers:
                self._before[pid, start_ticks(pid)] = memory_of(pid)
        self._known = {(pid, start_ticks(pid)) for pid in pids()}

    def _put(self, resource: str) -> None:
        if resource == "cpu":
            self._put_cpu(float(self.wanted["cpu"]))
        elif resource == "memory":
            self._put_memory(int(self.wanted["memory"]))
        else:
            self._put_speed(int(self.wanted["disk_bytes_s"]))

    def _put_cpu(self, share: float) -> None:
        group = self.group(CPU)
        assert group
        share = min([share, *(s for f in group.original_cgroups() if (s := _cpu_quota(f)) is not None)])
        period = _PERIOD_US if share * _PERIOD_US >= _LEAST_QUOTA_US else _LONG_PERIOD_US
        quota = max(_LEAST_QUOTA_US, int(share * period))
        if group.tree.version == 2:
            self._write("cpu", group, {"cpu.max": f"{quota} {period}"})
        else:
            self._write("cpu", group, {"cpu.cfs_period_us": str(period), "cpu.cfs_quota_us": str(quota)})

    def _ending(self) -> list[int]:
        """Return the pids that were killed for exceeding the limit but have not yet freed memory."""
        self._ended = {one for one in self._ended if start_ticks(one[0]) == one[1] and memory_of(one[0])}
        return [pid for pid, _ in self._ended]

    def _kill_over_limit(self, pids: list[int]) -> None:
        """Emulate the OOM killer: SIGKILL the largest processes until the rest fit the limit."""
        for pid in choose_victims(pids, int(self.wanted["memory"])):
            one = (pid, start_ticks(pid))
            self._ended.add(one)
            self._before.pop(one, None)
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def _put_memory(self, size: int) -> None:
        """Set the memory limit, minus the memory still charged to the processes' old cgroups."""
        group = self.group(MEMORY)
        assert group
        if self._ending():
            return  # cgroup v1 rejects a limit below the current usage
        new = group.tree.version == 2
        file, swap = _MEMORY_FILES[group.tree.version]
        size = min([size, *(s for f in group.original_cgroups() if (s := _memory_limit(f)) is not None)])
        self._before = {key: held for key, held in self._before.items() if start_ticks(key[0]) == key[1]}
        left = str(max(_LEAST_MEMORY, size - sum(self._before.values())) // _PAGE * _PAGE)
        if self._set.get("memory", {}).get(file) == left:
            return
        if not new and group.get(swap):
            # memsw may never be below the memory limit, so write it both before and after that limit.
            with contextlib.suppress(CgroupError):
                group.put(swap, left)
        values = {file: left}
        if group.get(swap):
            values[swap] = "0" if new else left
        self._write("memory", group, values)

    def _put_speed(self, bytes_s: int) -> None:
        group = self.group(IO)
        assert group
        assert self._data
        self._device = disk_throttle.device_of(self._data)
        if not self._write_through_record and not disk_throttle.writes_through(self._data):
            disk_throttle.require_mount_point(self._data)
            self._write_through_record = (
                self._undo.record_undo("through", node=self.name, path=self._data) or -1
            )
            disk_throttle.write_through(self._data, True)
        disk_throttle.set_bandwidth(group, self._device, bytes_s)

    def _write(self, what: str, group: Cgroup, values: Mapping[str, str]) -> None:
        for file, value in values.items():
            group.put(file, value)
        self._set[what] = dict(values)

    # --- maintenance

    def maintain(self, pids: Pids, members: list[int]) -> list[str]:
        """Move new processes into the cgroups, enforce the memory limit, and return any errors.

        Processes that were moved out externally are not moved back; ``missing`` reports them. ``members`` is
        a recent list of the node's pids, and ``pids`` rescans them.
        """
        try:
            if not self._groups:
                for resource in RESOURCES:
                    if resource in self.wanted:
                        self._limit(resource, pids)
            self._misplaced_pids = []
            known = self._known  # snapshot: entering the first cgroup updates self._known
            for group in self._groups.values():
                outside = [p for p in members if group.tree.group_of(p) not in (None, group.folder)]
                self._misplaced_pids += [p for p in outside if (p, start_ticks(p)) in known]
                if set(outside) - set(self._misplaced_pids):
                    self._enter(group, pids)
            self._known = {(pid, start_ticks(pid)) for pid in members}
            if "memory" in self.wanted and self.group(MEMORY):
                self._kill_over_limit(members)
                self._put_memory(int(self.wanted["memory"]))
        except (CgroupError, OSError) as problem:
            return [f"{self.name}: {problem}"]
        return []

    def missing(self) -> str | None:
        """Describe a setting that was changed or removed externally, or return None."""
        for resource, values in self._set.items():
            group = self.group(RESOURCES[resource][0])
            for file, value in values.items():
                if (actual := group.get(file) if group else "") != value:
                    return f"{group.folder if group else resource}/{file} is {actual or 'gone'}, not {value}"
        if self._misplaced_pids:
            return f"processes {sorted(set(self._misplaced_pids))} were moved out of their cgroup"
        io = self.group(IO)
        if self._device and not (io and disk_throttle.is_throttled(io, self._device)):
            return f"the bandwidth limit on device {self._device} is gone"
        if self._write_through_record and self._data and not disk_throttle.writes_through(self._data):
            return f"{self._data} is no longer mounted with 'sync'"
        return None

    # --- lifting limits

    def _lift(self, resource: str) -> None:
        group = self.group(RESOURCES[resource][0])
        self._set.pop(resource, None)
        if resource == "memory":
            self._before.clear()
        if resource == "disk_bytes_s":
            device, self._device = self._device, None
            write_through_record, self._write_through_record = self._write_through_record, 0
            if group and device:
                disk_throttle.set_bandwidth(group, device, None)
            if write_through_record and self._data:
                disk_throttle.write_through(self._data, False)
                self._undo.done(max(write_through_record, 0))
        elif group:
            for file, value in _NO_LIMIT[group.tree.version, resource].items():
                if group.get(file):
                    group.put(file, value)


_MEMORY_FILES = {
    1: ("memory.limit_in_bytes", "memory.memsw.limit_in_bytes"),
    2: ("memory.max", "memory.swap.max"),
}


def _cpu_quota(folder: str) -> float | None:
    """Read the CPU quota of a v1 or v2 cgroup, in cores; None if unlimited."""
    old = [read(f"{folder}/cpu.cfs_quota_us"), read(f"{folder}/cpu.cfs_period_us")]
    quota, period = read(f"{folder}/cpu.max").split() or old
    return int(quota) / int(period) if quota.isdecimal() and period.isdecimal() else None


def _memory_limit(folder: str) -> int | None:
    """Read the memory limit of a v1 or v2 cgroup, in bytes; None if it is absent or ``max``."""
    size = read(f"{folder}/memory.max") or read(f"{folder}/memory.limit_in_bytes")
    return int(size) if size.isdecimal() else None

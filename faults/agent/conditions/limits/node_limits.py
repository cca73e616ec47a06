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
from faults.agent.conditions.limits.cgroups import Cgroup, CgroupError
from faults.agent.conditions.limits.oom_victims import choose_victims, memory_of
from faults.agent.kernel.cgroup_hierarchies import (
    ACCOUNT,
    CPU,
    IO,
    MEMORY,
    Hierarchy,
    read,
    with_controller,
)
from faults.agent.undo import UndoLog, start_ticks

RESOURCES = {"cpu": (CPU, ACCOUNT), "memory": (MEMORY,), "disk_bytes_s": (IO,)}
"""The limits that cgroups enforce, with the controllers that each needs."""
NO_LIMITS: Mapping[str, Any] = {"cpu_limit": None, "memory_limit": None, "disk_limit": None}
"""The value of ``NodeLimits.limits`` for a node without limits."""
_PERIOD_US, _LONG_PERIOD_US, _MIN_QUOTA_US = 100_000, 1_000_000, 1000
_PAGE = os.sysconf("SC_PAGE_SIZE")
_MIN_MEMORY = 16 * _PAGE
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
        """Resource → its requested limit."""
        self._groups: dict[str, Cgroup] = {}
        """The cgroups by their hierarchy's mount point."""
        self._awaiting_removal: list[Cgroup] = []
        self._owner = owner
        self._hierarchies = trees
        self._undo = undo
        self._data_folder = data
        self._undo_records: dict[str, int] = {}
        """A hierarchy's mount point → the number of its cgroup's record in the undo log."""
        self._written_values: dict[str, dict[str, str]] = {}
        """Resource → cgroup control file → the value that it should have."""
        self._known_processes: set[tuple[int, int]] = set()
        """The (pid, start time) of the node's processes when they were last listed."""
        self._memory_at_join: dict[tuple[int, int], int] = {}
        """(pid, start time) → bytes in use when it joined, which stay charged to its old cgroup."""
        self._killed: set[tuple[int, int]] = set()
        """Processes that were killed for exceeding the memory limit and are still exiting."""
        self._misplaced_pids: list[int] = []
        """Processes that another program moved out of the node's cgroups."""
        self._device: str | None = None
        """The block device that is throttled."""
        self._write_through_record = 0
        """The undo record of the data folder's ``sync`` remount; 0 if not remounted, -1 if unrecorded."""

    @property
    def leaving(self) -> bool:
        """Whether any cgroup is waiting to be removed."""
        return bool(self._awaiting_removal)

    def group(self, controller: str) -> Cgroup | None:
        """Return the node's cgroup in the controller's hierarchy, or None."""
        hierarchy = with_controller(self._hierarchies, controller)
        return self._groups.get(hierarchy.mount) if hierarchy else None

    # --- applying limits

    def limits(self) -> dict[str, Any]:
        """Read the limits back from the kernel. None means unlimited.

        The keys are ``cpu_limit`` (cores), ``memory_limit`` (bytes, including memory allocated before the
        processes joined) and ``disk_limit`` (bytes written per second).
        """
        cpu, memory, disk = self.group(CPU), self.group(MEMORY), self.group(IO)
        cgroup_limit = _memory_limit(memory.folder) if memory else None
        memory_limit = None
        if cgroup_limit is not None and cgroup_limit < _UNLIMITED:
            memory_limit = cgroup_limit + sum(self._memory_at_join.values())
        return {
            "cpu_limit": _cpu_quota(cpu.folder) if cpu else None,
            "memory_limit": memory_limit,
            "disk_limit": disk_throttle.speed_of(disk, self._device) if disk and self._device else None,
        }

    def hold(self, wanted: Mapping[str, Any], pids: Pids) -> list[str]:
        """Apply the resource limits ``wanted`` to the node, lift all others, and return any errors.

        ``pids`` is a function that lists the node's processes.
        """
        problems = []
        previous, self.wanted = self.wanted, wanted
        for resource in RESOURCES:
            is_limited, was_limited = resource in wanted, resource in previous
            try:
                if is_limited and (not was_limited or wanted[resource] != previous[resource]):
                    self._limit(resource, pids)
                elif was_limited and not is_limited:
                    self._lift(resource)
            except (CgroupError, OSError) as problem:
                problems.append(f"{self.name}: {problem}")
        self._retire_unused_cgroups()
        return problems

    def _retire_unused_cgroups(self) -> None:
        """Queue for removal the node's cgroups in the hierarchies that no requested limit needs."""
        needed_mounts: set[str] = set()
        for resource, controllers in RESOURCES.items():
            if resource not in self.wanted:
                continue
            for controller in controllers:
                hierarchy = with_controller(self._hierarchies, controller)
                if hierarchy:
                    needed_mounts.add(hierarchy.mount)
        for mount in list(self._groups):
            if mount not in needed_mounts:
                self._awaiting_removal.append(self._groups.pop(mount))

    def settle(self) -> list[str]:
        """Finish the delayed parts of a limit change. Return a message for each that is still pending.

        There are two such parts. A memory limit can be set only after the processes that were killed for
        exceeding it have exited. And the cgroups that are no longer needed must be emptied and removed. Call
        this again until the list is empty.
        """
        problems = [
            f"{self.name}: process {pid} uses more memory than the limit allows"
            for pid in self._exiting_victims()
        ]
        if not problems and "memory" in self.wanted and self.group(MEMORY):
            try:
                self._write_memory_limit(int(self.wanted["memory"]))
            except CgroupError as problem:
                problems.append(f"{self.name}: {problem}")
        for group in list(self._awaiting_removal):
            error = group.leave()
            if error is None:
                self._awaiting_removal.remove(group)
                self._undo.done(self._undo_records.pop(group.tree.mount, 0))
            else:
                problems.append(f"{self.name}: {error}")
        return problems

    def _limit(self, resource: str, pids: Pids) -> None:
        """Move the node's processes into the cgroups that a resource needs, and set its limit.

        For memory, the largest processes are killed first if the node already exceeds the limit.
        """
        if not pids() and not self._groups:
            return  # the limits are applied when the node starts
        # ``ACCOUNT`` (cpuacct) only measures CPU time, so it is optional and need not be enabled.
        for controller in RESOURCES[resource]:
            hierarchy = with_controller(self._hierarchies, controller)
            is_required = controller != ACCOUNT
            if hierarchy is not None:
                self._join(hierarchy, pids)
                if is_required:
                    self._groups[hierarchy.mount].enable(controller)
            elif is_required:
                raise CgroupError(f"this machine has no cgroup controller {controller}")
        if resource == "memory":
            self._kill_over_limit(pids())
        self._write_limit(resource)

    def _join(self, hierarchy: Hierarchy, pids: Pids) -> None:
        """Move the node's processes into its cgroup in this hierarchy, reusing one that awaits removal."""
        if hierarchy.mount in self._groups:
            return
        previous = next((cgroup for cgroup in self._awaiting_removal if cgroup.tree == hierarchy), None)
        if previous:
            self._awaiting_removal.remove(previous)
        self._groups[hierarchy.mount] = previous or self._create_cgroup(hierarchy, pids())
        self._enter(self._groups[hierarchy.mount], pids)

    def _create_cgroup(self, hierarchy: Hierarchy, pids: list[int]) -> Cgroup:
        """Create the node's cgroup in a hierarchy, with an undo record, and move these processes into it."""

        def replace_undo_record(record: Mapping[str, Any]) -> None:
            """Write the new record before retiring the old one, so that the cgroup always has one."""
            previous_record = self._undo_records.get(hierarchy.mount, 0)
            try:
                self._undo_records[hierarchy.mount] = self._undo.record_undo(
                    "group", node=self.name, **record
                )
            except OSError as problem:
                raise CgroupError(
                    f"the undo record of a cgroup cannot be written: {problem.strerror}"
                ) from None
            self._undo.done(previous_record)

        memory_by_pid = {pid: memory_of(pid) for pid in pids}
        group = Cgroup(hierarchy, self._owner, self.name, pids, replace_undo_record)
        if MEMORY in hierarchy.controllers:
            self._memory_at_join |= {(pid, start_ticks(pid)): size for pid, size in memory_by_pid.items()}
        return group

    def _enter(self, group: Cgroup, pids: Pids) -> None:
        """Move the node's new processes into a cgroup, and record the memory that they already use."""

        def eligible_pids() -> list[int]:
            """List the node's pids, except those that another program moved out of the cgroup."""
            return [candidate for candidate in pids() if candidate not in self._misplaced_pids]

        for pid in group.enter(eligible_pids):
            if MEMORY in group.tree.controllers:
                self._memory_at_join[pid, start_ticks(pid)] = memory_of(pid)
        self._known_processes = {(pid, start_ticks(pid)) for pid in pids()}

    def _write_limit(self, resource: str) -> None:
        """Write the desired limit of one resource to the node's cgroup."""
        if resource == "cpu":
            self._write_cpu_limit(float(self.wanted["cpu"]))
        elif resource == "memory":
            self._write_memory_limit(int(self.wanted["memory"]))
        else:
            self._write_disk_limit(int(self.wanted["disk_bytes_s"]))

    def _write_cpu_limit(self, cores: float) -> None:
        """Set the CPU quota to ``cores``, or to the quota of an original cgroup if that is lower."""
        group = self.group(CPU)
        assert group
        original_quotas = [_cpu_quota(folder) for folder in group.original_cgroups()]
        cores = min([cores, *(limit for limit in original_quotas if limit is not None)])
        # The kernel has a minimum quota, so a very small limit needs a longer period.
        period = _PERIOD_US if cores * _PERIOD_US >= _MIN_QUOTA_US else _LONG_PERIOD_US
        quota = max(_MIN_QUOTA_US, int(cores * period))
        if group.tree.version == 2:
            self._write("cpu", group, {"cpu.max": f"{quota} {period}"})
        else:
            self._write("cpu", group, {"cpu.cfs_period_us": str(period), "cpu.cfs_quota_us": str(quota)})

    def _exiting_victims(self) -> list[int]:
        """Return the pids that were killed for exceeding the limit but have not yet freed memory."""
        self._killed = {
            (pid, started) for pid, started in self._killed if start_ticks(pid) == started and memory_of(pid)
        }
        return [pid for pid, _ in self._killed]

    def _kill_over_limit(self, pids: list[int]) -> None:
        """Emulate the OOM killer: SIGKILL the largest processes until the rest fit the limit."""
        for pid in choose_victims(pids, int(self.wanted["memory"])):
            process = (pid, start_ticks(pid))
            self._killed.add(process)
            self._memory_at_join.pop(process, None)
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def _write_memory_limit(self, size: int) -> None:
        """Limit the node's memory to ``size`` bytes, and keep it from evading the limit by swapping.

        The cgroup's own limit can be lower than ``size``, because memory that the processes used before they
        joined stays charged to their old cgroups. Do nothing while killed processes are still exiting.
        """
        group = self.group(MEMORY)
        assert group
        if self._exiting_victims():
            return  # cgroup v1 rejects a limit below the current usage
        is_v2 = group.tree.version == 2
        limit_file, swap_file = _MEMORY_FILES[group.tree.version]
        remaining_limit = str(self._remaining_memory(group, size))
        if self._written_values.get("memory", {}).get(limit_file) == remaining_limit:
            return
        if not is_v2 and group.get(swap_file):
            # In v1, the swap limit may never be below the memory limit. So it must be written first if the
            # limits rise, and last if they fall. Try it first here; it is written again below.
            with contextlib.suppress(CgroupError):
                group.put(swap_file, remaining_limit)
        values = {limit_file: remaining_limit}
        # Forbid swapping: v2 limits swap alone, and v1 the sum of memory and swap.
        if group.get(swap_file):
            values[swap_file] = "0" if is_v2 else remaining_limit
        self._write("memory", group, values)

    def _remaining_memory(self, group: Cgroup, size: int) -> int:
        """Return the limit for ``group`` that keeps the node's total memory within ``size`` bytes.

        Memory that a process used before it joined stays charged to its old cgroup, so it is subtracted.
        """
        # Never exceed the limit of a cgroup that the processes came from.
        original_limits = [_memory_limit(folder) for folder in group.original_cgroups()]
        size = min([size, *(limit for limit in original_limits if limit is not None)])
        # Forget processes that have exited.
        self._memory_at_join = {
            (pid, started): used_bytes
            for (pid, started), used_bytes in self._memory_at_join.items()
            if start_ticks(pid) == started
        }
        remaining_bytes = max(_MIN_MEMORY, size - sum(self._memory_at_join.values()))
        return remaining_bytes // _PAGE * _PAGE  # rounded down to whole pages

    def _write_disk_limit(self, bytes_s: int) -> None:
        """Throttle the disk of the node's data folder to ``bytes_s`` bytes per second.

        The kernel does not throttle writes that go through the page cache. So the folder is also remounted
        with ``sync``, unless it already has that option.
        """
        group = self.group(IO)
        assert group
        assert self._data_folder
        self._device = disk_throttle.device_of(self._data_folder)
        was_remounted = self._write_through_record != 0
        if not was_remounted and not disk_throttle.writes_through(self._data_folder):
            disk_throttle.require_mount_point(self._data_folder)
            record_number = self._undo.record_undo("through", node=self.name, path=self._data_folder)
            # The number is 0 if the undo log skips such records. Store -1 then, as 0 means "not remounted".
            self._write_through_record = record_number or -1
            disk_throttle.write_through(self._data_folder, on=True)
        disk_throttle.set_bandwidth(group, self._device, bytes_s)
        self._written_values["disk_bytes_s"] = disk_throttle.bandwidth_files(group)

    def _write(self, resource: str, group: Cgroup, values: Mapping[str, str]) -> None:
        """Write a resource's control files, and remember the values so that drift can be detected."""
        for file, value in values.items():
            group.put(file, value)
        self._written_values[resource] = dict(values)

    # --- maintenance

    def maintain(self, pids: Pids, members: list[int]) -> list[str]:
        """Move new processes into the cgroups, enforce the memory limit, and return any errors.

        Processes that were moved out externally are not moved back; ``missing`` reports them. ``members`` is
        a recent list of the node's pids, and ``pids`` rescans them.
        """
        try:
            if not self._groups:  # the node had no process when the limits were requested
                for resource in RESOURCES:
                    if resource in self.wanted:
                        self._limit(resource, pids)
            self._enter_new_processes(pids, members)
            if "memory" in self.wanted and self.group(MEMORY):
                self._kill_over_limit(members)
                self._write_memory_limit(int(self.wanted["memory"]))
        except (CgroupError, OSError) as problem:
            return [f"{self.name}: {problem}"]
        return []

    def _enter_new_processes(self, pids: Pids, members: list[int]) -> None:
        """Move new processes into the node's cgroups, and record those that were moved out externally.

        ``members`` is a recent list of the node's pids, and ``pids`` rescans them.
        """
        self._misplaced_pids = []
        known = self._known_processes  # a snapshot, because entering a cgroup replaces this set
        for group in self._groups.values():
            outside = [
                member for member in members if group.tree.group_of(member) not in (None, group.folder)
            ]
            # A known process outside the cgroup was moved out externally. Any other is new.
            self._misplaced_pids += [member for member in outside if (member, start_ticks(member)) in known]
            if set(outside) - set(self._misplaced_pids):
                self._enter(group, pids)
        self._known_processes = {(pid, start_ticks(pid)) for pid in members}

    def missing(self) -> str | None:
        """Describe a part of the node's resource limits that was changed or removed externally, if any."""
        for resource, values in self._written_values.items():
            main_controller = RESOURCES[resource][0]
            group = self.group(main_controller)
            for file, value in values.items():
                actual = group.get(file) if group else ""
                if actual != value:
                    return f"{group.folder if group else resource}/{file} is {actual or 'gone'}, not {value}"
        if self._misplaced_pids:
            return f"processes {sorted(set(self._misplaced_pids))} were moved out of their cgroup"
        # The disk's expected values came from the kernel itself, so the comparison above cannot detect a
        # limit that the kernel never applied.
        io = self.group(IO)
        if self._device and not (io and disk_throttle.is_throttled(io, self._device)):
            return f"the bandwidth limit on device {self._device} is gone"
        was_remounted = self._write_through_record != 0
        if was_remounted and self._data_folder and not disk_throttle.writes_through(self._data_folder):
            return f"{self._data_folder} is no longer mounted with 'sync'"
        return None

    # --- lifting limits

    def _lift(self, resource: str) -> None:
        """Remove the limit on one resource. The processes stay in the cgroup.

        For disk bandwidth, also undo the data folder's ``sync`` remount, and discard its undo record.
        """
        main_controller = RESOURCES[resource][0]
        group = self.group(main_controller)
        self._written_values.pop(resource, None)
        if resource == "memory":
            self._memory_at_join.clear()
        if resource == "disk_bytes_s":
            device, self._device = self._device, None
            write_through_record, self._write_through_record = self._write_through_record, 0
            if group and device:
                disk_throttle.set_bandwidth(group, device, bytes_s=None)
            if write_through_record and self._data_folder:
                disk_throttle.write_through(self._data_folder, on=False)
                # The record number is -1 if the remount has no undo record.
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
    # Both versions give a quota and a period in microseconds. An unlimited quota is "-1" (v1) or "max" (v2).
    v1_values = [read(f"{folder}/cpu.cfs_quota_us"), read(f"{folder}/cpu.cfs_period_us")]
    v2_values = read(f"{folder}/cpu.max").split()  # empty in a v1 cgroup, which has no such file
    quota, period = v2_values or v1_values
    return int(quota) / int(period) if quota.isdecimal() and period.isdecimal() else None


def _memory_limit(folder: str) -> int | None:
    """Read the memory limit of a v1 or v2 cgroup, in bytes; None if it is absent or ``max``."""
    size = read(f"{folder}/memory.max") or read(f"{folder}/memory.limit_in_bytes")
    return int(size) if size.isdecimal() else None

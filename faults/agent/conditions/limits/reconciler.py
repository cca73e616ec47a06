"""Reconciliation of resource limits with the desired state: which nodes are limited, and when.

``node_limits`` (cgroups) and ``disk_full`` (full disks) apply the limits to one node. Limits do not expire.
If the agent is killed, its undo records and cgroup names identify what must be cleaned up.

The state's ``limits`` maps a node to any of ``cpu`` (cores), ``memory`` (bytes), ``disk_bytes_s`` and
``disk_full``. New processes join the node's cgroup at the next periodic check, and a process that another
program moves out is a lapse. An attached node's data folder must be a mount point, so that the fault cannot
fill the host's file system.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, ClassVar

from faults.agent.conditions.kind import Done
from faults.agent.conditions.limits import disk_throttle
from faults.agent.conditions.limits.cgroups import CgroupError, Owner, works
from faults.agent.conditions.limits.node_limits import RESOURCES, NodeLimits
from faults.agent.disks.disk_full import Ballast, TmpfsShrinker, can_fill
from faults.agent.event_loop import Loop, Timer, now
from faults.agent.kernel.cgroup_hierarchies import CPU, IO, MEMORY, find
from faults.agent.node_state import Emit, Node
from faults.agent.processes.reconciler import Nodes
from faults.agent.undo import UndoLog

_CHECK_INTERVAL_S = 0.2
_RETRY_DELAY_S = 0.02
_SETTLED_WITHIN_S = 3.0
_MIN_CORES, _MIN_BYTES = 0.001, 1
_KEYS = {*RESOURCES, "disk_full"}
_CONTROLLER = {"cpu": CPU, "memory": MEMORY, "disk_bytes_s": IO}
_REMEDY = "run as root, or with the controllers delegated (systemd-run --user --scope -p Delegate=yes …)"
WantedLimits = dict[str, dict[str, Any]]


class LimitsReconciler:
    """Applies the desired CPU, memory and disk limits to all nodes of a host."""

    part: ClassVar[str] = "limits"

    def __init__(self, loop: Loop, emit: Emit, nodes: Nodes, undo: UndoLog) -> None:
        self._loop = loop
        self._emit = emit
        self._nodes = nodes
        self._undo = undo
        self._hierarchies = find()  # the host's cgroup hierarchies
        self._controller_errors: dict[str, str | None] = {}
        self._node_limits: dict[str, NodeLimits] = {}
        self._fillers: dict[str, TmpfsShrinker | Ballast] = {}
        self._ballast_records: dict[str, int] = {}
        """Node → the number of the undo record for the file that fills its disk."""
        self._desired: WantedLimits = {}
        self._timer: Timer | None = None
        self._reported: set[str] = set()

    # --- validation

    def prepare(self, wanted: Any) -> WantedLimits:
        """Validate the limits. Raises LookupError for an unknown node, otherwise ValueError."""
        limits_by_node: WantedLimits = {}
        for name, limits in (wanted or {}).items():
            if name not in self._nodes.all:
                raise LookupError(f"there is no node {name!r}")
            limits_by_node[name] = self._validate(self._nodes[name], limits)
        return limits_by_node

    def _validate(self, node: Node, limits: Mapping[str, Any]) -> dict[str, Any]:
        """Return a node's limits without the unset ones. Raises ValueError if one cannot be applied."""
        unknown = set(limits) - _KEYS
        if unknown:
            raise ValueError(f"{node.name}: unknown resource limit {sorted(unknown)[0]!r}")
        if float(limits.get("cpu", 1.0)) < _MIN_CORES:
            raise ValueError(f"{node.name}: a CPU limit must be at least {_MIN_CORES} cores")
        if min(int(limits.get(key, 1)) for key in ("memory", "disk_bytes_s")) < _MIN_BYTES:
            raise ValueError(f"{node.name}: a limit in bytes must be at least {_MIN_BYTES}")
        for resource, controller in _CONTROLLER.items():
            if resource in limits and (error := self.controller_error(controller)):
                raise ValueError(f"{node.name}: {resource} cannot be limited: {error}; {_REMEDY}")
        if "disk_bytes_s" in limits or limits.get("disk_full"):
            self._check_disk(node, throttled="disk_bytes_s" in limits)
        return {key: value for key, value in limits.items() if value}

    def controller_error(self, controller: str) -> str | None:
        """Return why a cgroup controller is unusable on this host, or None if it works."""
        if controller not in self._controller_errors:
            self._controller_errors[controller] = works(controller)  # an error message, or None
        return self._controller_errors[controller]

    def _check_disk(self, node: Node, throttled: bool) -> None:
        """Raise ValueError if the node's data folder does not support the disk fault.

        The local driver mounts the node's ``disk`` when the node starts; otherwise the folder must already be
        a mount point.
        """
        disk = node.spec.disk
        if node.spec.data is None:
            raise ValueError(f"{node.name} has no data folder")
        # A ``slow`` disk is on a block device. Any other disk that the driver mounts is a tmpfs.
        if disk is not None and throttled and not disk["slow"]:
            raise ValueError(f"{node.name}: its data folder is in memory (tmpfs), which cannot be throttled")
        if disk is not None:
            return
        try:
            disk_throttle.require_mount_point(node.spec.data)
            if throttled:
                disk_throttle.device_of(node.spec.data)  # raises if the folder has no block device
        except (CgroupError, OSError) as problem:
            raise ValueError(f"{node.name}: {problem}") from None

    # --- applying limits

    def hold(self, wanted: Any, prepared: Any, since: float, done: Done) -> None:
        """Apply the resource limits in ``prepared`` (by node), and lift all others.

        ``prepared`` is the validated form of ``wanted``. That and the scheduled time ``since`` belong to the
        interface of all reconcilers, and are not needed here.

        Calls ``done`` with any errors when the disks are full and unused cgroups have been removed. Also
        starts the periodic check for new processes.
        """
        previous, self._desired = self._desired, dict(prepared)
        problems: list[str] = []
        for name in {**previous, **self._desired}:
            node, limits = self._nodes[name], self._desired.get(name, {})
            if name not in self._node_limits:
                volume = self._nodes.volumes.get(name)
                self._node_limits[name] = NodeLimits(
                    name, Owner.name, self._hierarchies, self._undo, volume.root if volume else node.spec.data
                )
            problems += self._node_limits[name].hold(limits, partial(self._pids, node))
            if previous.get(name, {}).get("disk_full") and not limits.get("disk_full"):
                problems += self._free(name)
        self._fill_and_settle(problems, done)
        if self._desired and self._timer is None:
            self._timer = self._loop.after(_CHECK_INTERVAL_S, self._maintain)

    def _fill_and_settle(self, problems: list[str], done: Done) -> None:
        """Start filling the disks that must be full, and retrying the pending cgroup changes.

        These tasks add their errors to ``problems``, which is passed to ``done`` when the last one ends.
        """
        filling = [name for name, limits in self._desired.items() if limits.get("disk_full")]
        pending = len(filling) + 1  # one task for each disk, and one for _settle

        def task_done(task_problems: list[str]) -> None:
            nonlocal pending
            problems.extend(task_problems)
            pending -= 1
            if not pending:
                done(problems)

        for name in filling:
            self._fill(name, lambda error: task_done([error] if error else []))
        self._settle(now() + _SETTLED_WITHIN_S, task_done)

    def _settle(self, deadline: float, done: Done) -> None:
        """Retry the nodes' pending cgroup changes until ``deadline``, then pass what remains to ``done``."""
        pending = [error for node_limits in self._node_limits.values() for error in node_limits.settle()]
        if pending and now() < deadline:
            self._loop.after(_RETRY_DELAY_S, partial(self._settle, deadline, done))
            return
        # Keep only the nodes that are still limited, or have a cgroup that awaits removal (``leaving``).
        self._node_limits = {
            name: limits
            for name, limits in self._node_limits.items()
            if name in self._desired or limits.leaving
        }
        done(pending)

    def follow(self, node: Node) -> None:
        """Apply the node's active limits to its new processes."""
        node_limits = self._node_limits.get(node.name)
        if node_limits and self._desired.get(node.name):
            self._report_problems(node_limits.maintain(partial(self._pids, node), self._pids(node)))

    def follow_peers(self) -> None:
        """Do nothing: limits do not depend on nodes of other hosts."""

    def _maintain(self) -> None:
        """Periodically limit new processes, and refill disks on which space has been freed."""
        self._timer = self._loop.after(_CHECK_INTERVAL_S, self._maintain) if self._desired else None
        nodes = [self._nodes[name] for name in self._desired]
        members_by_node = self._nodes.members(nodes)
        for node in nodes:
            current_pids = [member.pid for member in members_by_node[node.name]]
            rescan_pids = partial(self._pids, node)
            problems = self._node_limits[node.name].maintain(rescan_pids, current_pids)
            self._report_problems(problems)
            if self._desired[node.name].get("disk_full"):
                self._fill(node.name, lambda error: self._report_problems([error] if error else []))

    def _pids(self, node: Node) -> list[int]:
        return [member.pid for member in self._nodes.members([node])[node.name]]

    def _report_problems(self, problems: list[str]) -> None:
        """Emit each distinct problem from background maintenance once."""
        for text in problems:
            if text not in self._reported:
                self._reported.add(text)
                self._emit("problem", text=text)

    # --- full disks

    def _fill(self, name: str, done: Callable[[str | None], None]) -> None:
        """Fill a node's disk unless it is full, then pass an error message or None to ``done``."""
        node = self._nodes[name]
        try:
            if name not in self._fillers:
                self._fillers[name] = self._create_filler(node)
            filler = self._fillers[name]
            if filler.full():
                done(None)
            else:
                filler.fill(lambda error: done(f"{name}: {error}" if error else None))
        except OSError as problem:
            done(f"{name}: its disk cannot be filled: {problem.strerror or problem}")

    def _create_filler(self, node: Node) -> TmpfsShrinker | Ballast:
        """Choose how to fill a node's disk: shrink Seatrial's own tmpfs, or else write a ballast file."""
        data = node.spec.data
        assert data
        self._nodes.volumes.mount(node.name, data, node.spec.disk)  # the node may not have started yet
        volume = self._nodes.volumes.get(node.name)
        if volume and volume.on == "tmpfs":
            return TmpfsShrinker(volume)
        ballast = Ballast(self._loop, data, Owner.name, volume.mounted if volume else None)
        self._ballast_records[node.name] = self._undo.record_undo(
            "ballast", node=node.name, path=ballast.path
        )
        return ballast

    def _free(self, name: str) -> list[str]:
        """Release the space that filled a node's disk, and return any errors."""
        filler = self._fillers.pop(name, None)
        error = filler.free() if filler else None
        if error:
            return [f"{name}: {error}"]
        # Close the ballast file's undo record. A shrunk tmpfs has none, and closing record 0 does nothing.
        self._undo.done(self._ballast_records.pop(name, 0))
        return []

    # --- monitoring

    def find_drift(self, now: float) -> Mapping[str | None, str]:
        """Report changed limits, processes moved out of their cgroup, and deleted ballast files."""
        drift: dict[str | None, str] = {}
        for name in self._desired:
            error = self._node_limits[name].missing()
            filler = self._fillers.get(name)
            # A power loss removes the file while the node is down, which the node cannot notice.
            if (
                not error
                and isinstance(filler, Ballast)
                and filler.was_deleted()
                and self._pids(self._nodes[name])
            ):
                error = f"{filler.path} is gone"
            if error:
                drift[name] = error
        return drift

    def renew(self, seconds: float, now: float) -> None:
        """Do nothing: limits have no kernel-side lease."""

    def capabilities(self) -> Mapping[str, Any]:
        """Report which cgroup controllers work and whether disks can be filled.

        Each value is True if the capability is available, and otherwise the reason why it is not.
        """
        controllers = {"cgroup_cpu": CPU, "cgroup_memory": MEMORY, "cgroup_io": IO}
        return {
            **{
                capability: self.controller_error(controller) or True
                for capability, controller in controllers.items()
            },
            "ballast": can_fill(),
        }

    def close(self) -> None:
        """Lift all resource limits and copy the nodes' data out of their temporary volumes."""
        for name in self._desired:
            self._free(name)
            self._node_limits[name].hold({}, partial(self._pids, self._nodes[name]))  # apply no limits
        for node_limits in self._node_limits.values():
            node_limits.settle()  # removes the cgroups that are now unused
        self._desired = {}
        if self._timer:
            self._timer.cancel()
            self._timer = None
        for problem in self._nodes.storage.close():
            self._emit("problem", text=problem)

    def wanted(self, name: str) -> Mapping[str, Any] | None:
        """Return a node's active limits, or None."""
        return self._desired.get(name)

    def node_limits(self, name: str) -> NodeLimits | None:
        """Return a node's cgroup state, or None if it is not limited."""
        return self._node_limits.get(name)

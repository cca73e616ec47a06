"""Reconciliation of resource limits with the desired state: which nodes are limited, and when.

``node_limits`` (cgroups) and ``fills`` (full disks) apply the limits to one node. Limits do not expire. If
the agent is killed, its undo records and cgroup names identify what must be cleaned up.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, ClassVar

from faults.agent.conditions.kind import Done
from faults.agent.conditions.limits import disk_throttle
from faults.agent.conditions.limits.cgroup_hierarchies import CPU, IO, MEMORY, find
from faults.agent.conditions.limits.cgroups import CgroupError, Owner, works
from faults.agent.conditions.limits.disk_full import Ballast, TmpfsShrinker, can_fill
from faults.agent.conditions.limits.node_limits import RESOURCES, NodeLimits
from faults.agent.event_loop import Loop, Timer, now
from faults.agent.node_state import Emit, Node
from faults.agent.processes.reconciler import Nodes
from faults.agent.undo import UndoLog

_CHECK_INTERVAL_S = 0.2
_AGAIN_S = 0.02
_SETTLED_WITHIN_S = 3.0
_LEAST_SHARE, _LEAST_BYTES = 0.001, 1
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
        self._trees = find()
        self._cannot: dict[str, str | None] = {}
        self._starved: dict[str, NodeLimits] = {}
        self._full: dict[str, TmpfsShrinker | Ballast] = {}
        self._ballasts: dict[str, int] = {}
        self._desired: WantedLimits = {}
        self._timer: Timer | None = None
        self._reported: set[str] = set()

    # --- validation

    def prepare(self, wanted: Any) -> WantedLimits:
        """Validate the limits. Raises LookupError for an unknown node, otherwise ValueError."""
        read: WantedLimits = {}
        for name, limits in (wanted or {}).items():
            if name not in self._nodes.all:
                raise LookupError(f"there is no node {name!r}")
            read[name] = self._validate(self._nodes[name], limits)
        return read

    def _validate(self, node: Node, limits: Mapping[str, Any]) -> dict[str, Any]:
        unknown = set(limits) - _KEYS
        if unknown:
            raise ValueError(f"{node.name}: unknown resource limit {sorted(unknown)[0]!r}")
        if float(limits.get("cpu", 1.0)) < _LEAST_SHARE:
            raise ValueError(f"{node.name}: a CPU limit must be at least {_LEAST_SHARE} cores")
        if min(int(limits.get(k, 1)) for k in ("memory", "disk_bytes_s")) < _LEAST_BYTES:
            raise ValueError(f"{node.name}: a limit in bytes must be at least {_LEAST_BYTES}")
        for resource, controller in _CONTROLLER.items():
            if resource in limits and (why := self.controller_error(controller)):
                raise ValueError(f"{node.name}: {resource} cannot be limited: {why}; {_REMEDY}")
        if "disk_bytes_s" in limits or limits.get("disk_full"):
            self._check_disk(node, "disk_bytes_s" in limits)
        return {k: v for k, v in limits.items() if v}

    def controller_error(self, controller: str) -> str | None:
        """Return why a cgroup controller is unusable on this host, or None if it works."""
        if controller not in self._cannot:
            self._cannot[controller] = works(controller)
        return self._cannot[controller]

    def _check_disk(self, node: Node, slow: bool) -> None:
        """Raise ValueError if the node's data folder does not support the disk fault.

        The local driver mounts the node's ``disk`` when the node starts; otherwise the folder must already be
        a mount point.
        """
        disk = node.spec.disk
        if node.spec.data is None:
            raise ValueError(f"{node.name} has no data folder")
        if disk is not None and slow and not disk["slow"]:
            raise ValueError(f"{node.name}: its data folder is in memory (tmpfs), which cannot be throttled")
        if disk is not None:
            return
        try:
            disk_throttle.require_mount_point(node.spec.data)
            if slow:
                disk_throttle.device_of(node.spec.data)
        except (CgroupError, OSError) as problem:
            raise ValueError(f"{node.name}: {problem}") from None

    # --- applying limits

    def hold(self, wanted: Any, prepared: Any, since: float, done: Done) -> None:
        """Apply these limits and lift all others.

        Calls ``done`` when the disks are full and unused cgroups have been removed.
        """
        before, self._desired = self._desired, dict(prepared)
        problems: list[str] = []
        for name in {**before, **self._desired}:
            node, limits = self._nodes[name], self._desired.get(name, {})
            if name not in self._starved:
                self._starved[name] = NodeLimits(name, Owner.name, self._trees, self._undo, node.spec.data)
            problems += self._starved[name].hold(limits, partial(self._pids, node))
            if before.get(name, {}).get("disk_full") and not limits.get("disk_full"):
                problems += self._free(name)
        filling = [name for name, limits in self._desired.items() if limits.get("disk_full")]
        left = len(filling) + 1

        def one(more: list[str]) -> None:
            nonlocal left
            problems.extend(more)
            left -= 1
            if not left:
                done(problems)

        for name in filling:
            self._fill(name, lambda why: one([why] if why else []))
        self._settle(now() + _SETTLED_WITHIN_S, one)
        if self._desired and self._timer is None:
            self._timer = self._loop.after(_CHECK_INTERVAL_S, self._maintain)

    def _settle(self, until: float, done: Done) -> None:
        left = [why for starved in self._starved.values() for why in starved.settle()]
        if left and now() < until:
            self._loop.after(_AGAIN_S, partial(self._settle, until, done))
            return
        self._starved = {n: s for n, s in self._starved.items() if n in self._desired or s.leaving}
        done(left)

    def follow(self, node: Node) -> None:
        """Apply the node's active limits to its new processes."""
        starved = self._starved.get(node.name)
        if starved and self._desired.get(node.name):
            self._report_problems(starved.maintain(partial(self._pids, node), self._pids(node)))

    def follow_peers(self) -> None:
        """Do nothing: limits do not depend on nodes of other hosts."""

    def _maintain(self) -> None:
        self._timer = self._loop.after(_CHECK_INTERVAL_S, self._maintain) if self._desired else None
        nodes = [self._nodes[name] for name in self._desired]
        members_by_node = self._nodes.members(nodes)
        for node in nodes:
            members = [m.pid for m in members_by_node[node.name]]
            self._report_problems(self._starved[node.name].maintain(partial(self._pids, node), members))
            if self._desired[node.name].get("disk_full"):
                self._fill(node.name, lambda why: self._report_problems([why] if why else []))

    def _pids(self, node: Node) -> list[int]:
        return [m.pid for m in self._nodes.members([node])[node.name]]

    def _report_problems(self, problems: list[str]) -> None:
        """Emit each distinct problem from background maintenance once."""
        for text in problems:
            if text not in self._reported:
                self._reported.add(text)
                self._emit("problem", text=text)

    # --- full disks

    def _fill(self, name: str, done: Callable[[str | None], None]) -> None:
        node = self._nodes[name]
        try:
            if name not in self._full:
                self._full[name] = self._filler(node)
            filler = self._full[name]
            if filler.full():
                done(None)
            else:
                filler.fill(lambda why: done(f"{name}: {why}" if why else None))
        except OSError as problem:
            done(f"{name}: its disk cannot be filled: {problem.strerror or problem}")

    def _filler(self, node: Node) -> TmpfsShrinker | Ballast:
        data = node.spec.data
        assert data
        self._nodes.volumes.mount(node.name, data, node.spec.disk)  # the node may not have started yet
        if node.name in self._nodes.volumes and self._nodes.volumes[node.name].on == "tmpfs":
            return TmpfsShrinker(self._nodes.volumes[node.name])
        ballast = Ballast(self._loop, data, Owner.name)
        self._ballasts[node.name] = self._undo.record_undo("ballast", node=node.name, path=ballast.path)
        return ballast

    def _free(self, name: str) -> list[str]:
        filler = self._full.pop(name, None)
        why = filler.free() if filler else None
        if why:
            return [f"{name}: {why}"]
        self._undo.done(self._ballasts.pop(name, 0))
        return []

    # --- monitoring

    def find_drift(self, now: float) -> Mapping[str | None, str]:
        """Report changed limits, processes moved out of their cgroup, and deleted ballast files."""
        drift: dict[str | None, str] = {}
        for name in self._desired:
            why = self._starved[name].missing()
            full = self._full.get(name)
            if why is None and full and isinstance(full, Ballast) and not os.path.exists(full.path):
                why = f"{full.path} is gone"
            if why:
                drift[name] = why
        return drift

    def renew(self, seconds: float, now: float) -> None:
        """Do nothing: limits have no kernel-side lease."""

    def capabilities(self) -> Mapping[str, Any]:
        """Report which cgroup controllers work and whether disks can be filled."""
        controllers = {"cgroup_cpu": CPU, "cgroup_memory": MEMORY, "cgroup_io": IO}
        return {
            **{n: self.controller_error(c) or True for n, c in controllers.items()},
            "ballast": can_fill(),
        }

    def close(self) -> None:
        """Lift all resource limits and copy the nodes' data out of their temporary volumes."""
        for name in self._desired:
            self._free(name)
            self._starved[name].hold({}, partial(self._pids, self._nodes[name]))
        for starved in self._starved.values():
            starved.settle()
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
        return self._starved.get(name)

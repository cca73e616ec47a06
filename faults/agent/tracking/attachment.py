"""Attachment to existing nodes. ``attach`` discovers all requested nodes or attaches none.

Besides the fields of ``Spec``, a node has these:

- ``find``: how to discover it; see ``discovery.lookup``.
- ``addresses``: by default all global addresses of its namespace, IPv4 first. In a shared namespace they
  should be given, because the agent cannot tell whose they are.
- ``absent`` and ``running``, if it is ``replaceable``: whether its container is yet to be created, and its
  current version if it comes from another host.
"""

from __future__ import annotations

import contextlib
import os
import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from faults.agent.discovery.container_cgroups import CONTAINER
from faults.agent.discovery.container_engines import is_name, look_up, stop_command, stop_start_commands
from faults.agent.discovery.location import NodeLocation, pack_address
from faults.agent.discovery.lookup import FoundProcesses, NotFound, find, read_description
from faults.agent.discovery.restart_records import RestartRecord
from faults.agent.discovery.supervisor_state import (
    unit_commands,
    unit_property,
    unit_stop_s,
    unit_success_codes,
)
from faults.agent.kernel.members import ExcludedProcesses
from faults.agent.node_state import Node, Spec, read_spec
from faults.agent.processes.reconciler import Nodes
from faults.agent.protocol.request_fields import string_field
from faults.agent.undo import UndoLog

_SCANS_TO_CONFIRM = 4


class NodesMissing(LookupError):
    """Some nodes were not found. The message lists each with what was searched for."""


class AttachedNodes:
    """The registrar of discovered nodes, which also tracks which of them share a namespace."""

    def __init__(self, nodes: Nodes, foreign: ExcludedProcesses, undo: UndoLog) -> None:
        self._nodes = nodes
        self._excluded = foreign
        self._undo = undo
        self._host_namespaces = _own_namespaces()

    def attach(
        self,
        described: Sequence[Mapping[str, Any]],
        claim: Callable[[Iterable[NodeLocation]], None] | None = None,
    ) -> list[Node]:
        """Discover and register these nodes without modifying them.

        ``claim`` receives the locations of all nodes, old and new, and may veto the attachment by raising.
        Raises NodesMissing, ValueError, KeyError or OSError, in which case no node is attached.
        """
        new_nodes: list[Node] = []
        missing: list[str] = []
        try:
            for raw in described:
                taken_names = {*self._nodes.all, *(other.name for other in new_nodes)}
                node = self._parse_node(raw, taken_names)
                new_nodes.append(node)
                try:
                    # A node that was not created yet has nothing to locate, except for a pod's sandbox.
                    if not node.absent or "pod" in raw.get("find", ()):
                        self._locate(node)
                except NotFound as problem:
                    missing.append(f"{node.name}: {problem}")
            if missing:
                raise NodesMissing("; ".join(missing))
            self._mark_shared([*self._nodes.all.values(), *new_nodes])
            self._reject_duplicates([*self._nodes.all.values(), *new_nodes])
            if claim:
                claim([*self.places(), *map(_location, new_nodes)])
        except BaseException:  # close the namespaces that were opened, and restore the ``shared`` marks
            for node in new_nodes:
                _location(node).leave()
            self.update_sharing()
            raise
        for node in new_nodes:
            self._nodes.all[node.name] = node
        return new_nodes

    def places(self) -> list[NodeLocation]:
        """Return the locations of all discovered nodes."""
        return [_location(node) for node in self._nodes.all.values() if node.location.is_discovered]

    def in_host_namespace(self, place: NodeLocation) -> bool:
        """Return whether a node is in the agent's or host's network namespace, which outlives the node."""
        return place.inode in self._host_namespaces

    def rediscover(self, place: NodeLocation, container: str | None = None) -> FoundProcesses | None:
        """Rediscover a node; return None if it is absent. Raises ValueError if it is ambiguous.

        A new process often starts in the host's namespace and enters its own shortly afterward. A move into
        the host's namespace is therefore accepted only after several consecutive polls.
        With ``container``, an absent node is also looked for under that name in its pod.
        """
        processes = place.discover(self._excluded)
        if processes is None and container:
            place.follow_restart(container, self._excluded)
            processes = place.discover(self._excluded)
        if processes is None or place.inode in self._host_namespaces:
            return processes
        try:
            in_host_namespace = os.stat(processes.namespace).st_ino in self._host_namespaces
        except OSError:
            return None  # it has ended meanwhile
        place.host_namespace_polls = place.host_namespace_polls + 1 if in_host_namespace else 0
        is_move_unconfirmed = 0 < place.host_namespace_polls < _SCANS_TO_CONFIRM
        return None if is_move_unconfirmed else processes

    def renew(self, node: Node) -> None:
        """Update the log path after the node's container was recreated under the same name."""
        location = _location(node)
        # The cgroup's name is the container's ID, or has the form "docker-ID.scope".
        former_container_id = os.path.basename(location.group or "").rpartition("-")[2].partition(".")[0]
        # Only the engine's own log file, whose path contains that ID, moves with the container.
        if former_container_id and former_container_id in (node.spec.log or ""):
            container_name = location.what.value
            with contextlib.suppress(LookupError):
                node.spec = node.spec._replace(log=look_up(container_name).log)

    def update_sharing(self) -> bool:
        """Recompute which nodes share a namespace and return whether that changed."""
        return self._mark_shared(self._nodes.all.values())

    def _mark_shared(self, nodes: Iterable[Node]) -> bool:
        """Mark each node whose namespace the host or another node uses; return whether any mark changed.

        Only discovered nodes are considered. A node that has no namespace now is marked as not shared, which
        does not count as a change.
        """
        locations = [_location(node) for node in nodes if node.location.is_discovered]
        nodes_per_namespace: dict[int, int] = {}
        for location in locations:
            nodes_per_namespace[location.inode] = nodes_per_namespace.get(location.inode, 0) + 1
        changed = False
        for location in locations:
            if location.has_no_namespace:
                location.shared = False
                continue
            shared = location.inode in self._host_namespaces or nodes_per_namespace[location.inode] > 1
            if shared != location.shared:
                changed = True
            location.shared = shared
        return changed

    def _parse_node(self, raw: Mapping[str, Any], taken_names: set[str]) -> Node:
        """Build a node from its description in an ``attach`` request, without locating it. Raises ValueError.

        The field ``find`` says how to discover the node. A node is ``absent`` if its container has not been
        created yet, and it may then lack ``find``. ``taken_names`` are the names of the other nodes.
        """
        undiscoverable = bool(raw.get("absent")) and "find" not in raw
        if undiscoverable:
            placeholder_id = "0" * 64  # until a ``refind`` request supplies the real container ID
            raw = {**raw, "find": {CONTAINER: placeholder_id}}
        spec = _attached_spec(raw)
        if spec.name in taken_names:
            raise ValueError(f"there are two nodes named {spec.name!r}")
        location = NodeLocation(
            spec.name,
            read_description(raw["find"]),
            ports=spec.ports,
            addresses=[_validated_address(spec.name, address) for address in raw.get("addresses") or ()],
        )
        node = Node(spec, location)
        # Only a node whose container the runner can replace may be absent or have a running version.
        node.absent = spec.replaceable and bool(raw.get("absent"))
        node.version = (string_field(raw, "running") or spec.version) if spec.replaceable else None
        node.start_requested = not node.absent  # a present node counts as started
        location.is_discovery_suspended = undiscoverable
        if node.absent:
            location.addresses = (_placeholder_address(spec.name),)
        # A node is restarted by the agent (``run``), by a host command (``back``) or by its supervisor.
        restart_method_count = bool(spec.run) + bool(spec.back) + spec.supervised
        if restart_method_count > 1:
            raise ValueError(
                f"{spec.name}: 'run', 'back' and 'supervised' are mutually exclusive; specify only one"
            )
        self._prepare_restart_record(node, location)
        return node

    def _prepare_restart_record(self, node: Node, location: NodeLocation) -> None:
        """Give a node the undo record that restarts it after a kill, even if the agent dies.

        The record holds the node's host command (``back``) or its own command line (``run``). A node with
        neither gets no record.
        """
        spec = node.spec
        if spec.back:
            node.restart_record = RestartRecord(self._undo, location, {"back": list(spec.back)})
        elif spec.run:
            start_settings = {"argv": list(spec.run), "env": dict(spec.env), "cwd": spec.cwd, "log": spec.log}
            node.restart_record = RestartRecord(self._undo, location, start_settings)

    def _locate(self, node: Node) -> None:
        """Find a node's processes, namespace and addresses. Raises NotFound or ValueError."""
        location = _location(node)
        # ``location.what`` is the discovery method and its argument (``value``), such as a pid file's path.
        try:
            location.update(find(location.what, self._excluded))
        except ValueError as problem:
            raise ValueError(f"{node.name}: {problem}") from None
        except FileNotFoundError:
            raise NotFound("its process exited during discovery") from None
        except OSError as problem:
            raise ValueError(f"{node.name}: {problem.strerror or problem} ({location.what.value})") from None
        location.refresh_addresses()
        if not location.addresses:
            raise ValueError(
                f"{node.name}: its network namespace has only loopback addresses; specify 'addresses'"
            )

    def _reject_duplicates(self, nodes: Sequence[Node]) -> None:
        """Raise ValueError if two nodes have the same processes, or a node's cannot be identified."""
        name_by_identity: dict[Any, str] = {}
        for node in nodes:
            if node.absent or _location(node).has_no_namespace:
                continue
            location = _location(node)
            if location.shared and location.main is None:
                raise ValueError(
                    f"{node.name}: its network namespace is shared, so 'netns' does not identify its "
                    "processes; find it by pidfile, cgroup, unit or command"
                )
            # A node is identified by its cgroup, else by its main process, else by its network namespace.
            identity = location.group or (location.main.pid if location.main else location.inode)
            if identity in name_by_identity:
                raise ValueError(f"{name_by_identity[identity]} and {node.name} are the same processes")
            name_by_identity[identity] = node.name
        self._reject_shared_processes([node for node in nodes if _location(node).shared])

    def _reject_shared_processes(self, nodes: Sequence[Node]) -> None:
        """Raise ValueError if nodes have a process in common, as when one descends from another."""
        if len(nodes) < 2:
            return
        owner: dict[int, str] = {}
        for name, members in self._nodes.members(nodes).items():
            for member in members:
                if member.pid in owner:
                    conflict = f"{owner[member.pid]} and {name} have process {member.pid} ({member.comm})"
                    raise ValueError(f"{conflict} in common: find each by a process or cgroup of its own")
                owner[member.pid] = name


def _attached_spec(raw: Mapping[str, Any]) -> Spec:
    """Parse an existing node's description, completed with the settings of its container or systemd unit."""
    fixed_settings: dict[str, Any] = {"restarts": "never", "spawner": None, "files": {}}
    if raw.get("stop_signal"):  # the platform would send its own
        fixed_settings["stop"] = ()
    return read_spec({**raw, **_container_settings(raw), **_unit_settings(raw), **fixed_settings})


def _container_settings(raw: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a named container's stop and restart commands and its log path.

    Raises ValueError for a container started with ``--rm``.
    """
    name = raw["find"].get(CONTAINER)
    if not isinstance(name, str) or not is_name(name):
        return {}
    try:
        settings = look_up(name)
    except LookupError:
        return {}  # reported later, together with the other missing nodes
    if settings.passing:  # it was started with --rm
        reason = f"the container {name} is removed when it exits, so it cannot be restarted"
        raise ValueError(f"{raw['name']}: {reason}: start it without --rm")
    return {
        **stop_start_commands(settings, name),
        "log": raw.get("log") or settings.log,
        "stop": stop_command(settings.client, name, raw.get("stop_s")),
        "platform_stop_s": settings.stop_s,
        "platform_stop_signal": settings.stop_signal,
    }


def _unit_settings(raw: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the systemctl commands for a node whose description ``raw`` finds it by systemd unit.

    If the node has its own command line (``run``), restart command (``back``) or supervisor, return only the
    command that queries the unit (``state``). The result is empty for a node that is found in another way.
    """
    if not isinstance(unit := raw["find"].get("unit"), str):
        return {}
    commands = unit_commands(unit)
    has_own_start_method = any(map(raw.get, ("run", "back", "supervised")))
    own_s, unit_s = raw.get("stop_s"), unit_stop_s(unit)
    is_cut_short = not has_own_start_method and 0 < (unit_s or 0) < (own_s or 0)
    return {
        **({"state": commands["state"]} if has_own_start_method else commands),
        "stop_s": None if is_cut_short else own_s,
        "platform_stop_s": unit_s,
        "platform_stop_signal": unit_property(unit, "KillSignal"),
        "success_codes": unit_success_codes(unit),
        "has_watchdog": (unit_stop_s(unit, "WatchdogUSec") or 0) > 0,
    }


def _location(node: Node) -> NodeLocation:
    """Return a discovered node's location, with its narrower type."""
    assert isinstance(node.location, NodeLocation)
    return node.location


def _own_namespaces() -> set[int]:
    """Return the inodes of the agent's and the host's network namespaces, if accessible."""
    inodes = set()
    for path in ("/proc/self/ns/net", "/proc/1/ns/net"):
        with contextlib.suppress(OSError):
            inodes.add(os.stat(path).st_ino)
    return inodes


def _placeholder_address(name: str) -> str:
    """Return an address for a node that has never run. It is a loopback address, so probes reach no host."""
    name_hash = zlib.crc32(name.encode())
    # The hash selects an address in 127.128.0.0/9, away from 127.0.0.1. The last byte is never 255.
    second_byte = 128 | ((name_hash >> 16) & 127)
    third_byte = (name_hash >> 8) & 255
    last_byte = name_hash & 254
    return f"127.{second_byte}.{third_byte}.{last_byte}"


def _validated_address(name: str, value: Any) -> str:
    """Return ``value`` as a string. Raises ValueError unless it is an IP address."""
    try:
        pack_address(str(value))
    except OSError:
        raise ValueError(f"{name}: {value!r} is not an IP address") from None
    return str(value)

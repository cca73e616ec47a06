"""Restarting a discovered node that the agent has killed.

The node is restarted with its original namespace, user and cgroups, or by a host command. An undo record is
written before the kill, so that the node can be restarted even if the agent dies.
"""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from typing import Any

from faults.agent.discovery import host_command
from faults.agent.discovery.container_cgroups import CONTAINER, POD
from faults.agent.discovery.container_engines import look_up
from faults.agent.discovery.location import NodeLocation, namespace_of
from faults.agent.discovery.lookup import Description, NotFound, command_line, find
from faults.agent.kernel.members import ExcludedProcesses, Member, members
from faults.agent.kernel.spawn import Identity, Stdio, result_of, spawn
from faults.agent.undo import Record, UndoLog

_RESTART_TIMEOUT_S = 30.0
_SETTLE_S, _SETTLE_TRIES = 1.5, 3


class RestartRecord:
    """The restart settings of one node.

    ``how`` has either ``argv``, ``env``, ``cwd`` and ``log``, or the host command ``back``. ``identity``
    holds the user, groups and cgroups last seen for the node.
    """

    def __init__(self, undo: UndoLog, place: NodeLocation, how: Mapping[str, Any]) -> None:
        self._undo = undo
        self._location = place
        self._start_settings = how
        self._undo_record: int | None = None
        self.identity: Identity | None = None

    def capture_identity(self, process: Member) -> None:
        """Record the user, groups and cgroups of the node's process."""
        try:
            self.identity = identity_of(process.pid)
        except OSError:
            return  # it has ended meanwhile

    def record_undo(self) -> None:
        """Write the undo record before the node is killed. Raises OSError."""
        if self._undo_record is None:
            identity = self.identity._asdict() if self.identity else None
            # The node's network namespace, whether that is shared, and the selector that finds the node.
            location = {
                "inode": self._location.inode,
                "shared": self._location.shared,
                "find": list(self._location.what),
            }
            fields: dict[str, Any] = {**self._start_settings, **location, "identity": identity}
            self._undo_record = self._undo.record_undo("down", node=self._location.name, **fields)

    def follow(self) -> None:
        """Rewrite an open undo record after the node's description changed. Raises OSError."""
        if (previous_record := self._undo_record) is not None:
            # Write the new record first, so that the killed node is never without one.
            self._undo_record = None
            try:
                self.record_undo()
            except OSError:
                self._undo_record = previous_record  # it is still open, so ``done`` must close it
                raise
            self._undo.done(previous_record)

    def done(self) -> None:
        """Discard the undo record once the node no longer needs a restart."""
        if self._undo_record is not None:
            self._undo.done(self._undo_record)
            self._undo_record = None


def identity_of(pid: int) -> Identity:
    """Read a process's effective user, groups and cgroup paths. Raises OSError."""
    status: dict[str, str] = {}
    with open(f"/proc/{pid}/status") as file:
        for line in file:
            name, _, value = line.partition(":")
            status[name] = value.strip()
    folders = []
    with open(f"/proc/{pid}/cgroup") as file:
        for line in file:
            _, controllers, path = line.rstrip("\n").split(":", 2)
            folders += _cgroup_folders(controllers, path)
    groups = [int(gid) for gid in status.get("Groups", "").split()]
    # These lines list the real ID first, and the effective ID second.
    uid, gid = int(status["Uid"].split()[1]), int(status["Gid"].split()[1])
    return Identity(uid, gid, groups, folders)


def _cgroup_folders(controllers: str, path: str) -> list[str]:
    """Resolve a line of /proc/PID/cgroup to a list of one folder; empty for a root or unmounted cgroup."""
    if path == "/":
        return []
    # A cgroup v2 line has no controllers. A v1 hierarchy is mounted under the names of its controllers.
    mounts = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"]
    if controllers:
        mounts = [
            f"/sys/fs/cgroup/{controller.removeprefix('name=')}"
            for controller in (controllers, *controllers.split(","))
        ]
    for mount in mounts:
        folder = mount + path
        if os.path.exists(os.path.join(folder, "cgroup.procs")):
            return [folder]
    return []


def undo_kill(record: Mapping[str, Any]) -> str | None:
    """Undo a ``down`` record by restarting the node; return an error message or None.

    Does nothing if the node is already running or its private namespace contains any process.
    """
    # ``back`` is a host command that restarts the node. Without one, its command line is run again.
    if "back" in record:
        error = None if _is_running(record) else host_command.run(record["back"], _RESTART_TIMEOUT_S)
        # A removed container can never be restarted, so its record would stay forever.
        return None if error and "no such container" in error.lower() else error
    return _rerun_command_line(record)


def _rerun_command_line(record: Mapping[str, Any]) -> str | None:
    """Start the node of a ``down`` record in its network namespace, unless it runs; return any error."""
    inode = int(record["inode"])
    namespace = namespace_of(inode)
    if namespace is None:
        return f"{record['node']} cannot be started again: its network namespace is gone"
    try:
        if _is_running(record):
            return None
        # Any process in a private namespace belongs to the node.
        if not record["shared"] and members([inode], ExcludedProcesses())[inode]:
            return None
        identity = record.get("identity")
        child = spawn(
            record["argv"],
            env=record["env"],
            cwd=record["cwd"],
            stdio=Stdio(stdin=None, stdout=record["log"], stderr=record["log"]),
            namespace=namespace,
            identity=Identity(**identity) if identity else None,
        )
    finally:
        os.close(namespace)
    os.close(child.pidfd)
    error = result_of(child.status)
    os.close(child.status)
    return f"{record['node']} could not be started again: {error}" if error else None


def still_down(undone: Sequence[Record]) -> list[Record]:
    """Return the undone ``down`` records whose node did not start, or exited again at once."""
    down = [record for record in undone if record["what"] == "down"]
    for _ in range(_SETTLE_TRIES):
        if down:
            time.sleep(_SETTLE_S)
            down = [record for record in down if _is_missing(record)]
    return down


def _is_missing(record: Record) -> bool:
    method, value = record["find"]
    if method == POD or _is_running(record):  # the cluster reports on pods
        return False
    if method == CONTAINER:
        try:
            look_up(value)
        except LookupError:  # it was removed on purpose
            return False
    if "back" in record:
        return True
    # A pid file may be stale, because the wrapper that wrote it was not run again.
    inode, arguments = int(record["inode"]), " ".join(record["argv"][1:] or record["argv"])
    neighbours = members([inode], ExcludedProcesses())[inode]
    return not any(not record["shared"] or arguments in command_line(process.pid) for process in neighbours)


def _is_running(record: Mapping[str, Any]) -> bool:
    """Return whether the node that an undo record describes has a main process now."""
    try:
        return find(Description(*record["find"]), ExcludedProcesses()).main is not None
    except (NotFound, ValueError):
        return False

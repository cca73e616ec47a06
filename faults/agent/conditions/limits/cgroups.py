"""The life cycle of a node's cgroup in one hierarchy: creation, membership, limits and removal.

The cgroup is named ``seatrial.OWNER.NODE`` and is created below the node's original cgroup, so existing
limits still apply. In cgroup v2, a cgroup that contains processes cannot enable controllers for its children.
If the original cgroup contains unrelated processes, the new one is therefore created higher up and gets the
stricter of the two limits; otherwise the node's processes are moved first. Controllers enabled in ancestors
are recorded in an xattr and disabled when the last Seatrial cgroup that needs them is removed.

OWNER is ``PID-STARTED`` of the agent (with the local driver, its outermost process), so an orphaned cgroup
can be recognized by its name. On an existing host, the original cgroups are also stored in an undo record.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import re
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from faults.agent.kernel.cgroup_hierarchies import (
    IO,
    Hierarchy,
    find,
    processes,
    read,
    with_controller,
    write,
)
from faults.agent.undo import start_ticks

PREFIX = "seatrial."
_ENABLED_XATTR = "user.seatrial"
_PASSES = 50
"""Maximum passes when moving processes. Each pass catches those forked during the previous one."""
_TIMEOUT_S = 2.0
_PAUSE_S = 0.01
Note = Callable[[Mapping[str, Any]], None]
"""A callback that writes a cgroup's undo record, replacing the previous one. Raises OSError."""


class CgroupError(Exception):
    """A cgroup operation failed. The message is shown to the user."""


class Owner:
    """The owner tag of the cgroups: ``PID-STARTED`` of a process that lives while they are needed."""

    name = ""

    @classmethod
    def claim(cls) -> str:
        """Make this process the owner and return the tag, which children keep across PID namespaces."""
        cls.name = f"{os.getpid()}-{start_ticks(os.getpid())}"
        return cls.name


def missing_controller(controller: str) -> str | None:
    """Return an error message if no mounted hierarchy has the controller, otherwise None."""
    if with_controller(find(), controller) is not None:
        return None
    v1_note = (
        " in cgroup v1 (cgroup v2 does not throttle files that were written earlier)"
        if controller == IO
        else ""
    )
    return f"this machine has no cgroup controller {controller}{v1_note}"


def works(controller: str) -> str | None:
    """Test a cgroup controller on a temporary process; return None if it works, otherwise the reason."""
    hierarchy = with_controller(find(), controller)
    if hierarchy is None:
        return missing_controller(controller)
    read_fd, write_fd = os.pipe2(os.O_CLOEXEC)
    pid = os.fork()
    if pid == 0:
        os.close(write_fd)
        os.read(read_fd, 1)  # block until the parent closes the pipe
        os._exit(0)
    os.close(read_fd)
    group: Cgroup | None = None
    try:
        group = Cgroup(hierarchy, Owner.name, node="probe", pids=[pid], note=lambda record: None)
        group.enable(controller)
        return None
    except (CgroupError, OSError) as problem:
        return str(problem)
    finally:
        if group:
            restore_and_remove(group.record, patience_s=_TIMEOUT_S)
        os.close(write_fd)
        os.waitpid(pid, 0)


class Cgroup:
    """A node's cgroup in one hierarchy. Raises CgroupError if it cannot be created or joined."""

    def __init__(self, tree: Hierarchy, owner: str, node: str, pids: Collection[int], note: Note) -> None:
        """Create a cgroup for a node in the hierarchy ``tree``, and move the processes ``pids`` into it.

        ``owner`` becomes part of its name, and ``note`` writes its undo record.
        """
        self.tree = tree
        self.origins = {pid: (start_ticks(pid), group) for pid in pids if (group := tree.group_of(pid))}
        """Pid → (start time, original cgroup)."""
        if not self.origins:
            raise CgroupError(f"{node} has no process to limit")
        original_counts = Counter(group for _, group in self.origins.values())
        self.default_origin, _ = original_counts.most_common(1)[0]
        """The cgroup that most of the processes came from."""
        self._write_undo_record = note
        self._parent = _find_parent(tree, os.path.commonpath(list(original_counts)), set(self.origins))
        safe_node_name = re.sub(r"[^\w-]", "_", node)
        self.folder = os.path.join(self._parent, PREFIX + owner + "." + safe_node_name)
        self._write_undo_record(self.record)
        try:
            with contextlib.suppress(FileExistsError):
                os.mkdir(self.folder)
        except OSError as problem:
            raise CgroupError(f"cannot create a cgroup in {self._parent}: {problem.strerror}") from None
        try:
            for pid in self.origins:
                self._move(pid)
        except CgroupError:
            self.leave()
            raise

    @property
    def record(self) -> dict[str, Any]:
        """The undo record from which the cgroup can be removed if the agent dies.

        ``was`` maps pid → (start time, original cgroup). Processes that it does not list return to ``home``.
        """
        former_cgroups = {str(pid): former for pid, former in self.origins.items()}
        return {"folder": self.folder, "home": self.default_origin, "was": former_cgroups}

    def enter(self, find_pids: Callable[[], Iterable[int]]) -> list[int]:
        """Move the node's processes, which ``find_pids`` lists, into this cgroup. Return the pids moved.

        Each process's original cgroup is recorded first, so that the process can be moved back later. The
        processes may fork meanwhile, so the move is repeated until none is left outside.
        """
        moved_pids: list[int] = []
        for _ in range(_PASSES):
            outside: dict[int, str] = {}  # pid → its current cgroup
            for pid in find_pids():
                cgroup = self.tree.group_of(pid)  # None if the process has exited
                if cgroup is not None and cgroup != self.folder:
                    outside[pid] = cgroup
            if not outside:
                break
            # Pid → (start time, original cgroup), for those that no earlier pass has moved.
            newcomers = {
                pid: (start_ticks(pid), group) for pid, group in outside.items() if pid not in moved_pids
            }
            self._record_origins(newcomers)
            for pid in outside:
                self._move(pid)
            moved_pids += list(newcomers)
        return moved_pids

    def _record_origins(self, newcomers: dict[int, tuple[int, str]]) -> None:
        """Add processes to the undo record, unless all of them would return to the right cgroup anyway.

        ``newcomers`` maps pid → (start time, original cgroup). A process without a record of its own returns
        to ``default_origin``.
        """
        needs_record = any(
            origin != self.default_origin and pid not in self.origins
            for pid, (_, origin) in newcomers.items()
        )
        if needs_record:
            self.origins |= newcomers
            self._write_undo_record(self.record)

    def _move(self, pid: int) -> None:
        try:
            _move(pid, self.folder)
        except OSError as problem:
            raise CgroupError(f"process {pid} cannot be moved to {self.folder}: {problem.strerror}") from None

    def admit(self, pid: int) -> None:
        """Move in a helper process of the agent, which stays until it exits. Raises OSError."""
        _move(pid, self.folder)

    def enable(self, controller: str) -> None:
        """Make a controller, such as ``memory``, usable in this cgroup. Raises CgroupError.

        In cgroup v2, the controller must be enabled in ``cgroup.subtree_control`` of every ancestor. Those
        changes are recorded on this cgroup, so that they can be undone when it is removed. In cgroup v1,
        there is nothing to do.
        """
        if self.tree.version == 1:
            return
        ancestors = self._ancestors()
        disabled = [
            ancestor
            for ancestor in ancestors
            if controller not in read(ancestor + "/cgroup.subtree_control").split()
        ]
        # In some ancestors, the controller is enabled only for another Seatrial cgroup. Record those too, so
        # that whichever cgroup is removed last disables it.
        shared = [
            ancestor
            for other_cgroup in _owned_in(ancestors)
            for ancestor, enabled_controller in _enabled_controllers(other_cgroup)
            if enabled_controller == controller
        ]
        # Record where the controller must be disabled again, before enabling it.
        to_disable_later = [
            [ancestor, controller] for ancestor in ancestors if ancestor in disabled or ancestor in shared
        ]
        try:
            _record_enabled_controllers(self.folder, to_disable_later)
            for folder in disabled:
                write(folder + "/cgroup.subtree_control", "+" + controller)
        except OSError as problem:
            raise CgroupError(
                f"the cgroup controller {controller} is not delegated to {self._parent} and cannot be enabled"
                f" in {problem.filename}: {problem.strerror}"
            ) from None

    def _ancestors(self) -> list[str]:
        """Return the paths of this cgroup's ancestors, from the hierarchy's root down to its parent."""
        ancestors = [self.tree.mount]
        for part in os.path.relpath(self._parent, self.tree.mount).split("/"):
            if part != ".":  # the relative path is "." if the parent is the root
                ancestors.append(os.path.join(ancestors[-1], part))
        return ancestors

    def put(self, file: str, value: str) -> None:
        """Write a cgroup control file. Raises CgroupError."""
        try:
            write(f"{self.folder}/{file}", value)
        except OSError as problem:
            text = f"{self.folder}/{file} cannot be set to {value!r}: {problem.strerror}"
            raise CgroupError(text) from None

    def get(self, file: str) -> str:
        """Read a cgroup control file; empty if it does not exist."""
        return read(f"{self.folder}/{file}")

    def original_cgroups(self) -> set[str]:
        """Return the processes' original cgroups and all their ancestors."""
        folders: set[str] = set()
        for folder in {self.default_origin, *(group for _, group in self.origins.values())}:
            while folder not in folders and folder.startswith(self.tree.mount):
                folders.add(folder)
                folder = os.path.dirname(folder)
        return folders

    def leave(self) -> str | None:
        """Move all processes back and remove the cgroup, in one attempt; return an error or None."""
        return restore_and_remove(self.record, patience_s=0.0)


def restore_and_remove(record: Mapping[str, Any], *, patience_s: float) -> str | None:
    """Move a cgroup's processes back to their original cgroups and remove it.

    In the undo record, ``folder`` is the cgroup, ``was`` maps pid → (start time, original cgroup), and
    ``home`` receives all other processes. Retries for ``patience_s`` seconds. Returns an error message or
    None.
    """
    folder, home = str(record["folder"]), str(record["home"])
    if not os.path.basename(folder).startswith(PREFIX):
        return f"{folder} is not one of Seatrial's cgroups"
    deadline = time.monotonic() + patience_s
    error: str | None = None
    while os.path.isdir(folder):
        try:
            _disable_controllers(folder)
            _move_out(folder, origins=record["was"], default_origin=home)
            os.rmdir(folder)
            return None
        except FileNotFoundError:
            return None
        except OSError as problem:
            error = f"the cgroup {folder} could not be removed: {problem.strerror}"
        if time.monotonic() >= deadline:
            return error
        time.sleep(_PAUSE_S)
    return None


def _move_out(folder: str, origins: Mapping[str, Any], default_origin: str) -> None:
    """Move all processes out of the cgroup ``folder``. Raises OSError.

    ``origins`` maps pid → (start time, original cgroup). The other processes move to ``default_origin``.
    """
    for pid, (started, original_cgroup) in origins.items():
        is_same_process = start_ticks(int(pid)) == started  # the pid may have been reused
        if is_same_process and int(pid) in processes(folder):
            _move(int(pid), _nearest_existing(original_cgroup))
    for _ in range(_PASSES):  # repeat, because the processes may fork meanwhile
        remaining_pids = processes(folder)
        if not remaining_pids:
            return
        for remaining_pid in remaining_pids:
            _move(remaining_pid, _nearest_existing(default_origin))


def undo_group(record: Mapping[str, Any]) -> str | None:
    """Move the processes out of an undo record's cgroup and remove it; return an error or None."""
    return restore_and_remove(record, patience_s=_TIMEOUT_S)


def own_ancestors() -> list[str]:
    """List this process's cgroups and their ancestors, in which a local agent may create cgroups."""
    ancestors = []
    for hierarchy in find():
        folder = hierarchy.group_of("self")
        while folder and folder.startswith(hierarchy.mount):
            ancestors.append(folder)
            folder = os.path.dirname(folder)
    return ancestors


def remove_owned(owner: str, folders: Iterable[str]) -> list[str]:
    """Remove an exited local agent's cgroups from these folders and return any errors."""
    groups = _owned_in(folders, f"{PREFIX}{owner}.")
    return [error for group in groups if (error := remove_leftover(group))]


def leftovers() -> list[str]:
    """List the paths of all empty Seatrial cgroups on this host whose agent has exited."""
    groups = [group for hierarchy in find() for group in _owned_below(hierarchy.mount)]
    return [group for group in groups if _owner_has_exited(os.path.basename(group)) and not processes(group)]


def remove_leftover(folder: str) -> str | None:
    """Remove an exited agent's cgroup; return an error message or None."""
    # The processes' original cgroups (``was``) are unknown, so all of them move to the parent (``home``).
    record = {"folder": folder, "home": os.path.dirname(folder), "was": {}}
    return restore_and_remove(record, patience_s=_TIMEOUT_S)


def _owner_has_exited(name: str) -> bool:
    """Return whether the agent named in a cgroup's name (``PID-STARTED``) has exited."""
    owner_match = re.match(r"(\d+)-(\d+)\.", name.removeprefix(PREFIX))
    if owner_match is None:
        return False
    pid, started = int(owner_match[1]), int(owner_match[2])
    return start_ticks(pid) != started  # the process is gone, or another one has its pid


def _find_parent(hierarchy: Hierarchy, group: str, pids: set[int]) -> str:
    """Choose the parent for a node's new cgroup: ``group``, or its nearest suitable ancestor.

    In cgroup v2, a cgroup that contains processes cannot enable controllers for its children, unless it is
    the root. The node's own processes (``pids``) will move into the new cgroup, so only other processes make
    a parent unsuitable.
    """
    while hierarchy.version == 2 and group != hierarchy.mount and set(processes(group)) - pids:
        group = os.path.dirname(group)
    return group


def _move(pid: int, folder: str) -> None:
    """Move a process and all its threads to a cgroup, unless the process has exited."""
    try:
        write(folder + "/cgroup.procs", str(pid))
    except OSError as problem:
        if problem.errno != errno.ESRCH:
            raise


def _nearest_existing(group: str) -> str:
    """Return the cgroup's path or, if it has been removed, that of its nearest existing ancestor."""
    while not os.path.isdir(group):
        group = os.path.dirname(group)
    return group


def _owned_in(folders: Iterable[str], prefix: str = PREFIX) -> list[str]:
    """List the cgroups directly in these folders whose names start with ``prefix``."""
    groups = []
    for folder in folders:
        with contextlib.suppress(OSError):
            groups += [os.path.join(folder, name) for name in os.listdir(folder) if name.startswith(prefix)]
    return groups


def _enabled_controllers(folder: str) -> list[list[str]]:
    """Read the [ancestor path, controller] pairs that were enabled for a Seatrial cgroup."""
    try:
        enabled: list[list[str]] = json.loads(os.getxattr(folder, _ENABLED_XATTR))
    except (OSError, ValueError):
        return []
    return enabled


def _record_enabled_controllers(folder: str, enabled: list[list[str]]) -> None:
    """Add [ancestor path, controller] pairs to the cgroup's xattr, so that they can be disabled later."""
    if enabled:
        recorded = _enabled_controllers(folder)
        merged = recorded + [pair for pair in enabled if pair not in recorded]
        os.setxattr(folder, _ENABLED_XATTR, json.dumps(merged).encode())


def _disable_controllers(folder: str) -> None:
    """Undo the enabling of controllers in the ancestors of the cgroup ``folder``, before it is removed.

    A controller stays enabled in an ancestor while another Seatrial cgroup below that ancestor needs it. The
    deepest ancestor comes first, because the kernel refuses to disable a controller that a child has enabled.
    """
    for ancestor, controller in reversed(_enabled_controllers(folder)):
        dependents = [
            cgroup
            for cgroup in _owned_below(ancestor)
            if cgroup != folder and [ancestor, controller] in _enabled_controllers(cgroup)
        ]
        if not dependents and controller in read(ancestor + "/cgroup.subtree_control").split():
            write(ancestor + "/cgroup.subtree_control", "-" + controller)


def _owned_below(folder: str) -> list[str]:
    """List Seatrial's cgroups at any depth below a folder."""
    return [
        os.path.join(parent, name)
        for parent, names, _ in os.walk(folder)
        for name in names
        if name.startswith(PREFIX)
    ]

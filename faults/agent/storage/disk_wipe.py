"""Disk wipes, with evidence of whether the node lost all its data.

An empty data directory proves nothing, because a program may store data elsewhere. So the agent checks in
advance which files the node has open for writing, and whether it has ever written to its data directory.

In the event ``wiped``, ``gone`` is true if the files that the node wrote were deleted, and null if it never
wrote to the directory. It is false if the node had files elsewhere open for writing, or the directory could
not be emptied.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from faults.agent.disks.data_folder import wipe, write_files
from faults.agent.event_loop import now
from faults.agent.kernel.members import Member
from faults.agent.kernel.syscalls import syncfs
from faults.agent.node_state import Emit, File, Node

_MAX_LISTED_FILES = 3
"""The maximum number of files outside the data directory that a message lists."""
_VIRTUAL_FILE_SYSTEMS = ("/dev/", "/proc/", "/sys/")
_LOG = re.compile(r"(?i)/logs?/|log[^/]*$|\.(out|err|txt)$")


class DiskWiper:
    """Wipes data directories and reports each outcome in a ``wiped`` event."""

    def __init__(
        self, emit: Emit, members: Callable[[Iterable[Node]], Mapping[str, Sequence[Member]]]
    ) -> None:
        """Store the callbacks: ``emit`` sends an event, and ``members`` lists the live processes by node."""
        self._emit = emit
        self._members = members
        self.resets: dict[str, Callable[[], None]] = {}
        """For each node on an overlay, the function that discards its changes to the snapshot."""

    def record_initial_files(self, node: Node) -> None:
        """Record the files that exist before a node's first start, which it did not write itself."""
        node.provided_files = frozenset(_list_files(node.spec.data))

    def record_outside_writes(self, nodes: Iterable[Node]) -> None:
        """Record the files outside its data folder that each node has open for writing.

        Call this before the nodes are killed for a wipe or power loss, which would miss those files.
        """
        # Only running nodes that the agent created are inspected, not discovered ones.
        alive = [
            candidate
            for candidate in nodes
            if candidate.pid is not None and not candidate.location.is_discovered
        ]
        if not alive:
            return
        for name, processes in self._members(alive).items():
            node = next(candidate for candidate in alive if candidate.name == name)
            pids = [process.pid for process in processes]
            node.outside_files = _written_outside(pids, node.spec.data, node.spec.log)

    def wipe(self, node: Node) -> None:
        """Empty a node's data directory, and emit ``wiped`` with whether all its data is gone.

        Its declared ``files`` are restored immediately, and the output of set-up at its next start.
        """
        if node.spec.replaceable:
            # The runner wipes such a node by replacing its container, so only record when the wipe was due.
            node.wipe_due = now()
            return
        all_data_lost, evidence = self._wipe(node)
        if all_data_lost is False and node.spec.data:
            self._emit("problem", text=f"the disk of {node.name} was not wiped: {evidence}", node=node.name)
        self._emit("wiped", node=node.name, gone=all_data_lost, why=evidence)

    def _wipe(self, node: Node) -> tuple[bool | None, str]:
        """Empty the data folder. Return whether all the node's data is lost (None: unknown), and why."""
        data_folder = node.spec.data
        if not data_folder:
            return False, "its data folder is not specified"
        try:
            # Count the files that the node wrote, as opposed to those that Seatrial provided.
            file_count = sum(1 for file in _list_files(data_folder) if file not in node.provided_files)
            remaining = []
            if node.name in self.resets:
                self.resets[node.name]()
            else:
                wipe(data_folder)
                remaining = os.listdir(data_folder)
            # If a copy of the set-up files exists (``kept``), mark it to be restored at the next start.
            node.needs_setup_files = node.spec.kept is not None
            write_files(data_folder, node.spec.files)
            if node.spec.disk:  # the data folder has its own file system
                syncfs(data_folder)  # a later power loss must not undo the wipe
        except OSError as problem:
            return False, f"its data folder could not be emptied: {problem}"
        # The files just restored were not written by the node.
        node.provided_files |= frozenset(_list_files(data_folder))
        node.has_written_data |= file_count > 0
        if remaining:
            return False, f"{remaining[0]} is still in its data folder"
        # An empty folder proves the loss only if the node keeps its data there.
        if misplaced_outcome := misplaced_data(node):
            return misplaced_outcome
        verb = "was" if file_count == 1 else "were"
        removed = f"{file_count or 'none'} {verb} left to remove"
        return True, f"of the files that it wrote in {data_folder}, {removed}"


def misplaced_data(node: Node) -> tuple[bool | None, str] | None:
    """Check whether a fault on a node's data folder may miss the node's data.

    Returns (False, reason) if the node writes to files outside the folder, and (None,
    reason) if it has never written to the folder, so that the effect is unknown. Otherwise returns None.
    """
    data_folder = node.spec.data
    # Remember any write permanently, because a wipe removes the files that show it.
    node.has_written_data = node.has_written_data or any(
        file not in node.provided_files for file in _list_files(data_folder)
    )
    if node.outside_files:
        listed_files = ", ".join(node.outside_files[:_MAX_LISTED_FILES]) + (
            " …" if len(node.outside_files) > _MAX_LISTED_FILES else ""
        )
        return False, f"it writes outside its data folder ({data_folder}): {listed_files}"
    if not node.has_written_data:
        return None, f"it has never written to its data folder ({data_folder})"
    return None


def _written_outside(pids: Sequence[int], data_folder: str | None, log: str | None) -> tuple[str, ...]:
    """Return the files outside the data directory that these processes have open for writing.

    A file that is only appended to is a log if its name says so, or if the node writes to its data folder.
    """
    data_prefix = os.path.realpath(data_folder) + os.sep if data_folder else None
    files = {(path, appends) for pid in pids for path, appends in _open_for_writing(pid) if path != log}
    outside = {one for one in files if data_prefix is None or not one[0].startswith(data_prefix)}
    writes_inside = outside != files
    data = (path for path, appends in outside if not (appends and (writes_inside or _LOG.search(path))))
    return tuple(sorted(set(data)))


def _open_for_writing(pid: int) -> Iterator[tuple[str, bool]]:
    """Yield each regular file that a process has open for writing, and whether it only appends to it."""
    with contextlib.suppress(OSError):  # the process has exited, or access is denied
        for fd in os.listdir(f"/proc/{pid}/fd"):
            with contextlib.suppress(FileNotFoundError):  # it has just been closed
                path = os.readlink(f"/proc/{pid}/fd/{fd}")
                if (
                    path.startswith("/")
                    and not path.startswith(_VIRTUAL_FILE_SYSTEMS)
                    and os.path.isfile(path)
                ):
                    with open(f"/proc/{pid}/fdinfo/{fd}", encoding="ascii") as file:
                        flags = int(file.read().partition("flags:")[2].split()[0], 8)  # those of open(2)
                    if flags & (os.O_WRONLY | os.O_RDWR):
                        yield path, bool(flags & os.O_APPEND)


def _list_files(data_folder: str | None) -> Iterator[File]:
    """Yield the path, size and modification time of each file below the data folder, if there is one."""
    if not data_folder:
        return
    for folder, _, names in os.walk(data_folder):
        for name in names:
            path = os.path.join(folder, name)
            try:
                status = os.lstat(path)
            except FileNotFoundError:
                continue
            yield path, status.st_size, status.st_mtime_ns

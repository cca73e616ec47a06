"""Disk wipes, with evidence of whether the node lost all its data.

An empty data directory proves nothing, because a program may store data elsewhere. So the agent checks in
advance which files the node has open for writing, and whether it has ever written to its data directory.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from faults.agent.data_folder import wipe, write_files
from faults.agent.event_loop import now
from faults.agent.kernel.syscalls import syncfs
from faults.agent.node_state import Emit, File, Node
from faults.agent.processes.members import Member

_NAMED = 3
"""The maximum number of files outside the data directory that a message lists."""
_NO_DATA = ("/dev/", "/proc/", "/sys/")


class DiskWiper:
    """Wipes data directories and reports each outcome in a ``wiped`` event."""

    def __init__(
        self, emit: Emit, members: Callable[[Iterable[Node]], Mapping[str, Sequence[Member]]]
    ) -> None:
        self._emit = emit
        self._members = members

    def record_initial_files(self, node: Node) -> None:
        """Record the files that exist before a node's first start, which it did not write itself."""
        node.placed = frozenset(_files(node.spec.data))

    def record_outside_writes(self, nodes: Iterable[Node]) -> None:
        """Record where else these nodes write, before they are killed for a wipe."""
        alive = [n for n in nodes if n.pid is not None and not n.place.found]
        for name, members in (self._members(alive) if alive else {}).items():
            node = next(n for n in alive if n.name == name)
            node.elsewhere = _written_outside([m.pid for m in members], node.spec.data, node.spec.log)

    def wipe(self, node: Node) -> None:
        """Empty a node's data directory.

        Its declared ``files`` are restored immediately, and the output of set-up at its next start.
        """
        if node.spec.replaceable:
            node.wipe_due = now()
            return
        gone, why = self._wipe(node)
        if gone is False and node.spec.data:
            self._emit("problem", text=f"the disk of {node.name} was not wiped: {why}", node=node.name)
        self._emit("wiped", node=node.name, gone=gone, why=why)

    def _wipe(self, node: Node) -> tuple[bool | None, str]:
        data = node.spec.data
        if not data:
            return False, "its data folder is not specified"
        try:
            file_count = sum(1 for file in _files(data) if file not in node.placed)
            wipe(data)
            left = os.listdir(data)
            node.bare = node.spec.kept is not None
            write_files(data, node.spec.files)
            if node.spec.disk:
                syncfs(data)  # a later power loss must not undo the wipe
        except OSError as problem:
            return False, f"its data folder could not be emptied: {problem}"
        node.placed |= frozenset(_files(data))
        node.wrote |= file_count > 0
        if left:
            return False, f"{left[0]} is still in its data folder"
        return misplaced_data(node) or (
            True,
            f"of the files that it wrote in {data}, {file_count or 'none'} "
            f"{'was' if file_count == 1 else 'were'} left to "
            "remove",
        )


def misplaced_data(node: Node) -> tuple[bool | None, str] | None:
    """Return (False or None, reason) if a fault on the data directory may miss the node's data."""
    data = node.spec.data
    node.wrote = node.wrote or any(file not in node.placed for file in _files(data))
    if node.elsewhere:
        named = ", ".join(node.elsewhere[:_NAMED]) + (" …" if len(node.elsewhere) > _NAMED else "")
        return False, f"it writes outside its data folder ({data}): {named}"
    return None if node.wrote else (None, f"it has never written to its data folder ({data})")


def _written_outside(pids: Sequence[int], data: str | None, log: str | None) -> tuple[str, ...]:
    """Return the files outside the data directory that these processes have open for writing.

    Files opened with O_APPEND are assumed to be logs and are ignored.
    """
    inside = os.path.realpath(data) + os.sep if data else None
    paths = set()
    for pid in pids:
        try:
            for number in os.listdir(f"/proc/{pid}/fd"):
                path = os.readlink(f"/proc/{pid}/fd/{number}")
                if path in paths or path == log or not path.startswith("/") or path.startswith(_NO_DATA):
                    continue
                outside = inside is None or not path.startswith(inside)
                if outside and os.path.isfile(path) and _overwrites(pid, number):
                    paths.add(path)
        except OSError:
            continue  # the process has exited, or access is denied
    return tuple(sorted(paths))


def _overwrites(pid: int, number: str) -> bool:
    with open(f"/proc/{pid}/fdinfo/{number}", encoding="ascii") as file:
        flags = next(int(line.split()[1], 8) for line in file if line.startswith("flags:"))
    return bool(flags & (os.O_WRONLY | os.O_RDWR)) and not flags & os.O_APPEND


def _files(data: str | None) -> Iterator[File]:
    for folder, _, names in os.walk(data) if data else ():
        for name in names:
            path = os.path.join(folder, name)
            try:
                status = os.lstat(path)
            except FileNotFoundError:
                continue
            yield path, status.st_size, status.st_mtime_ns

"""Discovery of this host's cgroup hierarchies and of each process's cgroup.

Cgroup v2 has one hierarchy for all controllers, v1 one per controller. A host may have both, with each
controller in one of them. This module only reads and writes single files; ``cgroups`` manages cgroups.
"""

from __future__ import annotations

import os
from typing import NamedTuple

from faults.agent.kernel.mounts import list_mounts

CPU, MEMORY, IO = "cpu", "memory", "blkio"
"""``blkio`` is v1 only. The v2 ``io`` controller does not throttle previously written files."""
ACCOUNT = "cpuacct"
"""The v1 controller for CPU accounting, which may be in a separate hierarchy."""
_PF_EXITING = 0x4


class Hierarchy(NamedTuple):
    """A mounted hierarchy. ``root`` is the cgroup at the mount point, named as in /proc/PID/cgroup."""

    version: int
    controllers: frozenset[str]
    mount: str
    root: str

    def folder(self, group: str) -> str:
        """Convert a cgroup name from /proc/PID/cgroup to a file system path."""
        relative_path = group.removeprefix(self.root.rstrip("/")) if group.startswith(self.root) else group
        return os.path.normpath(self.mount + "/" + relative_path)

    def group_of(self, pid: int | str) -> str | None:
        """Return the path of a process's cgroup, or None if the process is exiting or gone."""
        try:
            with open(f"/proc/{pid}/cgroup") as file:
                lines = file.read().splitlines()
            with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
                # The flags are the seventh field after the parenthesized command name.
                fields_after_name = file.read(1024).rpartition(b")")[2].split()
                flags = int(fields_after_name[6])
        except OSError:
            return None
        if flags & _PF_EXITING:  # the kernel reports an exiting process as being in the root cgroup
            return None
        for line in lines:
            _, controller_names, group = line.split(":", 2)
            # The line of cgroup v2 lists no controllers.
            if self.version == 2:
                is_this_hierarchy = not controller_names
            else:
                is_this_hierarchy = bool(self.controllers & set(controller_names.split(",")))
            if is_this_hierarchy:
                return self.folder(group.removesuffix(" (deleted)"))
        return None


def find() -> list[Hierarchy]:
    """List the mounted cgroup hierarchies, without duplicates."""
    hierarchies: dict[tuple[int, frozenset[str]], Hierarchy] = {}
    for root, mount, file_system, options in list_mounts():
        if file_system == "cgroup2":
            controllers = frozenset(read(mount + "/cgroup.controllers").split())
            hierarchies.setdefault((2, frozenset()), Hierarchy(2, controllers, mount, root))
        elif file_system == "cgroup":
            controllers = frozenset(options) & {CPU, MEMORY, ACCOUNT, IO}
            if controllers:
                hierarchies.setdefault((1, controllers), Hierarchy(1, controllers, mount, root))
    return list(hierarchies.values())


def with_controller(hierarchies: list[Hierarchy], controller: str) -> Hierarchy | None:
    """Return the hierarchy that has the controller, or None."""
    for hierarchy in hierarchies:
        if controller in hierarchy.controllers:
            return hierarchy
    return None


def read(path: str) -> str:
    """Read a small text file; empty if it is unreadable."""
    try:
        with open(path) as file:
            return file.read().strip()
    except OSError:
        return ""


def write(path: str, value: str) -> None:
    """Write a value in one call. Raises OSError with the path."""
    fd = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
    try:
        os.write(fd, value.encode())
    except OSError as problem:
        raise OSError(problem.errno, problem.strerror, path) from None
    finally:
        os.close(fd)


def table(path: str) -> dict[str, int]:
    """Parse a file of ``name number`` lines."""
    pairs = (line.split() for line in read(path).splitlines())
    return {pair[0]: int(pair[1]) for pair in pairs if len(pair) == 2 and pair[1].lstrip("-").isdecimal()}


def processes(folder: str) -> list[int]:
    """List the pids in a cgroup. Processes outside this PID namespace appear as 0."""
    return [int(pid) for pid in read(folder + "/cgroup.procs").split()]

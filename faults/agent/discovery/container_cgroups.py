"""Lookup of containers and pods by the cgroup names that Docker, containerd and CRI-O give them.

Both cgroup drivers, ``cgroupfs`` and ``systemd``, are supported, at any depth::

    …/docker/ID                     …/docker-ID.scope                               a container
    …/podUID/ID                     …/…-podU_I_D.slice/cri-containerd-ID.scope      a pod's container

A pod's sandbox (pause) process only holds its namespaces open and is not part of the node.
"""

from __future__ import annotations

import os
import re
from typing import NamedTuple

from faults.agent.kernel.cgroup_pids import RUNTIME_INIT_PREFIX, pids_in
from faults.agent.kernel.members import ExcludedProcesses, Member, read

CONTAINER, POD = "container", "pod"
_GROUPS = "/sys/fs/cgroup"
_V1_HIERARCHIES = ("pids", "memory")
"""Cgroup v1 hierarchies in which every container has its own cgroup."""
_SANDBOX = ("pause", "pod")
"""Process names of the sandbox: usually ``pause``, but ``pod`` on OpenShift."""
_UNNAMED_INIT = re.compile(r"exe|runc|\d+|memfd:runc.*")
"""Process names of ``runc init`` until it renames itself: it runs from /proc/self/exe or a descriptor."""


class ContainerProcesses(NamedTuple):
    """The processes of a container or pod, oldest first. ``members`` excludes the ``sandbox``."""

    members: list[Member]
    sandbox: Member | None


def cgroup_path(way: str, name: str) -> str | None:
    """Return the cgroup path of a container (by full ID) or pod (by UID), or None.

    This walks the whole hierarchy, so call it only once per container.

    ``way`` is the discovery method, ``CONTAINER`` or ``POD``.
    """
    pattern = _cgroup_name_pattern(way, name)
    for folder, subfolders, _ in os.walk(_hierarchy_root()):
        for subfolder in subfolders:
            # Skip the container's monitor process.
            if pattern.fullmatch(subfolder) and "conmon" not in subfolder:
                return os.path.join(folder, subfolder)
    return None


def _cgroup_name_pattern(method: str, name: str) -> re.Pattern[str]:
    """Return the pattern of the cgroup name that a runtime gives to a container or pod."""
    if method == CONTAINER:  # "ID", or with the systemd cgroup driver "docker-ID.scope"
        return re.compile(rf"(.*[-:])?{re.escape(name)}(\.scope)?")
    # "podUID", or with the systemd cgroup driver "…-podUID.slice", where the UID has "_" instead of "-".
    return re.compile(rf"(.*-)?pod({re.escape(name)}|{re.escape(name.replace('-', '_'))})(\.slice)?")


def _hierarchy_root() -> str:
    """Return the hierarchy to search: the v2 root, or a v1 hierarchy with a cgroup per container."""
    if not os.path.exists(os.path.join(_GROUPS, "cgroup.controllers")):
        for name in _V1_HIERARCHIES:
            if os.path.exists(os.path.join(_GROUPS, name, "cgroup.procs")):
                return os.path.join(_GROUPS, name)
    return _GROUPS


def container_processes(way: str, folder: str, foreign: ExcludedProcesses) -> ContainerProcesses:
    """List the processes in a container's or pod's cgroup, except the runtime's set-up processes.

    ``way`` is ``CONTAINER`` or ``POD``. A pod's oldest process is returned separately if it is the sandbox
    (``pause``).
    """
    members = [
        member for pid in pids_in(folder) if (member := read(pid, foreign)) and not _is_runtime_init(member)
    ]
    members.sort(key=lambda member: (member.started, member.pid))
    if way == POD and members and members[0].comm in _SANDBOX:
        return ContainerProcesses(members[1:], members[0])
    return ContainerProcesses(members, None)


def _is_runtime_init(member: Member) -> bool:
    """Return whether this is ``runc init``, which joins the cgroup while still in the host's namespaces."""
    # Once it has renamed itself, its name suffices. Before that, only its command line identifies it.
    if not _UNNAMED_INIT.fullmatch(member.comm):
        return member.comm.startswith(RUNTIME_INIT_PREFIX)
    try:
        with open(f"/proc/{member.pid}/cmdline", "rb") as file:
            arguments = file.read()
    except OSError:
        return True  # it has exited
    # The command line is empty during an exec. Otherwise, look for "PROGRAM\0init\0".
    return not arguments or arguments.split(b"\0")[1:] == [b"init", b""]

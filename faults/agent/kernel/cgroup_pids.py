"""The processes in a container's or pod's cgroup, for both the agent and the monitor process."""

from __future__ import annotations

import os

_MONITOR = "-conmon-"
"""Part of the cgroup name of CRI-O's conmon processes, which do not belong to their container."""
RUNTIME_INIT_PREFIX = "runc:["
"""The name prefix of a runc process that has not yet executed the container's program."""


def pids_in(folder: str) -> list[int]:
    """Return the PIDs in a cgroup and its descendants. A missing cgroup has none."""
    pids: list[int] = []
    for cgroup, _, files in os.walk(folder):
        # Skip the cgroups of CRI-O's conmon processes, which are not part of their container.
        if "cgroup.procs" in files and _MONITOR not in os.path.basename(cgroup):
            try:
                with open(os.path.join(cgroup, "cgroup.procs")) as file:
                    pids += [int(line) for line in file]
            except OSError:
                continue
    return pids

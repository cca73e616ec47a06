"""Detaching the daemon from the login session's cgroup.

With logind's ``KillUserProcesses=yes``, systemd kills all processes of a session on logout or disconnect.
"""

from __future__ import annotations

import contextlib

_MOUNTS = {"": ("/sys/fs/cgroup", "/sys/fs/cgroup/unified"), "name=systemd": ("/sys/fs/cgroup/systemd",)}
"""Mount points of systemd's hierarchies, by the controller field of ``/proc/PID/cgroup``."""
_SESSIONS = "/user.slice/"


def leave_session() -> None:
    """Move to the parent cgroup of ``user.slice``, if in a session and permitted to."""
    with contextlib.suppress(OSError):
        with open("/proc/self/cgroup") as file:
            lines = file.read().splitlines()
        for line in lines:
            _, controllers, path = line.split(":", 2)
            parent, in_session, _ = path.partition(_SESSIONS)
            if not in_session:
                continue
            for mount in _MOUNTS.get(controllers, ()):
                with contextlib.suppress(OSError), open(f"{mount}{parent}/cgroup.procs", "w") as procs_file:
                    procs_file.write("0")  # pid 0 means the calling process

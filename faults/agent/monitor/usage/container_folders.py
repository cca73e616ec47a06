"""Where a container or pod without a declared data folder keeps its data."""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Iterable

from faults.agent.kernel.mounts import list_mounts

_SYSTEM_FOLDERS = ("/proc/", "/sys/", "/dev/", "/run/", "/var/run/")
_HOST_ROOT = "/proc/1/root"

Identity = tuple[int, int]


def container_folders(pids: Iterable[int]) -> tuple[dict[Identity, str], dict[Identity, str]]:
    """Return the paths of the processes' writable volumes, and of their containers' writable layers."""
    volumes: dict[Identity, str] = {}
    layers: dict[Identity, str] = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            mounts = list_mounts(f"/proc/{pid}/mountinfo")
            outer: tuple[str, ...] = _SYSTEM_FOLDERS
            for point in sorted({mount.point for mount in mounts} - {"/"}):
                if not f"{point}/".startswith(outer) and _add(volumes, f"/proc/{pid}/root{point}"):
                    outer += (f"{point}/",)  # its listing includes the mounts below it
            for option in (one for mount in mounts if mount.point == "/" for one in mount.superblock_options):
                if option.startswith("upperdir=/"):
                    _add(layers, _HOST_ROOT + option.removeprefix("upperdir="))
    return volumes, layers


def _add(folders: dict[Identity, str], path: str) -> bool:
    """Add a path if it is a writable folder, and return whether it is."""
    try:
        status = os.stat(path)
        if not stat.S_ISDIR(status.st_mode) or os.statvfs(path).f_flag & os.ST_RDONLY:
            return False
    except OSError:
        return False
    folders.setdefault((status.st_dev, status.st_ino), path)
    return True

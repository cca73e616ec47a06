"""The kernel's table of mounts, from ``/proc/PID/mountinfo``."""

from __future__ import annotations

import os
import re
from typing import NamedTuple


class Mount(NamedTuple):
    """One mount. ``root`` is the path within the file system that appears at ``point``."""

    root: str
    point: str
    file_system: str
    superblock_options: list[str]


def list_mounts(table: str = "/proc/self/mountinfo") -> list[Mount]:
    """List the mounts in a table. A later mount hides an earlier one at the same point. Raises OSError."""
    with open(table, "rb") as file:
        rows = [os.fsdecode(line).rstrip("\n").split(" ") for line in file]
    # The number of optional fields varies, so the file system's type is found after the separator "-".
    return [
        Mount(
            root=_unescaped(row[3]),
            point=_unescaped(row[4]),
            file_system=row[row.index("-") + 1],
            superblock_options=row[-1].split(","),
        )
        for row in rows
    ]


def mount_at(folder: str) -> Mount | None:
    """Return the visible mount at a folder, or None if the folder is not a mount point."""
    path = os.path.realpath(folder)
    return next((mount for mount in reversed(list_mounts()) if mount.point == path), None)


def _unescaped(path: str) -> str:
    """Decode the octal escapes with which the kernel writes white space and backslashes."""
    return re.sub(r"\\([0-7]{3})", lambda escape: chr(int(escape[1], 8)), path)

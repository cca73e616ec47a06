"""Disk bandwidth throttling of a data folder's block device, with cgroup v1 ``blkio``.

``blkio`` limits reads and those writes that a member process submits itself, but not page cache writeback.
The file system is therefore remounted with ``sync`` during the fault, which attributes each write to its
process. This is done only if the data folder is itself a mount point. Cgroup v2 is not used because it
charges a file to the cgroup that first wrote it, so the node's existing files would not be throttled.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

from faults.agent.conditions.limits.cgroups import Cgroup, CgroupError
from faults.agent.kernel.cgroup_hierarchies import read
from faults.agent.kernel.mounts import mount_at
from faults.agent.kernel.syscalls import reconfigure

_READ, _WRITE = "blkio.throttle.read_bps_device", "blkio.throttle.write_bps_device"


def device_of(folder: str) -> str:
    """Return ``major:minor`` of the whole disk that holds a folder. Raises CgroupError if none does."""
    device_number = os.stat(folder).st_dev
    path = f"/sys/dev/block/{os.major(device_number)}:{os.minor(device_number)}"
    if not os.path.isdir(path):
        file_system = mounted_at(folder)
        raise CgroupError(
            f"the data folder {folder} is on {file_system or 'a file system'} without a block device, so it "
            "cannot be throttled; put it on a disk (or an image on a loop device)"
        )
    if os.path.exists(path + "/partition"):  # in sysfs, a partition's parent folder is its disk
        return read(os.path.realpath(path) + "/../dev")
    return f"{os.major(device_number)}:{os.minor(device_number)}"


def mounted_at(folder: str) -> str | None:
    """Return the file system type if the folder is a mount point, otherwise None."""
    mount = mount_at(folder)
    return mount.file_system if mount else None


def require_mount_point(folder: str) -> None:
    """Raise CgroupError unless the folder is a mount point."""
    if mounted_at(folder) is None:
        raise CgroupError(
            f"the data folder {folder} is not a mount point, so the fault would affect the host's file "
            "system; mount a disk or a loop device there (a tmpfs is enough for a full disk)"
        )


def set_bandwidth(group: Cgroup, device: str, bytes_s: int | None) -> None:
    """Limit the cgroup's reads and writes to ``bytes_s`` (None: unlimited). Raises CgroupError."""
    for file in (_READ, _WRITE):
        group.put(file, f"{device} {bytes_s or 0}")


def bandwidth_files(group: Cgroup) -> dict[str, str]:
    """Read the cgroup's control files for read and write limits, by name."""
    return {file: group.get(file) for file in (_READ, _WRITE)}


def is_throttled(group: Cgroup, device: str) -> bool:
    """Return whether the kernel reports read and write limits on the device for the cgroup."""
    return all(device + " " in group.get(file) for file in (_READ, _WRITE))


def speed_of(group: Cgroup, device: str) -> int | None:
    """Read the cgroup's write limit on the device, in bytes per second; None if unlimited."""
    rows = [row.split() for row in group.get(_WRITE).splitlines()]
    # Each row is "major:minor bytes_per_second".
    return next((int(row[1]) for row in rows if row[0] == device), None)


def write_through(folder: str, on: bool) -> None:
    """Remount the folder's file system as ``sync`` or ``async``. Raises CgroupError."""
    try:
        reconfigure(folder, flag="sync" if on else "async")
    except OSError as problem:
        raise CgroupError(
            f"the file system at {folder} cannot be remounted to change 'sync': {problem}"
        ) from None


def undo_sync_mount(record: Mapping[str, Any]) -> str | None:
    """Remount an undo record's ``path`` as ``async`` if it is still ``sync``; return an error or None."""
    path = str(record["path"])
    if mounted_at(path) is None or not writes_through(path):
        return None
    try:
        write_through(path, on=False)
    except CgroupError as problem:
        return str(problem)
    return None


def writes_through(folder: str) -> bool:
    """Return whether the folder is mounted with ``sync``."""
    mount = mount_at(folder)
    return mount is not None and "sync" in mount.superblock_options

"""Power loss: shut down a node's ext4 volume without flushing it, then mount it again.

The node's processes are already dead, so they never see an I/O error. The synced canary dates from the
volume's creation: an fsync now would commit the ext4 journal, and with it the node's unsynced renames.
"""

from __future__ import annotations

import errno
import fcntl
import os
import stat
import struct
import time
from typing import Any

from faults.agent.disks.disk_full import BALLAST, undo_ballast
from faults.agent.disks.overlay import is_real_root, unmount_when_idle
from faults.agent.disks.volumes import CANARY_TEXT, SYNCED_CANARY, Volume, mkfs_path

_EXT4_IOC_SHUTDOWN, _NO_LOG_FLUSH = 0x8004587D, 2
_LOOP_MAJOR = 7


def unsupported_reason() -> str:
    """Return why this process cannot mount loop devices, or an empty string."""
    if not is_real_root():
        return "not running as root"
    if not os.access("/dev/loop-control", os.W_OK):
        return "/dev/loop-control is not writable"
    return "" if mkfs_path() else "mkfs.ext4 is not installed"


def cut_power(volume: Volume) -> dict[str, Any]:
    """Discard the volume's unsynced changes and return the fields of a ``storage`` event. Raises OSError.

    The file system is shut down without a flush, and mounted again. Two test files (canaries) verify the
    effect. One was synced earlier and must survive. The other is written now without a sync and must be lost.
    If the disk is too full for that, an empty file is created instead, because it needs no data block.

    The volume has two mounts: its root with the canaries, and the node's data, which may hide that root.
    """
    unsynced = os.path.join(volume.root, f"unsynced-{time.monotonic_ns()}")
    require_own_device(os.stat(volume.root), volume.device)
    # Unmount the data to reach the volume's root. If the data is still in use, this raises before any damage.
    unmount_when_idle(volume.folder)
    try:
        is_full = not _write_canary(unsynced, CANARY_TEXT)
        # The failed write may have committed the first file to disk, so the empty canary needs a new name.
        has_empty_canary = is_full and _write_canary(f"{unsynced}-empty", b"")
        _shut_down(volume)
    except OSError:
        volume.mount_data()  # otherwise the node would restart in the volume's root, without its data
        raise
    volume.unmount_overlay()
    unmount_when_idle(volume.root)
    volume.mount_root()
    synced_survived = _survived(os.path.join(volume.root, SYNCED_CANARY))
    unsynced_survived = _survived(unsynced)
    is_empty_canary_lost = has_empty_canary and not os.path.exists(f"{unsynced}-empty")
    volume.mount_data()
    _remove_ballast(volume.folder)
    # An empty canary that survived proves nothing, because a periodic journal commit may have saved it.
    if is_full and not is_empty_canary_lost:
        return {"verified": None, "why": "the disk was too full for the unsynced canary"}
    fate = {True: "survived", False: "was lost"}
    summary = f"the synced canary {fate[synced_survived]} and the unsynced canary {fate[unsynced_survived]}"
    return {"verified": synced_survived and not unsynced_survived, "why": summary}


def _write_canary(path: str, content: bytes) -> bool:
    """Write an unsynced file, and return whether the disk had room for it. Raises OSError."""
    try:
        with open(path, "wb", buffering=0) as canary:
            canary.write(content)
    except OSError as problem:
        if problem.errno != errno.ENOSPC:
            raise
        return False
    return True


def _shut_down(volume: Volume) -> None:
    """Stop the volume's file system without flushing its journal. Raises OSError."""
    root = os.open(volume.root, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        # The ioctl stops whichever file system the descriptor is on.
        require_own_device(os.fstat(root), volume.device)
        fcntl.ioctl(root, _EXT4_IOC_SHUTDOWN, struct.pack("I", _NO_LOG_FLUSH))
    finally:
        os.close(root)


def _remove_ballast(folder: str) -> None:
    """Delete the files that filled the disk, whose unsynced deletion the power loss may have undone.

    A disk-full fault that is still active fills the disk again.
    """
    for name in os.listdir(folder):
        if name.startswith(BALLAST):
            undo_ballast({"path": os.path.join(folder, name)})


def require_own_device(file: os.stat_result, device: int | None) -> None:
    """Raise OSError unless a file is on this run's loop device, so that no other disk is ever shut down.

    ``file`` is the result of ``stat``. ``device`` is the agent's open descriptor of the loop device, if any.
    """
    if device is not None:
        status = os.fstat(device)
        if (
            stat.S_ISBLK(status.st_mode)
            and os.major(status.st_rdev) == _LOOP_MAJOR
            and file.st_dev == status.st_rdev
        ):
            return
    raise OSError(errno.EXDEV, "the data folder is not on a loop device that this run created")


def _survived(canary: str) -> bool:
    """Return whether a canary file still has its full content after a power loss."""
    try:
        with open(canary, "rb") as file:
            return file.read() == CANARY_TEXT
    except FileNotFoundError:
        return False

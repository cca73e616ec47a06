"""Private file systems for lab nodes' data folders, so that a disk fault affects only one node.

A volume is mounted over the folder, in the agent's mount namespace, before the node starts. It is a tmpfs if
it only needs to be filled, which needs no privileges, or ext4 on a loop device if it is to be throttled or to
lose power, which needs root. An ext4 volume shows the node only a subdirectory, which hides the canary files.
The loop device is auto-cleared and its image is unlinked, so nothing outlives the agent.
The folder's contents are copied in at the start and back out at the end. For a node that starts from a
snapshot, the volume holds only the upper layer of an overlay.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import stat
import struct
from collections.abc import Mapping, Sequence
from typing import Any

from faults.agent.disks.data_folder import copy, wipe
from faults.agent.disks.overlay import detach_overlay, mount_overlay, unmount_when_idle
from faults.agent.kernel.syscalls import MS_BIND, MS_NODEV, MS_NOSUID, mount, syncfs

_LOOP_CONFIGURE, _LOOP_GET_FREE = 0x4C0A, 0x4C82
_AUTOCLEAR = 4
_LOOP_CONFIG = struct.Struct("=II 5Q 4I 64s 64s 32s 2Q 8Q")
_TRIES = 20
_MIN_BYTES = 1 << 20
_EXT4_OPTIONS = "commit=600,noauto_da_alloc,noinit_itable,discard"
"""Keep ext4 from flushing early what a program has not synced, and return freed blocks to the host."""
_LAZY = "nodiscard,lazy_journal_init=1,lazy_itable_init=1"
_MKFS_OPTIONS = ("-m", "0", "-O", "^resize_inode,sparse_super2", "-E", _LAZY)
"""A new image reads as zeros, so formatting writes a few megabytes, whatever its size."""
_DATA, _WORK, _MERGED = "data", "work", "merged"
SYNCED_CANARY, CANARY_TEXT = "synced", b"seatrial canary\n"


class Volume:
    """A mounted data folder. ``on`` is ``ext4`` (on a loop device) if ``slow``, otherwise ``tmpfs``."""

    def __init__(self, name: str, folder: str, size: int, slow: bool, layers: Sequence[str] = ()) -> None:
        """Mount a new file system of ``size`` bytes over ``folder``, and copy the folder's contents into it.

        With ``slow``, it is ext4 on a loop device, with a synced canary file for verifying power losses.
        Otherwise it is a tmpfs. With ``layers``, the node sees an overlay of those, and nothing is copied.
        """
        self.folder = folder
        self.size = size
        self.layers = layers
        self.root = f"{layers[0]}.volume" if layers else folder
        """The mount point of the whole file system."""
        self.on = "ext4" if slow else "tmpfs"
        for path in (folder, self.root):
            os.makedirs(path, exist_ok=True)
        # The mount will hide the original folder, which stays reachable through this descriptor.
        self._hidden_folder_fd = os.open(folder, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
        self.device = _loop_device(name, folder, size) if slow else None
        """The descriptor of the loop device. While it is open, the device cannot be reassigned."""
        if slow:
            self._mount_new_ext4()
        else:
            self._mount_new_tmpfs()
        self.mounted = os.stat(folder)
        """Identifies the mounted data. During a power loss, ``folder`` briefly shows what lies beneath."""
        if not layers:
            copy(self.hidden_folder_link, folder)

    def _mount_new_ext4(self) -> None:
        """Mount the loop device's empty file system, with a synced canary file for verifying power losses.

        The node sees only a subdirectory, so the canary in the root is not among its data.
        """
        self.mount_root()
        os.mkdir(os.path.join(self.root, _DATA))
        with open(os.path.join(self.root, SYNCED_CANARY), "wb", buffering=0) as canary:
            canary.write(CANARY_TEXT)
            os.fsync(canary.fileno())
        os.chmod(os.path.join(self.root, _DATA), self._original_permissions())
        self.mount_data()

    def _mount_new_tmpfs(self) -> None:
        """Mount an empty tmpfs over the folder."""
        options = f"size={self.size},mode={self._original_permissions():o}"
        mount("seatrial", self.root, "tmpfs", MS_NOSUID | MS_NODEV, options)
        # A tmpfs cannot be shrunk to size 0, so keep one block in use.
        self._placeholder_fd = os.open(self.root, os.O_TMPFILE | os.O_WRONLY | os.O_CLOEXEC, 0o600)
        os.write(self._placeholder_fd, b"1")
        if self.layers:
            self.mount_data()

    def _original_permissions(self) -> int:
        """Return the permission bits of the folder that the mount hides."""
        return os.stat(self._hidden_folder_fd).st_mode & 0o7777

    def mount_root(self) -> None:
        """Mount the whole ext4 file system. Raises OSError."""
        mount(f"/proc/self/fd/{self.device}", self.root, "ext4", MS_NOSUID | MS_NODEV, _EXT4_OPTIONS)

    def mount_data(self) -> None:
        """Mount the node's subdirectory, or its overlay, over the data folder. Raises OSError."""
        data, work, merged = (os.path.join(self.root, name) for name in (_DATA, _WORK, _MERGED))
        if self.layers and not os.path.ismount(merged):
            mount_overlay(merged, self.layers, upper=data, work=work)
        # Unmounting an overlay syncs the volume. Unmounting this bind mount does not.
        mount(merged if self.layers else data, self.folder, "none", MS_BIND)

    def unmount_overlay(self) -> None:
        """Unmount the overlay, if there is one. Raises OSError."""
        if self.layers:
            unmount_when_idle(os.path.join(self.root, _MERGED))

    def discard_changes(self) -> None:
        """Empty the upper layer of the overlay. Raises OSError."""
        unmount_when_idle(self.folder)
        self.unmount_overlay()
        wipe(os.path.join(self.root, _DATA))
        self.mount_data()

    @property
    def hidden_folder_link(self) -> str:
        """The folder that the mount hides, as a path of this process."""
        return f"/proc/self/fd/{self._hidden_folder_fd}"

    def keep(self) -> None:
        """Copy the volume's contents to the folder beneath its mount, replacing that folder's contents.

        This preserves the node's data after the volume is gone. Raises OSError.
        """
        if os.stat(self.folder).st_dev == os.stat(self._hidden_folder_fd).st_dev:
            raise OSError(errno.ENODEV, "the volume is not mounted")
        # "/." names the hidden folder itself instead of the link to it.
        wipe(f"{self.hidden_folder_link}/.")
        copy(os.path.join(self.root, _DATA) if self.layers else self.folder, self.hidden_folder_link)


class Volumes:
    """The temporary file systems mounted over local nodes' data folders, by node name."""

    def __init__(self) -> None:
        self._by_name: dict[str, Volume] = {}
        self._layers: dict[str, tuple[str, str]] = {}
        """Node → the changes that set-up made to its snapshot, and that snapshot."""
        self._in_set_up: set[str] = set()

    def __getitem__(self, name: str) -> Volume:
        return self._by_name[name]

    def get(self, name: str) -> Volume | None:
        """Return a node's volume, if it has one."""
        return self._by_name.get(name)

    def __contains__(self, name: object) -> bool:
        return name in self._by_name

    def share(self, name: str, data: str, snapshot: str, changes: str) -> None:
        """Show a snapshot in a node's data folder, for set-up to write to ``changes``. Raises OSError."""
        mount_overlay(data, [snapshot], upper=changes, work=f"{changes}.work")
        self._layers[name] = changes, snapshot
        self._in_set_up.add(name)

    def mount(self, name: str, data: str | None, disk: Mapping[str, Any] | None) -> None:
        """Mount a node's ``disk`` and its overlay, if not yet mounted. Raises OSError.

        The changes of set-up become a lower layer, so that they survive a wipe and a power loss.
        """
        if data is None:
            return
        if name in self._in_set_up:
            unmount_when_idle(data)
            self._in_set_up.remove(name)
            if disk is None:
                self._mount_in_place(name, data)
        if disk is not None and name not in self._by_name:
            layers = self._layers.get(name, ())
            self._by_name[name] = Volume(name, data, int(disk["bytes"]), bool(disk.get("slow")), layers)

    def discard_changes(self, name: str, data: str) -> None:
        """Return a stopped node's overlay to its state after set-up. Raises OSError."""
        if name in self._by_name:
            self._by_name[name].discard_changes()
        else:
            detach_overlay(data)
            wipe(data)
            self._mount_in_place(name, data)

    def _mount_in_place(self, name: str, data: str) -> None:
        """The folder is its own upper layer, so it keeps the node's changes however the agent ends."""
        mount_overlay(data, self._layers[name], upper=data, work=f"{self._layers[name][0]}.work")

    def sync(self, name: str) -> None:
        """Make the agent's own changes to a node's volume, if any, survive a power loss. Raises OSError."""
        if name in self._by_name:
            syncfs(self._by_name[name].folder)

    def keep(self) -> list[str]:
        """Copy the contents of all volumes to the folders that they hide; return any errors."""
        problems = []
        for name, volume in self._by_name.items():
            try:
                volume.keep()
            except OSError as problem:
                problems.append(
                    f"the data of {name} could not be copied from its volume: {problem.strerror or problem}"
                )
        return problems


def read_disk(raw: Any) -> dict[str, Any] | None:
    """Parse a NODE's ``disk``: ``bytes``, and ``slow`` for a block device. Raises ValueError."""
    if raw is None:
        return None
    size = raw.get("bytes") if isinstance(raw, dict) else None
    if not isinstance(size, int) or size < _MIN_BYTES:
        raise ValueError(f"a disk needs 'bytes' of at least {_MIN_BYTES}, not {raw!r}")
    return {"bytes": size, "slow": bool(raw.get("slow"))}


def _loop_device(name: str, folder: str, size: int) -> int:
    """Attach a new ext4 image to a loop device and return its descriptor. Raises OSError."""
    image_fd = _create_image(os.path.dirname(folder))
    try:
        os.ftruncate(image_fd, size)
        _format(image_fd)
        return _attach(image_fd, name)
    finally:
        os.close(image_fd)


def _create_image(folder: str) -> int:
    """Create an unlinked file for a disk image in a folder, and return its descriptor."""
    try:
        return os.open(folder, os.O_TMPFILE | os.O_RDWR | os.O_CLOEXEC, 0o600)
    except OSError:  # the file system may not support O_TMPFILE
        path = os.path.join(folder, f".image-{os.getpid()}")
        fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        os.unlink(path)
        return fd


def mkfs_path() -> str | None:
    """Return the path of ``mkfs.ext4``, or None if it is not installed."""
    import shutil  # imported lazily to speed up the agent's start

    folders = ["/usr/sbin", "/sbin", os.environ.get("PATH", os.defpath)]
    return shutil.which("mkfs.ext4", path=os.pathsep.join(folders))


def _format(image_fd: int) -> None:
    """Create an ext4 file system in the image. Raises OSError."""
    import subprocess  # imported lazily to speed up the agent's start

    if not (mkfs := mkfs_path()):
        raise OSError(errno.ENOENT, "this disk fault needs mkfs.ext4 (package e2fsprogs)")
    # -FF: an earlier volume appears in the mount table under the same name, /proc/self/fd/N.
    argv = [mkfs, "-q", "-FF", *_MKFS_OPTIONS, f"/proc/self/fd/{image_fd}"]
    result = subprocess.run(argv, pass_fds=[image_fd], env={}, capture_output=True, text=True, check=False)
    if result.returncode:
        raise OSError(errno.EIO, f"mkfs.ext4: {result.stderr.strip()}")


def _loop_config(image_fd: int, name: str) -> bytes:
    """Pack the kernel's ``struct loop_config``. Only the backing file, the flags and a label are set."""
    label = f"seatrial {name}".encode()[:63]  # the field has 64 bytes, with the NUL
    return _LOOP_CONFIG.pack(
        image_fd,
        0,  # block_size
        *(0,) * 8,  # lo_device to lo_encrypt_key_size
        _AUTOCLEAR,  # lo_flags
        label,  # lo_file_name
        b"",  # lo_crypt_name
        b"",  # lo_encrypt_key
        *(0,) * 10,  # lo_init and the reserved fields
    )


def _open_loop_device(number: int) -> int:
    """Open a loop device, also if it has no file: a container's ``/dev`` is a copy from its start."""
    with contextlib.suppress(FileNotFoundError):
        return os.open(f"/dev/loop{number}", os.O_RDWR | os.O_CLOEXEC)
    with open(f"/sys/block/loop{number}/dev") as file:
        major, minor = map(int, file.read().split(":"))
    path = f"/dev/.seatrial-{os.urandom(8).hex()}"
    os.mknod(path, stat.S_IFBLK | 0o600, os.makedev(major, minor))
    try:
        return os.open(path, os.O_RDWR | os.O_CLOEXEC)
    finally:
        os.unlink(path)


def _attach(image_fd: int, name: str) -> int:
    """Attach the image to a free loop device labelled with the node's ``name``, and return its descriptor.

    The device detaches itself once it is neither open nor mounted. Raises OSError.
    """
    control_fd = os.open("/dev/loop-control", os.O_RDWR | os.O_CLOEXEC)
    try:
        for _ in range(_TRIES):
            device_number = fcntl.ioctl(control_fd, _LOOP_GET_FREE)
            device_fd = _open_loop_device(device_number)
            try:
                fcntl.ioctl(device_fd, _LOOP_CONFIGURE, _loop_config(image_fd, name))
                return device_fd
            except OSError as problem:
                os.close(device_fd)
                if problem.errno != errno.EBUSY:  # EBUSY: another process took the device first, so retry
                    raise
    finally:
        os.close(control_fd)
    raise OSError(errno.EBUSY, "no loop device is free")

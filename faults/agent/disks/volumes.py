"""Private file systems for lab nodes' data folders, so that a disk fault affects only one node.

A volume is mounted over the folder, in the agent's mount namespace, before the node starts. It is a tmpfs if
it only needs to be filled, which needs no privileges, or ext4 on a loop device if it is to be throttled or to
lose power, which needs root. An ext4 volume shows the node only a subdirectory, which hides the canary files.
The loop device is auto-cleared and its image is unlinked, so nothing outlives the agent.
The folder's contents are copied in at the start and back out at the end.
"""

from __future__ import annotations

import errno
import fcntl
import os
import struct
from collections.abc import Mapping
from typing import Any

from faults.agent.disks.data_folder import copy, wipe
from faults.agent.kernel.syscalls import MS_BIND, MS_NODEV, MS_NOSUID, mount, syncfs

_LOOP_CONFIGURE, _LOOP_GET_FREE = 0x4C0A, 0x4C82
_AUTOCLEAR = 4
_LOOP_CONFIG = struct.Struct("=II 5Q 4I 64s 64s 32s 2Q 8Q")
_TRIES = 20
_MIN_BYTES = 1 << 20
_EXT4_OPTIONS = "commit=600,noauto_da_alloc,noinit_itable"
"""Keep ext4 from flushing early what a program has not synced."""
_DATA = "data"
SYNCED_CANARY, CANARY_TEXT = "synced", b"seatrial canary\n"


class Volume:
    """A mounted data folder. ``on`` is ``ext4`` (on a loop device) if ``slow``, otherwise ``tmpfs``."""

    def __init__(self, name: str, folder: str, size: int, slow: bool) -> None:
        """Mount a new file system of ``size`` bytes over ``folder``, and copy the folder's contents into it.

        With ``slow``, it is ext4 on a loop device, with a synced canary file for verifying power losses.
        Otherwise it is a tmpfs.
        """
        self.folder = folder
        self.size = size
        self.on = "ext4" if slow else "tmpfs"
        os.makedirs(folder, exist_ok=True)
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
        copy(self.hidden_folder_link, folder)

    def _mount_new_ext4(self) -> None:
        """Mount the loop device's empty file system, with a synced canary file for verifying power losses.

        The node sees only a subdirectory, so the canary in the root is not among its data.
        """
        self.mount_root()
        os.mkdir(os.path.join(self.folder, _DATA))
        with open(os.path.join(self.folder, SYNCED_CANARY), "wb", buffering=0) as canary:
            canary.write(CANARY_TEXT)
            os.fsync(canary.fileno())
        self.mount_data()
        os.chmod(self.folder, self._original_permissions())

    def _mount_new_tmpfs(self) -> None:
        """Mount an empty tmpfs over the folder."""
        options = f"size={self.size},mode={self._original_permissions():o}"
        mount("seatrial", self.folder, "tmpfs", MS_NOSUID | MS_NODEV, options)
        # A tmpfs cannot be shrunk to size 0, so keep one block in use.
        self._placeholder_fd = os.open(self.folder, os.O_TMPFILE | os.O_WRONLY | os.O_CLOEXEC, 0o600)
        os.write(self._placeholder_fd, b"1")

    def _original_permissions(self) -> int:
        """Return the permission bits of the folder that the mount hides."""
        return os.stat(self._hidden_folder_fd).st_mode & 0o7777

    def mount_root(self) -> None:
        """Mount the whole ext4 file system over the folder. Raises OSError."""
        mount(f"/proc/self/fd/{self.device}", self.folder, "ext4", MS_NOSUID | MS_NODEV, _EXT4_OPTIONS)

    def mount_data(self) -> None:
        """Mount the node's subdirectory over the file system's root. Raises OSError."""
        mount(os.path.join(self.folder, _DATA), self.folder, "none", MS_BIND)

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
        copy(self.folder, self.hidden_folder_link)


class Volumes:
    """The temporary file systems mounted over local nodes' data folders, by node name."""

    def __init__(self) -> None:
        self._by_name: dict[str, Volume] = {}

    def __getitem__(self, name: str) -> Volume:
        return self._by_name[name]

    def get(self, name: str) -> Volume | None:
        """Return a node's volume, if it has one."""
        return self._by_name.get(name)

    def __contains__(self, name: object) -> bool:
        return name in self._by_name

    def mount(self, name: str, data: str | None, disk: Mapping[str, Any] | None) -> None:
        """Mount the volume that a node's ``disk`` specifies, if not yet mounted. Raises OSError."""
        if disk is not None and data is not None and name not in self._by_name:
            self._by_name[name] = Volume(name, data, int(disk["bytes"]), bool(disk.get("slow")))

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
    argv = [mkfs, "-q", "-FF", "-m", "0", "-E", "nodiscard", f"/proc/self/fd/{image_fd}"]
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


def _attach(image_fd: int, name: str) -> int:
    """Attach the image to a free loop device labelled with the node's ``name``, and return its descriptor.

    The device detaches itself once it is neither open nor mounted. Raises OSError.
    """
    control_fd = os.open("/dev/loop-control", os.O_RDWR | os.O_CLOEXEC)
    try:
        for _ in range(_TRIES):
            device_number = fcntl.ioctl(control_fd, _LOOP_GET_FREE)
            device_fd = os.open(f"/dev/loop{device_number}", os.O_RDWR | os.O_CLOEXEC)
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

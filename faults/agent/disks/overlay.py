"""Copy-on-write views of existing data (overlayfs), in the agent's mount namespace.

The kernel never writes to a lower layer, however the agent ends. It copies a whole file to the upper layer
when that file is first opened for writing. In a user namespace, renaming a lower folder fails with EXDEV.
"""

from __future__ import annotations

import contextlib
import errno
import os
import threading
import time
from collections.abc import Sequence

from faults.agent.disks.data_folder import copy_attributes
from faults.agent.kernel.syscalls import MS_BIND, MS_NODEV, MS_NOEXEC, MS_NOSUID, MS_REC, mount, unmount

_MS_RDONLY, _MS_REMOUNT = 1, 32
_MNT_DETACH = 2
_BUSY_S = 3.0
"""How long to wait for another process, such as an observer command, to leave a mount."""


def mount_overlay(target: str, layers: Sequence[str], *, upper: str, work: str) -> None:
    """Show ``layers``, topmost first, at ``target``, and send all changes to ``upper``. Raises OSError."""
    for folder in (target, upper, work):
        os.makedirs(folder, exist_ok=True)
    if not os.listdir(upper):  # the view's root has the mode and owner of the upper layer
        copy_attributes(layers[0], upper)
    with contextlib.ExitStack() as descriptors:

        def link(folder: str) -> str:
            """Name a folder without the commas and colons that its path may have."""
            fd = os.open(folder, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
            descriptors.callback(os.close, fd)
            return f"/proc/self/fd/{fd}"

        # With these features, a rename or chown copies no data. They need root.
        features = "redirect_dir=on,metacopy=on" if is_real_root() else "userxattr"
        folders = f"lowerdir={':'.join(map(link, layers))},upperdir={link(upper)},workdir={link(work)}"
        mount("seatrial", target, "overlay", MS_NOSUID | MS_NODEV, f"{folders},index=off,{features}")


def protect(folder: str) -> None:
    """Make a folder read-only for all nodes, whose configuration may still name it. Raises OSError."""
    flags = os.statvfs(folder).f_flag
    if not flags & os.ST_RDONLY:
        mount(folder, folder, "none", MS_BIND | MS_REC)
        locked = flags & (MS_NOSUID | MS_NODEV | MS_NOEXEC)  # a user namespace may not drop these
        mount("none", folder, "none", _MS_REMOUNT | MS_BIND | _MS_RDONLY | locked)


def is_real_root() -> bool:
    """Return whether this process is root in the initial user namespace."""
    try:
        with open("/proc/self/uid_map") as file:
            # The initial user namespace maps all user IDs to themselves.
            is_initial = file.read().split() == ["0", "0", "4294967295"]
    except OSError:
        is_initial = True  # the kernel has no user namespaces
    return os.geteuid() == 0 and is_initial


def detach_overlay(folder: str) -> None:
    """Unmount an overlay at once. Raises OSError.

    Whoever releases it last waits for a sync of the upper layer's whole file system, so a thread does that.
    """
    fd = os.open(folder, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        unmount(folder, _MNT_DETACH)
    finally:
        threading.Thread(target=os.close, args=(fd,), daemon=True).start()


def unmount_when_idle(folder: str) -> None:
    """Unmount a folder, retrying for a few seconds while it is busy. Raises OSError."""
    deadline = time.monotonic() + _BUSY_S
    while True:
        try:
            return unmount(folder)
        except OSError as problem:
            if problem.errno != errno.EBUSY or time.monotonic() > deadline:
                raise
        time.sleep(0.01)

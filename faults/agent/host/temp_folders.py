"""Gives a local network its own temporary folders, so that parallel trials cannot meet in them.

In the agent's mount namespace, each temporary folder is covered by a private one. That begins with the
entries of the host's folder, so programs, projects and sockets stay reachable under their names. New entries
are private, and end with the network. The contents of a folder that the host already had remain shared.
"""

from __future__ import annotations

import contextlib
import os
import stat
from pathlib import Path

from faults.agent.kernel.syscalls import MS_BIND, MS_MOVE, MS_NODEV, MS_NOSUID, MS_REC, is_in_memory, mount

STORE = ".tmp"
"""The folder in a run folder that holds the private files, unless the host keeps such files in memory."""
_FOLDERS = ("/tmp", "/var/tmp", "/dev/shm", "/run/lock")
_HOST = ".seatrial-host"
"""The entry of a private folder at which the host's folder is mounted."""


def _covered(project: str) -> list[Path]:
    """Return the folders to cover. The project's folder is never covered, because its files must last."""
    folders = {Path(os.path.realpath(name)) for name in _FOLDERS if os.access(name, os.R_OK | os.X_OK)}
    return sorted(folders - {Path(project)})


def is_private(path: Path, project: str) -> bool:
    """Return whether an absolute path may name another file for the nodes than for the calling host."""
    return any(
        folder in path.parents and not os.path.isdir(folder / path.relative_to(folder).parts[0])
        for folder in _covered(project)
    )


def cover(run: str, project: str) -> None:
    """Cover the temporary folders in this private mount namespace. Raises OSError."""
    Path(run, STORE).mkdir(mode=0o700, exist_ok=True)
    for number, folder in enumerate(_covered(project)):
        private = Path(run, STORE, str(number))
        private.mkdir()
        if is_in_memory(str(folder)):
            mount("seatrial", str(private), "tmpfs", MS_NOSUID | MS_NODEV)
        else:
            mount(str(private), str(private), "none", MS_BIND)
        private.chmod(0o1777)
        (private / _HOST).mkdir()
        mount(str(folder), str(private / _HOST), "none", MS_BIND | MS_REC)
        mount(str(private), str(folder), "none", MS_MOVE)
        for name in os.listdir(folder / _HOST):
            with contextlib.suppress(OSError):  # the entry may be gone, or another user's FUSE mount
                _show(folder, name)


def _show(folder: Path, name: str) -> None:
    """Make an entry of the host's folder appear in the private one."""
    hidden, visible = folder / _HOST / name, folder / name
    mode = hidden.lstat().st_mode
    if stat.S_ISLNK(mode):
        visible.symlink_to(os.readlink(hidden))
    elif stat.S_ISDIR(mode):
        visible.mkdir()
        mount(str(hidden), str(visible), "none", MS_BIND | MS_REC)
    else:  # unlike a mount, a link lets a node replace a stale socket, or set-up rebuild a program
        visible.symlink_to(Path(_HOST, name))


def remove(run: str) -> None:
    """Delete the private files. Call outside the agent's mount namespace, where no host folder is in them."""
    import shutil  # imported lazily to speed up the agent's start

    shutil.rmtree(Path(run, STORE), ignore_errors=True)

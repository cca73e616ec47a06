"""Creates the folders of runs and campaigns, which hold keys, so that only their owner can enter them."""

from __future__ import annotations

import atexit
import os
from contextlib import suppress
from pathlib import Path

from faults.agent.host.private_folders import BARRIER, PRIVATE


def make_private(folder: Path, *, holds_runs: bool = False) -> None:
    """Create the folder of a run or campaign, for the user or the caller of ``sudo``. Raises OSError."""
    if owner := _create(folder, BARRIER if holds_runs else PRIVATE):
        atexit.register(_hand_over, folder.absolute(), *owner)  # when its nodes have ended


def _create(folder: Path, mode: int) -> tuple[int, int] | None:
    """Create a folder. Under ``sudo``, give it to the caller, and return their user and group IDs."""
    folder.mkdir(mode)
    if os.geteuid() == 0 and "SUDO_UID" in os.environ:
        with suppress(OSError, ValueError):  # it then stays private to root
            owner = int(os.environ["SUDO_UID"]), int(os.environ.get("SUDO_GID", -1))
            os.chown(folder, *owner)
            return owner
    return None


def _hand_over(folder: Path, uid: int, gid: int) -> None:
    """Let a user delete all that is in a folder. Files keep their owner, because they may be hard links."""
    with suppress(OSError):
        for *_, descriptor in os.fwalk(folder):
            os.fchown(descriptor, uid, gid)


def make_output_folder(out: Path) -> None:
    """Create a private folder for runs. One that exists keeps its permissions. Raises OSError."""
    out.parent.mkdir(parents=True, exist_ok=True)
    try:
        _create(out, BARRIER)
    except FileExistsError:
        if not out.is_dir():
            raise

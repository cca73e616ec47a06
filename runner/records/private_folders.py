"""Creates the folders of runs and campaigns, which hold keys, so that only their owner can enter them."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from faults.agent.private_folders import BARRIER, PRIVATE


def make_private(folder: Path, *, holds_runs: bool = False) -> None:
    """Create a folder for the user alone; under ``sudo``, for the user who called that. Raises OSError."""
    folder.mkdir(BARRIER if holds_runs else PRIVATE)
    if os.geteuid() == 0 and "SUDO_UID" in os.environ:
        with suppress(OSError, ValueError):  # it then stays private to root
            os.chown(folder, int(os.environ["SUDO_UID"]), int(os.environ.get("SUDO_GID", -1)))


def make_output_folder(out: Path) -> None:
    """Create a private folder for runs. One that exists keeps its permissions. Raises OSError."""
    out.parent.mkdir(parents=True, exist_ok=True)
    try:
        make_private(out, holds_runs=True)
    except FileExistsError:
        if not out.is_dir():
            raise

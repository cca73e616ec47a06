"""Lets local nodes that drop their privileges reach a run folder that no other user of the host can enter.

A folder that Seatrial creates to hold run folders is a *barrier*. In the agent's mount namespace, each
barrier is covered by a folder that anybody may enter, and that has the same entries.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from faults.agent.kernel.syscalls import MS_BIND, MS_NODEV, MS_NOSUID, MS_REC, mount

PRIVATE = 0o700
BARRIER = PRIVATE | stat.S_ISVTX
"""The mode of a barrier. The sticky bit has no effect there, and tells it from a folder of the user's."""


def _barriers(run: str) -> list[Path]:
    """Return the barriers above a run folder, outermost first."""
    return [path for path in reversed(Path(run).parents) if stat.S_IMODE(path.stat().st_mode) == BARRIER]


@contextlib.contextmanager
def opened(run: str | None) -> Iterator[None]:
    """Leave the privacy of a run folder to its barriers for a while, if it has any."""
    if run is None or not _barriers(run):
        yield
        return
    os.chmod(run, 0o755)
    try:
        yield
    finally:
        with contextlib.suppress(OSError):  # the folder may be gone
            os.chmod(run, PRIVATE)


def cover_barriers(run: str) -> None:
    """Make the barriers above a run folder passable in this private mount namespace. Raises OSError."""
    for barrier in _barriers(run):
        # The mount hides the folder, which stays reachable through this descriptor.
        hidden_fd = os.open(barrier, os.O_RDONLY | os.O_DIRECTORY)
        try:
            mount("seatrial", str(barrier), "tmpfs", MS_NOSUID | MS_NODEV, "mode=755")
            for name in os.listdir(hidden_fd):
                with contextlib.suppress(FileNotFoundError):  # another run may just have removed it
                    _show(Path(f"/proc/self/fd/{hidden_fd}/{name}"), barrier / name)
        finally:
            os.close(hidden_fd)


def _show(hidden: Path, visible: Path) -> None:
    if hidden.is_dir():
        visible.mkdir()
    else:
        visible.touch()
    mount(str(hidden), str(visible), "none", MS_BIND | MS_REC)

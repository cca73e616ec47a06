"""The test cluster's cgroups, v1 or v2."""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator
from pathlib import Path

TOP = Path("/sys/fs/cgroup")
TIMEOUT_S = 10.0
PROCESSES = 16


def make(path: str) -> None:
    """Create a cgroup and its ancestors in every hierarchy, ready for child cgroups."""
    for folder in _hierarchies():
        for part in Path(path).parts[1:]:
            controllers = folder / "cgroup.subtree_control"
            if controllers.exists():
                for one in (folder / "cgroup.controllers").read_text().split():
                    controllers.write_text(f"+{one}")
            above, folder = folder, folder / part
            folder.mkdir(exist_ok=True)
            for value in ("cpuset.cpus", "cpuset.mems"):  # the first version begins with none
                if not controllers.exists() and (folder / value).exists():
                    (folder / value).write_text((above / value).read_text())


def favour(path: str) -> None:
    """Raise a cgroup's CPU weight. On a busy machine it would otherwise get the share of one process."""
    for folder in _hierarchies():
        for name, one in (("cpu.shares", 1024), ("cpu.weight", 100)):
            if (value := folder / path.lstrip("/") / name).exists():
                value.write_text(str(PROCESSES * one))


def remove(path: str) -> None:
    """Remove a group and all below it, once the processes that were killed in it are gone."""
    end = time.monotonic() + TIMEOUT_S
    left = [folder / path.lstrip("/") for folder in _hierarchies()]
    while left and time.monotonic() < end:
        for top in left:
            for folder, _, _ in os.walk(top, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(folder)
        if left := [top for top in left if top.exists()]:
            time.sleep(0.1)


def _hierarchies() -> Iterator[Path]:
    for folder in [TOP] if (TOP / "cgroup.controllers").exists() else sorted(TOP.iterdir()):
        if folder.is_dir() and not folder.is_symlink() and os.access(folder / "cgroup.procs", os.W_OK):
            yield folder

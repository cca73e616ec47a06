"""The disk space of a campaign's trials: what one needs, and the removal of its nodes' data."""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from runner.networks.setup_steps import SNAPSHOT_DIRECTORY
from runner.networks.snapshot_sharing import can_reflink
from runner.networks.snapshots import megabytes, snapshots_of, survey
from runner.records.run_directory import MIN_FREE_BYTES, DirectoryError
from runner.scenario.model import Scenario

_DATA_FOLDERS = ("data", SNAPSHOT_DIRECTORY, ".home")


def trials_that_fit(scenario: Scenario, out: Path) -> int | None:
    """Return how many trials the disk of ``out`` has room for at once; None if they start without data.

    Raises DirectoryError if it has room for none, and NetworkError if a snapshot cannot be read.
    """
    folder = next(one for one in (out.absolute(), *out.absolute().parents) if one.exists())
    if not (needed_bytes := _initial_bytes(scenario, folder)):
        return None
    free_bytes = shutil.disk_usage(folder).free
    if (fitting := (free_bytes - MIN_FREE_BYTES) // needed_bytes) < 1:
        raise DirectoryError(
            f"{out}: a trial needs {megabytes(needed_bytes + MIN_FREE_BYTES)} for its nodes' data, and "
            f"only {megabytes(free_bytes)} are free; free some space, or choose another folder with --out"
        )
    return fitting


def _initial_bytes(scenario: Scenario, out: Path) -> int:
    """Estimate what a trial copies of its snapshots. A node is assumed to write to its largest file."""
    folders = list(snapshots_of(scenario.network, scenario.folder).values())
    total = 0
    for found in map(survey, set(folders)):
        unshared = found.largest_bytes + found.copied_bytes if found.can_be_layer else 2 * found.total_bytes
        total += folders.count(found.folder) * (found.copied_bytes if can_reflink(found, out) else unshared)
    return total


def remove_data(run: Path) -> None:
    """Delete the nodes' data from a run folder, as far as permitted. Links are not followed."""

    def unlock(_: Callable[..., object], path: str, error: BaseException) -> None:
        """A snapshot's folders may be read-only, and nobody may enter the work folder of overlayfs."""
        with suppress(OSError):
            for folder in (os.path.dirname(path), path):
                is_locked = not os.access(folder, os.R_OK | os.W_OK | os.X_OK)
                if is_locked and os.path.isdir(folder) and not os.path.islink(folder):
                    os.chmod(folder, 0o700)
                    shutil.rmtree(folder, onexc=unlock)

    for name in _DATA_FOLDERS:
        shutil.rmtree(run / name, onexc=unlock)

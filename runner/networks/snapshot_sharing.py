"""Gives each local node a private, writable view of its group's snapshot, in the cheapest way.

Reflinks come first, because they give ordinary files and copy single blocks. They cannot cross into a volume.
Next is overlayfs, and last a sparse copy. In each view, no symbolic link leads back to the existing data.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from pathlib import Path

from faults.agent.disks.data_folder import clone, copy, reflink
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError
from runner.networks.base import Meanwhile, NetworkError, Report
from runner.networks.description import Network
from runner.networks.setup_steps import SNAPSHOT_DIRECTORY, in_thread
from runner.networks.snapshots import Survey, megabytes, snapshots_of, survey
from runner.records.run_directory import MIN_FREE_BYTES

SLOW_DISK_BYTES_S = 20e6
"""The rate of copying that time limits allow for."""


class SharedSnapshots:
    """The snapshots of one run. ``readable`` translates a node's path into one that the runner can use."""

    def __init__(self, network: Network, run: Path, link: Fleet, readable: Callable[[Path], Path]) -> None:
        self._network, self._run, self._link, self._readable = network, run, link, readable
        self.overlays: dict[str, Survey] = {}
        """The nodes whose data folder is an overlay."""
        self.limited: set[str] = set()
        """Those whose overlay cannot rename the snapshot's folders."""

    def share(self, base: Path, report: Report, meanwhile: Meanwhile) -> None:
        """Fill the data folders, before set-up. Raises NetworkError, LinkError, UnknownVariable."""
        folders = snapshots_of(self._network, base)
        surveys = {one: in_thread(partial(survey, one), meanwhile) for one in dict.fromkeys(folders.values())}
        for found in surveys.values():
            for folder in (found.folder, *found.copies.values()):
                if self._run.is_relative_to(folder):
                    raise NetworkError(f"snapshot: {folder} contains the run's folder; choose another --out")
            self._link.request("protect", folder=str(found.folder))
        copied: dict[str, Survey] = {}
        needed_bytes = 0
        for name, folder in folders.items():
            found = surveys[folder]
            has_reflinks = can_reflink(found, self._run)
            if (name in self._network.disks or not has_reflinks) and self._mount(name, found, report):
                needed_bytes += found.copied_bytes
            else:
                copied[name] = found
                # A second copy is kept for wipes.
                needed_bytes += found.copied_bytes if has_reflinks else 2 * found.total_bytes
        self._require_space(needed_bytes)
        for name, folder in folders.items():
            found = surveys[folder]
            how = "a copy" if name in copied else "an overlay"
            report(f"{name} starts on {how} of {folder} ({megabytes(found.total_bytes)})")
            try:
                in_thread(partial(self._fill, name, found), meanwhile)
            except OSError as error:
                raise NetworkError(f"snapshot: {folder} cannot be copied for {name}: {error}") from None

    def copy_up_s(self, nodes: Iterable[str]) -> float:
        """Return how much longer these nodes' first start may take, because overlayfs copies whole files."""
        largest = (self.overlays[name].largest_bytes for name in nodes if name in self.overlays)
        return sum(largest) / SLOW_DISK_BYTES_S

    def _mount(self, name: str, found: Survey, report: Report) -> bool:
        if not found.can_be_layer:
            report(f"{found.folder} must be copied, because it contains a mount or another user's files")
            return False
        changes = self._run / SNAPSHOT_DIRECTORY / name
        try:
            reply = self._link.request("share", node=name, snapshot=str(found.folder), upper=str(changes))
        except LinkError as error:
            if error.kind != "failed":
                raise
            report(f"{found.folder} must be copied, because overlayfs is not available ({error})")
            return False
        self.overlays[name] = found
        if not reply["renames_folders"]:
            self.limited.add(name)
        return True

    def _require_space(self, needed_bytes: int) -> None:
        free_bytes = shutil.disk_usage(self._run).free
        if needed_bytes and needed_bytes + MIN_FREE_BYTES > free_bytes:
            raise NetworkError(
                f"{self._run}: copies of the snapshots need {megabytes(needed_bytes)}, and only "
                f"{megabytes(free_bytes)} are free; free some space, or choose another --out"
            )

    def _fill(self, name: str, found: Survey) -> None:
        data = self._readable(self._run / "data" / name)
        if name not in self.overlays:
            copy(str(found.folder), str(data))
        for place, source in found.copies.items():
            (data / place).unlink()
            clone(str(source), str(data / place))
        for place, target in found.links.items():
            (data / place).unlink()
            if target is not None:
                (data / place).symlink_to(target)


def can_reflink(found: Survey, folder: Path) -> bool:
    """Return whether files in ``folder`` can share their blocks with a snapshot."""
    with (
        suppress(OSError),
        open(found.largest_file, "rb") as source,
        tempfile.TemporaryFile(dir=folder) as to,
    ):
        return reflink(source.fileno(), to.fileno())
    return False

"""Finds and surveys the folders of existing data from which local nodes start. Nothing here writes."""

from __future__ import annotations

import hashlib
import os
import stat
from collections import deque
from dataclasses import dataclass, field
from pathlib import Path

from faults.agent.kernel.mounts import list_mounts
from runner.networks.base import NetworkError, describe_nodes
from runner.networks.command_variables import node_variables, substitute
from runner.networks.description import Network


@dataclass
class Survey:
    """A snapshot's content, including what its symbolic links lead to. Sizes leave out holes."""

    folder: Path
    total_bytes: int = 0
    largest_bytes: int = 0
    largest_file: str = ""
    can_be_layer: bool = True
    """False if overlayfs would hide a mount inside it, or could not copy up another user's file."""
    copies: dict[Path, Path] = field(default_factory=dict)
    """The links that lead outside, each with its target. A node gets a copy in their place."""
    copied_bytes: int = 0
    links: dict[Path, str | None] = field(default_factory=dict)
    """The other links that could lead outside, each with a relative target, or None to remove it."""
    digest: str = ""
    """A hash of all names, sizes and modification times. No content is read."""


def snapshots_of(network: Network, base: str | Path) -> dict[str, Path]:
    """Return the snapshot of each node that has one. Raises UnknownVariable."""
    written = {name: group.snapshot for group in network.groups if group.snapshot for name in group.members}
    folders = {}
    for node in describe_nodes(network) if written else ():
        if node.name in written:
            values = node_variables(node, run="", data="", ports={}, saved={})
            known = {name: value for name, value in values.items() if name not in ("run", "data", "address")}
            folders[node.name] = Path(base, substitute(written[node.name], known, {})).resolve()
    return folders


def survey(folder: Path) -> Survey:
    """List a snapshot, which is given by its real path. Raises NetworkError."""
    try:
        return _Walk(folder).run()
    except OSError as error:
        raise NetworkError(f"snapshot: {error.filename} cannot be read: {error.strerror}") from None


def megabytes(size: int) -> str:
    """Format an amount of disk space."""
    return f"{size / 1e6:,.0f} MB"


class _Walk:
    def __init__(self, folder: Path) -> None:
        self._found = Survey(folder)
        self._digest = hashlib.sha256()
        self._places = {folder: Path()}
        """The snapshot and the targets of its outward links, each with its path in the data folder."""
        self._pending = deque([(str(folder), "", False)])
        self._user = os.geteuid(), os.getegid()

    def run(self) -> Survey:
        found = self._found
        found.can_be_layer = not any(found.folder in Path(one.point).parents for one in list_mounts())
        while self._pending:
            self._visit(*self._pending.popleft())
        found.digest = self._digest.hexdigest()
        return found

    def _visit(self, path: str, place: str, is_copied: bool) -> None:
        found, status = self._found, os.lstat(path)
        if self._user[0] and (status.st_uid, status.st_gid) != self._user and not is_copied:
            found.can_be_layer = False
        details: object = ""
        if stat.S_ISDIR(status.st_mode):
            self._pending += (
                (f"{path}/{name}", os.path.join(place, name), is_copied) for name in sorted(os.listdir(path))
            )
        elif stat.S_ISLNK(status.st_mode):
            details = os.readlink(path)
            self._visit_link(path, Path(place))
        elif stat.S_ISREG(status.st_mode):
            details = status.st_size, status.st_mtime_ns
            size = min(status.st_size, 512 * status.st_blocks)
            found.total_bytes += size
            found.copied_bytes += size * is_copied
            if size >= found.largest_bytes and not is_copied:
                found.largest_bytes, found.largest_file = size, path
        self._digest.update(ascii((place, details)).encode())

    def _visit_link(self, path: str, place: Path) -> None:
        target = Path(os.path.realpath(path))
        if root := next((one for one in self._places if target.is_relative_to(one)), None):
            relative = os.path.relpath(self._places[root] / target.relative_to(root), place.parent)
            if relative != os.readlink(path):
                self._found.links[place] = relative
        elif self._found.folder.is_relative_to(target):
            raise NetworkError(f"snapshot: the link {path} leads to {target}, which contains it; remove it")
        elif target.is_dir() or target.is_file():
            self._places[target], self._found.copies[place] = place, target
            self._pending.append((str(target), str(place), True))
        elif not target.is_char_device():  # a node could create the missing target
            self._found.links[place] = None

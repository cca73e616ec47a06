"""The sizes of the nodes' data folders, measured in a thread, because a slow disk can block a listing.

A file counts with its length or its allocated blocks, whichever is less. That leaves out holes, and space
that is reserved beyond the end of a file. A file that is allocated in its full length counts in full.
"""

from __future__ import annotations

import os
import stat
import threading
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from faults.agent.kernel.syscalls import is_in_memory
from faults.agent.logs.container_logs import resolve_symlinks
from faults.agent.monitor.usage.container_folders import Identity, container_folders

MAX_LOAD, MIN_LOAD, LOAD_PER_NODE = 0.01, 0.003, 0.00007
"""The fraction of a core that measuring may take. Larger folders are measured less often.

It falls with each node, by about what reading the node's other facts takes.
"""
MAX_WALK_S = 1.0
"""The CPU time after which a folder counts as too large to measure."""
MAX_AGE_S = 15.0
"""An older measurement is unknown."""


@dataclass(frozen=True)
class Folders:
    """Where a node keeps its data: at ``path``, or else in the volumes of its container's ``pids``.

    ``epoch`` changes with each start, because a wipe may precede it.
    """

    path: str
    epoch: int
    pids: Sequence[int] = field(default=(), compare=False)


class Size(NamedTuple):
    """A measurement. ``bytes`` is None if a folder is missing, unreadable or too large."""

    bytes: int | None
    is_in_memory: bool


class _Result(NamedTuple):
    of: Folders
    size: Size
    at: float
    cost_s: float


def folder_bytes(paths: Sequence[str]) -> int | None:
    """Sum the regular files in some folders, with hard links once. Symbolic links are not followed."""
    deadline = time.thread_time() + MAX_WALK_S
    pending, linked, total = list(paths), set(), 0
    while pending:
        folder = pending.pop()
        try:
            with os.scandir(folder) as entries:
                for count, entry in enumerate(entries):
                    if count % 256 == 255 and time.thread_time() > deadline:
                        return None
                    try:
                        status = entry.stat(follow_symlinks=False)
                    except FileNotFoundError:
                        continue
                    if stat.S_ISDIR(status.st_mode):
                        if entry.name != "lost+found":  # only root may read it
                            pending.append(entry.path)
                    elif stat.S_ISREG(status.st_mode):
                        if status.st_nlink > 1:
                            if (status.st_dev, status.st_ino) in linked:
                                continue
                            linked.add((status.st_dev, status.st_ino))
                        total += min(status.st_size, 512 * status.st_blocks)
        except OSError as error:
            if folder in paths or not isinstance(error, (FileNotFoundError, NotADirectoryError)):
                return None
        if pending and time.thread_time() > deadline:
            return None
    return total if paths else None


class FolderSizes:
    """Measures folders on request, and keeps the latest result for each node."""

    def __init__(self) -> None:
        self._results: dict[str, _Result] = {}
        self._containers: dict[str, tuple[dict[Identity, str], dict[Identity, str]]] = {}
        self._thread: threading.Thread | None = None

    def get(self, node: str, folders: Folders | None) -> Size:
        """Return the latest measurement of these folders."""
        result = self._results.get(node)
        if result is None or result.of != folders:
            return Size(None, is_in_memory=bool(result and result.size.is_in_memory))
        return result.size if time.monotonic() - result.at <= MAX_AGE_S else result.size._replace(bytes=None)

    def refresh(self, folders: Mapping[str, Folders]) -> None:
        """Start measuring the folders that are due, unless a measurement is still in progress."""
        if self._thread and self._thread.is_alive():
            return
        now, due = time.monotonic(), {}
        load = max(MIN_LOAD, MAX_LOAD - LOAD_PER_NODE * len(folders))
        for node, own in folders.items():
            last = self._results.get(node)
            if last is None or last.of != own or now >= last.at + last.cost_s * len(folders) / load:
                due[node] = own
        if due:
            self._thread = threading.Thread(target=self._measure, args=(due,), daemon=True)
            self._thread.start()

    def _measure(self, folders: Mapping[str, Folders]) -> None:
        for node, own in folders.items():
            last = self._results.get(node)
            if not own.path and (last is None or last.of != own or last.size.bytes is None):
                self._containers[node] = container_folders(own.pids)
        users = Counter(identity for volumes, _ in self._containers.values() for identity in volumes)
        for node, own in folders.items():
            at, began = time.monotonic(), time.thread_time()
            if own.path:
                paths = [resolve_symlinks(own.path)]
            else:  # a volume that several nodes share says nothing about one of them
                volumes, layers = self._containers[node]
                paths = [path for identity, path in (volumes or layers).items() if users[identity] <= 1]
            size = Size(folder_bytes(paths), bool(paths) and all(map(is_in_memory, paths)))
            self._results[node] = _Result(own, size, at, time.thread_time() - began)

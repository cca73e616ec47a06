"""Writes a run's journal, and survives a deleted run directory or a full or read-only disk."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import chain
from typing import Any

from runner.records.journal import JournalError, Reader, Writer
from runner.records.run_directory import DirectoryError, RunDirectory, require_space

CHECK_INTERVAL_S = 1.0
_NO_SPACE = re.compile("no space left on device|ENOSPC", re.IGNORECASE)
_CROSS_DEVICE = re.compile("cross-device link|EXDEV", re.IGNORECASE)
_OWN_EVENTS = frozenset({"run", "problem", "heal", "healed", "end", "kept"})


class JournalRecorder:
    """A run's journal, which takes no more evidence once the run directory has failed.

    Local nodes keep their data there, so what they do from then on says nothing about the release.
    """

    def __init__(
        self,
        directory: RunDirectory,
        while_reading: Callable[[], None] = lambda: None,
        *,
        tenants: Collection[str] = (),
        has_limited_overlay: Callable[[str], bool] = lambda node: False,
    ) -> None:
        """``tenants`` are the local nodes whose disk no fault fills.

        ``has_limited_overlay`` tells whether a node's data folder is an overlay that cannot rename folders.
        """
        self._has_limited_overlay = has_limited_overlay
        self._directory, self._while_reading, self._tenants = directory, while_reading, tenants
        self._journal = Writer(directory.journal)
        self._file = os.open(directory.journal, os.O_RDONLY | os.O_CLOEXEC)
        """Keeps the journal readable if it is unlinked."""
        self._unwritten: list[Mapping[str, Any]] = []
        self._is_writable = True
        self._checked_at = 0.0
        self.lost = ""
        """Why the run directory has failed."""

    def write(self, event: Mapping[str, Any]) -> None:
        """Append an event. After a failure, record only how the run ends; in memory, if need be."""
        try:
            # Checked before each event, because a node's exit may be the first sign of a full disk.
            require_space(self._directory.path)
        except DirectoryError as error:
            self.lost = self.lost or str(error)
        # A failed preallocation takes no space, so only the node can tell that the disk is too small.
        last_words = event.get("text") or event.get("last_words") or ""
        if not self.lost and _NO_SPACE.search(last_words) and event.get("node") in self._tenants:
            self.lost = (
                f"{self._directory.path}: the output disk is too full for {event['node']}; free some space"
            )
        if (
            not self.lost
            and _CROSS_DEVICE.search(last_words)
            and self._has_limited_overlay(event.get("node", ""))
        ):
            self.lost = (
                f"{event['node']} cannot rename a folder of its snapshot, because overlayfs needs root for "
                "that; run as root, or keep the snapshot and the runs on one XFS or Btrfs file system"
            )
        if self.lost or not self._append(event):
            self._write_after_failure(event)

    def _write_after_failure(self, event: Mapping[str, Any]) -> None:
        if event["event"] == "end":  # whatever the run made of the events that are left out here
            event = {**event, "why": "error", "detail": self.lost, "cause": "", "remedy": "", "gaps": []}
        if event["event"] in _OWN_EVENTS and not self._append(event):
            self._unwritten.append(event)

    def _append(self, event: Mapping[str, Any]) -> bool:
        """Return whether the event was written. After one error, none is: its line may be cut off."""
        try:
            if self._is_writable:
                self._journal.write(event)
        except JournalError as error:
            self.lost, self._is_writable = self.lost or str(error), False
        return self._is_writable

    @property
    def size(self) -> int:
        """The number of bytes written so far."""
        return os.fstat(self._file).st_size

    def directory_problem(self) -> str:
        """Return why the run directory is unusable, or "". Checks at most once a second."""
        now = time.monotonic()
        if not self.lost and now - self._checked_at > CHECK_INTERVAL_S:
            self._checked_at = now
            self.lost = self._check_directory()
        return self.lost

    def _check_directory(self) -> str:
        """Return an error if the journal was deleted or replaced, or its directory is not writable."""
        path = self._directory.path
        try:
            is_same_file = os.path.samestat(os.stat(self._directory.journal), os.fstat(self._file))
        except OSError:
            is_same_file = False
        if not is_same_file:
            return f"the run directory {path} has been deleted or replaced"
        return "" if os.access(path, os.W_OK) else f"the run directory {path} is no longer writable"

    def __iter__(self) -> Iterator[Mapping[str, Any]]:
        """Yield all events so far in order. May be called repeatedly."""
        for event in chain(Reader(f"/proc/self/fd/{self._file}").events(), self._unwritten):
            self._while_reading()
            yield event

    def close(self) -> None:
        """Close the journal. May be called twice."""
        self._journal.close()
        if self._file >= 0:
            os.close(self._file)
        self._file = -1

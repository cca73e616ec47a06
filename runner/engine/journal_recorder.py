"""Writes a run's journal, and survives a deleted run directory or a full or read-only disk."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Mapping
from itertools import chain
from typing import Any

from runner.records.journal import JournalError, Reader, Writer
from runner.records.run_directory import RunDirectory

CHECK_INTERVAL_S = 1.0


class JournalRecorder:
    """A run's journal. Events that cannot be written stay in memory, so they can still be judged."""

    def __init__(self, directory: RunDirectory, while_reading: Callable[[], None] = lambda: None) -> None:
        self._directory, self._while_reading = directory, while_reading
        self._journal = Writer(directory.journal)
        self._file = os.open(directory.journal, os.O_RDONLY | os.O_CLOEXEC)
        """Keeps the journal readable if it is unlinked."""
        self._unwritten: list[Mapping[str, Any]] = []
        self._checked_at = 0.0
        self.lost = ""
        """Why the journal can no longer be written."""

    def write(self, event: Mapping[str, Any]) -> None:
        """Append an event, or keep it in memory after a disk error, which is recorded in ``lost``.

        Once one event is in memory, all later ones are too, so that their order is preserved.
        """
        if not self._unwritten:
            try:
                self._journal.write(event)
                return
            except JournalError as error:
                self.lost = self.lost or str(error)
        self._unwritten.append(event)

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

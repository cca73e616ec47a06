"""Writes events as JSON lines to a file or stdout, for log collectors."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from runner.exporters.elastic_common_schema import Documents
from runner.exporters.exporter import Event
from runner.records.ci_logs import without_commands


def line(document: Mapping[str, Any]) -> bytes:
    """Encode a document as one JSON line."""
    text = without_commands(json.dumps(document, ensure_ascii=False, default=str))  # it may go to a CI log
    return text.encode("utf-8", "replace") + b"\n"


class JsonLines:
    """Appends to a file (None: standard output). Raises OSError where it cannot be opened."""

    def __init__(self, path: Path | None) -> None:
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT
        self._file = os.dup(sys.stdout.fileno()) if path is None else os.open(path, flags, 0o644)
        self._documents = Documents()
        self._last_batch: Sequence[Event] = ()
        self._unwritten = b""

    def send(self, events: Sequence[Event]) -> None:
        """Write a batch of events. Raises OSError; a retry resumes after the bytes written."""
        if events is not self._last_batch:
            self._unwritten = b"".join(
                line(document) for event in events for document in self._documents.of(event)
            )
            self._last_batch = events
        while self._unwritten:
            self._unwritten = self._unwritten[os.write(self._file, self._unwritten) :]

    def close(self) -> None:
        """Close the file."""
        os.close(self._file)

"""A node's persistent state: an append-only log with one JSON list per line.

A partial last line, left by a kill, is truncated. Writes are synchronous only on a volume of the node's own,
which a power loss needs: on a shared disk, a thousand nodes would wait for each other.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any


class Disk:
    """The file ``chain.log`` in the node's data folder. Raises ``OSError`` where that cannot be written."""

    def __init__(self, folder: str) -> None:
        path = Path(folder)
        path.mkdir(parents=True, exist_ok=True)
        flags = os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC | (os.O_DSYNC if path.is_mount() else 0)
        self._fd = os.open(path / "chain.log", flags, 0o644)

    def read(self) -> list[list[Any]]:
        """Return all complete records in order, truncating a partial last line."""
        size = os.fstat(self._fd).st_size
        data = os.pread(self._fd, size, 0)
        valid_length = data.rfind(b"\n") + 1
        if valid_length < size:
            os.ftruncate(self._fd, valid_length)
        records: list[list[Any]] = []
        for line in data[:valid_length].splitlines():
            try:
                record = json.loads(line)
            except ValueError:
                continue
            if isinstance(record, list) and record:
                records.append(record)
        return records

    def append(self, records: Iterable[Sequence[Any]]) -> None:
        """Append all records or none. Raises ``OSError``, for example if the disk is full."""
        data = "".join(json.dumps(record, separators=(",", ":")) + "\n" for record in records).encode()
        written = 0
        try:
            while written < len(data):
                written += os.write(self._fd, data[written:])
        except OSError:
            os.ftruncate(self._fd, os.fstat(self._fd).st_size - written)
            raise

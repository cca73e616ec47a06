"""Redacts the log files that nodes and set-up commands write directly into a run directory."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import suppress
from itertools import accumulate
from pathlib import Path

from runner.redaction import REGISTRY

_BLOCK = 1 << 18


Shifts = list[tuple[int, int]]
"""For each changed line: the former offset of its end, and how many bytes that end has moved."""


def redact_logs(folder: Path) -> dict[str, Shifts]:
    """Rewrite each log that contains a credential, and return its shifts by path.

    A log that cannot be rewritten is deleted instead.
    """
    shifts = {}
    for path in sorted(folder.rglob("*")) if REGISTRY else ():
        with suppress(OSError):
            if path.is_file() and not path.is_symlink() and any(REGISTRY.text(b) != b for b in _blocks(path)):
                shifts[str(path)] = _rewrite(path)
    return shifts


def _rewrite(path: Path) -> Shifts:
    shifts: Shifts = []
    temporary = path.with_name(f".{path.name}.redacted")
    try:
        with temporary.open("xb") as file:
            read = 0
            for block in _blocks(path):
                old, new = (text.encode(errors="surrogateescape") for text in (block, REGISTRY.text(block)))
                ends = zip(_line_ends(old, read), _line_ends(new, file.tell()), strict=False)
                for before, after in ends:
                    if after - before != (shifts[-1][1] if shifts else 0):
                        shifts.append((before, after - before))
                read += len(old)
                file.write(new)
        shutil.copymode(path, temporary)
        temporary.replace(path)
    except OSError:
        path.unlink()
        temporary.unlink(missing_ok=True)
    return shifts


def _line_ends(data: bytes, start: int) -> Iterator[int]:
    return accumulate(map(len, data.splitlines(keepends=True)), initial=start)


def _blocks(path: Path) -> Iterator[str]:
    with path.open("rb") as file:
        while block := file.read(_BLOCK):
            yield (block + file.readline(_BLOCK)).decode(errors="surrogateescape")

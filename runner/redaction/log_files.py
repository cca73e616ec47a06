"""Redacts the log files that nodes and set-up commands write directly into a run directory."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import suppress
from itertools import accumulate
from pathlib import Path

from runner.redaction import IN_LOGS, REGISTRY, redact_log

UNREDACTED = ".unredacted"
"""A file that marks a folder whose logs may still hold credentials, as after the runner was killed."""
_BLOCK = 1 << 18


Shifts = list[tuple[int, int]]
"""For each changed line: the former offset of its end, and how many bytes that end has moved."""


def mark_unredacted(folder: Path) -> None:
    """Keep reports from quoting the logs in ``folder`` until ``redact_logs`` has run."""
    if REGISTRY or IN_LOGS:
        with suppress(OSError):
            (folder / UNREDACTED).touch()


def redact_logs(folder: Path) -> dict[str, Shifts]:
    """Rewrite each log below ``folder`` that contains a credential, with the credential masked.

    Return, for each rewritten log, how the byte offsets of its lines have shifted. A log that cannot be
    read or rewritten is deleted instead.
    """
    if not (REGISTRY or IN_LOGS):
        return {}
    shifts = {}
    for path in sorted(folder.rglob("*")):
        with suppress(OSError):
            if path.is_file() and not path.is_symlink() and _may_contain_credential(path):
                shifts[str(path)] = _rewrite(path)
    with suppress(OSError):
        (folder / UNREDACTED).unlink()
    return shifts


def _may_contain_credential(path: Path) -> bool:
    """Return whether a log contains a credential, or cannot be read to rule that out."""
    try:
        return any(redact_log(block) != block for block in _blocks(path))
    except OSError:
        return True


def _rewrite(path: Path) -> Shifts:
    """Replace a log with a copy in which the credentials are masked. On failure, delete the log.

    Masking changes the length of a line, which moves all later lines. Return these moves, so that byte
    offsets into the old log can be corrected. For example, ``(120, -8)`` means that the line that ended at
    offset 120, and the lines after it, now end 8 bytes earlier.
    """
    shifts: Shifts = []
    temporary = path.with_name(f".{path.name}.redacted")
    try:
        with temporary.open("xb") as file:
            bytes_read = previous_shift = 0
            for block in _blocks(path):
                redacted = redact_log(block).encode(errors="surrogateescape")
                original = block.encode(errors="surrogateescape")
                old_ends = _line_ends(original, start=bytes_read)
                new_ends = _line_ends(redacted, start=file.tell())
                for old_end, new_end in zip(old_ends, new_ends, strict=False):
                    # Record a line only where the accumulated shift changes.
                    shift = new_end - old_end
                    if shift != previous_shift:
                        shifts.append((old_end, shift))
                        previous_shift = shift
                bytes_read += len(original)
                file.write(redacted)
        shutil.copymode(path, temporary)
        temporary.replace(path)
    except OSError:
        path.unlink()
        temporary.unlink(missing_ok=True)
    return shifts


def _line_ends(data: bytes, start: int) -> Iterator[int]:
    """Yield ``start``, then the file offset of each line's end in ``data``, which begins at ``start``."""
    return accumulate(map(len, data.splitlines(keepends=True)), initial=start)


def _blocks(path: Path) -> Iterator[str]:
    """Yield a file's text in large blocks, each extended to the end of its line unless that is very long."""
    with path.open("rb") as file:
        while block := file.read(_BLOCK):
            yield (block + file.readline(_BLOCK)).decode(errors="surrogateescape")

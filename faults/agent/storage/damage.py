"""File damage. Each operation reads its result back, and returns the fields of a ``storage`` event.

Symbolic and hard links are never written through, because they may lead outside the data directory.
"""

from __future__ import annotations

import hashlib
import os
import random
import stat
from collections.abc import Iterator
from typing import Any

from faults.agent.disks.data_folder import copy, wipe
from faults.agent.storage.patterns import matching_name

_BLOCK = 1 << 20


def damage_file(data: str, how: str, pattern: str, count: int, seed: int) -> dict[str, Any]:
    """Damage the last modified matching file that has data, in the data directory ``data``.

    ``how`` is ``truncate`` (by ``count`` bytes) or ``flip`` (``count`` bits). Raises OSError.
    """

    def newest_first(file: tuple[str, os.stat_result]) -> tuple[int, str]:
        path, status = file
        return -status.st_mtime_ns, path

    for path, status in sorted(_regular_files(data), key=newest_first):
        name = matching_name(path, data, pattern)
        if name is None or status.st_nlink > 1:  # a hard link may share its data with a file elsewhere
            continue
        fd = os.open(path, os.O_RDWR | os.O_NOFOLLOW)
        try:
            if used_bytes := _used_bytes(fd):
                outcome = (
                    _flip(fd, used_bytes, count, seed) if how == "flip" else _truncate(fd, used_bytes, count)
                )
                os.fsync(fd)
                return {**outcome, "file": name, "why": f"{name}: {outcome['why']}"}
        finally:
            os.close(fd)
    return {"verified": None, "why": f"no file with data matches {pattern!r} (links are skipped)"}


def back_up(data: str) -> dict[str, Any]:
    """Replace the node's backup with a copy of its data directory. Raises OSError."""
    os.makedirs(_backup_of(data), exist_ok=True)
    return _replace(data, _backup_of(data), "backed up")


def restore(data: str) -> dict[str, Any]:
    """Replace the contents of the data directory with the node's backup. Raises OSError."""
    if not os.path.isdir(_backup_of(data)):
        return {"verified": False, "why": "there is no backup: add an earlier 'backup' step for this node"}
    if _digests(data) == _digests(_backup_of(data)):
        return {"verified": None, "why": "the data has not changed since the backup"}
    return _replace(_backup_of(data), data, "restored")


def _backup_of(data: str) -> str:
    return os.path.join(os.path.dirname(data), ".backups", os.path.basename(data))


def _replace(source: str, target: str, verb: str) -> dict[str, Any]:
    """Replace the contents of ``target`` with a copy of ``source``, and verify the copy by checksums."""
    wipe(target)
    copy(source, target)
    copied = _digests(target)
    if copied != _digests(source):
        return {"verified": False, "why": "the copy differs from the original"}
    return {"verified": True, "why": f"files {verb}: {len(copied)}"}


def _truncate(fd: int, used_bytes: int, count: int) -> dict[str, Any]:
    """Cut ``count`` bytes off the used part of a file, and verify the new size."""
    size = max(0, used_bytes - count)
    os.ftruncate(fd, size)
    summary = f"truncated from {used_bytes} to {size} bytes"
    return {"verified": os.fstat(fd).st_size == size, "why": summary, "offsets": [size]}


def _flip(fd: int, used_bytes: int, count: int, seed: int) -> dict[str, Any]:
    """Flip one bit in each of ``count`` random bytes of the used part of a file, and read them back."""
    rng = random.Random(seed)
    offsets = sorted(rng.sample(range(used_bytes), min(count, used_bytes)))
    flipped = {offset: bytes([os.pread(fd, 1, offset)[0] ^ (1 << rng.randrange(8))]) for offset in offsets}
    for offset, byte in flipped.items():
        os.pwrite(fd, byte, offset)
    verified = all(os.pread(fd, 1, offset) == byte for offset, byte in flipped.items())
    summary = f"bits flipped: {len(offsets)}, the first at offset {offsets[0]}"
    return {"verified": verified, "why": summary, "offsets": offsets}


def _used_bytes(fd: int) -> int:
    """Return the size without trailing zeros. Damage to a log's preallocated space would test nothing."""
    for start in reversed(range(0, os.fstat(fd).st_size, _BLOCK)):
        block = os.pread(fd, _BLOCK, start)
        if block != bytes(len(block)):
            return start + len(block.rstrip(b"\0"))
    return 0


def _regular_files(data_dir: str) -> Iterator[tuple[str, os.stat_result]]:
    for folder, _, names in os.walk(data_dir):
        for name in names:
            path = os.path.join(folder, name)
            if stat.S_ISREG((status := os.lstat(path)).st_mode):
                yield path, status


def _digests(data_dir: str) -> dict[str, bytes]:
    """Return the SHA-256 of each regular file, by its path relative to the directory."""
    digests = {}
    for path, _ in _regular_files(data_dir):
        digest = hashlib.sha256()
        with open(path, "rb") as file:
            while block := file.read(_BLOCK):
                digest.update(block)
        digests[os.path.relpath(path, data_dir)] = digest.digest()
    return digests

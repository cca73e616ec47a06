"""Building an initramfs archive."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO


def write_archive(file: BinaryIO, folders: list[tuple[Path, tuple[str, ...]]]) -> None:
    """An archive of folders, one over the other, as the kernel unpacks it (newc)."""
    count = 0

    def put(name: str, mode: int, data: bytes = b"") -> None:
        nonlocal count
        count += 1
        path = name.encode() + b"\0"
        numbers = (count, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(path), 0)
        head = b"070701" + b"".join(b"%08X" % n for n in numbers) + path
        file.write(head + b"\0" * (-len(head) % 4) + data + b"\0" * (-len(data) % 4))

    for folder, without in folders:
        for path in _below(folder):
            name = str(path.relative_to(folder))
            if name.startswith(without or "\0"):
                continue
            mode = path.lstat().st_mode
            if stat.S_ISLNK(mode):
                put(name, mode, os.readlink(path).encode())
            else:
                put(name, mode, path.read_bytes() if stat.S_ISREG(mode) else b"")
    put("TRAILER!!!", 0)


def _below(folder: Path) -> Iterator[Path]:
    for path in sorted(folder.iterdir()):
        yield path
        if path.is_dir() and not path.is_symlink():
            yield from _below(path)

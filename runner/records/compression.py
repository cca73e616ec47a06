"""Journal compression: ``journal.jsonl.xz`` replaces ``journal.jsonl`` at about 1% of the size.

Readers pass the path without ``.xz`` and get whichever form exists.
"""

from __future__ import annotations

import errno
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType
from typing import IO, TYPE_CHECKING

if TYPE_CHECKING:
    from lzma import LZMAFile

XZ_SUFFIX = ".xz"
PRESET = 0
"""The xz level. Higher levels are slower and save nothing, as a journal's repetition is local."""
CHUNK = 1 << 20


class CorruptFileError(OSError):
    """A compressed file is truncated or corrupt."""


def compressed_path(file: Path) -> Path:
    """Return the path of a file's compressed form."""
    return file.with_name(file.name + XZ_SUFFIX)


def exists(file: Path) -> bool:
    """Return whether a file exists, compressed or not."""
    return file.is_file() or compressed_path(file).is_file()


@contextmanager
def open_content(file: Path) -> Iterator[IO[bytes]]:
    """Open a plain or compressed file for reading. Raises OSError, including for corrupt data."""
    try:
        plain = file.open("rb", buffering=CHUNK)
    except FileNotFoundError:
        if not compressed_path(file).is_file():
            raise
    else:
        with plain:
            yield plain
        return
    with compressed_path(file).open("rb") as stream, decompressed(stream) as content:
        yield content


@contextmanager
def decompressed(stream: IO[bytes]) -> Iterator[LZMAFile]:
    """Decompress an open xz stream. Raises CorruptFileError."""
    lzma = _lzma()
    try:
        with lzma.open(stream) as content:
            yield content
    except (EOFError, lzma.LZMAError) as error:
        raise CorruptFileError(errno.EIO, f"the compressed file is damaged ({error})") from None


def compress(file: Path) -> None:
    """Replace a file with its compressed form. Raises OSError.

    If this is interrupted, at least one complete form remains.
    """
    lzma = _lzma()
    temporary = file.with_name(f".{compressed_path(file).name}")
    try:
        with file.open("rb") as plain, temporary.open("wb") as stream:
            with lzma.open(stream, "wb", preset=PRESET) as compressed:
                shutil.copyfileobj(plain, compressed, CHUNK)
            stream.flush()
            os.fsync(stream.fileno())
        temporary.replace(compressed_path(file))
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise
    file.unlink()


def _lzma() -> ModuleType:
    """Import ``lzma``. Raises OSError if Python was built without it."""
    try:
        import lzma
    except ImportError:
        raise OSError(errno.ENOSYS, "this Python was built without lzma", "journals") from None
    return lzma

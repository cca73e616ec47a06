"""Reads the files that users name, with a size limit."""

from __future__ import annotations

import errno
import json
from pathlib import Path
from typing import IO, Any

from runner.limits import MAX_CREDENTIAL_BYTES, MAX_DATA_BYTES

NOT_UTF8 = "it is not UTF-8 text: save it as UTF-8 (Windows PowerShell writes UTF-16 by default)"
_CHUNK = 1 << 20


def read_stream(stream: IO[bytes], limit: int = MAX_DATA_BYTES) -> bytes:
    """Read to the end. Raises OSError, also as soon as more than ``limit`` bytes have arrived."""
    chunks, size = [], 0
    while chunk := stream.read(_CHUNK):
        chunks.append(chunk)
        size += len(chunk)
        if size > limit:
            raise _too_large(limit)
    return b"".join(chunks)


def read_bytes(path: Path, limit: int = MAX_DATA_BYTES) -> bytes:
    """Read a file or pipe of at most ``limit`` bytes. Raises OSError, whose ``strerror`` gives the cause."""
    if path.stat().st_size > limit:
        raise _too_large(limit)
    with path.open("rb") as stream:
        return read_stream(stream, limit)


def decode(data: bytes) -> str:
    """Decode UTF-8, with or without a byte order mark. Raises OSError."""
    try:
        return data.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise OSError(errno.EILSEQ, NOT_UTF8) from None


def read_text(path: Path, limit: int = MAX_DATA_BYTES) -> str:
    """Read a UTF-8 file and normalise its line endings. Raises OSError."""
    return decode(read_bytes(path, limit)).replace("\r\n", "\n").replace("\r", "\n")


def read_credential(path: Path) -> str:
    """Read a token or login without surrounding white space. Raises OSError."""
    return read_text(path, MAX_CREDENTIAL_BYTES).strip()


def read_json(path: Path) -> Any:
    """Read a stored result. Raises OSError, and ValueError for invalid JSON."""
    try:
        return json.loads(read_bytes(path))
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None


def size_text(size: int) -> str:
    """Format a limit in bytes."""
    return f"{size >> 20} MiB" if size >= 1 << 20 else f"{size >> 10} KiB"


def _too_large(limit: int) -> OSError:
    return OSError(errno.EFBIG, f"it is larger than the limit of {size_text(limit)}")

"""File patterns of storage faults."""

from __future__ import annotations

import os
from fnmatch import fnmatchcase


def matching_name(path: str, data: str, pattern: str) -> str | None:
    """Return a file's printable path relative to the data folder ``data`` if it matches, otherwise None.

    The glob ``pattern`` may match that path or the base name; with a leading ``./``, only the path. Files
    outside the folder never match.
    """
    if path != data and not path.startswith(data + os.sep):
        return None
    relative_path = path[len(data) + 1 :] or "."
    name = os.fsencode(relative_path).decode(errors="replace")  # replaces bytes that are not valid UTF-8
    if pattern.startswith("./"):
        return name if fnmatchcase(name, pattern[2:]) else None
    return name if fnmatchcase(name, pattern) or fnmatchcase(os.path.basename(name), pattern) else None

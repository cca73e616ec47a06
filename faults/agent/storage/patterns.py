"""File patterns of storage faults."""

from __future__ import annotations

import os
from fnmatch import fnmatchcase


def matching_name(path: str, data: str, pattern: str) -> str | None:
    """Return a printable path relative to ``data``, if it is inside and the path or its base name matches."""
    if path != data and not path.startswith(data + os.sep):
        return None
    name = os.fsencode(path[len(data) + 1 :] or ".").decode(errors="replace")
    if pattern.startswith("./"):
        return name if fnmatchcase(name, pattern[2:]) else None
    return name if fnmatchcase(name, pattern) or fnmatchcase(os.path.basename(name), pattern) else None

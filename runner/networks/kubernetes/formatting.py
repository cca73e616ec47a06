"""Formatting shared by Kubernetes messages."""

from __future__ import annotations

import re
from collections.abc import Sequence

LISTED = 8
"""The maximum number of names listed in a message."""


def join_names(names: Sequence[str]) -> str:
    """Join names for a message, truncating a long list."""
    more = f" and {len(names) - LISTED} more" if len(names) > LISTED else ""
    return ", ".join(names[:LISTED]) + more


def strip_errno(text: str) -> str:
    """Strip ``[Errno N]`` from an OS error message."""
    return re.sub(r"\[Errno -?\d+\] ", "", text)

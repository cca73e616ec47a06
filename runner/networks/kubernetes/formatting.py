"""Formatting shared by Kubernetes messages."""

from __future__ import annotations

import re
from collections.abc import Sequence

from faults.name_lists import abbreviate

LISTED = 8
"""The maximum number of names listed in a message."""


def join_names(names: Sequence[str]) -> str:
    """Join names for a message, truncating a long list."""
    return abbreviate(names, LISTED)


def strip_errno(text: str) -> str:
    """Strip ``[Errno N]`` from an OS error message."""
    return re.sub(r"\[Errno -?\d+\] ", "", text)

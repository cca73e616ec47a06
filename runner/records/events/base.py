"""The fields and value types that several events share. Times are seconds on the run's clock."""

from collections.abc import Mapping, Sequence
from typing import Any, TypedDict

Points = Sequence[Sequence[Any]]
"""Blocks, each as ``[height, hash]``."""
Pairs = Sequence[Sequence[str]]
Ranges = Mapping[str, str]
"""A stream or a reason → request numbers, such as ``0-40,42``."""

Since = TypedDict("Since", {"from": float})
MaybeSince = TypedDict("MaybeSince", {"from": float}, total=False)


class Stamped(TypedDict, total=False):
    """The timestamps of a journal event. The journal writer adds them, so callers may omit them."""

    t: float
    wall: str


class FromHost(Stamped, total=False):
    """An event that an agent may report. ``raw`` is its time on the host's own clock."""

    host: str
    raw: float


def since(t: float) -> Since:
    """Return a mapping with the event field ``from``, which as a Python keyword cannot be an argument."""
    return {"from": t}

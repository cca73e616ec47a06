"""The depth of a fork or reorg, as an interval: hashes are known only at some heights."""

from __future__ import annotations

from typing import NamedTuple


class Depth(NamedTuple):
    """Bounds on a reorg or fork depth. ``searching``: queries that narrow them are still under way."""

    least: int = 0
    most: int = 0
    searching: bool = False


def deepest(*depths: Depth) -> Depth:
    """Return the bounds on the greatest of several depths."""
    widest = max(depths, key=lambda depth: depth.most, default=Depth())
    return widest._replace(least=max((depth.least for depth in depths), default=0))

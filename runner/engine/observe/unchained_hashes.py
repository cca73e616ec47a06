"""Finds hashes that do not commit to their ancestors, such as state roots, in lists of recent blocks. Pure.

Nodes with such hashes can have the same tip and yet differ at a lower height.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Any

from runner.predicates.hashes import canonical

LINKS_KEPT = 4096


class UnchainedHashes:
    """Compares the block that each list has below a given block, for one fact at all nodes."""

    def __init__(self) -> None:
        self._parents: dict[tuple[int, int, str], str | None] = {}
        """A height and the next listed block → the hash at that height; None once it was found to differ."""
        self._previous: Sequence[Sequence[Any]] = ()

    def check(self, points: Sequence[Sequence[Any]]) -> list[list[int]]:
        """Take one response's blocks, lowest first. Return [height, heights listed] for new differences."""
        if points == self._previous:
            return []
        self._previous, found = points, []
        for (height, digest), (above, child) in pairwise((p[0], canonical(str(p[1]))) for p in points):
            if self._parents.setdefault((height, above, child), digest) not in (digest, None):
                self._parents[height, above, child] = None
                found.append([height, points[-1][0] - points[0][0] + 1])
        while len(self._parents) > LINKS_KEPT:
            del self._parents[next(iter(self._parents))]
        return found

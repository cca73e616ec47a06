"""Finds hashes that do not commit to their ancestors, such as state roots, in lists of recent blocks. Pure.

Nodes with such hashes can have the same tip and yet differ at a lower height.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from runner.predicates.hashes import canonical

HEIGHTS_KEPT = 1024


class _BlockList(NamedTuple):
    top: int
    hashes: Mapping[int, str]

    def shares_block_above(self, other: _BlockList, height: int) -> bool:
        """Return whether both lists contain the same block at some height above ``height``."""
        return any(
            own_height > height and other.hashes.get(own_height) == digest
            for own_height, digest in self.hashes.items()
        )


@dataclass
class _Height:
    lists: dict[str, _BlockList] = field(default_factory=dict)
    """Hash → the highest list that has it at this height."""
    span: int = 0
    """The length of the longest list that was reported to differ at this height."""


class UnchainedHashes:
    """Compares the lists of recent blocks that all nodes report for one fact."""

    def __init__(self) -> None:
        self._heights: dict[int, _Height] = {}
        self._previous: Sequence[Sequence[Any]] = ()

    def check(self, points: Sequence[Sequence[Any]]) -> list[list[int]]:
        """Compare one response's list of blocks with the lists that were reported before.

        ``points`` has the blocks as [height, hash], lowest first. If two lists share a block but differ at a
        lower height, their hashes cannot form a chain. Return [height, list length] for each such height. A
        height is returned again only for a longer list, as lists grow on a young chain.
        """
        if points == self._previous:
            return []
        self._previous = points
        differences = []
        lowest_height, highest_height = points[0][0], points[-1][0]
        block_list = _BlockList(highest_height, {point[0]: canonical(str(point[1])) for point in points})
        span = highest_height - lowest_height + 1
        for height, digest in block_list.hashes.items():
            if height not in self._heights:
                self._heights[height] = _Height()
            at_height = self._heights[height]
            # For each hash at this height, keep the list that reaches highest.
            if at_height.lists.get(digest, block_list).top <= block_list.top:
                at_height.lists[digest] = block_list
            # ``at_height.span`` is the list length with which this height was last returned, or 0.
            has_rival_hashes = len(at_height.lists) > 1
            if has_rival_hashes and span > at_height.span:
                rivals = (other for other_digest, other in at_height.lists.items() if other_digest != digest)
                if any(block_list.shares_block_above(other, height) for other in rivals):
                    at_height.span = span
                    differences.append([height, span])
        # Bound the memory by dropping the heights that were recorded first.
        while len(self._heights) > max(HEIGHTS_KEPT, 2 * len(points)):
            del self._heights[next(iter(self._heights))]
        return differences

"""Finds hashes that do not commit to their ancestors, such as state roots, in lists of recent blocks. Pure.

Nodes with such hashes can have the same tip and yet differ at a lower height.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from runner.evidence.finality.blocks.hashes import canonical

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
    lists_by_hash: dict[str, _BlockList] = field(default_factory=dict)
    """Hash → the highest list that has it at this height."""
    reported_length: int = 0
    """The length of the longest list that was reported to differ at this height."""


class UnchainedHashes:
    """Compares the lists of recent blocks that all nodes report for one fact."""

    def __init__(self) -> None:
        self._heights: dict[int, _Height] = {}
        self._previous: Sequence[Sequence[Any]] = ()

    def check(self, points: Sequence[Sequence[Any]]) -> list[list[int]]:
        """Find the heights at which a node's list of recent blocks shows that the hashes form no chain.

        In a real chain, the same block at height 9 implies the same block at height 8. So if this list and an
        earlier one agree at 9 but differ at 8, the hashes do not commit to their ancestors.

        ``points`` has the blocks as [height, hash], lowest first. Return [height, list length] for each
        height with such a difference. A height is returned again only for a longer list, as lists grow on a
        young chain.
        """
        if points == self._previous:
            return []
        self._previous = points
        differences = []
        lowest_height, highest_height = points[0][0], points[-1][0]
        block_list = _BlockList(highest_height, {point[0]: canonical(str(point[1])) for point in points})
        list_length = highest_height - lowest_height + 1
        for height, digest in block_list.hashes.items():
            if height not in self._heights:
                self._heights[height] = _Height()
            at_height = self._heights[height]
            lists_by_hash = at_height.lists_by_hash
            # For each hash at this height, keep the list that reaches highest.
            kept_list = lists_by_hash.get(digest, block_list)
            if kept_list.top <= block_list.top:
                lists_by_hash[digest] = block_list
            has_rival_hashes = len(lists_by_hash) > 1
            if has_rival_hashes and list_length > at_height.reported_length:
                rivals = (other for other_digest, other in lists_by_hash.items() if other_digest != digest)
                if any(block_list.shares_block_above(other, height) for other in rivals):
                    at_height.reported_length = list_length
                    differences.append([height, list_length])
        # Bound the memory by dropping the heights that were recorded first.
        while len(self._heights) > max(HEIGHTS_KEPT, 2 * len(points)):
            del self._heights[next(iter(self._heights))]
        return differences

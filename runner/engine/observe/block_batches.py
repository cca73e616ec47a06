"""Chooses several heights to read from one node at once, so that the depth of its reorgs is exact. Pure.

When the tip advances, the heights since the former tip are read together with a block on either side. That
shows in one round which slots are empty, and whether only the former tip was replaced. Remaining requests
read a sample of the blocks from before the run, which a deep rewind would replace.
"""

from __future__ import annotations

from collections.abc import Mapping

from runner.engine.observe.empty_slots import Lookup

MAX_SKIPPED = 16
"""The greatest advance whose heights are all read."""
STRIDE = 8
OLD_OFFSETS = (*range(0, 16 * STRIDE, STRIDE), 192, 256, 384, 512, 1024, 4096)
"""How far below the first observed tip old blocks are read."""


class BlockBatches:
    """The heights that await a batch, for one fact at one node."""

    def __init__(self) -> None:
        self._tips: list[int] = []
        """The last two tips of the running process."""
        self._first: int | None = None
        """The first tip of the running process. A snapshot sync may have left a gap below it."""
        self._below = 0
        self._recent: list[int] = []
        self._old: list[int] | None = None

    def saw_tip(self, height: int) -> None:
        """Record that the node's tip has moved to a height."""
        if self._old is None:
            top = (height - 1) // STRIDE * STRIDE  # nodes that start at similar heights read the same ones
            self._old = [top - offset for offset in OLD_OFFSETS if top > offset]
        if self._first is None:
            self._first = height
        if self._tips and 0 < height - self._tips[-1] <= MAX_SKIPPED:
            self._below, self._recent = self._tips[0], list(range(self._tips[-1], height))
            self._tips = [self._tips[-1], height]
        else:
            self._tips, self._recent = [height], []

    def restarted(self) -> None:
        """Discard the previous process's tips. Old blocks that were not read yet may have been replaced."""
        self._tips, self._first, self._recent = [], None, []
        self._old = None if self._old is None else []

    def next_heights(self, count: int) -> list[int]:
        """Return at most ``count`` heights to read in the next round."""
        recent, self._recent = self._recent[: count - 2], self._recent[count - 2 :]
        heights = list(dict.fromkeys([self._below, *recent, self._tips[-1]])) if recent else []
        while self._old and len(heights) < count:
            heights.append(self._old.pop(0))
        return heights

    def empty_slots(self, results: Mapping[int, Lookup]) -> list[int]:
        """Return the heights of one round that have no block, although a lower and a higher one has."""
        if self._first is None:
            return []
        heights = [h for h, result in results.items() if result == "found" and h >= max(1, self._first)]
        return [
            h
            for h, result in results.items()
            if result == "absent" and heights and min(heights) < h < max(heights)
        ]

"""Chooses several heights to read from one node at once, so that the depth of its reorgs is exact. Pure.

When the tip advances, the heights since the former tip are read together with a block on either side. That
shows in one round which slots are empty, and whether only the former tip was replaced. The first batch
reads the first tip and the blocks just below it, without which a reorg of that tip would have no upper bound.
Remaining requests read a sample of the blocks from before the run, which a deep rewind would replace.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from runner.engine.observe.empty_slots import Lookup
from runner.engine.observe.queries import BATCH_SIZE

MAX_SKIPPED = 16
"""The greatest advance whose heights are all read."""
STRIDE = 8
OLD_OFFSETS = (*range(0, 16 * STRIDE, STRIDE), 192, 256, 384, 512, 1024, 4096)
"""How far below the first observed tip old blocks are read."""


def _sample_old_heights(tip: int) -> list[int]:
    """Return the heights of a sample of blocks below ``tip``, which a deep reorg would replace."""
    # Round down to a multiple of STRIDE, so that nodes at similar heights read the same blocks.
    top = (tip - 1) // STRIDE * STRIDE
    return [top - offset for offset in OLD_OFFSETS if top > offset]


class BlockBatches:
    """The heights that await a batch, for one fact at one node."""

    def __init__(self) -> None:
        self._tips: list[int] = []
        """The last two tips of the running process."""
        self._first_tip: int | None = None
        """The first tip of the running process. A snapshot sync may have left a gap below it."""
        self._height_below_recent = 0
        """The height of a former tip that is read with the recent heights, as the block below them."""
        self._recent_heights: list[int] = []
        """The unread heights that the tip passed in its last advance."""
        self._old_heights: list[int] | None = None
        """The unread heights of a sample of blocks from before the run; None until the first tip."""
        self.unread_first_heights: set[int] = set()
        """Of the run's first tip and the heights just below it, those that still await their batch."""
        self._unanswered: set[int] = set()
        """Recent heights without a response yet. A query with a long ``every`` skips most batches."""
        self._neighbours: set[int] = set()
        """The unread heights next to a replaced block, which bound the depth of its reorg."""

    def saw_responses(self, heights: Iterable[int]) -> None:
        """Record that a batch has read these heights."""
        self._unanswered -= (read := set(heights))
        self._neighbours -= read
        self.unread_first_heights -= read
        if self._old_heights:
            self._old_heights = [height for height in self._old_heights if height not in read]

    def saw_replaced(self, heights: Iterable[int], just_read: Iterable[int]) -> None:
        """Queue the heights next to replaced blocks, unless they were read together with them."""
        self._neighbours |= {height + step for height in heights for step in (-1, 1)} - set(just_read)

    def saw_tip(self, height: int) -> None:
        """Record that the node's tip has moved to ``height``, and queue the heights to read because of it.

        For example, if the tip moves from 10 to 12 and then to 15, the heights 12, 13 and 14 are queued.
        Height 10 is read with them, to show whether a reorg reached below 12. If the tip falls, or jumps by
        more than ``MAX_SKIPPED``, no recent heights are queued.
        """
        if self._old_heights is None:  # this is the run's first tip
            self._old_heights = _sample_old_heights(height)
            self.unread_first_heights = set(range(max(1, height - BATCH_SIZE + 1), height + 1))
            self._unanswered |= self.unread_first_heights
        if self._first_tip is None:
            self._first_tip = height
        is_small_advance = bool(self._tips) and 0 < height - self._tips[-1] <= MAX_SKIPPED
        if is_small_advance:
            older_tip, previous_tip = self._tips[0], self._tips[-1]  # the same if only one tip is known
            self._height_below_recent = older_tip
            self._recent_heights = list(range(previous_tip, height))
            self._tips = [previous_tip, height]
        else:
            self._tips, self._recent_heights = [height], []

    def restarted(self) -> None:
        """Discard the queued heights and the known tips, because the node has restarted.

        The unread sample of blocks from before the run is discarded too, and is not chosen again. The restart
        may have replaced those blocks, so they would no longer show the earlier chain.
        """
        self._tips, self._first_tip, self._recent_heights = [], None, []
        if self._old_heights is not None:  # None means that the sample has yet to be chosen
            self._old_heights = []

    def next_heights(self, count: int) -> list[int]:
        """Return at most ``count`` queued heights to read in the next round.

        The heights that the tip has just passed come first. They are read together with one block below them
        and the tip above them, so that an empty slot among them can be recognized. For example, after the
        tips 10, 12 and 15, that gives 10, 12, 13, 14 and 15. Heights that still await a response come next.
        Blocks from before the run fill the remaining places.
        """
        # Two places are reserved for the blocks below and above the recent heights.
        recent_count = count - 2
        recent = self._recent_heights[:recent_count]
        self._recent_heights = self._recent_heights[recent_count:]
        heights: list[int] = []
        if recent:
            tip = self._tips[-1]
            heights = list(dict.fromkeys([self._height_below_recent, *recent, tip]))  # without duplicates
        readable = range(max(1, self._tips[-1] - MAX_SKIPPED), self._tips[-1] + 1) if self._tips else ()
        self._unanswered = self._unanswered.union(heights).intersection(readable)
        self._neighbours.intersection_update(readable)
        self.unread_first_heights.intersection_update(readable)
        waiting = [*sorted(self._neighbours), *sorted(self._unanswered, reverse=True)]
        return list(dict.fromkeys([*heights, *waiting, *(self._old_heights or ())]))[:count]

    def empty_slots(self, results: Mapping[int, Lookup]) -> list[int]:
        """Return the heights of one round that have no block, although a lower and a higher one has.

        Only blocks from the running process's first tip on count, because a snapshot sync may have left a gap
        below that tip.
        """
        if self._first_tip is None:
            return []
        found_heights = [
            height
            for height, result in results.items()
            if result == "found" and height >= max(1, self._first_tip)
        ]
        return [
            height
            for height, result in results.items()
            if result == "absent" and found_heights and min(found_heights) < height < max(found_heights)
        ]

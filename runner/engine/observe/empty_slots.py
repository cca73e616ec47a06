"""Deciding whether "no such block" means an empty slot. Pure.

A node also responds that way to a wrong path, and for a block that is pruned or not indexed yet. So a miss
counts only after three controls at the same node, in this order:

1. A nearby higher block is served: the query works, and the index has passed the height.
2. The height is missing again.
3. A nearby lower block is served: the height is not pruned.

The control heights are tips that the running process reported, which excludes a snapshot sync's gap.
"""

from __future__ import annotations

from collections import deque
from typing import Literal

NEARBY = 64
CANDIDATES = 3
"""Heights tried for one control: a former tip may have been reorganized away."""
BACKOFF = 4
"""Misses ignored after a failed control, so that a pruned node is still queried for other heights."""
TIPS_KEPT = 512

Lookup = Literal["found", "absent", "failed"]


class EmptySlots:
    """Verifies that a height without a block is an empty slot, for one fact at one node."""

    def __init__(self) -> None:
        self._tips: deque[int] = deque(maxlen=TIPS_KEPT)
        """The heights that the node has reported as its chain's tip, in ascending order."""
        self._missing_height = 0
        """The height whose block is missing, and which is being verified."""
        self._pending_controls: list[tuple[Lookup, list[int]]] = []
        """The control queries that must still pass: each one's expected result, and the heights to try."""
        self._misses_to_ignore = 0
        """The number of missing blocks that are still to be ignored after a failed verification."""

    def saw_tip(self, height: int) -> None:
        """Remember a height at which the node had a block, and drop higher tips, which a reorg abandoned."""
        while self._tips and self._tips[-1] >= height:
            self._tips.pop()
        self._tips.append(height)

    def fresh_copy(self) -> EmptySlots:
        """Return a verifier that knows the node's former tip heights, but has no verification in progress."""
        copy = EmptySlots()
        copy._tips.extend(self._tips)
        return copy

    def next_height(self) -> int | None:
        """Return the next height to query in order to confirm that a slot is empty, if any."""
        if not self._pending_controls:
            return None
        _, candidate_heights = self._pending_controls[0]
        return candidate_heights[0]

    def add_result(self, height: int, result: Lookup) -> int | None:
        """Process the result of a block query. Return a height once it is proved to be an empty slot.

        A missing block could also be pruned or not indexed yet. So a miss starts a series of control queries,
        each with an expected result and a few candidate heights. The slot is proved empty once all controls
        have passed. The series is abandoned if the block appears after all, or if a control fails at all its
        candidate heights.
        """
        if not self._pending_controls:
            if result == "absent":
                self._start_verification(height)
            return None
        expected_result, candidate_heights = self._pending_controls[0]
        if height == self._missing_height and result == "found":
            self._pending_controls = []  # the slot has a block after all
        elif height == candidate_heights[0] and result == expected_result:
            del self._pending_controls[0]  # this control has passed
            return None if self._pending_controls else self._missing_height
        elif height == candidate_heights[0]:
            del candidate_heights[0]  # this control failed here, so try its next height
            if not candidate_heights:
                # Give up, and ignore the next ``BACKOFF`` missing blocks.
                self._pending_controls, self._misses_to_ignore = [], BACKOFF
        return None

    def _start_verification(self, height: int) -> None:
        """Plan the control queries that prove the missing block at ``height`` to be an empty slot.

        For example, block 50 is missing. If the node serves block 52, its index has passed 50. If block 50 is
        then still missing and block 48 is served, 50 was not pruned either, so the slot is empty.

        The blocks above and below are chosen among the node's former tips, which are known to have existed.
        Without such tips on both sides, nothing is planned.
        """
        if self._misses_to_ignore:  # back off after a failed verification
            self._misses_to_ignore -= 1
            return
        above = [tip for tip in self._tips if height < tip <= height + NEARBY]
        # Exclude the genesis block: nodes keep it even if they prune, so it would prove nothing.
        below = [tip for tip in reversed(self._tips) if max(1, height - NEARBY) <= tip < height]
        if above and below:
            self._missing_height = height
            self._pending_controls = [
                ("found", above[:CANDIDATES]),
                ("absent", [height]),
                ("found", below[:CANDIDATES]),
            ]

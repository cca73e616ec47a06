"""Finding a node's reorgs: former tips are read again, and a replaced one is traced to the fork. Pure."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable
from math import inf

from runner.evidence.finality.blocks.points import EMPTY, Point

BLOCKS_KEPT = 4096
BACKLOG = 8
"""Former tips that may wait for a query. Beyond that some are skipped, which may hide a shallow reorg."""
GALLOP = 4
MAX_ATTEMPTS = 8


class ReorgTracer:
    """Chooses the heights to query for one fact at one node."""

    def __init__(self) -> None:
        self._blocks: dict[int, str] = {}
        """Height → the hash that the node last reported for it."""
        self._first_seen: dict[int, float] = {}
        """Height → the time of the sample that first showed its current block."""
        self.now = -inf
        """The time of the latest sample with a tip."""
        self._tip: Point | None = None
        self._former_tips: dict[int, float] = {}
        """Former tips that were not read again yet → when the node was seen to leave them."""
        self._heights_above_tip: list[int] = []
        """Known heights above a tip that fell, lowest first. Each is read again once the node reaches it."""
        self._suspects: list[int] = []
        """Known heights below a replaced block that may be replaced too, highest first."""
        self._postponed: dict[int, tuple[float, float]] = {}
        """Heights replaced above a running search → the times that their searches will start with."""
        self._suspects_to_skip = 0
        """How many suspects the next query skips. It grows while replaced blocks are found."""
        self._searched_from = inf
        """When the running search for a fork began."""
        self._old_chain_seen = inf
        """When the replaced block was first seen. A block first seen later may be on the new chain."""
        self._attempts = (-1, 0)
        """The height that was chosen last, and how many times in a row."""
        self.replaced: list[int] = []
        """The heights that ``check`` found replaced, until the caller clears them."""

    def saw_tip(self, tip: Point, t: float) -> None:
        """Record the node's chain tip in the sample at ``t``, and queue the re-reads that can reveal a reorg.

        ``tip`` is (height, hash). Call this before ``check`` gets the sample's other blocks.
        """
        self.now = t
        if tip == self._tip:
            return
        tip_height, tip_hash = tip
        previous_height = None if self._tip is None else self._tip[0]
        if previous_height is not None and previous_height != tip_height:
            self._queue_former_tip(previous_height, t)
        # If the tip replaces a known block, this is when that block was first seen. Otherwise it is None.
        replaced_seen_at = self._store(tip_height, tip_hash)
        # A falling tip is a reorg. The known blocks above it are re-read once the node reaches them again.
        if previous_height is not None and tip_height < previous_height:
            replaced_seen_at = self._first_seen.get(previous_height, t)
            self._heights_above_tip = sorted(
                height for height, digest in self._blocks.items() if height > tip_height and digest != EMPTY
            )
        self._queue_regained_height(tip_height, t)
        # A block was replaced or abandoned: search below the tip for the fork.
        if replaced_seen_at is not None:
            self._search_below(tip_height, t, replaced_seen_at)
        self._tip = tip
        if len(self._blocks) > BLOCKS_KEPT:
            oldest = next(iter(self._blocks))
            del self._blocks[oldest], self._first_seen[oldest]

    def _queue_former_tip(self, height: int, t: float) -> None:
        """Queue the block at ``height`` to be read again, to find out whether a reorg has replaced it.

        That block was the node's tip until the time ``t``. A full queue drops its middle entry, and so keeps
        the oldest and the newest tips.
        """
        self._former_tips.setdefault(height, t)
        while len(self._former_tips) > BACKLOG:
            middle_height = list(self._former_tips)[BACKLOG // 2]
            del self._former_tips[middle_height]

    def _queue_regained_height(self, tip_height: int, t: float) -> None:
        """Queue a re-read when a node's chain grows back to heights that it had abandoned.

        For example, the tip fell from 20 to 15, so ``_heights_above_tip`` has 16 to 20. When the tip reaches
        18, the block at 18 is queued like a former tip, with the time ``t``. The heights 19 and 20 keep
        waiting.
        """
        reached_count = bisect_right(self._heights_above_tip, tip_height)
        if reached_count:
            highest_reached = self._heights_above_tip[reached_count - 1]
            self._former_tips.setdefault(highest_reached, t)
            del self._heights_above_tip[:reached_count]

    def check(self, points: Iterable[Point], sent: float, *, rereads: bool = False) -> list[Point]:
        """Compare the (height, hash) blocks of a response with the known ones, to detect and trace reorgs.

        A changed hash means a reorg, and starts a search for the fork. The known heights below the replaced
        block become suspects. Each suspect that is read again narrows the search, whether it has changed or
        not.

        Return the blocks that were read again and are unchanged. Normally only former tips and suspects
        count, and only if they were queued by ``sent``, the time of the request. With ``rereads``, every
        known block counts.
        """
        confirmed = []
        for height, digest in sorted(points, reverse=True):
            is_suspect = height in self._suspects and sent >= self._searched_from
            is_former_tip = self._former_tips.get(height, inf) <= sent
            if is_former_tip:
                del self._former_tips[height]
            is_reread = rereads and height in self._blocks
            replaced_seen_at = self._store(height, digest)  # None unless it replaces a known block
            if replaced_seen_at is not None:
                self.replaced.append(height)
                if is_suspect:
                    self._narrow_below(height)
                elif not self._suspects or height > self._suspects[0]:  # no running search covers it
                    self._search_below(height, sent, replaced_seen_at)
            elif (is_suspect or is_former_tip or is_reread) and digest != EMPTY:
                confirmed.append((height, digest))
                if is_suspect:
                    self._clear_suspect(height)
        return confirmed

    def _narrow_below(self, height: int) -> None:
        """Continue the search for the fork below a height whose block was replaced, in larger steps."""
        self._suspects = [suspect for suspect in self._suspects if suspect < height]
        self._suspects_to_skip = GALLOP * (self._suspects_to_skip + 1)

    def _clear_suspect(self, height: int) -> None:
        """Narrow the search for the fork, given that the block at a suspected height is unchanged."""
        if self._first_seen[height] > self._old_chain_seen:
            # The block was first seen after the replaced one, so it may be on the new chain already. The fork
            # may still be below it.
            self._suspects.remove(height)
        else:
            # Both chains have this block, so the fork is above it.
            self._suspects = [suspect for suspect in self._suspects if suspect > height]

    def next_height(self, tip: int) -> int | None:
        """Choose the next height to query at a node whose chain reaches ``tip``; None if there is none.

        After a reorg, the search for its fork comes first. It queries the suspects: the known heights whose
        blocks may have been replaced too. Without a search, a former tip is read again, to detect a new
        reorg. A height is given up once it has been chosen ``MAX_ATTEMPTS`` times in a row.
        """
        # If no search is running, start a postponed one.
        while self._postponed and not self._suspects:
            lowest = min(self._postponed)
            search_start, replaced_seen_at = self._postponed.pop(lowest)
            self._search_below(lowest, search_start, replaced_seen_at)
        if self._suspects:
            # The suspects are ordered highest first. Never skip more than half of them.
            height = self._suspects[min(self._suspects_to_skip, len(self._suspects) // 2)]
        else:
            # Take the oldest former tip that the node's chain reaches.
            height = next((former_tip for former_tip in self._former_tips if former_tip <= tip), -1)
            if height < 0:
                return None
        self._count_attempt(height)
        return height

    def _count_attempt(self, height: int) -> None:
        """Count a query of ``height``, so that a block that the node never returns is not queried forever.

        After ``MAX_ATTEMPTS`` queries in a row, the height is removed from the queue of former tips. The
        search for a fork also drops it, together with all lower heights.
        """
        previous_height, previous_attempts = self._attempts
        attempts = previous_attempts + 1 if previous_height == height else 1
        self._attempts = height, attempts
        if attempts >= MAX_ATTEMPTS:
            self._former_tips.pop(height, None)
            self._suspects = [suspect for suspect in self._suspects if suspect > height]

    def _store(self, height: int, digest: str) -> float | None:
        """Remember the hash of the node's block at ``height``, and detect whether it replaces another block.

        Return the time at which the replaced block was first seen. Return None if no block was replaced: the
        height is new, or its hash is unchanged.
        """
        if self._blocks.get(height) == digest:
            return None
        replaced_seen_at = self._first_seen.get(height)
        self._blocks[height], self._first_seen[height] = digest, self.now
        return replaced_seen_at

    def _search_below(self, height: int, t: float, replaced_seen_at: float) -> None:
        """Start a search for the fork, because a reorg has replaced the node's block at ``height``.

        Every known block below it may have been replaced too. Their heights become the ``_suspects``, highest
        first, which later queries check. If a search is already running below ``height``, the new one is
        postponed.

        ``t`` is the start time of the search, and ``replaced_seen_at`` is when the replaced block was first
        seen.
        """
        if self._suspects and height > self._suspects[0]:
            # A search is running below this height. Replacing it would leave its reorg's depth unknown,
            # because the new search would end at one of that reorg's new blocks.
            self._postponed[height] = t, replaced_seen_at
            if len(self._postponed) > BACKLOG:
                del self._postponed[max(self._postponed)]
            return
        self._suspects = sorted(
            (
                known_height
                for known_height, digest in self._blocks.items()
                if known_height < height and digest != EMPTY
            ),
            reverse=True,
        )
        self._suspects_to_skip = 0
        self._searched_from = t
        self._old_chain_seen = replaced_seen_at

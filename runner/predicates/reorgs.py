"""How deep each node's reorgs were, from the head blocks that it reported and that were read again. Pure.

A hash is assumed to commit to the block's ancestors. Hashes are known at some heights only, so a depth is an
interval. It counts blocks, not empty slots. Reorgs that follow each other within two samples may count
as one.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from runner.predicates.snapshot import EMPTY, Point

REREAD_SAMPLES = 6
"""Samples within which a former tip is normally read again."""
SEARCH_SAMPLES = 20
"""Samples within which the search for a reorg's common ancestor normally ends."""


class Depth(NamedTuple):
    """Bounds on a reorg or fork depth. ``searching``: queries that narrow them are still under way."""

    least: int = 0
    most: int = 0
    searching: bool = False


def deepest(*depths: Depth) -> Depth:
    """Return the bounds on the greatest of several depths."""
    widest = max(depths, key=lambda depth: depth.most, default=Depth())
    return widest._replace(least=max((depth.least for depth in depths), default=0))


class _Block(NamedTuple):
    digest: str
    first_seen: float
    last_seen: float
    is_buried: bool = False
    """Whether the block was seen below the tip, so that a later block was built on it."""


class _Rewind(NamedTuple):
    """A restart below the former tip. The node may replay its chain, or replace it."""

    t: float
    tip: int
    replayed: int
    """The greatest height that is known to be unchanged, as of ``checked``."""
    checked: float


@dataclass
class _Reorg:
    after: float
    """The reorg happened between this time and ``noticed``."""
    noticed: float
    lowest: int
    highest: int
    """The heights from ``lowest`` to ``highest`` were certainly replaced."""
    top: int
    """The old chain ended at this height or below."""
    intact: int = -1
    """The greatest height that was certainly kept."""
    is_buried: bool = True
    """Whether the block at ``lowest`` had a descendant."""


class _NodeReorgs:
    def __init__(self) -> None:
        self.reorgs: list[_Reorg] = []
        self.tip = -1
        """The node's current height."""
        self.verified = -1
        """The greatest height whose block was read a second time, to see whether it was replaced."""
        self.unverified_since = inf
        """When the tip first advanced past an unverified block; infinite again once any block is reread."""
        self.jumps: list[tuple[float, int]] = []
        """The time and former height of each advance after which no earlier block was read again."""
        self.rewind: _Rewind | None = None
        """A restart below the former tip, until the node regains that height or replaces a block."""
        self._blocks: dict[int, _Block] = {}
        self._first_seen_filled: dict[int, float] = {}
        self._first_seen_empty: dict[int, float] = {}
        """Height → when it was first seen with a block, and without one."""
        self._top = -1
        """The greatest height that the node's current chain may have reached."""
        self._tip_seen_at = -inf

    def take(self, t: float, points: Sequence[Point], tip: Point | None, restarts: Sequence[float]) -> None:
        """Process the blocks of one report, and detect a tip that fell because of a restart or a reorg.

        ``points`` are the blocks reported at the time ``t``, and ``tip`` is the head block if it was
        reported, each as (height, hash). ``restarts`` are the times of the node's restarts. ``self.tip`` is
        the node's previous height.
        """
        tip_height = tip[0] if tip else self.tip
        if tip_height < self.tip:
            self._record_fall(t, tip_height, restarts)
        for height, digest in points:
            self._store_block(t, height, digest, tip_height)
        if tip:
            if self.rewind and tip_height >= self.rewind.tip:
                self.rewind = None  # the node has regained the height that it had before its restart
            # The node advanced, and its former tip has not been read a second time (``verified``). Until it
            # is, the advance could hide a reorg to a longer chain.
            if self.verified < self.tip < tip_height:
                self.unverified_since = min(self.unverified_since, t)
                self.jumps.append((t, self.tip))
            self.tip = tip_height
            self._top = max(self._top, self.tip)
            self._tip_seen_at = t

    def _record_fall(self, t: float, new_height: int, restarts: Sequence[float]) -> None:
        """Record that the node's height fell from ``self.tip`` to ``new_height`` in the report at ``t``.

        A fall after one of the node's ``restarts`` is a rewind: the node may just replay its chain. Any other
        fall is a reorg, which abandons the blocks above the new height.
        """
        # The restart may be recorded up to a second after this report.
        if any(self._tip_seen_at < restart <= t + 1 for restart in restarts):
            former_tip = max(self.tip, self.rewind.tip if self.rewind else 0)
            self.rewind = _Rewind(t, former_tip, replayed=-1, checked=t)
            return
        reorg = _Reorg(
            after=self._tip_seen_at, noticed=t, lowest=new_height + 1, highest=self.tip, top=self.tip
        )
        self.reorgs.append(reorg)
        self._blocks = {height: block for height, block in self._blocks.items() if height <= new_height}
        self._top = self.tip = new_height

    def bounds(self, reorg: _Reorg) -> tuple[int, int]:
        """Return the least and the greatest number of blocks that a reorg replaced.

        The heights ``lowest`` to ``highest`` were certainly replaced. At most those above ``intact``, up to
        ``top``, were.
        """
        min_depth = reorg.highest - reorg.lowest + 1
        max_depth = reorg.top - reorg.intact
        if not self._first_seen_empty:
            return min_depth, max_depth
        possibly_replaced = range(reorg.intact + 1, reorg.top + 1)

        def seen_before_reorg(first_seen: Mapping[int, float]) -> set[int]:
            """Return the possibly replaced heights that were first seen before the reorg was noticed."""
            # Iterate over the smaller collection, for speed.
            candidates = possibly_replaced if max_depth < len(first_seen) else first_seen
            return {
                height
                for height in candidates
                if height in possibly_replaced and first_seen.get(height, inf) < reorg.noticed
            }

        # Some heights are empty slots, which do not count as blocks. The lower bound counts only the heights
        # that were seen filled, and the upper bound omits those that were only ever seen empty.
        filled, empty = seen_before_reorg(self._first_seen_filled), seen_before_reorg(self._first_seen_empty)
        min_depth = max(1, sum(reorg.lowest <= height <= reorg.highest for height in filled))
        return min_depth, max(min_depth, max_depth - len(empty - filled))

    def _store_block(self, t: float, height: int, digest: str, tip: int) -> None:
        """Store a block. If its height was reported earlier, record whether it was kept or replaced.

        ``t`` is the time of the report, and ``tip`` the node's height at that time.
        """
        old, first_seen = self._blocks.get(height), t
        first_seen_by_height = self._first_seen_empty if digest == EMPTY else self._first_seen_filled
        first_seen_by_height.setdefault(height, t)
        if old is not None and old.first_seen < t:
            # Reading an earlier block again also checks the advances of the tip (``jumps``) since it was
            # first seen.
            self.verified, self.unverified_since = max(self.verified, height), inf
            while self.jumps and old.first_seen < self.jumps[-1][0]:
                self.jumps.pop()
            if old.digest != digest:
                self._record_replaced(t, height, old)
            elif digest != EMPTY:
                first_seen = old.first_seen
                self._record_kept(t, height, old)
        self._blocks[height] = _Block(digest, first_seen, last_seen=t, is_buried=height < tip)

    def _reorgs_since(self, block: _Block) -> list[_Reorg]:
        """Return the reorgs noticed since a block was last seen, oldest first."""
        first = len(self.reorgs)
        while first and self.reorgs[first - 1].noticed >= block.last_seen:
            first -= 1
        return self.reorgs[first:]

    def _record_replaced(self, t: float, height: int, old: _Block) -> None:
        """Record that the block ``old`` at ``height`` was found replaced at ``t``: widen a reorg, or add one.

        A reorg happened between the times ``after`` and ``noticed``. It certainly replaced the heights
        ``lowest`` to ``highest``, and at most those above ``intact``, up to ``top``.
        """
        # The node restarted below its former tip (a rewind), and has now replaced a block from before that.
        if (rewind := self.rewind) and old.last_seen < rewind.t:
            self.reorgs.append(
                _Reorg(
                    after=rewind.t,
                    noticed=t,
                    lowest=height,
                    highest=max(height, rewind.tip),
                    top=self._top,
                    intact=rewind.replayed,
                )
            )
            self.rewind = None
            return
        if self._widen_reorg(height, old):
            return
        top = max(self._top, height)
        self.reorgs.append(
            _Reorg(
                after=old.last_seen,
                noticed=t,
                lowest=height,
                highest=height,
                top=top,
                is_buried=old.is_buried,
            )
        )

    def _widen_reorg(self, height: int, old: _Block) -> bool:
        """Add the replaced block ``old`` at ``height`` to a known reorg; return False if none explains it.

        The reorg must have been noticed after the block was last seen, and may have replaced only the heights
        above ``intact``, up to ``top``. ``lowest`` to ``highest`` are those that it certainly replaced.
        """
        for reorg in self._reorgs_since(old):
            is_inside = old.last_seen < reorg.noticed and reorg.intact < height <= reorg.top
            if is_inside and not self._is_separate(reorg, height, old):
                if height < reorg.lowest:  # ``is_buried`` is whether the lowest block had a descendant
                    reorg.is_buried = old.is_buried
                reorg.lowest, reorg.highest = min(reorg.lowest, height), max(reorg.highest, height)
                return True
        return False

    def _is_separate(self, reorg: _Reorg, height: int, old: _Block) -> bool:
        """Return whether the replaced block ``old`` at ``height`` may belong to another reorg than ``reorg``.

        This compares two replaced blocks: ``old``, and the block at the nearer end of the reorg's heights.
        They may be separate if the lower one had no descendant (was not buried), and a block between the two
        was already known when the higher one was last seen. That block may have orphaned the lower one alone.
        """
        if height < reorg.lowest:
            low, high = height, reorg.lowest
            lower_is_buried = old.is_buried
            higher_seen_at = reorg.after  # the last time at which the reorg had not happened yet
        else:
            low, high = reorg.highest, height
            lower_is_buried = reorg.is_buried or reorg.lowest < reorg.highest
            higher_seen_at = old.last_seen
        between = (block for h, block in self._blocks.items() if low < h < high)
        return not lower_is_buried and any(
            block.digest != EMPTY and block.first_seen <= higher_seen_at for block in between
        )

    def _record_kept(self, t: float, height: int, old: _Block) -> None:
        """Narrow the bounds of recent reorgs, because the block ``old`` was found unchanged at ``t``.

        A reorg certainly replaced the heights ``lowest`` to ``highest``. It kept those up to ``intact``, and
        the old chain ended at ``top`` or below.
        """
        # After a restart below its former tip (a rewind), the node has replayed its chain up to this block.
        if (rewind := self.rewind) and old.first_seen < rewind.t and height > rewind.replayed:
            self.rewind = rewind._replace(replayed=height, checked=t)
        for reorg in self._reorgs_since(old):
            predates_reorg = old.first_seen <= reorg.after
            if height < reorg.lowest and predates_reorg:
                reorg.intact = max(reorg.intact, height)
            elif reorg.highest < height <= reorg.top:
                # An unchanged block above a replaced one was on the new chain all along. The old chain
                # can include only the lower blocks that were seen before it.
                earlier_heights = (
                    block_height
                    for block_height, block in self._blocks.items()
                    if block_height < height and block.first_seen < old.first_seen
                )
                reorg.top = max(reorg.highest, max(earlier_heights, default=0))


class Reorgs:
    """The reorgs of all nodes. Reports are only queued until a depth is needed, which is rare."""

    def __init__(self, restarts: Mapping[str, Sequence[float]]) -> None:
        self._restarts = restarts
        self._queued: list[tuple[float, Sequence[str], Sequence[Point], Point | None]] = []
        self._nodes: dict[str, _NodeReorgs] = {}

    def record(
        self, t: float, nodes: Sequence[str], points: Sequence[Point], tip: Point | None = None
    ) -> None:
        """Queue the blocks that all ``nodes`` reported at ``t``, whether new, changed or unchanged.

        ``points`` has each block as (height, hash). ``tip`` is the nodes' head block, if it was reported.
        """
        self._queued.append((t, nodes, points, tip))

    def forget(self, node: str) -> None:
        """Forget the blocks of a wiped node, but not its reorgs."""
        # An entry without blocks marks the wipe.
        self._queued.append((inf, (node,), (), None))

    def depth(self, node: str, since: float, now: float, sample_s: float) -> Depth:
        """Return the bounds on the node's deepest reorg from the time ``since`` on.

        Where a reorg may have gone unobserved, it adds only to the upper bound.

        ``sample_s`` is the sampling interval. The result is ``searching`` while queries may still narrow it.
        """
        self._catch_up()
        node_reorgs = self._nodes.get(node) or _NodeReorgs()
        search_s = SEARCH_SAMPLES * sample_s
        depths = [
            Depth(*node_reorgs.bounds(reorg), searching=now - reorg.noticed < search_s)
            for reorg in node_reorgs.reorgs
            if reorg.noticed >= since
        ]
        # The node restarted below its former tip. Any block that it has not replayed yet may still be
        # replaced.
        if rewind := node_reorgs.rewind:
            depths.append(Depth(most=rewind.tip - rewind.replayed, searching=now - rewind.checked < search_s))
        # The node has advanced, but no earlier block has been read again in the time that this should take.
        reread_s = REREAD_SAMPLES * sample_s
        if now - node_reorgs.unverified_since > reread_s:
            depths.append(Depth(most=node_reorgs.tip))  # any reorg to a longer chain would go unnoticed
        # A jump is (time, former height) of an advance after which no earlier block was read again. Take the
        # latest one for which that re-read is overdue.
        overdue_count = bisect_left(node_reorgs.jumps, (now - reread_s, 0))
        if overdue_count:
            jumped_at, former_height = node_reorgs.jumps[overdue_count - 1]
            if jumped_at >= since:
                depths.append(Depth(most=former_height))  # the jump may have replaced the whole chain
        return deepest(*depths)

    def _catch_up(self) -> None:
        """Process the queued reports of blocks, and empty the queue."""
        for t, nodes, points, tip in self._queued:
            for node in nodes:
                node_reorgs = self._nodes.get(node)
                # A report without blocks marks a disk wipe: forget the node's blocks, but keep its reorgs.
                if node_reorgs is None or not points:
                    self._nodes[node] = _NodeReorgs()
                    self._nodes[node].reorgs = node_reorgs.reorgs if node_reorgs else []
                self._nodes[node].take(t, points, tip, self._restarts.get(node, ()))
        self._queued.clear()

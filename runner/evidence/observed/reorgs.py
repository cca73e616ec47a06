"""How deep each node's reorgs were, from the head blocks that it reported and that were read again. Pure.

A hash is assumed to commit to the block's ancestors. Hashes are known at some heights only, so a depth is an
interval. It counts blocks, not empty slots. Reorgs that follow each other within two samples may count
as one.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from math import inf
from operator import attrgetter
from typing import NamedTuple

from runner.evidence.finality.blocks.depth import Depth, deepest
from runner.evidence.finality.blocks.points import EMPTY, Point
from runner.evidence.observed.placement import START_NOTICED_S, Placement

REREAD_SAMPLES = 6
"""Samples within which a former tip is normally read again."""
SEARCH_SAMPLES = 20
"""Samples within which the search for a reorg's common ancestor normally ends."""
ROUTINE_REORGS = 3


class _Block(NamedTuple):
    digest: str
    first_seen: float
    last_seen: float
    is_buried: bool = False
    """Whether the block was seen below the tip, so that a later block was built on it."""


class _Rewind(NamedTuple):
    """A restart below the former tip. The node may replay its chain, or replace it."""

    t: float
    former_tip: int
    left_at: float
    """When the node was last seen on its former chain. A block first seen later may be on a new one."""
    replayed_to: int
    """The greatest height that is known to be unchanged, as of ``checked_at``."""
    checked_at: float


@dataclass
class _Reorg:
    happened_after: float
    """The reorg happened between this time and ``noticed_at``."""
    noticed_at: float
    lowest_replaced: int
    highest_replaced: int
    """The heights from ``lowest_replaced`` to ``highest_replaced`` were certainly replaced."""
    max_old_tip: int
    """The old chain ended at this height or below."""
    highest_kept: int = -1
    """The greatest height that was certainly kept."""
    lowest_is_buried: bool = True
    """Whether the block at ``lowest_replaced`` had a descendant."""


def _with_unions(reorgs: Sequence[_Reorg], delay_s: float) -> Iterator[tuple[_Reorg, float]]:
    """Yield each reorg, and each wider one that may have been recorded as several, with its last notice.

    A sample is not atomic, and a response can be late. So a block of the old chain can be reported up to
    ``delay_s`` after its reorg was noticed, and its replacement then looks like a second, adjacent reorg.
    """
    unions = list(reorgs)
    for index, later in enumerate(reorgs):
        yield later, later.noticed_at
        first = bisect_left(reorgs, later.happened_after - delay_s, hi=index, key=attrgetter("noticed_at"))
        for position in range(first, index):
            one = unions[position]
            if later.highest_kept <= one.max_old_tip and one.highest_kept <= later.max_old_tip:
                unions[position] = replace(
                    one,
                    highest_kept=min(one.highest_kept, later.highest_kept),
                    max_old_tip=max(one.max_old_tip, later.max_old_tip),
                )
                yield unions[position], later.noticed_at


class _NodeReorgs:
    def __init__(self, may_span_restart: Callable[[float, float], bool]) -> None:
        self._may_span_restart = may_span_restart
        self.reorgs: list[_Reorg] = []
        self.tip = -1
        """The node's current height."""
        self.highest_reread = -1
        """The greatest height whose block was read a second time, to see whether it was replaced."""
        self.unverified_since = inf
        """When the tip first advanced past an unverified block; infinite again once any block is reread."""
        self.unverified_advances: list[tuple[float, int]] = []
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

    def take(self, t: float, points: Sequence[Point], tip: Point | None) -> None:
        """Update the node's chain from one report at the time ``t``, and record the reorgs that it reveals.

        ``points`` are the reported blocks, and ``tip`` is the head block if it was reported. Each is (height,
        hash).
        """
        # ``self.tip`` is still the node's height from before this report.
        tip_height = tip[0] if tip else self.tip
        if tip_height < self.tip:
            self._record_fall(t, tip_height)
        kept = [point for point in points if (old := self._blocks.get(point[0])) and old.digest == point[1]]
        # A kept block also bounds a reorg that a later point reveals.
        for height, digest in (*points, *kept):
            self._store_block(t, height, digest, tip_height)
        if tip:
            if self.rewind and tip_height >= self.rewind.former_tip:
                self.rewind = None  # the node has regained the height that it had before its restart
            # A higher tip may belong to a longer chain that replaced the old one. Only reading the former
            # tip again can rule that out, so remember the advance until then.
            if self.highest_reread < self.tip < tip_height:
                self.unverified_since = min(self.unverified_since, t)
                self.unverified_advances.append((t, self.tip))
            self.tip = tip_height
            self._top = max(self._top, self.tip)
            overtaken_from = bisect_right(self.reorgs, t, key=attrgetter("noticed_at"))
            for reorg in self.reorgs[overtaken_from:]:  # an audit was recorded before this earlier sample
                reorg.max_old_tip = max(reorg.max_old_tip, self.tip)
            self._tip_seen_at = t

    def _record_fall(self, t: float, new_height: int) -> None:
        """Record that the node's height fell from ``self.tip`` to ``new_height`` in the report at ``t``.

        If the node has just restarted, it may only be replaying its chain. That is recorded as a *rewind*.
        Any other fall is a reorg: a fall from 12 to 9, for example, abandons the blocks 10 to 12.
        """
        if self._may_span_restart(self._tip_seen_at, t):
            former_tip = max(self.tip, self.rewind.former_tip if self.rewind else 0)
            left_at = self.rewind.left_at if self.rewind else self._tip_seen_at
            self.rewind = _Rewind(t, former_tip, left_at, replayed_to=-1, checked_at=t)
            return
        reorg = _Reorg(
            happened_after=self._tip_seen_at,
            noticed_at=t,
            lowest_replaced=new_height + 1,
            highest_replaced=self.tip,
            max_old_tip=self.tip,
        )
        self.reorgs.append(reorg)
        self._blocks = {height: block for height, block in self._blocks.items() if height <= new_height}
        self._top = self.tip = new_height

    def bounds(self, reorg: _Reorg) -> tuple[int, int]:
        """Return the least and the greatest number of blocks that a reorg can have replaced.

        Only some heights are read, so the exact number may be unknown. For example, if the old chain ended at
        10, block 10 was replaced and block 7 was kept, the result is (1, 3). Empty slots do not count as
        blocks.
        """
        min_depth = reorg.highest_replaced - reorg.lowest_replaced + 1
        max_depth = reorg.max_old_tip - reorg.highest_kept
        if not self._first_seen_empty:
            return min_depth, max_depth
        possibly_replaced = range(reorg.highest_kept + 1, reorg.max_old_tip + 1)

        def seen_before_reorg(first_seen: Mapping[int, float]) -> set[int]:
            """Return the possibly replaced heights that were first seen before the reorg was noticed."""
            # Iterate over the smaller collection, for speed.
            candidates = possibly_replaced if max_depth < len(first_seen) else first_seen
            return {
                height
                for height in candidates
                if height in possibly_replaced and first_seen.get(height, inf) < reorg.noticed_at
            }

        # The lower bound counts only the heights that were seen with a block. The upper bound omits the
        # heights that were only ever seen empty.
        filled, empty = seen_before_reorg(self._first_seen_filled), seen_before_reorg(self._first_seen_empty)
        min_depth = max(
            1, sum(reorg.lowest_replaced <= height <= reorg.highest_replaced for height in filled)
        )
        return min_depth, max(min_depth, max_depth - len(empty - filled))

    def _store_block(self, t: float, height: int, digest: str, tip: int) -> None:
        """Store a block. If its height was reported earlier, record whether it was kept or replaced.

        ``t`` is the time of the report, and ``tip`` the node's height at that time.
        """
        old, first_seen = self._blocks.get(height), t
        first_seen_by_height = self._first_seen_empty if digest == EMPTY else self._first_seen_filled
        first_seen_by_height.setdefault(height, t)
        if old is not None and old.first_seen < t:
            # This block is read again, which reveals a reorg that an advance of the tip could have hidden.
            # So the advances since the block was first seen count as verified.
            self.highest_reread = max(self.highest_reread, height)
            self.unverified_since = inf
            while self.unverified_advances:
                advanced_at, _ = self.unverified_advances[-1]
                if advanced_at <= old.first_seen:
                    break
                self.unverified_advances.pop()
            if old.digest != digest:
                self._record_replaced(t, height, old)
            elif digest != EMPTY:
                first_seen = old.first_seen
                self._record_kept(t, height, old)
        self._blocks[height] = _Block(digest, first_seen, last_seen=t, is_buried=height < tip)

    def _reorgs_since(self, block: _Block) -> list[_Reorg]:
        """Return the reorgs noticed since a block was last seen, oldest first."""
        first = len(self.reorgs)
        while first and self.reorgs[first - 1].noticed_at >= block.last_seen:
            first -= 1
        return self.reorgs[first:]

    def _record_replaced(self, t: float, height: int, old: _Block) -> None:
        """Record that the block ``old`` at ``height`` was found replaced at the time ``t``.

        One reorg can replace many blocks, which are discovered one by one. So the block is added to a known
        reorg if one explains it. Otherwise a new reorg is recorded.
        """
        # The node restarted below its former tip (a rewind). Instead of replaying its chain, it has now
        # replaced a block from before the restart, and thus all blocks up to the former tip.
        if (rewind := self.rewind) and old.last_seen < rewind.t:
            self.reorgs.append(
                _Reorg(
                    happened_after=rewind.left_at,
                    noticed_at=t,
                    lowest_replaced=height,
                    highest_replaced=max(height, rewind.former_tip),
                    max_old_tip=self._top,
                    highest_kept=rewind.replayed_to,
                )
            )
            self.rewind = None
            return
        if self._widen_reorg(height, old):
            return
        top = max(self._top, height)
        self.reorgs.append(
            _Reorg(
                happened_after=old.last_seen,
                noticed_at=t,
                lowest_replaced=height,
                highest_replaced=height,
                max_old_tip=top,
                lowest_is_buried=old.is_buried,
            )
        )

    def _widen_reorg(self, height: int, old: _Block) -> bool:
        """Add the replaced block ``old`` at ``height`` to a known reorg; return False if none explains it.

        A reorg can explain the block if it was noticed after the block was last seen, and if the height is
        among those that it may have replaced.
        """
        for reorg in self._reorgs_since(old):
            is_noticed_later = old.last_seen < reorg.noticed_at
            may_cover_height = reorg.highest_kept < height <= reorg.max_old_tip
            if is_noticed_later and may_cover_height and not self._is_separate(reorg, height, old):
                if height < reorg.lowest_replaced:
                    reorg.lowest_is_buried = old.is_buried
                reorg.lowest_replaced = min(reorg.lowest_replaced, height)
                reorg.highest_replaced = max(reorg.highest_replaced, height)
                return True
        return False

    def _is_separate(self, reorg: _Reorg, height: int, old: _Block) -> bool:
        """Return whether the replaced block ``old`` at ``height`` may belong to another reorg than ``reorg``.

        This keeps two shallow reorgs from counting as one deep reorg. For example, blocks 5 and 9 are both
        found replaced. Block 5 was only ever seen as the tip, and block 7 was known while the old block 9
        still existed. Then block 5 may have been orphaned alone, before block 7 was built.

        A block is *buried* if a later block is known to have been built on it.
        """
        # Compare ``old`` with the nearest block that the reorg certainly replaced.
        if height < reorg.lowest_replaced:
            low, high = height, reorg.lowest_replaced
            lower_is_buried = old.is_buried
            higher_seen_at = reorg.happened_after  # the last time at which the reorg had not happened yet
        else:
            low, high = reorg.highest_replaced, height
            lower_is_buried = reorg.lowest_is_buried or reorg.lowest_replaced < reorg.highest_replaced
            higher_seen_at = old.last_seen
        if lower_is_buried:
            return False
        between = (block for block_height, block in self._blocks.items() if low < block_height < high)
        return any(block.digest != EMPTY and block.first_seen <= higher_seen_at for block in between)

    def _record_kept(self, t: float, height: int, old: _Block) -> None:
        """Narrow the bounds of recent reorgs, because the block ``old`` was found unchanged at ``t``.

        For example, a reorg replaced block 10. If block 7 from before the reorg is unchanged, the reorg began
        above 7. If block 12 is unchanged, it was on the new chain all along, so the old chain ended below 12.
        """
        # After a restart below its former tip (a rewind), the node has replayed its chain up to this block.
        if (rewind := self.rewind) and old.first_seen <= rewind.left_at and height > rewind.replayed_to:
            self.rewind = rewind._replace(replayed_to=height, checked_at=t)
        for reorg in self._reorgs_since(old):
            predates_reorg = old.first_seen <= reorg.happened_after
            if height < reorg.lowest_replaced and predates_reorg:
                reorg.highest_kept = max(reorg.highest_kept, height)
            elif reorg.highest_replaced < height <= reorg.max_old_tip:
                # The old chain can include only the lower blocks that were seen before this one.
                earlier_heights = (
                    block_height
                    for block_height, block in self._blocks.items()
                    if block_height < height and block.first_seen < old.first_seen
                )
                reorg.max_old_tip = max(reorg.highest_replaced, max(earlier_heights, default=0))


class Reorgs:
    """The reorgs of all nodes. Reports are only queued until a depth is needed, which is rare."""

    def __init__(self, restarts: Mapping[str, Sequence[float]], placement: Placement | None = None) -> None:
        """Without a ``placement``, only the times of the ``restarts`` are known."""
        self._restarts, self._placement = restarts, placement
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
        """Return the least and the greatest possible depth of the node's deepest reorg since ``since``.

        Observed reorgs raise both bounds. A reorg that may have gone unobserved raises only the upper bound.
        The result is marked ``searching`` while further queries may still narrow it. ``sample_s`` is the
        sampling interval.
        """
        self._catch_up()
        node_reorgs = self._nodes.get(node) or self._empty(node)
        search_s = SEARCH_SAMPLES * sample_s
        reread_s = REREAD_SAMPLES * sample_s
        reorgs = [reorg for reorg in node_reorgs.reorgs if reorg.noticed_at >= since]
        depths = [
            Depth(*node_reorgs.bounds(reorg), searching=now - noticed_at < search_s)
            for reorg, noticed_at in _with_unions(reorgs, reread_s)
        ]
        # The node restarted below its former tip. Any block that it has not replayed yet may still be
        # replaced.
        if rewind := node_reorgs.rewind:
            depths.append(
                Depth(
                    most=rewind.former_tip - rewind.replayed_to, searching=now - rewind.checked_at < search_s
                )
            )
        # An advance of the tip can hide a reorg to a longer chain, until an earlier block is read again.
        # That normally takes at most ``reread_s``. If it is overdue, any block may have been replaced.
        if now - node_reorgs.unverified_since > reread_s:
            depths.append(Depth(most=node_reorgs.tip))
        # The same applies to a single advance, even if blocks from after it were read again.
        advances = node_reorgs.unverified_advances  # (time, former height), oldest first
        overdue_count = bisect_left(advances, (now - reread_s, 0))
        if overdue_count:
            advanced_at, former_height = advances[overdue_count - 1]  # the latest overdue advance
            if advanced_at >= since:
                depths.append(Depth(most=former_height))
        return deepest(*depths)

    def routine_depth(self, node: str, since: float, until: float) -> Depth | None:
        """Return the depth of the reorgs that may precede ``until``, if the node has them all the time."""
        self._catch_up()
        own = self._nodes.get(node) or self._empty(node)
        earlier = [reorg for reorg in own.reorgs if reorg.happened_after <= until]
        if len(earlier) < ROUTINE_REORGS or own.rewind:
            return None
        return deepest(*(Depth(*own.bounds(reorg)) for reorg in earlier if reorg.noticed_at >= since))

    def _empty(self, node: str) -> _NodeReorgs:
        if self._placement:
            return _NodeReorgs(partial(self._placement.may_span_restart, node, "head"))
        return _NodeReorgs(
            lambda a, b: any(a < t <= b + START_NOTICED_S for t in self._restarts.get(node, ()))
        )

    def _catch_up(self) -> None:
        """Process the queued reports of blocks, and empty the queue."""
        for t, nodes, points, tip in self._queued:
            for node in nodes:
                node_reorgs = self._nodes.get(node)
                # A report without blocks marks a disk wipe: forget the node's blocks, but keep its reorgs.
                if node_reorgs is None or not points:
                    self._nodes[node] = self._empty(node)
                    self._nodes[node].reorgs = node_reorgs.reorgs if node_reorgs else []
                self._nodes[node].take(t, points, tip)
        self._queued.clear()

"""The block hashes that each node reported, and the subset that describes its current chain.

Sampling misses heights, and a reorg can replace blocks unobserved. A hash that may have been replaced since
it was reported is no longer compared, because an unknown result is better than a wrong one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import combinations, filterfalse, islice, repeat
from math import inf

from runner.evidence.finality.blocks.depth import Depth
from runner.evidence.finality.blocks.fork_detection import ReportedChain
from runner.evidence.finality.blocks.points import EMPTY, Point

Replaced = list[tuple[int, str, str]]
"""Blocks that a node replaced: height, old hash, new hash."""

WITNESSES = 4
"""The maximum number of nodes with the same block that are checked for matching ancestors."""
FORKS = 16
"""The number of most recently forked heights at which ancestors are compared."""
FEW_SIDES = 8
"""The maximum number of distinct histories that are compared pairwise."""
MAX_SKIPPED = 64
"""The maximum growth between samples for which a chain is still compared at its previous height."""


@dataclass
class Ledger:
    """The reported points (height, hash) of one fact."""

    reports: dict[int, dict[str, dict[str, float]]] = field(default_factory=dict)
    """Height → hash → reporting node → time of its first report."""
    forked: list[int] = field(default_factory=list)
    """Heights at which more than one hash was ever reported, in order of discovery."""
    _empty: list[int] = field(default_factory=list, init=False)
    """Heights that were first reported as empty slots."""
    tip: dict[str, Point] = field(default_factory=dict)
    disputed: set[Point] = field(default_factory=set)
    """Blocks whose reporters disagreed on an ancestor, so some of them must have switched forks."""
    unchained: dict[int, int] = field(default_factory=dict, kw_only=True)
    """A height at which lists of recent blocks differed below a common block → the heights in a list."""
    max_height: int = -1
    """The greatest height for which any node reported a hash."""
    before: dict[str, tuple[float, int]] = field(default_factory=dict)
    """Node → the time at which its tip was reported, and its previous height."""
    latest: dict[str, dict[int, str]] = field(default_factory=dict)
    """Node → its latest hash for each height. Call ``flush`` before reading."""
    chain: dict[str, dict[int, str]] = field(default_factory=dict)
    """The part of ``latest`` valid for each node's current chain; the same dict if all of it is."""
    _fresh: list[tuple[Iterable[str], dict[int, str]]] = field(default_factory=list)
    """Batched reports that ``flush`` has not applied yet."""
    _possibly_diverged: set[str] = field(default_factory=set)
    """Nodes with reported hashes that may not belong to their current chain."""
    _reported_after_wipe: dict[str, set[int]] = field(default_factory=dict)
    """Wiped node → the heights that it has reported since the wipe."""
    _sides: dict[str, int] = field(default_factory=dict)
    """Node → an id shared by nodes with equal hashes at forked heights.

    The ids are computed on demand and invalidated when a chain changes.
    """
    _known_sides: dict[tuple[int, int, str], int] = field(default_factory=dict)
    rewrites: dict[str, list[tuple[int, int]]] = field(default_factory=dict, kw_only=True)
    """Node → the lowest replaced or abandoned height of each of its reorgs, and its tip afterwards."""

    @property
    def has_grown(self) -> bool:
        """Whether the chain is above height 0, and is known to have grown during the run.

        Without a recorded move of a tip, the chain counts as standing still only if all nodes share one tip.
        Different tips show growth. No tips at all mean that blocks were only read by height.
        """
        moved_nodes = self.before.keys()
        wiped_nodes = self._reported_after_wipe.keys()  # a wipe erases the record of a node's moves
        if self.max_height <= 0:
            return False
        if moved_nodes or wiped_nodes:
            return True
        distinct_tips = set(self.tip.values())
        return len(distinct_tips) != 1

    def flush(self) -> None:
        """Apply the queued block reports (``_fresh``) to each node's hashes by height.

        ``latest`` has all of a node's hashes, and ``chain`` those on its current chain. They may be one dict.
        """
        for nodes, blocks in self._fresh:
            for node in nodes:
                latest, chain = self.latest[node], self.chain[node]
                latest.update(blocks)
                if chain is not latest:
                    chain.update(blocks)
        self._fresh.clear()

    def record(self, t: float, node: str, points: list[Point], tip: Point | None) -> Replaced | None:
        """Record the (height, hash) blocks ``points``, including ``tip``, that a node reported at time ``t``.

        Return any replaced blocks as (height, old hash, new hash). A reorg is also entered in ``rewrites``.
        """
        self.flush()
        old_tip = self.tip.get(node)
        self._sides.pop(node, None)  # the cached ID of the node's side of the recent forks
        replaced = self._add(t, node, points)
        if tip:
            self.tip[node] = tip
            if old_tip and tip != old_tip:
                self.before[node] = t, old_tip[0]  # when the tip moved, and its previous height
        lowest_replaced = min(block_height for block_height, _, _ in replaced) if replaced else None
        tip_fell = bool(old_tip and tip and tip[0] < old_tip[0])
        is_reorg = lowest_replaced is not None or tip_fell
        self._update_current_chain(t, node, points, tip, old_tip, reorganised=is_reorg)
        if tip and (is_reorg or self._skips_from_fork(old_tip, points)):
            self._record_reorg(node, tip_height=tip[0], lowest_replaced=lowest_replaced)
        return replaced or None

    def _skips_from_fork(self, old_tip: Point | None, points: list[Point]) -> bool:
        """Return whether a node's list has jumped past its disputed tip, which may hide a reorg."""
        if not (self.unchained and old_tip and points):
            return False
        return len(self.reports.get(old_tip[0], ())) > 1 and min(points)[0] > old_tip[0] + 1

    def _record_reorg(self, node: str, *, tip_height: int, lowest_replaced: int | None) -> None:
        """Record a node's reorg in ``rewrites``, and forget the node's blocks above its new tip.

        ``lowest_replaced`` is the lowest height that got a new hash, or None if the tip only fell. For
        example, if the tip falls from 10 to 7, the blocks 8 to 10 are abandoned, so the lowest changed height
        is 8.
        """
        lowest_changed = tip_height + 1 if lowest_replaced is None else lowest_replaced
        self.rewrites.setdefault(node, []).append((lowest_changed, tip_height))
        hashes = self.latest[node]
        for abandoned_height in [height for height in hashes if height > tip_height]:
            del hashes[abandoned_height]

    def record_all(
        self, t: float, nodes: Sequence[str], points: list[Point], tip: Point | None
    ) -> Iterator[tuple[str, Replaced]]:
        """Record the same report for several nodes, in order. Yield (node, replaced blocks).

        The report at time ``t`` has the (height, hash) blocks ``points``, including the chain's ``tip``.
        """
        remaining = nodes
        # Fast path: update all nodes whose chains merely grow in one batch.
        if tip and self._are_new_heights(nodes, points, tip):
            lowest_height, _ = min(points)
            extending = self._extending_nodes(nodes, lowest_height, tip)
            if extending:
                self._extend(t, extending, points, tip)
                remaining = () if extending is nodes else [*filterfalse(set(extending).__contains__, nodes)]
        for node in remaining:
            replaced = self.record(t, node, points, tip)
            if replaced is not None:
                yield node, replaced

    def _are_new_heights(self, nodes: Sequence[str], points: list[Point], tip: Point) -> bool:
        """Check the precondition for recording a report of several nodes in one batch.

        ``points`` are the report's (height, hash) blocks. None of the ``nodes`` may have reported one of
        these heights before. No block except the ``tip`` may add a second or further hash to its height. And
        no height may be listed twice.
        """
        for height, digest in points:
            by_hash = self.reports.get(height)
            if not by_hash:
                continue
            if digest not in by_hash and height != tip[0]:  # a fork below the tip
                return False
            if not all(reporters.keys().isdisjoint(nodes) for reporters in by_hash.values()):
                return False
        has_distinct_heights = len(points) == 1 or len(dict(points)) == len(points)
        return has_distinct_heights

    def _extending_nodes(self, nodes: Sequence[str], lowest: int, tip: Point) -> Sequence[str]:
        """Select the nodes for which a shared report can be recorded in one fast batch.

        The ``nodes`` all reported the same blocks, from the height ``lowest`` up to the (height, hash)
        ``tip``. A node qualifies if these blocks certainly just extend its current chain. For example, the
        blocks 8 and 9 extend a chain that ends at 7. The caller records the other nodes one by one.
        """
        old_tips = set(map(self.tip.get, nodes))
        all_tips_are_lower = all(old_tip is not None and old_tip[0] < lowest for old_tip in old_tips)
        tip_height, tip_hash = tip
        known_hashes = self.reports.get(tip_height, ())
        tip_opens_fork = bool(known_hashes) and tip_hash not in known_hashes
        # Without any fork, a node qualifies if its old tip is below the new blocks, and none of its earlier
        # blocks may have left its chain (``_possibly_diverged``).
        if not self.forked and not tip_opens_fork:
            if all_tips_are_lower and self._possibly_diverged.isdisjoint(nodes):
                return nodes
            return [
                node
                for node in nodes
                if node in self.tip and node not in self._possibly_diverged and self.tip[node][0] < lowest
            ]
        # With forks, recording one node can discard the hashes of others, so the nodes' order matters. A
        # partial batch would change that order, so select either all nodes or none.
        if not all_tips_are_lower or self._is_disputed(nodes, tip):
            return ()
        no_height_skipped = all(old_tip is not None and old_tip[0] + 1 == lowest for old_tip in old_tips)
        if no_height_skipped:
            return nodes
        return () if self._may_skip_to_other_fork(nodes, lowest, tip_opens_fork=tip_opens_fork) else nodes

    def _may_skip_to_other_fork(self, nodes: Sequence[str], lowest: int, *, tip_opens_fork: bool) -> bool:
        """Return whether any of the nodes may have switched to another fork without being observed.

        The nodes have just reported blocks from the height ``lowest`` up. A switch can hide in heights that a
        node skipped: for example in 6 and 7, if its tip was 5 and ``lowest`` is 8. There must also be a fork
        to switch to. That is the reported tip itself (``tip_opens_fork``), or the most recently discovered
        fork, unless it lies below the node's known blocks.
        """
        self.flush()
        for node in nodes:
            chain, (old_height, _) = self.chain[node], self.tip[node]
            skipped_heights = old_height + 1 < lowest
            if skipped_heights and chain:
                first_known_height = next(iter(chain))
                if tip_opens_fork or self.forked[-1] >= first_known_height:
                    return True
        return False

    def _is_disputed(self, nodes: Sequence[str], tip: Point) -> bool:
        """Return whether nodes that report the same ``tip`` may have different earlier blocks on record.

        The ``nodes``, which report the tip now, are compared with each other and with its earlier reporters.
        To save work, they are grouped into sides: nodes that have the same hashes at the recent forks. Only
        one node per side is compared. With more than ``FEW_SIDES`` sides, return True without comparing.
        """
        if tip in self.disputed:
            return True
        tip_height, tip_hash = tip
        earlier_reporters = self.reports.get(tip_height, {}).get(tip_hash, ())
        # Fast path: the cached IDs show that all are on one side. None stands for a node without an ID.
        sides = {*map(self._sides.get, nodes), *map(self._sides.get, earlier_reporters)}
        if len(sides) == 1 and None not in sides:
            return False
        self.flush()  # computing a side needs up-to-date chains
        node_by_side = {self._side(node): node for node in (*earlier_reporters, *nodes) if node in self.chain}
        one_node_per_side = node_by_side.values()
        if len(one_node_per_side) > FEW_SIDES:
            return True
        return any(self._differ(a, b, below=tip_height) for a, b in combinations(one_node_per_side, 2))

    def _side(self, node: str) -> int:
        """Return a number that identifies which side of the recent forks a node is on.

        Two nodes get the same side ID if they have the same hashes at the last ``FORKS`` forked heights. One
        comparison of IDs then replaces a comparison of all those hashes. The ID is built like a rolling hash:
        it starts at 0, and each such block turns it into the next ID. The result is cached.
        """
        side = self._sides.get(node)
        if side is None:
            side, chain = 0, self.chain[node]
            for height in self.forked[-FORKS:]:
                if height in chain:
                    side = self._next_side(side, height, chain[height])
            self._sides[node] = side
        return side

    def _next_side(self, side: int, height: int, digest: str) -> int:
        """Return the ID for the fork history ``side`` extended by one block, allocating it if it is new."""
        return self._known_sides.setdefault((side, height, digest), len(self._known_sides) + 1)

    def _take_side(self, nodes: Iterable[str], height: int, digest: str) -> None:
        """Record that the nodes chose the block ``digest`` at a forked height, by updating their side IDs.

        A side ID is a cached number that nodes share if they chose the same blocks at the forks. Nodes
        without a cached ID are skipped, because ``_side`` computes theirs when it is needed.
        """
        sides = self._sides
        sides.update({n: self._next_side(sides[n], height, digest) for n in nodes if n in sides})

    def _extend(self, t: float, nodes: Sequence[str], points: list[Point], tip: Point) -> None:
        """Append the same new blocks to the chains of several nodes at once.

        The ``nodes`` reported the (height, hash) blocks ``points``, up to ``tip``, at time ``t``. The caller
        has checked that these blocks replace nothing. For speed, the per-node tables ``latest`` and ``chain``
        are not updated here: the blocks are queued in ``_fresh`` until the next ``flush``.
        """
        report_times = dict.fromkeys(nodes, t)
        for height, digest in points:
            by_hash = self.reports.setdefault(height, {})
            reporters = self._reporters(by_hash, height, digest)
            reporters.update(report_times)
            # The height is forked, so record which side these nodes are on.
            if len(by_hash) > 1:
                self._take_side(nodes, height, digest)
            wiped_reporters = self._reported_after_wipe.keys() & report_times.keys()
            for node in wiped_reporters:
                self._reported_after_wipe[node].add(height)
        if self._fresh and self._fresh[-1][0] == nodes:
            self._fresh[-1][1].update(points)
        else:
            self._fresh.append((nodes, dict(points)))
        self._move_tips(t, nodes, tip)
        highest, _ = max(points)
        self.max_height = max(self.max_height, highest)

    def _move_tips(self, t: float, nodes: Sequence[str], tip: Point) -> None:
        """Give the nodes a new tip at time ``t``, and remember when and from which height each one moved.

        For example, if n1 moves from height 7 at 12 s, ``self.before["n1"]`` becomes (12, 7).
        """
        # For speed, nodes with the same previous height share one entry. Usually that is all of them.
        old_tips = set(map(self.tip.__getitem__, nodes))
        entry_by_old_height = {height: (t, height) for height, _ in old_tips}
        if len(entry_by_old_height) == 1:
            (shared_entry,) = entry_by_old_height.values()
            self.before.update(zip(nodes, repeat(shared_entry)))
        else:
            self.before.update({node: entry_by_old_height[self.tip[node][0]] for node in nodes})
        self.tip.update(zip(nodes, repeat(tip)))

    def _reporters(self, by_hash: dict[str, dict[str, float]], height: int, digest: str) -> dict[str, float]:
        """Return the mutable map of node → first report time for one block, creating it if the block is new.

        ``by_hash`` is ``self.reports[height]``. A second distinct hash makes the height a fork: it is added
        to ``forked``, and the earlier reporters are recorded as being on the first hash's side of it.
        """
        reporters = by_hash.get(digest)
        if reporters is None:
            reporters = by_hash[digest] = {}
            if digest == EMPTY and len(by_hash) == 1:
                self._empty.append(height)
            if len(by_hash) == 2:
                self.forked.append(height)
                first_hash = next(iter(by_hash))
                self._take_side(by_hash[first_hash], height, first_hash)
        return reporters

    def _add(self, t: float, node: str, points: Iterable[Point]) -> list[tuple[int, str, str]]:
        """Record a node's (height, hash) blocks. Return the replaced blocks as (height, old hash, new hash).

        ``latest`` gets the node's hash by height, and ``reports`` the time at which it first reported each.
        """
        replaced = []
        hashes = self.latest.get(node)
        if hashes is None:
            hashes = self.latest[node] = {}
            self.chain.setdefault(node, hashes)  # at first, all of a node's blocks are on its current chain
        for height, digest in points:
            by_hash = self.reports.get(height)
            if by_hash is None:
                by_hash = self.reports[height] = {}
            self._reporters(by_hash, height, digest).setdefault(node, t)
            if node in self._reported_after_wipe:
                self._reported_after_wipe[node].add(height)
            old_digest = hashes.get(height)
            if old_digest is not None and old_digest != digest:
                replaced.append((height, old_digest, digest))
            hashes[height] = digest
        return replaced

    def shared_heights(self, among: set[str]) -> tuple[dict[str, int], dict[str, list[int]]]:
        """Find how far up each node's blocks can be compared with those of another node in ``among``.

        A height is shared if at least two of these nodes reported a hash for it, equal or not. Return two
        mappings: node → its greatest shared height, and node → the heights above that, which only it
        reported. For example, if n1 reported the heights 5 to 7 and n2 only 5, the result is ``{n1: 5, n2:
        5}`` and ``{n1: [7, 6]}``.
        """
        shared: dict[str, int] = {}
        unshared: dict[str, list[int]] = {}
        remaining = among & self.latest.keys()  # the nodes for which no shared height is found yet
        for height in sorted(self.reports, reverse=True):
            reporters_by_hash = self.reports[height]
            reporters = among & set().union(*reporters_by_hash.values())
            # A wiped node counts only at the heights that it has reported since the wipe.
            eligible = {
                node
                for node in reporters & remaining
                if node not in self._reported_after_wipe or height in self._reported_after_wipe[node]
            }
            if len(reporters) > 1:
                shared.update(dict.fromkeys(eligible, height))
                remaining -= eligible
            else:
                for node in eligible:
                    unshared.setdefault(node, []).append(height)
            if not remaining:
                break
        return shared, unshared

    def _update_current_chain(
        self,
        t: float,
        node: str,
        points: list[Point],
        tip: Point | None,
        old_tip: Point | None,
        *,
        reorganised: bool,
    ) -> None:
        """Add a report's blocks to the node's current chain, after discarding hashes that may be outdated.

        ``points`` are the reported (height, hash) blocks. ``tip`` is the node's new tip, and ``old_tip`` its
        previous one. ``reorganised`` means that the report replaced a block or lowered the tip.
        """
        chain = self.chain[node]
        lowest, highest = min(points)[0], max(points)[0]
        may_have_switched_forks = (
            chain
            and tip is not None
            and old_tip is not None
            and old_tip[0] + 1 < lowest  # the node skipped heights
            and self._may_have_switched_forks(chain, old_tip[0], lowest)
        )
        if may_have_switched_forks or (chain and reorganised):
            # The node had a reorg, or may have switched forks in the heights that it skipped. The depth is
            # unknown, so no earlier hash can be trusted.
            chain = self.chain[node] = {}
            self._possibly_diverged.add(node)
        # The caller has already added the blocks to ``latest``. Until hashes are first discarded, the chain
        # is that same dict.
        if chain is not self.latest[node]:
            chain.update(points)
        self.max_height = max(self.max_height, highest)
        # Once there are forks, other reporters of this tip may disagree with the node about its ancestors.
        if tip and self.forked:
            self._invalidate_ancestors(node, tip)

    def _may_have_switched_forks(self, chain: dict[int, str], old_height: int, new_height: int) -> bool:
        """Estimate whether a node switched to another fork in heights that it did not report.

        The node's reports jumped from ``old_height`` to ``new_height``. ``chain`` is its chain before the
        jump, as height → hash. For example, after a jump from 5 to 8, block 8 may descend from another block
        5 than the one in ``chain``. If this returns True, the caller discards the node's earlier hashes.
        """
        if not self.forked:
            return False
        forked_heights = self.forked  # in order of discovery
        last_fork_height, first_known_height = forked_heights[-1], next(iter(chain))
        if last_fork_height < first_known_height:
            return False  # the fork is below all of the node's known blocks
        if new_height <= self.max_height:
            return True  # this height was reported before, so the node may have adopted that branch
        # No node has reported a block this high. Assume that the node kept its branch if it had already
        # extended its own side of one of the last two forks.
        has_built_on_fork = any(
            fork_height in chain and fork_height < old_height for fork_height in forked_heights[-2:]
        )
        return not has_built_on_fork

    def _invalidate_ancestors(self, node: str, tip: Point) -> None:
        """Discard the blocks below a tip if the tip's reporters have different ancestors on record.

        Nodes with the same tip hash must have the same ancestors. Suppose that n1 and n2 both report block 9,
        but earlier reported different blocks 7. Then one of them had an unobserved reorg. It is not known
        which, so the blocks below 9 are discarded from the current chains of both, and the tip is marked as
        ``disputed``.

        ``node`` has just reported the tip. It is compared with up to ``WITNESSES`` other nodes that still
        have the tip on their current chain.
        """
        height, digest = tip
        reporters: Iterable[str] = self.reports[height][digest]
        witnesses = (
            other for other in reporters if other != node and self.chain.get(other, {}).get(height) == digest
        )
        if tip in self.disputed:
            # The earlier reporters were handled when the tip became disputed.
            reporters = (node,)
        elif not any(self._differ(node, other, below=height) for other in islice(witnesses, WITNESSES)):
            return  # the witnesses agree with the node
        self.disputed.add(tip)
        for reporter in reporters:
            chain = self.chain.get(reporter, {})
            if chain.get(height) == digest:
                self.chain[reporter] = {
                    block_height: block_hash
                    for block_height, block_hash in chain.items()
                    if block_height >= height
                }
                self._possibly_diverged.add(reporter)
                self._sides.pop(reporter, None)  # the cached ID of its side of the forks is outdated

    def _differ(self, a: str, b: str, below: int) -> bool:
        """Return whether the nodes ``a`` and ``b`` are on different branches under the height ``below``.

        One height decides: the most recently discovered fork under ``below`` at which both have a block. Only
        the last ``FORKS`` forks are searched. Without such a height, return False.
        """
        chain_a, chain_b = self.chain[a], self.chain[b]
        for height in islice(reversed(self.forked), FORKS):
            if height < below and height in chain_a and height in chain_b:
                return chain_a[height] != chain_b[height]
        return False

    def fork_depth(self, node: str, among: Collection[str]) -> Depth:
        """Estimate how many blocks deep the fork between a node and the other nodes in ``among`` is.

        The fork is at the lowest height at which some of those nodes (the rivals) have another hash than
        ``node``. Its depth is the length of the shorter branch, or 0 if there is no fork. The result is a
        lower and an upper bound, because not every height is observed.
        """
        self.flush()
        chain = self.chain.get(node, {}) if node in self.tip else {}
        fork_heights = sorted(height for height in self.forked if height in chain)
        for height in fork_heights:
            rival_hashes = self.reports[height].keys() - {chain[height]}
            for digest in sorted(rival_hashes):
                # A reporter of this hash is a rival only if the hash is still on its current chain.
                rivals = [
                    peer
                    for peer in self.reports[height][digest]
                    if peer in among and peer in self.tip and self.chain[peer].get(height) == digest
                ]
                if rivals:
                    return self._shorter_branch(node, rivals, height)
        return self._unsettled_fork(node, among)

    def _unsettled_fork(self, node: str, among: Collection[str]) -> Depth:
        """Return the possible depth of a fork that a node may have left unseen, by skipping heights."""
        own = self.latest.get(node, {}) if node in self.tip else {}
        height = next((height for height in reversed(self.forked[-FORKS:]) if height in own), None)
        if height is None:
            return Depth()
        later = [(at, digest) for at, digest in own.items() if at > height and digest != EMPTY]
        others = (peers for digest, peers in self.reports[height].items() if digest != own[height])
        rivals = [
            peer
            for peer in islice((peer for peers in others for peer in peers if peer in among), WITNESSES)
            if peer in self.tip and self.latest[peer].get(height, own[height]) != own[height]
            if not any(self.latest[peer].get(at) == digest for at, digest in later)
        ]
        return Depth(0, self._shorter_branch(node, rivals, height).most) if rivals else Depth()

    def _shorter_branch(self, node: str, rivals: Sequence[str], fork_height: int) -> Depth:
        """Return bounds on the length of the shorter of two branches: the node's and its rivals'.

        ``rivals`` are the nodes that have another block than ``node`` at ``fork_height``. The branches may
        have split earlier, at an unobserved height. For example, let the last common block be 5,
        ``fork_height`` 8, and the lower tip 9. The shorter branch then has at least 2 blocks (8 and 9) and at
        most 4 (6 to 9).
        """
        lower_tip_height = min(self.tip[node][0], max(self.tip[other][0] for other in rivals))
        # For speed, search only a few of the rivals for the last common block.
        ancestor = self._common_height(node, rivals[:WITNESSES], fork_height)
        if EMPTY not in self.chain[node].values():
            return Depth(
                least=max(0, lower_tip_height - fork_height + 1), most=max(0, lower_tip_height - ancestor)
            )
        # On a chain with empty slots, count only the slots that have a block.
        highest_rival = max(rivals, key=lambda rival: self.tip[rival])
        lengths = [self._blocks_above(other, ancestor, fork_height) for other in (node, highest_rival)]
        return Depth(
            least=min(length.least for length in lengths), most=min(length.most for length in lengths)
        )

    def _blocks_above(self, node: str, ancestor: int, fork_height: int) -> Depth:
        """Return bounds on the number of blocks in a node's branch, on a chain with empty slots.

        Blocks reported from ``fork_height`` on certainly belong to the branch. Any height above ``ancestor``
        may, unless it is known to be empty.
        """
        tip_height, _ = self.tip[node]
        is_empty_by_height = {
            height: digest == EMPTY
            for height, digest in self.chain[node].items()
            if ancestor < height <= tip_height
        }
        min_depth = sum(
            height >= fork_height and not is_empty for height, is_empty in is_empty_by_height.items()
        )
        empty_count = sum(is_empty_by_height.values())
        return Depth(min_depth, max(min_depth, tip_height - ancestor - empty_count))

    def _common_height(self, node: str, others: Sequence[str], below: int) -> int:
        """Return the greatest height under ``below`` at which the node shares a block with one of ``others``.

        Return -1 if there is none.
        """
        latest = self.latest[node]
        lower_heights = sorted(
            (height for height in latest if height < below and latest[height] != EMPTY), reverse=True
        )
        for height in lower_heights:
            if any(self.latest[other].get(height) == latest[height] for other in others):
                return height
        return -1

    def last_common_height(self, a: str, b: str) -> int | None:
        """Return the greatest height at which nodes ``a`` and ``b`` can be compared, or None.

        Both nodes' current chains must have an entry for the height, and at least one entry must be a block
        rather than an empty slot. The hashes may differ.
        """
        self.flush()
        chain_a, chain_b = self.chain.get(a, {}), self.chain.get(b, {})
        for height in sorted(chain_a.keys() & chain_b.keys(), reverse=True):
            if chain_a[height] != EMPTY or chain_b[height] != EMPTY:
                return height
        return None

    def may_be_reorg(self, a: str, b: str, height: int, since: float) -> bool:
        """Return whether two nodes may differ at a height only because one of their hashes is outdated.

        ``since`` is the time of the previous sample. Suppose that n1 reported hash X for height 7 by then.
        Afterwards, both nodes have a reorg: n2 reports hash Y for height 7, while n1 jumps to height 8
        without reporting 7 again. X and Y look like a fork, although both nodes may be on the same chain.
        """
        reports = self._conflict(a, b, height)
        if not reports:
            return False
        (first_time, first_reporter), (second_time, _) = reports
        if not first_time <= since < second_time:
            return False
        # The first hash can be outdated only if its reporter has since moved past the height.
        last_tip_moves = self.before  # node → (time of the move, previous height)
        tip_changed_at, _ = last_tip_moves.get(first_reporter, (since, 0))
        if tip_changed_at <= since or self.tip[first_reporter][0] <= height:
            return False
        # Nodes that already differed at the previous sample are on a lasting fork.
        return not self._had_conflict_by(a, b, since)

    def _had_conflict_by(self, a: str, b: str, t: float) -> bool:
        """Return whether two nodes had both reported their different blocks of a recent fork by ``t``."""
        for fork_height in self.forked[-FORKS:]:
            if conflict := self._conflict(a, b, fork_height):
                _, (second_report_time, _) = conflict
                if second_report_time <= t:
                    return True
        return False

    def _conflict(self, a: str, b: str, height: int) -> list[tuple[float, str]]:
        """Return (report time, node) for two nodes with different blocks at a height, earliest first.

        Return an empty list if the blocks are equal, or if either node has none.
        """
        hash_a = self.latest.get(a, {}).get(height, EMPTY)
        hash_b = self.latest.get(b, {}).get(height, EMPTY)
        if hash_a == hash_b or EMPTY in (hash_a, hash_b):
            return []
        a_reported_at, b_reported_at = self.reports[height][hash_a][a], self.reports[height][hash_b][b]
        return sorted([(a_reported_at, a), (b_reported_at, b)])

    def slot_conflict(self, a: str, b: str, since: float) -> int | None:
        """Return the height at which one of two nodes has a block and the other an empty slot, or None.

        Only the greatest height that both reported is examined. The empty slot must have been reported at
        ``since`` or later, because an older report may be outdated.
        """
        if not self.forked:
            return None
        blocks_a, blocks_b = self.latest.get(a, {}), self.latest.get(b, {})
        height = max(blocks_a.keys() & blocks_b.keys(), default=None)
        if height is None or (blocks_a[height] == EMPTY) == (blocks_b[height] == EMPTY):
            return None
        node_without_block = a if blocks_a[height] == EMPTY else b
        reported_empty_at = self.reports[height][EMPTY][node_without_block]
        return height if reported_empty_at >= since else None

    def rivals(self, height: int) -> dict[str, dict[str, float]]:
        """Return the ``reports`` of a height, without the nodes that have only lost its block.

        On a chain without empty slots, those share a later block with a node that still has it.
        """
        reports = self.reports[height]
        if EMPTY not in reports or any(
            len(self.reports[at]) == 1 < len(self.reports[at][EMPTY]) for at in self._empty
        ):
            return reports
        self.flush()
        holders = {node for node, blocks in self.latest.items() if blocks.get(height, EMPTY) != EMPTY}
        skipping = {
            node: t
            for node, t in reports[EMPTY].items()
            if not any(
                later > height and digest != EMPTY and not holders.isdisjoint(self.reports[later][digest])
                for later, digest in reversed(self.latest.get(node, {}).items())
            )
        }
        return {digest: nodes for digest, nodes in (reports | {EMPTY: skipping}).items() if nodes}

    def merely_lacked(self, node: str, height: int, digest: str) -> bool:
        """Return whether a node's chain already descended from a block when it showed its slot as empty."""
        empty_at, holders = self.reports[height][EMPTY][node], self.reports[height][digest].keys() - {node}
        return any(
            reporters.get(node, inf) <= empty_at and not holders.isdisjoint(reporters)
            for later, blocks in self.reports.items()
            for later_digest, reporters in blocks.items()
            if later > height and later_digest != EMPTY
        )

    def reported_chain(self, node: str, tip: Point, lag: int, since: float) -> ReportedChain:
        """Bundle a node's ``tip`` and hashes, so that they can be compared with those of other nodes.

        The comparison may use the heights up to ``lag`` below the tip. A fast chain can grow by more than
        that between two samples. So if the tip advanced after the previous sample, at time ``since``, the
        result also offers the node's previous height. An advance by more than ``MAX_SKIPPED`` does not count.
        """
        self.flush()
        # The default stands for a tip that has never moved: its time is not after ``since``.
        last_tip_moves = self.before
        advanced_at, previous_height = last_tip_moves.get(node, (since, 0))
        tip_height, _ = tip
        advanced_recently = advanced_at > since and tip_height - MAX_SKIPPED <= previous_height <= tip_height
        return ReportedChain(
            tip, self.chain.get(node, {}), lag, previous_height if advanced_recently else None
        )

    def forget(self, node: str) -> None:
        """Discard a wiped node's chain, so that new reports do not count as replacing blocks."""
        self.flush()
        for by_node in (self.latest, self.chain, self.tip, self.before, self._sides, self.rewrites):
            by_node.pop(node, None)
        self._possibly_diverged.discard(node)
        self._reported_after_wipe[node] = set()

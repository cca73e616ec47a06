"""Which nodes are behind, on another chain or incomparable at one instant."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal

from runner.predicates import time_alignment
from runner.predicates.block_ledger import Ledger
from runner.predicates.evidence import NodeEvidence, Observed
from runner.predicates.fork_detection import Branch, branches
from runner.predicates.hashes import describe_values, short
from runner.predicates.share import grouped
from runner.predicates.snapshot import Point

if TYPE_CHECKING:
    from runner.predicates.view import View

SLOT_SAMPLES = 12
"""Samples for which an empty slot shows a present fork: verifying the next one takes several queries."""


@dataclass
class Disagreement:
    """The nodes that do not agree with the leading group, or are not known to."""

    nodes: dict[str, NodeEvidence] = field(default_factory=dict)
    rivals: dict[str, NodeEvidence] = field(default_factory=dict)
    """The part of ``nodes`` with a conflicting value, as opposed to an older one."""
    behind: dict[str, str] = field(default_factory=dict)
    """Lagging node → a description of its lag."""
    reason: str = ""
    fork: int | None = None
    """The height at which ``reason`` shows different hashes."""
    distance: float = 0.0
    unit: str = "nodes"


@dataclass(frozen=True)
class ChainComparison:
    """Compares the chain tips of ``fact``, whose heights come from the fact ``counter``."""

    view: View
    fact: str
    counter: str
    ledger: Ledger
    lag: int

    def of(self, tips: Mapping[str, Point], *, needs_all: bool) -> Disagreement:
        """Compare nodes with the highest tip of the chain on which most of them agree.

        The result lists the nodes that disagree (``nodes``), and among them those on another chain
        (``rivals``). ``needs_all`` means that every node must agree.
        """
        best = disagreement = self._compare_with_highest(tips, needs_all=needs_all)
        # The highest tip may be on a minority chain. While the rivals outnumber the largest agreeing group so
        # far, compare them with each other to look for a larger group.
        while True:
            best_group_size = len(tips) - len(best.nodes)
            if len(disagreement.rivals) <= best_group_size:
                break
            rival_tips = {node: tips[node] for node in disagreement.rivals}
            disagreement = self._compare_with_highest(rival_tips, needs_all=needs_all)
            rival_group_size = len(rival_tips) - len(disagreement.nodes)
            if rival_group_size > best_group_size:
                # The rivals' chain becomes the reference, so all nodes outside the rivals now disagree.
                outlier = Observed.MISMATCH, f"is on another chain than the others at height {best.fork}"
                outliers = {node: outlier for node in tips if node not in rival_tips}
                nodes = outliers | disagreement.nodes
                best = replace(
                    disagreement,
                    nodes=nodes,
                    rivals=outliers | disagreement.rivals,
                    reason=best.reason,
                    fork=best.fork,
                    distance=float(len(nodes)),
                    unit="nodes",
                )
        self._compare_older_blocks(tips, best)
        if best.behind:
            best.reason = "; ".join(filter(None, (best.reason, grouped(best.behind))))
        return best

    def _compare_with_highest(self, tips: Mapping[str, Point], *, needs_all: bool) -> Disagreement:
        """Compare the nodes with the highest of these tips, marking those that lag or have forked.

        ``tips`` maps each node to (height, hash). ``needs_all`` means that every node must agree. The
        result's ``distance`` is the number of forked nodes or, if any node lags, the largest excess lag.
        """
        disagreement = Disagreement()
        if len(set(tips.values())) == 1:
            return disagreement
        highest = max(height for height, _ in tips.values())
        # A node with an older response is measured against the highest tip at the time of that response.
        highest_when_polled = time_alignment.earlier_tops(self.view, self.counter, tips)
        lags = {
            node: int(min(highest, highest_when_polled.get(node, highest))) - height
            for node, (height, _) in tips.items()
        }
        lagging = {node: tips[node] for node, lag in lags.items() if lag > self.lag}
        main_branch = self._compare_branches(
            {node: tip for node, tip in tips.items() if node not in lagging}, disagreement
        )
        disagreement.distance = float(len(disagreement.rivals))
        if lagging:
            disagreement.behind = {
                node: f"is at height {height}, {lags[node]} behind the highest"
                for node, (height, _) in lagging.items()
            }
            disagreement.nodes |= {
                node: (Observed.MISMATCH, text) for node, text in disagreement.behind.items()
            }
            disagreement.distance, disagreement.unit = float(max(lags.values()) - self.lag), "heights"
            # A lagging node already fails, but it may also be on another chain. That matters if a fork is
            # known, or if a part of the nodes is enough to pass.
            if self.ledger.forked or not needs_all:
                main_nodes_by_height = sorted(main_branch.nodes, key=tips.__getitem__)
                self._compare_lagging_nodes(lagging, main_nodes_by_height, disagreement, needs_all)
        return disagreement

    def _compare_branches(self, tips: Mapping[str, Point], disagreement: Disagreement) -> Branch:
        """Mark forked and incomparable nodes among those near the highest tip. Return the largest branch."""
        ledger = self.ledger
        previous_sample_t, _ = self.view.memory.last_two_sample_times
        main_branch, *other_branches = branches(
            {
                node: ledger.reported_chain(node, tip, self.lag, previous_sample_t)
                for node, tip in tips.items()
            }
        )
        lowest_comparable = min(height for height, _ in tips.values()) - self.lag
        for branch in other_branches:
            height = main_branch.fork(branch)
            # Without a recent height with two different hashes, look for a slot that only one side filled.
            if height is None or height < lowest_comparable:
                height = self._slot_conflict(main_branch, branch)
            if height is None:
                disagreement.nodes |= dict.fromkeys(branch.nodes, self._incomparable())
            elif ledger.may_be_reorg(main_branch.nodes[0], branch.nodes[0], height, previous_sample_t):
                reason = f"cannot be compared yet: a reorg may have replaced the block at height {height}"
                disagreement.nodes |= dict.fromkeys(branch.nodes, (Observed.GAP, reason))
            else:
                hashes = {
                    node: any_branch.chain[height]
                    for any_branch in (main_branch, *other_branches)
                    if height in any_branch.chain
                    for node in any_branch.nodes
                }
                self._add_fork(disagreement, height, branch.nodes, hashes, main_branch.chain.get(height))
        return main_branch

    def _compare_lagging_nodes(
        self, tips: Mapping[str, Point], main: Sequence[str], disagreement: Disagreement, needs_all: bool
    ) -> None:
        """Mark the lagging nodes that have forked from the leading group, or cannot be compared with it.

        ``tips`` has the lagging nodes, and ``main`` the leading group in ascending order of height. Nodes
        with the same tip are compared once, with the highest node of ``main``. ``needs_all`` means that every
        node must agree.
        """
        by_tip: dict[Point, list[str]] = {}
        for node, tip in tips.items():
            by_tip.setdefault(tip, []).append(node)
        ledger = self.ledger
        leader = main[-1]
        unlinked = []
        largest_groups_first = sorted(by_tip.items(), key=lambda group: -len(group[1]))
        for (tip_height, _), nodes in largest_groups_first:
            height = ledger.last_common_height(leader, nodes[0])
            own_block = None if height is None else ledger.chain[nodes[0]][height]
            leader_block = None if height is None else ledger.chain[leader][height]
            if height is not None and own_block and leader_block and own_block != leader_block:
                hashes = dict.fromkeys(main, leader_block) | dict.fromkeys(nodes, own_block)
                self._add_fork(disagreement, height, nodes, hashes, main_hash=leader_block)
            elif height is None or height < tip_height - self.lag:
                # They have no recent height in common with the leader, so they may be on another chain.
                unlinked += nodes
        # If these nodes outnumber the leading group, its tip may be an outlier's, so their lag proves
        # nothing.
        if len(unlinked) > len(main) and not needs_all:
            disagreement.nodes |= dict.fromkeys(unlinked, self._incomparable())

    def _compare_older_blocks(self, tips: Mapping[str, Point], disagreement: Disagreement) -> None:
        """Mark nodes that agree on the tip but have different older blocks.

        This can only happen on a chain whose hashes do not commit to their ancestors. ``ledger.unchained``
        has the heights at which that was seen. A difference is a fork if the nodes certainly still have those
        blocks, and a gap if a reorg may have replaced them.
        """
        if self.ledger.unchained:
            self.ledger.flush()  # bring ``latest``, each node's hashes by height, up to date
        uncertain: dict[str, NodeEvidence] = {}
        for height in sorted(self.ledger.unchained, reverse=True):
            reported = (
                (node, self.ledger.latest.get(node, {}).get(height))
                for node in tips
                if node not in disagreement.nodes
            )
            hashes = {node: digest for node, digest in reported if digest}
            if len(set(hashes.values())) < 2:
                continue
            retention = {node: self._retention(node, height) for node in hashes}
            retained = {node: digest for node, digest in hashes.items() if retention[node] == "kept"}
            counts = Counter(retained.values())
            if len(counts) > 1:  # nodes that certainly kept their blocks differ
                majority_hash = max(counts, key=counts.__getitem__)
                differing = [node for node, digest in retained.items() if digest != majority_hash]
                self._add_fork(disagreement, height, differing, retained, majority_hash)
                if disagreement.unit == "nodes":
                    disagreement.distance += len(differing)
            elif len({digest for node, digest in hashes.items() if retention[node] != "replaced"}) > 1:
                # The nodes differ only if the blocks of unknown retention were kept.
                reason = f"differed in {self.fact} at height {height}, which it no longer listed at a reorg"
                uncertain |= {node: (Observed.GAP, reason) for node in hashes if retention[node] == "unknown"}
        disagreement.nodes = uncertain | disagreement.nodes

    def _retention(self, node: str, height: int) -> Literal["kept", "replaced", "unknown"]:
        """Determine whether a node still has the hash that it last listed for a height.

        Nodes list only their most recent blocks. If a reorg happens after the height has left that list, the
        block counts as replaced if the reorg changed the whole list, and as unknown otherwise.
        """
        ledger = self.ledger
        list_length = ledger.unchained[height]  # the number of recent blocks that a node lists
        tip_height, _ = ledger.tip.get(node, (-1, ""))
        if height > tip_height:
            return "replaced"
        reorg_depths: list[int] = []  # of the node's reorgs since it last listed the height
        for lowest_replaced, tip_after_reorg in ledger.rewrites.get(node, ()):
            is_listed_after_reorg = tip_after_reorg - height < list_length
            if is_listed_after_reorg:
                reorg_depths.clear()
            else:
                reorg_depths.append(tip_after_reorg - lowest_replaced + 1)
        if not reorg_depths:
            return "kept"
        return "replaced" if max(reorg_depths) >= list_length else "unknown"

    def _add_fork(
        self,
        disagreement: Disagreement,
        height: int,
        nodes: Sequence[str],
        hashes: Mapping[str, str],
        main_hash: str | None,
    ) -> None:
        """Mark ``nodes`` as being on another chain at a height. The first such fork becomes the reason.

        ``hashes`` has each node's hash at that height, and ``main_hash`` is that of the leading group. The
        nodes are recorded both as disagreeing (``nodes``) and as having a conflicting block (``rivals``).
        """
        texts = {
            digest: f"has {short(digest, [main_hash])} at height {height}"
            for digest in {hashes[node] for node in nodes}
        }
        for node in nodes:
            disagreement.nodes[node] = disagreement.rivals[node] = Observed.MISMATCH, texts[hashes[node]]
        if disagreement.fork is None:
            disagreement.fork = height
            disagreement.reason = f"{self.fact} differs at height {height}: {describe_values(hashes)}"

    def _incomparable(self) -> NodeEvidence:
        return (
            Observed.GAP,
            f"cannot be compared: it reported no {self.fact} at a height that the others reported",
        )

    def _slot_conflict(self, branch: Branch, other_branch: Branch) -> int | None:
        """Return a recent height at which one branch has a block and the other an empty slot, or None.

        Each branch's report for that height is added to its ``chain``, so that the fork can be described.
        """
        since = self.view.now.t - SLOT_SAMPLES * self.view.sample_s
        height = self.ledger.slot_conflict(branch.nodes[0], other_branch.nodes[0], since)
        if height is not None:
            for side in (branch, other_branch):
                side.chain[height] = self.ledger.latest[side.nodes[0]][height]
        return height

"""Which nodes are behind, on another chain or incomparable at one instant.

Two nodes are compared at the highest height for which both reported a hash. Equal hashes mean the same chain
if that height is at most ``lag`` below the lower tip, or if both nodes were at that height in the previous
sample. Otherwise the result is unknown. A new conflict that a reorg of both nodes would explain counts only
from its second sample.

Heights at which the nodes' lists of recent blocks differed (``unchained`` in the journal) are compared even
if the tips are equal. If a node's list has since jumped past a tip on which the nodes differed, the result is
unknown.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal

from runner.evidence.decision import time_alignment
from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.blocks.fork_detection import Branch, branches
from runner.evidence.finality.blocks.hashes import describe_values, short, sides_at
from runner.evidence.finality.blocks.points import Point
from runner.evidence.findings.evidence import NodeEvidence, Observed
from runner.evidence.findings.share import grouped
from runner.records.cause import Cause, observations

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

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
    hashes: Mapping[str, str] = field(default_factory=dict)
    """Each node's hash at ``fork``."""

    def causes(self, fact: str) -> tuple[Cause, ...]:
        """Return the fork with its sides and the lagging nodes, if there is a fork."""
        if self.fork is None:
            return ()
        seen = sides_at(self.fork, {node: (digest,) for node, digest in self.hashes.items()})
        return (Cause(fact=fact, kind="fork", height=self.fork, seen=(*seen, *observations(self.behind))),)


@dataclass(frozen=True)
class ChainComparison:
    """Compares the chain tips of ``fact``, whose heights come from the fact ``counter``."""

    view: View
    fact: str
    counter: str
    ledger: Ledger
    lag: int

    def of(self, tips: Mapping[str, Point], *, needs_all: bool) -> Disagreement:
        """Find the largest group of nodes that agree on a chain, and return the nodes that disagree with it.

        The nodes are first compared with the highest of their ``tips``. That tip may be on a minority chain,
        so the nodes on other chains (``rivals``) are then compared among themselves. This is repeated while
        they could still form a larger group. ``needs_all`` means that every node must agree.
        """
        best = self._compare_with_highest(tips, needs_all=needs_all)
        rivals = best.rivals
        while True:
            best_group_size = len(tips) - len(best.nodes)  # ``nodes`` has those that disagree
            if len(rivals) <= best_group_size:
                break
            rival_tips = {node: tips[node] for node in rivals}
            among_rivals = self._compare_with_highest(rival_tips, needs_all=needs_all)
            rival_group_size = len(rival_tips) - len(among_rivals.nodes)
            if rival_group_size > best_group_size:
                outliers = [node for node in tips if node not in rival_tips]
                best = _with_outliers(among_rivals, outliers, previous=best)
            rivals = among_rivals.rivals
        self._compare_older_blocks(tips, best)
        if best.behind:
            best.reason = "; ".join(filter(None, (best.reason, grouped(best.behind))))
        return best

    def _compare_with_highest(self, tips: Mapping[str, Point], *, needs_all: bool) -> Disagreement:
        """Return the nodes that lag behind the highest of these tips, or are on another chain.

        ``tips`` maps each node to (height, hash). A node lags if it is more than ``lag`` heights behind. The
        other nodes are searched for forks first. ``needs_all`` means that every node must agree.

        The result's ``distance`` measures the disagreement. If any node lags, it is the most heights by which
        a node exceeds ``lag``. Otherwise it is the number of forked nodes.
        """
        disagreement = Disagreement()
        if len(set(tips.values())) == 1:
            return disagreement
        lags = self._lags(tips)
        lagging = {node: tips[node] for node, lag in lags.items() if lag > self.lag}
        near_highest = {node: tip for node, tip in tips.items() if node not in lagging}
        main_branch = self._compare_branches(near_highest, disagreement)
        disagreement.distance = float(len(disagreement.rivals))
        if lagging:
            # Several facts can lag at once, each by another number.
            subject = "is" if self.fact == "head" else f"has {self.fact}"
            disagreement.behind = {
                node: f"{subject} at height {height}, {lags[node]} behind the highest"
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

    def _lags(self, tips: Mapping[str, Point]) -> dict[str, int]:
        """Return by how many heights each node's (height, hash) tip is behind the highest tip."""
        highest = max(height for height, _ in tips.values())
        # A node with an older response is measured against the highest tip at the time of that response.
        highest_when_polled = time_alignment.earlier_tops(self.view, self.counter, tips)
        return {
            node: int(min(highest, highest_when_polled.get(node, highest))) - height
            for node, (height, _) in tips.items()
        }

    def _compare_branches(self, tips: Mapping[str, Point], disagreement: Disagreement) -> Branch:
        """Look for forks among the nodes near the highest tip, and return the largest branch.

        A branch is a group of nodes on the same chain. Each smaller branch is compared with the largest, and
        its nodes are added to ``disagreement``. They count as forked if the two branches conflict at some
        height. They get a gap instead if no conflict is found, or if a reorg between two polls may explain
        it.
        """
        ledger = self.ledger
        previous_sample_t, _ = self.view.memory.last_two_sample_times
        chains = {
            node: ledger.reported_chain(node, tip, self.lag, previous_sample_t) for node, tip in tips.items()
        }
        all_branches = branches(chains)
        main_branch, *other_branches = all_branches
        lowest_recent_height = min(height for height, _ in tips.values()) - self.lag
        for branch in other_branches:
            height = main_branch.fork(branch)
            # Without a recent height with two different hashes, look for a slot that only one side filled.
            if height is None or height < lowest_recent_height:
                height = self._slot_conflict(main_branch, branch)
            if height is None:
                disagreement.nodes |= dict.fromkeys(branch.nodes, self._incomparable())
            elif ledger.may_be_reorg(main_branch.nodes[0], branch.nodes[0], height, previous_sample_t):
                reason = f"cannot be compared yet: a reorg may have replaced the block at height {height}"
                disagreement.nodes |= dict.fromkeys(branch.nodes, (Observed.GAP, reason))
            else:
                hashes = _hashes_at(height, all_branches)
                self._add_fork(disagreement, height, branch.nodes, hashes, main_branch.chain.get(height))
        return main_branch

    def _compare_lagging_nodes(
        self,
        tips: Mapping[str, Point],
        leading_group: Sequence[str],
        disagreement: Disagreement,
        needs_all: bool,
    ) -> None:
        """Determine whether the lagging nodes are also on another chain, and update ``disagreement``.

        ``tips`` has the lagging nodes. Each is compared with the highest node of ``leading_group``, which is
        sorted by ascending height. Different hashes at the last height that both reported show a fork.
        ``needs_all`` means that every node must agree.
        """
        by_tip: dict[Point, list[str]] = {}  # nodes with the same tip need only one comparison
        for node, tip in tips.items():
            by_tip.setdefault(tip, []).append(node)
        ledger = self.ledger
        leader = leading_group[-1]
        incomparable: list[str] = []  # the nodes without a recent height in common with the leader
        largest_groups_first = sorted(by_tip.items(), key=lambda group: -len(group[1]))
        for (tip_height, _), nodes in largest_groups_first:
            height = ledger.last_common_height(leader, nodes[0])
            if height is None:
                incomparable += nodes
                continue
            own_hash, leader_hash = ledger.chain[nodes[0]][height], ledger.chain[leader][height]
            if own_hash and leader_hash and own_hash != leader_hash:
                hashes = dict.fromkeys(leading_group, leader_hash) | dict.fromkeys(nodes, own_hash)
                self._add_fork(disagreement, height, nodes, hashes, main_hash=leader_hash)
            elif height < tip_height - self.lag:  # too old to show which chain they are on now
                incomparable += nodes
        # If the incomparable nodes outnumber the leading group, they may be the ones on the main chain. Being
        # behind a minority is not a failure, so their lag becomes a gap.
        if len(incomparable) > len(leading_group) and not needs_all:
            disagreement.nodes |= dict.fromkeys(incomparable, self._incomparable())

    def _compare_older_blocks(self, tips: Mapping[str, Point], disagreement: Disagreement) -> None:
        """Add the nodes that agree on the tip, but have different older blocks, to ``disagreement``.

        This can only happen on a chain whose hashes do not commit to their ancestors. A difference is a fork
        if the nodes certainly still have those blocks, and a gap if a reorg may have replaced them.
        """
        heights_with_differences = self.ledger.unchained
        if heights_with_differences:
            self.ledger.flush()  # bring ``latest``, each node's hashes by height, up to date
        uncertain: dict[str, NodeEvidence] = {}
        for height in sorted(heights_with_differences, reverse=True):
            hashes: dict[str, str] = {}
            for node in tips:
                if node in disagreement.nodes:
                    continue
                if digest := self.ledger.latest.get(node, {}).get(height):
                    hashes[node] = digest
            if len(set(hashes.values())) > 1:
                uncertain |= self._judge_older_block(height, hashes, disagreement)
        # A node that is marked already keeps its mark.
        disagreement.nodes = uncertain | disagreement.nodes

    def _judge_older_block(
        self, height: int, hashes: Mapping[str, str], disagreement: Disagreement
    ) -> dict[str, NodeEvidence]:
        """Decide whether the nodes' different ``hashes`` at a height below their tips prove a fork.

        A hash may be outdated, because a reorg may have replaced the block since the node reported it. There
        are three cases:

        - The hashes that are certainly current differ. This is a fork: add the nodes outside the majority to
          ``disagreement``, and return no gaps.
        - The hashes that are not known to be replaced all agree. Return no gaps.
        - Otherwise the answer depends on the uncertain hashes. Return a gap for each node that has one.
        """
        retention = {node: self._retention(node, height) for node in hashes}
        kept = {node: digest for node, digest in hashes.items() if retention[node] == "kept"}
        node_count_by_hash = Counter(kept.values())
        if len(node_count_by_hash) > 1:
            majority_hash = max(node_count_by_hash, key=node_count_by_hash.__getitem__)
            differing = [node for node, digest in kept.items() if digest != majority_hash]
            self._add_fork(disagreement, height, differing, hashes=kept, main_hash=majority_hash)
            if disagreement.unit == "nodes":  # otherwise the distance is a lag in heights
                disagreement.distance += len(differing)
            return {}
        possibly_kept = {digest for node, digest in hashes.items() if retention[node] != "replaced"}
        if len(possibly_kept) < 2:
            return {}
        reason = f"differed in {self.fact} at height {height}, which it no longer listed at a reorg"
        return {node: (Observed.GAP, reason) for node in hashes if retention[node] == "unknown"}

    def _retention(self, node: str, height: int) -> Literal["kept", "replaced", "unknown"]:
        """Determine whether a node still has the block that it last reported for a height.

        A node lists only its most recent blocks, such as the last 10. If it has a reorg after ``height`` has
        left that list, the list does not show whether the reorg reached down that far. The block is taken as
        replaced if the reorg changed all 10 listed blocks, and is unknown if it changed fewer. Without such a
        reorg, the block is kept.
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
                # The node reported the height again, so this reorg and earlier ones leave no doubt.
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
            disagreement.fork, disagreement.hashes = height, hashes
            disagreement.reason = f"{self.fact} differs at height {height}: {describe_values(hashes)}"

    def _incomparable(self) -> NodeEvidence:
        """Return the gap for a node that has no reported height in common with the others."""
        return (
            Observed.GAP,
            f"cannot be compared: it reported no {self.fact} at a height that the others reported",
        )

    def _slot_conflict(self, branch: Branch, other_branch: Branch) -> int | None:
        """Return the height of a fork in which one branch has a block and the other an empty slot, or None.

        Two chains that fill different slots may never have two different hashes at one height, so comparing
        hashes would miss their fork. Only a recent report of an empty slot counts.

        What each branch reported for that height is added to its ``chain``, so that the fork can be
        described.
        """
        since = self.view.now.t - SLOT_SAMPLES * self.view.sample_s
        height = self.ledger.slot_conflict(branch.nodes[0], other_branch.nodes[0], since)
        if height is not None:
            for side in (branch, other_branch):
                side.chain[height] = self.ledger.latest[side.nodes[0]][height]
        return height


def _with_outliers(
    among_rivals: Disagreement, outliers: Sequence[str], previous: Disagreement
) -> Disagreement:
    """Extend a comparison among the nodes of a rival chain to all nodes, with that chain as the reference.

    ``outliers`` are the nodes outside that comparison, which all count as being on another chain. The fork's
    height and description are taken from the ``previous`` comparison of all nodes.
    """
    mismatch = Observed.MISMATCH, f"is on another chain than the others at height {previous.fork}"
    mismatches = dict.fromkeys(outliers, mismatch)
    nodes = mismatches | among_rivals.nodes
    return replace(
        among_rivals,
        nodes=nodes,
        rivals=mismatches | among_rivals.rivals,
        reason=previous.reason,
        fork=previous.fork,
        hashes=previous.hashes,
        distance=float(len(nodes)),
        unit="nodes",
    )


def _hashes_at(height: int, all_branches: Sequence[Branch]) -> dict[str, str]:
    """Return node → its hash at a height, for the nodes of the branches that have one there."""
    return {
        node: branch.chain[height]
        for branch in all_branches
        if height in branch.chain
        for node in branch.nodes
    }

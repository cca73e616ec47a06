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
        """Compare nodes with the highest tip of the chain on which most of them agree."""
        best = disagreement = self._with_highest(tips, needs_all=needs_all)
        while len(disagreement.rivals) > len(tips) - len(best.nodes):
            rest = {node: tips[node] for node in disagreement.rivals}
            disagreement = self._with_highest(rest, needs_all=needs_all)
            if len(rest) - len(disagreement.nodes) > len(tips) - len(best.nodes):
                why = Observed.MISMATCH, f"is on another chain than the others at height {best.fork}"
                outliers = {node: why for node in tips if node not in rest}
                nodes, rivals = outliers | disagreement.nodes, outliers | disagreement.rivals
                best = replace(disagreement, nodes=nodes, rivals=rivals, reason=best.reason, fork=best.fork)
                best.distance, best.unit = float(len(nodes)), "nodes"
        self._compare_older_blocks(tips, best)
        if best.behind:
            best.reason = "; ".join(filter(None, (best.reason, grouped(best.behind))))
        return best

    def _with_highest(self, tips: Mapping[str, Point], *, needs_all: bool) -> Disagreement:
        disagreement = Disagreement()
        if len(set(tips.values())) == 1:
            return disagreement
        top = max(height for height, _ in tips.values())
        tops = time_alignment.earlier_tops(self.view, self.counter, tips)
        lags = {node: int(min(top, tops.get(node, top))) - height for node, (height, _) in tips.items()}
        late = {node: tips[node] for node, by in lags.items() if by > self.lag}
        main = self._compare_branches({n: tip for n, tip in tips.items() if n not in late}, disagreement)
        disagreement.distance = float(len(disagreement.rivals))
        if late:
            disagreement.behind = {
                n: f"is at height {tip[0]}, {lags[n]} behind the highest" for n, tip in late.items()
            }
            disagreement.nodes |= {
                node: (Observed.MISMATCH, text) for node, text in disagreement.behind.items()
            }
            disagreement.distance, disagreement.unit = float(max(lags.values()) - self.lag), "heights"
            if self.ledger.forked or not needs_all:
                self._compare_late_nodes(
                    late, sorted(main.nodes, key=tips.__getitem__), disagreement, needs_all
                )
        return disagreement

    def _compare_branches(self, tips: Mapping[str, Point], disagreement: Disagreement) -> Branch:
        """Mark forked and incomparable nodes among those near the highest tip. Return the largest branch."""
        ledger, since = self.ledger, self.view.memory.looked[0]
        main, *others = branches(
            {n: ledger.reported_chain(n, tip, self.lag, since) for n, tip in tips.items()}
        )
        lowest = min(height for height, _ in tips.values()) - self.lag
        for branch in others:
            height = main.fork(branch)
            if height is None or height < lowest:
                height = self._slot_conflict(main, branch)
            if height is None:
                disagreement.nodes |= dict.fromkeys(branch.nodes, self._incomparable())
            elif ledger.may_be_reorg(main.nodes[0], branch.nodes[0], height, since):
                why = f"cannot be compared yet: a reorg may have replaced the block at height {height}"
                disagreement.nodes |= dict.fromkeys(branch.nodes, (Observed.GAP, why))
            else:
                hashes = {n: b.chain[height] for b in (main, *others) if height in b.chain for n in b.nodes}
                self._add_fork(disagreement, height, branch.nodes, hashes, main.chain.get(height))
        return main

    def _compare_late_nodes(
        self, tips: Mapping[str, Point], main: Sequence[str], disagreement: Disagreement, needs_all: bool
    ) -> None:
        """Mark the lagging nodes that are on another chain than the last node of ``main``, or may be."""
        by_tip: dict[Point, list[str]] = {}
        for node, tip in tips.items():
            by_tip.setdefault(tip, []).append(node)
        ledger, leader, unlinked = self.ledger, main[-1], []
        for tip, nodes in sorted(by_tip.items(), key=lambda group: -len(group[1])):
            height = ledger.last_common_height(leader, nodes[0])
            own_block, other = (
                ledger.chain[n][height] if height is not None else None for n in (nodes[0], leader)
            )
            if height is not None and own_block and other and own_block != other:
                self._add_fork(
                    disagreement,
                    height,
                    nodes,
                    dict.fromkeys(main, other) | dict.fromkeys(nodes, own_block),
                    other,
                )
            elif height is None or height < tip[0] - self.lag:
                unlinked += nodes
        if len(unlinked) > len(main) and not needs_all:  # the highest tip may be an outlier's
            disagreement.nodes |= dict.fromkeys(unlinked, self._incomparable())

    def _compare_older_blocks(self, tips: Mapping[str, Point], disagreement: Disagreement) -> None:
        """Mark nodes that differ below a common tip, which hashes that omit their ancestors allow."""
        if self.ledger.unchained:
            self.ledger.flush()
        unsure: dict[str, NodeEvidence] = {}
        for height in sorted(self.ledger.unchained, reverse=True):
            known = (
                (n, self.ledger.latest.get(n, {}).get(height)) for n in tips if n not in disagreement.nodes
            )
            hashes = {node: digest for node, digest in known if digest}
            if len(set(hashes.values())) < 2:
                continue
            states = {node: self._retention(node, height) for node in hashes}
            kept = {node: digest for node, digest in hashes.items() if states[node] == "kept"}
            if len(counts := Counter(kept.values())) > 1:
                common = counts.most_common(1)[0][0]
                differing = [node for node, digest in kept.items() if digest != common]
                self._add_fork(disagreement, height, differing, kept, common)
                disagreement.distance += len(differing) * (disagreement.unit == "nodes")
            elif len({digest for node, digest in hashes.items() if states[node] != "replaced"}) > 1:
                why = f"differed in {self.fact} at height {height}, which it no longer listed at a reorg"
                unsure |= {node: (Observed.GAP, why) for node in hashes if states[node] == "unknown"}
        disagreement.nodes = unsure | disagreement.nodes

    def _retention(self, node: str, height: int) -> Literal["kept", "replaced", "unknown"]:
        """Determine whether a node still has the hash that it last listed for a height.

        A reorg after the height left the list replaced it only if the reorg reached the end of the list.
        """
        ledger, listed = self.ledger, self.ledger.unchained[height]
        if height > ledger.tip.get(node, (-1, ""))[0]:
            return "replaced"
        depths: list[int] = []
        for lowest, tip in ledger.rewrites.get(node, ()):
            if tip - height < listed:  # the height was read after this reorg
                depths.clear()
            else:
                depths.append(tip - lowest + 1)
        return "kept" if not depths else "replaced" if max(depths) >= listed else "unknown"

    def _add_fork(
        self,
        disagreement: Disagreement,
        height: int,
        nodes: Sequence[str],
        hashes: Mapping[str, str],
        main: str | None,
    ) -> None:
        texts = {d: f"has {short(d, [main])} at height {height}" for d in {hashes[node] for node in nodes}}
        for node in nodes:
            disagreement.nodes[node] = disagreement.rivals[node] = Observed.MISMATCH, texts[hashes[node]]
        if disagreement.fork is None:
            disagreement.fork, disagreement.reason = (
                height,
                f"{self.fact} differs at height {height}: {describe_values(hashes)}",
            )

    def _incomparable(self) -> NodeEvidence:
        return (
            Observed.GAP,
            f"cannot be compared: it reported no {self.fact} at a height that the others reported",
        )

    def _slot_conflict(self, one: Branch, other: Branch) -> int | None:
        """Find a recent height at which only one of two branches has a block, and add it to both."""
        since = self.view.now.t - SLOT_SAMPLES * self.view.sample_s
        height = self.ledger.slot_conflict(one.nodes[0], other.nodes[0], since)
        if height is not None:
            for branch in (one, other):
                branch.chain[height] = self.ledger.latest[branch.nodes[0]][height]
        return height

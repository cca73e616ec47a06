"""Heights with two final blocks: where they are, when they arose, and where one could have gone unseen."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from math import inf
from typing import TYPE_CHECKING

from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.blocks.branches import parallel_runs, unlinked_branches

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

Conflicts = dict[int, dict[str, list[str]]]
"""Height → hash → the nodes that reported it."""
MAX_UNSHARED_HEIGHTS = 5
"""The maximum number of consecutive heights that a node alone may report without causing a gap."""


class HeightOverlap:
    """The extent to which the targets reported blocks of ``fact`` at the same heights."""

    def __init__(self, fact: str, ledger: Ledger, targets: set[str]) -> None:
        """Find the parts of each target's chain that could not be compared with another target's.

        Hashes can be compared only at a shared height, which is one that at least two targets reported.
        """
        self._fact = fact
        self._last_shared_height, self._unshared_heights = ledger.shared_heights(targets)
        self._unlinked_branches = unlinked_branches(ledger, targets)
        """Node → its latest blocks that are not known to be on the highest chain."""
        self._parallel_ranges = parallel_runs(ledger, targets, MAX_UNSHARED_HEIGHTS)
        """Node → the (first, last) height of a range in which it and other nodes had no height in common."""
        self._top_heights = sorted(
            max(self._last_shared_height.get(target, 0), *self._unshared_heights.get(target, ()), 0)
            for target in targets & ledger.latest.keys()
        )
        """The greatest height that each target reported, in ascending order."""

    def why_incomparable(self, node: str) -> str | None:
        """Return why a conflict in this node's blocks could have been missed, or None if there is no reason.

        Hashes can be compared only at a shared height, which is one that another node reported too. A node
        needs at least one shared height. It also must not have more than ``MAX_UNSHARED_HEIGHTS`` blocks in a
        row that were not compared.
        """
        # Case 1: the node's latest blocks are at heights that no other node reported.
        several_nodes_reported = len(self._top_heights) > 1
        if several_nodes_reported:
            text = f"cannot be compared: it reported no {self._fact} at a height that the others reported"
            if node not in self._last_shared_height:
                return text
            # Being ahead of all others is harmless, so count only up to the second-highest node.
            highest_shareable = self._top_heights[-2]
            unshared_count = sum(
                height <= highest_shareable for height in self._unshared_heights.get(node, ())
            )
            if unshared_count > MAX_UNSHARED_HEIGHTS:
                return f"{text} since height {self._last_shared_height[node]}"
        # Case 2: the node and the highest chain have both grown since their last common block.
        branch = self._unlinked_branches.get(node)
        if branch and min(branch.blocks, branch.rival_blocks) > MAX_UNSHARED_HEIGHTS:
            return f"shares none of its last {branch.blocks} {self._fact} heights with the highest chain"
        # Case 3: for a while, the node reported other heights than its peers, such as only the even ones.
        if node in self._parallel_ranges:
            first, last = self._parallel_ranges[node]
            return (
                f"shares none of its {self._fact} heights from {first} to {last} "
                "with some of the nodes that passed them"
            )
        return None


def conflicts_among(ledger: Ledger, targets: set[str], among: set[str]) -> Conflicts:
    """Return height → hash → reporters, for the heights at which the nodes in ``among`` differ.

    At least one of the hashes must come from a target.
    """
    conflicts = {}
    for height in ledger.forked:
        by_hash = {
            digest: [node for node in reporters if node in among]
            for digest, reporters in ledger.rivals(height).items()
        }
        by_hash = {digest: nodes for digest, nodes in by_hash.items() if nodes}
        if len(by_hash) > 1 and any(not targets.isdisjoint(nodes) for nodes in by_hash.values()):
            conflicts[height] = by_hash
    return conflicts


def first_observed_height(conflicts: Mapping[int, Mapping[str, list[str]]], ledger: Ledger) -> int:
    """Return the height of the conflict that was observed first; the lowest height wins a tie.

    ``conflicts`` maps height → hash → the nodes that reported it.
    """
    return min(
        conflicts, key=lambda height: (_observed_at(conflicts[height], ledger.reports[height]), height)
    )


def _observed_at(sides: Mapping[str, list[str]], times: Mapping[str, Mapping[str, float]]) -> float:
    """Return the time at which a second hash was reported for a height."""
    return sorted(min(times[digest][node] for node in nodes) for digest, nodes in sides.items())[1]


def arose_between(
    view: View,
    fact: str,
    height: int,
    sides: Mapping[str, Sequence[str]],
    reported_at: Mapping[str, Mapping[str, float]],
) -> tuple[float, float]:
    """Return when a second block of this height can first have been final, and when all had been seen."""
    earliest, latest = [], []
    for digest, nodes in sides.items():
        times = {node: reported_at[digest][node] for node in nodes}
        earliest.append(min(_last_below(view, fact, node, height, t) for node, t in times.items()))
        latest.append(min(times.values()))
    return sorted(earliest)[1], max(latest)


def _last_below(view: View, fact: str, node: str, height: int, until: float) -> float:
    """Return when a node last reported less than ``height``, at the latest. A query may find it later."""
    series = view.memory.series(fact).get(node)
    for index in reversed(range(bisect_right(series.times, until) if series else 0)):
        if series and (value := series.values[index]) is not None and value < height:
            changed_at = series.times[index + 1] if index + 1 < len(series.times) else until
            return max(series.times[index], min(changed_at, until) - view.sample_s)
    return -inf

"""Fork detection by comparing block hashes at common heights. Pure.

Nodes are sampled at different heights and times. Two nodes are on the same chain if their hashes match at the
greatest height that both reported, and that height is close to the lower node's tip. They have forked if
those hashes differ. Otherwise the result is unknown.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from runner.evidence.finality.blocks.points import EMPTY, Point


@dataclass
class Branch:
    """Nodes known to be on the same chain, and their reported hashes by height."""

    nodes: list[str]
    chain: dict[int, str] = field(default_factory=dict)

    def fork(self, other: Branch) -> int | None:
        """Return the greatest height at which the two branches both have a hash and differ, or None."""
        shorter, longer = sorted((self.chain, other.chain), key=len)
        return max(
            (height for height, digest in shorter.items() if longer.get(height, digest) != digest),
            default=None,
        )

    def merge(self, other: Branch) -> None:
        """Merge another branch into this branch."""
        self.nodes += other.nodes
        self.chain |= other.chain


@dataclass(frozen=True)
class ReportedChain:
    """One node's reported tip and hashes. Heights within ``lag`` of the tip are comparable.

    ``before`` is the node's height at the previous sample, or None if its tip is older than that. Chains that
    grow by many blocks between samples are compared at that height.
    """

    tip: Point
    chain: Mapping[int, str]
    lag: int
    before: int | None = None

    def at(self, height: int) -> str | None:
        """Return the hash reported for a height, if any."""
        tip_height, tip_hash = self.tip
        if height >= tip_height:
            return tip_hash if height == tip_height else None
        return self.chain.get(height)

    @property
    def lowest(self) -> int:
        """The lowest height at which the chain can be compared."""
        within_lag = self.tip[0] - self.lag
        return within_lag if self.before is None else min(within_lag, self.before)


def branches(nodes: Mapping[str, ReportedChain]) -> list[Branch]:
    """Group nodes into branches, largest first. Branches without a conflict may be one chain."""
    by_tip: dict[Point, list[str]] = {}
    for node, chain in nodes.items():
        by_tip.setdefault(chain.tip, []).append(node)
    # Start with one branch per distinct tip. Then go down the heights, and merge branches that share a block.
    result = [Branch(members) for members in by_tip.values()]
    lowest = min(chain.lowest for chain in nodes.values())
    for height in range(max(height for height, _ in by_tip), lowest - 1, -1):
        if len(result) == 1 or _all_pairs_forked(result):
            break
        result = _merge_at_height(height, result, nodes)
    return sorted(result, key=lambda branch: -len(branch.nodes))


def _all_pairs_forked(branches: list[Branch]) -> bool:
    """Return whether the search can stop, because every pair of branches has a known fork.

    With more than four branches, the pairs are not tested and the result is False.
    """
    return len(branches) <= 4 and all(
        a.fork(b) is not None for i, a in enumerate(branches) for b in branches[:i]
    )


def _merge_at_height(height: int, branches: list[Branch], nodes: Mapping[str, ReportedChain]) -> list[Branch]:
    """Merge the branches that have the same block at ``height``, and return the branches that remain.

    A branch is a group of nodes that are known to be on one chain. Two branches stay separate if they have a
    known fork, or if the block is too old to show that they are still on one chain.

    Each branch's hash at this height is also recorded in its ``chain``, so that forks become known.
    """
    result: list[Branch] = []
    by_hash: dict[str, list[Branch]] = {}
    # A node that is still below a fork is on both sides of it, and must count for the larger one.
    for branch in sorted(branches, key=lambda branch: -len(branch.nodes)):
        # The branch's hash is that of its first node that reported this height.
        hashes = (nodes[node].at(height) for node in branch.nodes)
        digest = next((reported for reported in hashes if reported is not None), None)
        if digest is None:
            result.append(branch)
            continue
        branch.chain[height] = digest
        same_hash = by_hash.setdefault(digest, [])
        is_block = digest != EMPTY  # a shared empty slot does not show that the chains are equal
        for other in same_hash:
            if is_block and other.fork(branch) is None and _is_recent_enough(height, nodes, other, branch):
                other.merge(branch)
                break
        else:  # it joined no other branch
            same_hash.append(branch)
            result.append(branch)
    return result


def _is_recent_enough(height: int, nodes: Mapping[str, ReportedChain], a: Branch, b: Branch) -> bool:
    """Return whether a common block at ``height`` shows that two branches are still on one chain.

    An old common block does not, because the branches may have forked after it. Among the nodes that reported
    the block, one of these must be true:

    - The block is at most ``lag`` heights below some node's tip.
    - Each branch has a node whose height at the previous sample (``before``) was not above the block. This is
      for fast chains, which grow by more than ``lag`` between two samples.
    """
    # For each branch, the chains of the nodes that reported this height.
    chains_by_branch = [
        [nodes[name] for name in branch.nodes if nodes[name].at(height) is not None] for branch in (a, b)
    ]
    for chains in chains_by_branch:
        for chain in chains:
            tip_height, _ = chain.tip
            if height >= tip_height - chain.lag:
                return True
    return all(
        any(chain.before is not None and height >= chain.before for chain in chains)
        for chains in chains_by_branch
    )

"""Assigns each node to a fork, with fork IDs that are stable across samples."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from faults.bounds import is_point
from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.blocks.fork_detection import branches
from runner.evidence.finality.blocks.points import Point, point_of
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.snapshot import NodeView

LAG = 1
MAX_BEHIND = 32
"""A node more than this many blocks behind is compared only at its own height."""


class ForkTracker:
    """Tracks fork IDs. Samples must arrive in order."""

    def __init__(self) -> None:
        self._last_ids: dict[str, int] = {}

    def assign(self, nodes: Mapping[str, NodeView], memory: FactHistory) -> Mapping[str, int | None]:
        """Return node → fork ID, or None if undetermined. Initially the largest fork has ID 0.

        Nodes that report no head are omitted.
        """
        heads: dict[str, Any] = {
            name: head
            for name, node in nodes.items()
            if node.answers and is_point(head := node.facts.get("head"))
        }
        ledger = memory.ledgers.get("head")
        if not heads or ledger is None:
            return {}
        reported = list(heads.values())
        # Split only if conflicting blocks have been seen, and the nodes' heads differ now. Compare the raw
        # values first, which is cheap, and then their (height, hash) forms.
        if ledger.forked and reported.count(reported[0]) < len(reported):
            tips = {name: point_of(head) for name, head in heads.items()}
            if len(set(tips.values())) > 1:
                previous_sample_t, _ = memory.last_two_sample_times
                assigned = self._split_forks(tips, ledger, since=previous_sample_t)
                self._remember(assigned)
                return assigned
        # All nodes are on one chain. They keep their fork ID if they already share one.
        previous_ids = {self._last_ids.get(name) for name in heads}
        if len(previous_ids) == 1 and None not in previous_ids:
            return dict.fromkeys(heads, previous_ids.pop())
        assigned = self._assign_ids([list(heads)])
        self._remember(assigned)
        return assigned

    def _remember(self, assigned: Mapping[str, int | None]) -> None:
        """Store the nodes' fork IDs for later samples. A node whose fork is undetermined keeps its old ID."""
        self._last_ids.update({name: fork_id for name, fork_id in assigned.items() if fork_id is not None})

    def _split_forks(self, tips: Mapping[str, Point], ledger: Ledger, since: float) -> dict[str, int | None]:
        """Return the ID of the fork that each node follows, or None if that cannot be determined.

        The nodes near the highest tip define the forks, because their recent blocks can be compared. A node
        far behind is then matched to a fork by its tip alone.

        A tip is (height, hash), and ``since`` is the time of the previous sample.
        """
        top_height = max(height for height, _ in tips.values())
        # Compare the recent blocks of the nodes that are near the top, and group those that agree.
        near_chains = {
            name: ledger.reported_chain(name, tips[name], LAG, since)
            for name, (height, _) in tips.items()
            if top_height - height <= MAX_BEHIND
        }
        main, *others = branches(near_chains)
        # A branch is a fork only if it conflicts with the main one at some height. The nodes of any other
        # branch may be on the main chain, so they get no ID.
        forks = [main, *(branch for branch in others if main.fork(branch) is not None)]
        assigned = self._assign_ids([branch.nodes for branch in forks])
        # The chain of a fork's first node stands for the fork.
        fork_chains = [
            ledger.reported_chain(branch.nodes[0], tips[branch.nodes[0]], LAG, since) for branch in forks
        ]
        for node, (height, digest) in tips.items():
            if node not in near_chains:
                # A node far behind takes the ID of the first fork whose chain has its tip.
                assigned[node] = None
                for fork, chain in zip(forks, fork_chains, strict=True):
                    if chain.at(height) == digest:
                        assigned[node] = assigned.get(fork.nodes[0])
                        break
        return {name: assigned.get(name) for name in tips}

    def _assign_ids(self, forks: list[list[str]]) -> dict[str, int | None]:
        """Return node → fork ID. ``forks`` lists the nodes of each fork, the largest fork first.

        Each fork in turn takes the ID that most of its nodes had before, among the IDs that are still free.
        """
        taken: set[int] = set()
        assigned: dict[str, int | None] = {}
        for nodes in forks:
            previous_ids = [self._last_ids[node] for node in nodes if node in self._last_ids]
            free_ids = set(previous_ids) - taken
            if free_ids:
                # ``max`` returns the first of equally common IDs, which is the lowest.
                fork_id = max(sorted(free_ids), key=previous_ids.count)
            else:
                fork_id = min(set(range(len(taken) + 1)) - taken)  # the lowest unused ID
            taken.add(fork_id)
            assigned.update(dict.fromkeys(nodes, fork_id))
        return assigned

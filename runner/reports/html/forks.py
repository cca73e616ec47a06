"""Assigns each node to a fork, with fork IDs that are stable across samples."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from faults.bounds import is_point
from runner.predicates.block_ledger import Ledger, point_of
from runner.predicates.fact_history import FactHistory
from runner.predicates.fork_detection import branches
from runner.predicates.snapshot import NodeView, Point

LAG = 1
MAX_BEHIND = 32
"""A node more than this many blocks behind is compared only at its own height."""


class ForkTracker:
    """Tracks fork IDs. Samples must arrive in order."""

    def __init__(self) -> None:
        self._last: dict[str, int] = {}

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
        if ledger.forked and reported.count(reported[0]) < len(reported):
            tips = {name: point_of(head) for name, head in heads.items()}
            if len(set(tips.values())) > 1:
                assigned = self._split_forks(tips, ledger, memory.looked[0])
                self._last.update({name: chain for name, chain in assigned.items() if chain is not None})
                return assigned
        if len(chains := set(map(self._last.get, heads))) == 1 and None not in chains:
            return dict.fromkeys(heads, chains.pop())
        assigned = self._assign_ids([list(heads)])
        self._last.update({name: chain for name, chain in assigned.items() if chain is not None})
        return assigned

    def _split_forks(self, tips: Mapping[str, Point], ledger: Ledger, since: float) -> dict[str, int | None]:
        top = max(height for height, _ in tips.values())
        near = {
            n: ledger.reported_chain(n, tip, LAG, since)
            for n, tip in tips.items()
            if top - tip[0] <= MAX_BEHIND
        }
        main, *others = branches(near)
        # A branch without an observed conflict may be part of the main chain.
        sides = [main, *(b for b in others if main.fork(b) is not None)]
        assigned = self._assign_ids([b.nodes for b in sides])
        chains = [ledger.reported_chain(b.nodes[0], tips[b.nodes[0]], LAG, since) for b in sides]
        for node, (height, digest) in tips.items():
            if node not in near:
                same = (
                    b.nodes[0] for b, chain in zip(sides, chains, strict=True) if chain.at(height) == digest
                )
                assigned[node] = assigned.get(next(same, ""))
        return {name: assigned.get(name) for name in tips}

    def _assign_ids(self, sides: list[list[str]]) -> dict[str, int | None]:
        """Give each chain fork the ID that most of its nodes had before, the largest fork first."""
        taken: set[int] = set()
        assigned: dict[str, int | None] = {}
        for nodes in sides:
            had = [self._last[n] for n in nodes if n in self._last]
            wanted = sorted(set(had) - taken, key=lambda chain: (-had.count(chain), chain))
            number = wanted[0] if wanted else next(i for i in range(len(taken) + 1) if i not in taken)
            taken.add(number)
            assigned.update(dict.fromkeys(nodes, number))
        return assigned

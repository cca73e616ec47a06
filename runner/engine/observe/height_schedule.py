"""Chooses the heights to query, so that chains can be compared across nodes and over time. Pure.

Nodes sampled together are at different heights, and a fast chain adds many blocks between samples. A few
common heights are therefore kept, alternating between the lowest tip and the median tip. Each node is queried
for each of them once it reaches that height.

A node that has advanced is also queried again at its former tip. After a reorg it reports only new blocks, so
the replacement would otherwise go unnoticed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator, Mapping

from runner.engine.observe.block_anchors import REPEAT_S
from runner.engine.observe.node_chain import NodeChain, by_layer
from runner.engine.observe.node_facts import QueryState
from runner.engine.observe.node_record import NodeRecord

MAX_COMMON_HEIGHTS = 4
"""Number of recent common heights that are still queried."""


class CommonHeights:
    """The heights of one fact that are queried at every node."""

    def __init__(self) -> None:
        self._heights: deque[int] = deque(maxlen=MAX_COMMON_HEIGHTS)
        self._turn = 0
        self._previous_tips: dict[str, int] = {}
        """Node → its previous tip height."""
        self._left: dict[str, int] = {}
        """Node → the height to query again."""

    def choose(
        self, tips: Mapping[str, int], reported: Mapping[str, Collection[int]], busy: Collection[str] = ()
    ) -> dict[str, int]:
        """Choose at most one height to query per node.

        ``tips``: each node's current height; ``reported``: the heights whose hash it has reported; ``busy``:
        nodes that are queried for another height in this round.
        """
        if not tips:
            return {}
        stand = sorted(tips.values())
        self._turn += 1
        common = stand[0] if self._turn % 2 else stand[(len(stand) - 1) // 2]
        if common not in self._heights:
            self._heights.append(common)
        chosen = {}
        for node, tip in tips.items():
            if node in busy:
                continue
            if (before := self._previous_tips.get(node, tip)) != tip:
                # The oldest former tip: a later one may already be on the new chain.
                self._left[node] = min(before, tip, self._left.get(node, tip))
            self._previous_tips[node] = tip
            open_ = [h for h in self._heights if h <= tip and h not in reported.get(node, ())]
            if node in self._left and (not open_ or self._turn % 2 == 0):
                chosen[node] = self._left.pop(node)
            elif open_:
                chosen[node] = max(open_)
        return chosen


class HeightSchedule:
    """Chooses the one block height that each query may request per sampling round.

    Empty-slot checks, re-reads of pre-fault blocks and cross-node comparisons compete for that request.
    """

    def __init__(self, records: Mapping[str, NodeRecord]) -> None:
        self._records = records
        facts = {fact for record in records.values() for fact, chain in record.chains.items() if chain.lookup}
        self._layers = [
            (fact, chains, CommonHeights())
            for fact in sorted(facts)
            for chains in by_layer({n: r.chains[fact] for n, r in records.items() if fact in r.chains})
        ]
        self._round = 0

    def choose(self, t: float) -> dict[str, int | str]:
        """Return query key → the height to request after the sample at ``t``."""
        self._round += 1
        chosen: dict[str, int | str] = {}
        # Two facts may share one query: they take turns.
        for fact, chains, common in self._layers[:: -1 if self._round % 4 < 2 else 1]:
            for query, height in self._heights(fact, chains, common, t):
                if query is not None and height is not None:
                    chosen[query.question.key] = query.question.height(height)
        return chosen

    def _heights(
        self, fact: str, chains: Mapping[str, NodeChain], common: CommonHeights, t: float
    ) -> Iterator[tuple[QueryState | None, int | None]]:
        """Yield queries with a height each; a later height for the same query takes precedence."""
        if all(c.lookup is c.spare and not c.awaits_reread(t + REPEAT_S) for c in chains.values()):
            return
        tips = {node: chain.tip for node, chain in chains.items() if chain.tip is not None}
        free = set()
        for node in tips:
            chain = chains[node]
            control, reread = chain.slots.next_height(), chain.reread_height(t)
            yield chain.spare or chain.lookup, reread
            yield chain.lookup, control
            yield from chain.next_batch()
            if chain.lookup is not chain.spare and control is None and (chain.spare or reread is None):
                free.add(node)
        if free:
            reported = {node: self._records[node].hashes.get(fact, {}) for node in free}
            chosen = common.choose(tips, reported, busy=tips.keys() - free)
            for node in sorted(free):
                yield chains[node].lookup, chosen.get(node, chains[node].idle_height())

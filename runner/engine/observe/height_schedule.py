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
from runner.engine.observe.lagging_nodes import LaggingNodes
from runner.engine.observe.node_chain import NodeChain, by_layer
from runner.engine.observe.node_facts import QueryState
from runner.engine.observe.node_record import NodeRecord

MAX_COMMON_HEIGHTS = 4
"""Number of recent common heights that are still queried."""
LINK_ROUNDS = 5
"""In one of this many rounds, links to lagging nodes wait, so that they cannot starve the other uses."""


class CommonHeights:
    """The heights of one fact that are queried at every node."""

    def __init__(self) -> None:
        self._heights: deque[int] = deque(maxlen=MAX_COMMON_HEIGHTS)
        self._round_number = 0
        self._previous_tips: dict[str, int] = {}
        """Node → its tip height in the last round in which it was not busy."""
        self._former_tips: dict[str, int] = {}
        """Node → a tip height that it has moved on from, to be queried again in case of a reorg."""

    def choose(
        self, tips: Mapping[str, int], reported: Mapping[str, Collection[int]], busy: Collection[str] = ()
    ) -> dict[str, int]:
        """Choose at most one height to query per node.

        That is either a common height, at which all nodes' blocks are compared, or one of the node's former
        tips, which is read again to detect a reorg.

        ``tips`` has each node's current height, and ``reported`` the heights whose hash it has reported. The
        ``busy`` nodes get no height, because they are queried for another one in this round.
        """
        if not tips:
            return {}
        self._round_number += 1
        is_even_round = self._round_number % 2 == 0
        self._add_common_height(tips.values(), use_median=is_even_round)
        chosen = {}
        for node, tip in tips.items():
            if node in busy:
                continue
            previous_tip = self._previous_tips.get(node, tip)
            if previous_tip != tip:
                # The tip has moved, so a former tip is due for a re-read. Keep the lowest one: after a reorg,
                # a higher one may already be on the new chain.
                self._former_tips[node] = min(previous_tip, tip, self._former_tips.get(node, tip))
            self._previous_tips[node] = tip
            unreported = [
                height for height in self._heights if height <= tip and height not in reported.get(node, ())
            ]
            # Re-read a former tip in every second round, or whenever no common height is outstanding.
            if node in self._former_tips and (not unreported or is_even_round):
                chosen[node] = self._former_tips.pop(node)
            elif unreported:
                chosen[node] = max(unreported)
        return chosen

    def _add_common_height(self, tips: Collection[int], *, use_median: bool) -> None:
        """Add the lowest or the median tip to the heights at which all nodes are compared."""
        sorted_tips = sorted(tips)
        height = sorted_tips[(len(sorted_tips) - 1) // 2] if use_median else sorted_tips[0]
        if height not in self._heights:
            self._heights.append(height)


class HeightSchedule:
    """Chooses the one block height that each query may request per sampling round.

    Empty-slot checks, re-reads of pre-fault blocks and cross-node comparisons compete for that request.
    """

    def __init__(self, records: Mapping[str, NodeRecord]) -> None:
        self._records = records
        # The facts, such as ``head``, for which some node has a query by height (``lookup``).
        facts = {fact for record in records.values() for fact, chain in record.chains.items() if chain.lookup}
        self._layers: list[tuple[str, Mapping[str, NodeChain], CommonHeights, LaggingNodes]] = []
        """For each fact and protocol layer: the fact, node → its chain, and the heights to compare."""
        for fact in sorted(facts):
            chains = {node: record.chains[fact] for node, record in records.items() if fact in record.chains}
            for layer_chains in by_layer(chains):
                self._layers.append((fact, layer_chains, CommonHeights(), LaggingNodes()))
        self._round = 0

    def choose(self, t: float) -> dict[str, int | str]:
        """Return query key → the height to request after the sample at ``t``."""
        self._round += 1
        chosen: dict[str, int | str] = {}
        # Two facts may share one query, and the later choice wins. Reverse the order every two rounds, so
        # that they take turns.
        is_reversed = self._round % 4 < 2
        for fact, chains, common, lagging in reversed(self._layers) if is_reversed else self._layers:
            for query, height in self._heights(fact, chains, common, lagging, t):
                if query is not None and height is not None:
                    chosen[query.definition.key] = query.definition.height(height)
        return chosen

    def _heights(
        self,
        fact: str,
        chains: Mapping[str, NodeChain],
        common: CommonHeights,
        lagging: LaggingNodes,
        t: float,
    ) -> Iterator[tuple[QueryState | None, int | None]]:
        """Yield (query, height to request) for the nodes' ``chains`` of one fact, after the sample at ``t``.

        Each query can request only one height per round, so four uses compete for a node's main query by
        height (``lookup``). From the highest priority to the lowest, they are:

        - Checking whether a slot that appears empty really is.
        - Reading a known block again. This uses a separate query (``reread_lookup``) if the node has one.
        - Reading a height that links a ``lagging`` node to the nodes ahead.
        - Reading a height that ``common`` chooses, at which the nodes can be compared.

        The caller ignores pairs with a None, and uses the last height that it gets for each query.
        """
        # Nothing to do if no node has a query for comparisons or a block to read again.
        if all(
            # The two lookups are the same if the node's only queries by height are for re-reads.
            chain.lookup is chain.reread_lookup and not chain.awaits_reread(t + REPEAT_S)
            for chain in chains.values()
        ):
            return
        tips = {node: chain.tip for node, chain in chains.items() if chain.tip is not None}
        free_nodes = set()
        for node in tips:
            chain = chains[node]
            empty_slot_check_height = chain.slots.next_height()
            reread_height = chain.reread_height(t)
            yield chain.reread_lookup or chain.lookup, reread_height
            yield chain.lookup, empty_slot_check_height
            yield from chain.next_batch()  # heights that are read together, each by a query of its own
            can_compare = chain.lookup is not chain.reread_lookup
            is_needed_for_reread = chain.reread_lookup is None and reread_height is not None
            if can_compare and empty_slot_check_height is None and not is_needed_for_reread:
                free_nodes.add(node)
        reported = {node: self._records[node].hashes.get(fact, {}) for node in tips}
        links = lagging.choose(chains, tips, reported)
        if self._round % LINK_ROUNDS:
            yield from ((chains[node].lookup, links[node]) for node in free_nodes & links.keys())
            free_nodes -= links.keys()
        if free_nodes:
            chosen = common.choose(tips, reported, busy=tips.keys() - free_nodes)
            for node in sorted(free_nodes):
                yield chains[node].lookup, chosen.get(node, chains[node].idle_height())

"""One node's chain: its tip, its saved pre-fault blocks, and the next height to query. Pure.

A query by ``$height`` reads these blocks, up to the node's own tip for its fact:

- Anchors: the node's last block before a fault, after the fault ends or the node restarts. For
  ``prefix_intact``, about once a second.
- If only ``head`` has such a query: also the anchors of ``finalized``, and the first four final blocks. Two
  equal blocks show that the facts can be compared.
- For ``reorg_depth`` and ``fork_depth``: each former ``head``. With a query of the user or a preset, up to
  six requests per sample also read skipped heights and, once, the first head, the five blocks below it and 22
  older ones.
- The last final block, if the node has had no other request for a second, so that its loss has a date.
- A new final block that the node did not serve yet, once more after 5 s. Until then, its absence denies no
  anchor.
- The node's ``height``, in the same round, if no other query returns the latest block.
- One height for every two tips of a lagging node; see ``lagging_nodes``.

"No such block" is an empty slot only if it is repeated and the node serves a block within 64 heights on each
side. An empty slot conflicts with another node's block. A final block that the node itself reported becomes
an empty slot only if the fact's unit is ``slot``; otherwise it is missing.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import filterfalse
from math import inf
from typing import Any

from runner.engine.observe.block_anchors import Anchors
from runner.engine.observe.block_batches import BlockBatches
from runner.engine.observe.empty_slots import EmptySlots
from runner.engine.observe.final_heights import FinalHeights
from runner.engine.observe.node_facts import QueryState
from runner.engine.observe.queries import WatchedFacts
from runner.engine.observe.reorg_tracer import ReorgTracer
from runner.engine.observe.served_blocks import LAG_S, ServedBlocks
from runner.evidence.finality.blocks.points import EMPTY, Point

FIRST_BLOCKS_S = 5.0
"""The longest wait for the blocks below a node's first tip."""


class NodeChain:
    """Tracks a node's chain from the responses to its block queries."""

    def __init__(self, fact: str, queries: Sequence[QueryState], watched: WatchedFacts) -> None:
        """Track the node's chain for one block-valued ``fact``, such as ``head`` or ``finalized``.

        Of the node's ``queries``, some return the latest block (the tip). The others, called lookups, return
        the block at a requested height. Lookups read old blocks again, to detect that the node has replaced
        them.

        ``watched`` says what the scenario checks. For the facts in ``prefixes``, blocks saved before a fault
        (anchors) must stay in the chain. For the facts in ``reorgs``, the depth of reorgs is measured.
        """
        self.fact = fact
        self._block_queries = [query for query in queries if fact in query.definition.observer.points]
        self.layer = next((query.definition.spec.layer for query in self._block_queries), "")
        self._lookups = [query for query in self._block_queries if query.definition.is_by_height]
        self.lookup = self._lookups[0] if self._lookups else None
        """The query by height, if there is one."""
        rereads = (one for one in self._lookups if one.definition.on_demand and not one.definition.reads_tip)
        self.reread_lookup = next(rereads, None)
        """A query by height that is not used for comparing nodes."""
        self.has_tip_query = any(not query.definition.is_by_height for query in self._block_queries)
        # A replaced head block is normal, so save such blocks only if the scenario checks for that.
        self._keeps_anchors = fact in watched.prefixes or fact != "head"
        self.anchors = Anchors(watched=fact in watched.prefixes)
        self.final: FinalHeights | None = None
        has_slots = any(one.definition.spec.units.get(fact) == "slot" for one in self._block_queries)
        self.served = ServedBlocks(has_slots=has_slots) if self.lookup and fact != "head" else None
        # Without a lookup, an anchor cannot be requested. The tracer then follows the lists of recent blocks.
        needs_tracer = fact in watched.reorgs or (fact in watched.prefixes and self.lookup is None)
        self.tracer = ReorgTracer() if needs_tracer else None
        """Reads former tips again, to find out whether a reorg has replaced them."""
        is_batched = fact in watched.reorgs and self.has_tip_query
        self._batch_lookups = [query for query in self._lookups if is_batched and query.definition.batched]
        """The lookups that are sent in the same sample, to measure the depth of reorgs exactly."""
        self._batches = BlockBatches()
        self._anchors_first = False
        """Whether it is the anchors' turn to be read again, rather than that of the former tips."""
        self.slots = EmptySlots()
        self.tip: int | None = None
        """The node's height in the latest sample; None if it is unknown."""
        self.last_height: int | None = None
        """The latest height that the running process reported."""
        self.first_height: int | None = None
        """The first height that the node reported."""
        self._first_height_at = -inf
        self._latest_block: Sequence[Any] | None = None

    def anchor(self, name: str, t: float) -> None:
        """Save the last known block before a fault that starts at ``t``, to read it again later."""
        if self._keeps_anchors and self._latest_block is not None:
            self.anchors.add(name, (self._latest_block[0], self._latest_block[1]), t)

    def restarted(self, t: float) -> None:
        """Discard the previous process's state, and schedule a re-read of the pre-fault blocks."""
        self.anchors.restarted(t)
        self._batches.restarted()
        if self.served:
            self.served.restarted()
        self.slots = EmptySlots()
        self.tip = self.last_height = None

    def update(self, facts: Mapping[str, Any], t: float) -> None:
        """Update the chain from the node's current facts, and correct the blocks it returned by height."""
        self._update_tip(facts, t)
        if self.final:
            self.final.tip = block[0] if isinstance(block := facts.get("finalized"), list) else 0
        self._correct_lookups()

    def _update_tip(self, facts: Mapping[str, Any], t: float) -> None:
        """Update the node's tip (its latest height) from the ``facts`` of the sample at ``t``.

        The helpers that detect reorgs and skipped heights are notified of the new tip.
        """
        point = facts.get(self.fact)  # [height, hash]
        block_height = None
        if isinstance(point, list):
            self._latest_block = point
            block_height = point[0]
            if self.lookup is not None:
                self.anchors.keep_control((block_height, point[1]), t)
            if self.tracer is not None:
                self.tracer.saw_tip((block_height, point[1]), t)
        # If the node is only ever queried by height, that block may be an old one. Use its ``height`` fact.
        tip = block_height if self.has_tip_query else facts.get("height")
        self.tip = tip if isinstance(tip, int) else None
        if self.tip is not None and self.tip != self.last_height:
            self.last_height = self.tip
            if self.first_height is None:
                self.first_height, self._first_height_at = self.tip, t
            self.slots.saw_tip(self.tip)
            if self._batch_lookups:
                self._batches.saw_tip(self.tip)

    def _correct_lookups(self) -> None:
        """Correct the blocks that the queries by height (lookups) have just returned.

        Some chains skip heights. Once a height is proved to be such an empty slot, it is added as a block
        with the hash ``EMPTY``. Blocks above the node's tip are dropped.

        A missing block alone is no proof. In a batch of lookups, the proof is that a lower and a higher block
        were found. A single lookup needs follow-up queries at other heights, so its result may complete the
        proof for a height that was requested earlier.
        """
        batch = {
            query.requested_height: query.result(self.fact)
            for query in self._batch_lookups
            if query.requested_height is not None
        }
        self._batches.saw_responses(batch)
        empty_heights = self._batches.empty_slots(batch) if batch else ()
        for lookup in self._lookups:
            if lookup.requested_height is None:
                continue
            points = lookup.new_points.get(self.fact, [])
            if lookup.definition.batched or lookup.definition.reads_tip:
                empty_height = lookup.requested_height if lookup.requested_height in empty_heights else None
            elif self._is_late(lookup.requested_height):
                empty_height = None
            else:
                empty_height = self.slots.add_result(lookup.requested_height, lookup.result(self.fact))
            if empty_height is not None and not (self.served and self.served.is_hole(empty_height)):
                points.append([empty_height, EMPTY])
            # A block above the tip is not final yet, or is on a chain that the node has left.
            lookup.new_points[self.fact] = [
                block for block in points if self.last_height is not None and block[0] <= self.last_height
            ]

    def _is_late(self, height: int) -> bool:
        """Return whether a miss would be a lag. Checking it for an empty slot would waste several turns."""
        return self.served is not None and self.served.may_lag(height) and self.slots.next_height() is None

    @property
    def is_traceable(self) -> bool:
        """Whether reorgs are measured here, and the node can be asked for its blocks now."""
        return self.tracer is not None and self.lookup is not None and self.tip is not None

    def awaits_first_blocks(self, t: float) -> bool:
        """Return whether the blocks below the first tip are still being read, to measure reorgs."""
        return bool(self._batches.unread_first_heights) and t < self._first_height_at + FIRST_BLOCKS_S

    def awaits_reread(self, t: float) -> bool:
        """Return whether any known block may have to be read again by ``t``."""
        return self.anchors.due <= t or self.tracer is not None or self.final is not None

    def confirmed(self, t: float) -> list[Point]:
        """Return the known blocks that the latest sample read again and found unchanged.

        Old blocks are read again to detect that the node has replaced them. Two checkers get the responses:
        ``anchors`` knows the blocks saved before faults, and the tracer knows the node's former chain tips.
        """
        confirmed: set[Point] = set()
        if self.tracer:
            # Blocks that were requested together, to measure the depth of a reorg, are checked together.
            batch = [query for query in self._batch_lookups if query.requested_height is not None]
            if batch:
                points = [point for query in batch for point in query.points(self.fact)]
                first_sent = min(query.sent for query in batch)
                confirmed.update(self.tracer.check(points, first_sent, rereads=True))
        for query in self._block_queries:
            if not query.has_new_response or query.definition.batched:
                continue
            points = query.points(self.fact)
            confirmed.update(self.anchors.check(points, query.sent))
            if self.final and query.definition.is_by_height:
                self.final.anchors.check((one for one in points if one[0] <= self.final.tip), query.sent)
            if self.tracer:
                confirmed.update(self.tracer.check(points, query.sent))
        if self.tracer and self.tracer.replaced:
            if self._batch_lookups:
                self._batches.saw_replaced(self.tracer.replaced, (height for height, _ in confirmed))
            self.tracer.replaced.clear()
        return sorted(confirmed)

    def denied(self) -> list[Point]:
        """Return the saved blocks, not above the tip, that the node has repeatedly reported as missing."""
        heights = {
            query.requested_height
            for query in self._lookups
            if query.requested_height is not None and query.result(self.fact) == "absent"
        }
        if self.served:
            heights = set(filterfalse(self.served.may_lag, heights))
        tip = -1 if self.tip is None else self.tip
        return [point for height in sorted(heights) if height <= tip for point in self.anchors.deny(height)]

    def note_served(self, t: float) -> None:
        """Record which of its final blocks the node served or lacked in the sample at ``t``."""
        if self.served:
            tip = -1 if self.tip is None else self.tip
            is_served = {
                height: result == "found"
                for query in self._lookups
                if (height := query.requested_height) is not None and height <= tip
                if (result := query.result(self.fact)) != "failed"
            }
            self.served.update(t, self.tip, is_served)

    def reread_height(self, t: float) -> int | None:
        """Choose the height of an old block to read again, to check that the node has not replaced it.

        There are two sources: the blocks saved before faults (``anchors``), and the node's former tips (the
        tracer). They take turns, except that a saved block comes first just after its fault has ended or the
        node has restarted. A spare turn goes to a block that the node was late to serve. Return None if there
        is nothing to read.
        """
        if self.tip is None:
            return None
        height = self.anchors.urgent_height(self.tip, t)
        if height is None and self.final:
            height = self.final.next_height(self.tip, t)
        self._anchors_first = not self._anchors_first
        if height is None and (self._anchors_first or self.tracer is None):
            height = self.anchors.routine_height(self.tip, t)
        if height is None and self.tracer:
            height = self.tracer.next_height(self.tip)
        if height is None and self.served and self.slots.next_height() is None:
            # Every second turn is left for new blocks, unless the late ones pile up.
            height = self.served.next_overdue(self.tip, t if self._anchors_first else t - LAG_S)
        return height

    def next_batch(self) -> list[tuple[QueryState, int]]:
        """Choose the heights to read together, each with its query."""
        heights = self._batches.next_heights(len(self._batch_lookups)) if self._batch_lookups else ()
        return list(zip(self._batch_lookups, heights, strict=False))

    def idle_height(self) -> int | None:
        """Return the height to request when there is nothing else to read, or None to send no request.

        That is the tip's height if the node has no query for its tip block, because a replacement of that
        block would otherwise go unnoticed. A final tip is read now and then, so that its loss has a date.
        """
        is_due = self.served is not None and self.served.is_idle
        return self.tip if is_due or not self.has_tip_query else None


def share_head_lookup(chains: Mapping[str, NodeChain]) -> None:
    """Let one node's lookup for ``head`` read its final blocks too, unless they have a lookup in any unit."""
    head, final = chains.get("head"), chains.get("finalized")
    has_own = any(chain.lookup for fact, chain in chains.items() if fact.partition("_")[0] == "finalized")
    if head and head.lookup and final and not has_own:
        head.final = FinalHeights(final.anchors)


def by_layer(chains: Mapping[str, NodeChain]) -> list[Mapping[str, NodeChain]]:
    """Group the nodes' chains by protocol layer, because only heights within a layer are comparable.

    If any chain has no layer, all chains form one group.
    """
    layers = dict.fromkeys(chain.layer for chain in chains.values())
    if "" in layers:
        return [chains]
    return [{node: chain for node, chain in chains.items() if chain.layer == layer} for layer in layers]

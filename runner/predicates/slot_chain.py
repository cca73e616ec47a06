"""A node's current chain, block by block, on a chain whose heights are time slots.

The ``parent`` and ``proposer`` of a block are known if any node reported the block as its ``head``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain
from math import ceil, floor, inf
from typing import NamedTuple

from runner.predicates.block_ledger import Ledger
from runner.predicates.fact_history import FactHistory
from runner.predicates.snapshot import EMPTY, Point

HEAD, PARENT, PROPOSER = "head", "parent", "proposer"


class Block(NamedTuple):
    """A block, and the time at which any node first reported it. Unknown fields are None."""

    slot: int
    root: str
    seen: float
    parent: str | None
    proposer: int | None


class Link(NamedTuple):
    """A block of a chain, and the number of slots directly below it that are known to be empty."""

    block: Block
    empty: int


class Period(NamedTuple):
    """Consecutive slots of a chain. A slot that is neither missed nor in ``blocks`` is unknown."""

    slots: int
    missed: int
    blocks: list[Block]

    @property
    def unknown(self) -> int:
        """The number of slots that may or may not have a block."""
        return self.slots - self.missed - len(self.blocks)


def _count_empty_slots(links: Iterable[Link], first_slot: int, last_slot: int) -> int:
    """Count the slots from ``first_slot`` to ``last_slot`` that the links of a chain show to be empty."""
    count = 0
    for block, empty_below in links:
        gap_start = max(block.slot - empty_below, first_slot)
        gap_end = min(block.slot, last_slot + 1)  # exclusive
        count += max(0, gap_end - gap_start)
    return count


class SlotChains:
    """The chains of one layer's nodes at one instant. ``attributed``: blocks need their proposers."""

    def __init__(self, memory: FactHistory, *, attributed: bool = False) -> None:
        """Read the facts ``head``, ``parent`` and, if ``attributed``, ``proposer`` from ``memory``."""
        self._ledger: Ledger = memory.ledgers.get(HEAD, Ledger())
        self._ledger.flush()  # apply the queued reports, so that each node's chain is up to date
        self._heads = memory.series(HEAD)
        self._proposers = memory.series(PROPOSER) if attributed else {}
        self._parents = memory.texts.get(PARENT, {})
        self._blocks: dict[Point, Block] = {}

    def tip(self, node: str) -> Block | None:
        """Return the node's last reported head."""
        point = self._ledger.tip.get(node)
        return self._block(*point) if point else None

    def period(
        self, node: str, start: float, now: float, slot_s: float, limit: int | None = None, back: int = 0
    ) -> Period | None:
        """Return a node's blocks and missed slots from the time ``start`` to ``now``; None without a head.

        A slot lasts ``slot_s`` seconds. Slots keep passing after the head, so a halted chain misses them.

        The period ends with the last completed slot, or ``back`` slots before that. With ``limit``, it has at
        most that many slots, the latest. Without ``limit``, it always extends at least to the head.
        """
        tip = self.tip(node)
        if tip is None:
            return None
        # Convert both times to slots, counting from the time at which the head (``tip``) was first seen.
        first_slot = tip.slot + ceil((start - tip.seen) / slot_s)
        current_slot = tip.slot + floor((now - tip.seen) / slot_s)
        last_slot = current_slot - 1 - back
        if limit is None:
            last_slot = max(last_slot, tip.slot)
        else:
            first_slot = max(first_slot, last_slot - limit + 1)
        links = list(self.walk(node, first_slot))
        # Every slot of the period that comes after the head has no block.
        first_slot_after_head = max(tip.slot + 1, first_slot)
        missed_after_head = max(0, last_slot - first_slot_after_head + 1)
        missed_below_head = _count_empty_slots(links, first_slot, last_slot)
        return Period(
            slots=max(0, last_slot - first_slot + 1),
            missed=missed_after_head + missed_below_head,
            blocks=[link.block for link in links if link.block.slot <= last_slot],
        )

    def walk(self, node: str, lowest: int) -> Iterator[Link]:
        """Yield the known blocks of a node's chain, from its head down to the slot ``lowest``.

        Each link also counts the empty slots directly below its block. If the block's parent is unknown, that
        count is 0, and the walk continues with the node's next lower block.
        """
        block = self.tip(node)
        while block is not None and block.slot >= lowest:
            previous = self._parent(block)
            if previous is not None:
                yield Link(block, empty=block.slot - previous.slot - 1)
            else:
                yield Link(block, empty=0)
                previous = self._highest_block_below(node, block.slot)
            block = previous

    def _highest_block_below(self, node: str, ceiling_slot: int) -> Block | None:
        """Return the highest block that the node has reported on its chain below a slot, if any."""
        hash_by_slot = self._ledger.chain.get(node, {})
        lower_slots = (slot for slot, root in hash_by_slot.items() if slot < ceiling_slot and root != EMPTY)
        highest_slot = max(lower_slots, default=None)
        return None if highest_slot is None else self._block(highest_slot, hash_by_slot[highest_slot])

    def _parent(self, block: Block) -> Block | None:
        """Find a block's parent among the reported blocks, trying the previous slot first."""
        by_slot = self._ledger.reports  # the block hashes that were reported for each slot
        if block.parent is None:
            return None
        candidates = chain((block.slot - 1,), reversed(by_slot))
        for slot in candidates:
            if slot < block.slot and block.parent in by_slot.get(slot, ()):
                return self._block(slot, block.parent)
        return None

    def _block(self, slot: int, root: str) -> Block:
        """Return the block with the hash ``root`` in a slot, with its parent and proposer if they are known.

        A node reports a parent and a proposer only for its current head. So they are taken from a node for
        which this block was the head when it first reported the block. If there is no such node, they are
        None. The result is cached.
        """
        if (slot, root) not in self._blocks:
            reporters = self._ledger.reports[slot][root]  # node → the time of its first report
            parent = proposer = None
            for node, t in reporters.items():
                if parent is None and node in self._heads and self._heads[node].at(t) == slot:
                    parent = self._parents[node].at(t) if node in self._parents else None
                    proposer = self._proposers[node].at(t) if node in self._proposers else None
            first_seen = min(reporters.values(), default=inf)
            proposer_index = None if proposer is None else int(proposer)
            self._blocks[slot, root] = Block(slot, root, first_seen, parent, proposer_index)
        return self._blocks[slot, root]

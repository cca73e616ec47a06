"""A node's current chain, block by block, on a chain whose heights are time slots.

The ``parent`` and ``proposer`` of a block are known if any node reported the block as its ``head``.
"""

from __future__ import annotations

from collections.abc import Iterator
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


class SlotChains:
    """The chains of one layer's nodes at one instant. ``attributed``: blocks need their proposers."""

    def __init__(self, memory: FactHistory, *, attributed: bool = False) -> None:
        self._ledger: Ledger = memory.ledgers.get(HEAD, Ledger())
        self._ledger.flush()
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
        """Return the slots since the time ``start``, or the last ``limit`` of them; None without a head.

        The age of the head gives the slots that have passed since, so a halted chain keeps missing slots. The
        present slot is left out of the last ``limit``, and otherwise until its block arrives. The period ends
        ``back`` slots earlier.
        """
        tip = self.tip(node)
        if tip is None:
            return None
        # Convert both times to slots, relative to the head's slot and the time at which it was first
        # ``seen``.
        first_slot = tip.slot + ceil((start - tip.seen) / slot_s)
        last_slot = tip.slot + floor((now - tip.seen) / slot_s) - 1 - back
        if limit is None:
            last_slot = max(last_slot, tip.slot)
        else:
            first_slot = max(first_slot, last_slot - limit + 1)
        links = list(self.walk(node, first_slot))
        # Missed slots are those after the head, and the empty slots below each block, within the period.
        missed = max(0, last_slot - max(tip.slot, first_slot - 1))
        for block, empty_below in links:
            gap_start = max(block.slot - empty_below, first_slot)
            gap_end = min(block.slot, last_slot + 1)  # exclusive
            missed += max(0, gap_end - gap_start)
        return Period(
            max(0, last_slot - first_slot + 1),
            missed,
            [link.block for link in links if link.block.slot <= last_slot],
        )

    def walk(self, node: str, lowest: int) -> Iterator[Link]:
        """Yield the known blocks of a node's chain, from its head down to the slot ``lowest``.

        Each link also counts the empty slots directly below its block: 0 if the block's parent is unknown.
        """
        block = self.tip(node)
        while block is not None and block.slot >= lowest:
            previous = self._parent(block)
            if previous is not None:
                yield Link(block, block.slot - previous.slot - 1)
            else:
                yield Link(block, 0)
                # The parent is unknown, so continue with the node's next lower block.
                chain = self._ledger.chain.get(node, {})
                slot = max(
                    (
                        block_slot
                        for block_slot, root in chain.items()
                        if block_slot < block.slot and root != EMPTY
                    ),
                    default=None,
                )
                previous = None if slot is None else self._block(slot, chain[slot])
            block = previous

    def _parent(self, block: Block) -> Block | None:
        """Find a block's parent among the reported blocks, trying the previous slot first."""
        by_slot = self._ledger.reports
        if block.parent is None:
            return None
        candidates = chain((block.slot - 1,), reversed(by_slot))
        slot = next(
            (slot for slot in candidates if slot < block.slot and block.parent in by_slot.get(slot, ())), None
        )
        return None if slot is None else self._block(slot, block.parent)

    def _block(self, slot: int, root: str) -> Block:
        """Return a block, with the parent and proposer that a node reported while the block was its head."""
        if (slot, root) not in self._blocks:
            reporters = self._ledger.reports[slot][root]
            parent = proposer = None
            for node, t in reporters.items():
                if parent is None and node in self._heads and self._heads[node].at(t) == slot:
                    parent = self._parents[node].at(t) if node in self._parents else None
                    proposer = self._proposers[node].at(t) if node in self._proposers else None
            first_seen = min(reporters.values(), default=inf)
            proposer_index = None if proposer is None else int(proposer)
            self._blocks[slot, root] = Block(slot, root, first_seen, parent, proposer_index)
        return self._blocks[slot, root]

"""A node's current chain, block by block, on a chain that is scheduled in time slots.

The ``parent`` and ``proposer`` of a block are known if any node reported the block as its ``head``.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, chain
from math import ceil, floor, inf
from typing import NamedTuple

from runner.evidence.decision import time_alignment
from runner.evidence.decision.time_alignment import polled_at
from runner.evidence.finality.blocks.block_ledger import Ledger
from runner.evidence.finality.blocks.points import EMPTY, Point
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.layers import SLOT
from runner.evidence.observed.time_series import Series

HEAD, PARENT, PROPOSER = "head", "parent", "proposer"
LATE = 0.75
"""The fraction of a slot by which block numbers must fall behind the clock to show an empty slot."""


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
    """Latest first."""
    is_halted: bool
    """Whether no block has followed the last missed slot."""
    last_missed_at: float
    """When the latest slot without a block began; -inf if none is known."""
    suspected: int = 0
    """The slots directly below the head that are empty, unless the head was merely late."""

    @property
    def unknown(self) -> int:
        """The number of slots that may or may not have a block."""
        return self.slots - self.missed - len(self.blocks)


def _count_empty_slots(links: Iterable[Link], first_slot: int, last_slot: int) -> int:
    """Count the slots from ``first_slot`` to ``last_slot`` that the links of a chain show to be empty."""
    return sum(
        max(0, min(block.slot, last_slot + 1) - max(block.slot - empty, first_slot)) for block, empty in links
    )


def _renumbered(links: Sequence[Link], slot_s: float, *, is_precise: bool) -> list[Link]:
    """Number the blocks below the head by slot, on a chain whose heights may count blocks.

    Each empty slot then leaves the heights one slot further behind the clock, for good. That tells it from a
    late block once the next block has followed. Until then, only whole slots without a block are empty. If
    the times are not precise, such slots are unknown.
    """
    if not links or any(link.empty for link in links):  # only slots can be skipped
        return list(links)
    lags = list(accumulate((block.seen / slot_s - block.slot for block, _ in links), min))
    shifts = [floor(lag - lags[-1] + 1 - LATE) for lag in lags]
    renumbered = []
    for i, (block, _) in enumerate(links):
        empty = 0
        if is_precise and i + 1 < len(links) and block.parent == (parent := links[i + 1].block).root:
            empty = shifts[i] - shifts[i + 1]
            if i == 0:
                empty = max(0, min(empty, floor((block.seen - parent.seen) / slot_s + 0.05) - 1))
        renumbered.append(Link(block._replace(slot=block.slot + shifts[i] - shifts[0]), empty))
    return renumbered


class SlotChains:
    """The chains of one layer's nodes at one instant. ``attributed``: blocks need their proposers."""

    def __init__(self, memory: FactHistory, *, attributed: bool = False) -> None:
        self._memory = memory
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

    def head_at(self, node: str, t: float) -> Block | None:
        """Return the head that the node had last reported at the time ``t``."""
        slot = self._heads[node].at(t) if node in self._heads else None
        reports = self._ledger.reports.get(int(slot), {}) if slot is not None else {}
        roots = [(by[node], root) for root, by in reports.items() if by.get(node, inf) <= t and root != EMPTY]
        return self._block(int(slot), max(roots)[1]) if slot is not None and roots else None

    def above(self, slot: int) -> Iterator[Block]:
        """Yield the blocks that any node has reported in later slots."""
        for later, roots in self._ledger.reports.items():
            if later > slot:
                yield from (self._block(later, root) for root in roots if root != EMPTY)

    def period(
        self, node: str, start: float, now: float, slot_s: float, limit: int | None = None
    ) -> Period | None:
        """Return a node's blocks and missed slots from the time ``start`` on; None without a head.

        Slots keep passing after the head, so a halted chain misses them. The period ends with the last slot
        that was complete when the node was last polled. With ``limit``, it has at most that many slots, the
        latest. Without ``limit``, it extends at least to the head.
        """
        tip = self.tip(node)
        if tip is None:
            return None
        polled = polled_at(self._memory, node, HEAD, now)
        first_slot = tip.slot + ceil((start - tip.seen) / slot_s)
        last_slot = tip.slot + floor(max(0.0, polled - tip.seen) / slot_s) - 1
        if limit is None:
            last_slot = max(last_slot, tip.slot)
        else:
            first_slot = max(first_slot, last_slot - limit + 1)
        links = list(self.walk(node, tip, min(first_slot, tip.slot) - 1))
        suspected = 0
        if self._memory.layers.of(node).units.get(HEAD) != SLOT:
            is_precise = time_alignment.precision_s(self._memory, HEAD) < LATE * slot_s
            links = _renumbered(links, slot_s, is_precise=is_precise)
            if is_precise and len(links) > 1 and tip.parent == links[1].block.root:
                suspected = max(0, tip.slot - links[0].empty - max(first_slot, links[1].block.slot + 1))
        missed_after_head = max(0, last_slot + 1 - max(tip.slot + 1, first_slot))
        below_blocks = (block.slot - 1 for block, empty in links if empty)
        last_missed = last_slot if missed_after_head else min(last_slot, max(below_blocks, default=-inf))
        return Period(
            slots=max(0, last_slot - first_slot + 1),
            missed=missed_after_head + _count_empty_slots(links, first_slot, last_slot),
            blocks=[block for block, _ in links if first_slot <= block.slot <= last_slot],
            is_halted=missed_after_head > 0,
            last_missed_at=tip.seen + (last_missed - tip.slot) * slot_s,
            suspected=suspected,
        )

    def walk(self, node: str, head: Block, lowest: int = 0) -> Iterator[Link]:
        """Yield the known blocks of a node's chain, from ``head`` down to the slot ``lowest``.

        Each link also counts the empty slots directly below its block. If the block's parent is unknown, that
        count is 0, and the walk continues with the node's next lower block.
        """
        block: Block | None = head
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

        They come from a node that reported the block as its head, and was polled for them at the same time.
        """
        if (slot, root) not in self._blocks:
            reporters = self._ledger.reports[slot][root]  # node → the time of its first report
            parent = proposer = None
            for node, t in reporters.items():
                if parent is None and node in self._heads and self._heads[node].at(t) == slot:
                    parent = self._with_head(self._parents, PARENT, node, t)
                    proposer = self._with_head(self._proposers, PROPOSER, node, t)
            first_seen = min(reporters.values(), default=inf)
            proposer_index = None if proposer is None else int(proposer)
            self._blocks[slot, root] = Block(slot, root, first_seen, parent, proposer_index)
        return self._blocks[slot, root]

    def _with_head[Value](
        self, series: Mapping[str, Series[Value]], fact: str, node: str, t: float
    ) -> Value | None:
        age_s = polled_at(self._memory, node, HEAD, t) - polled_at(self._memory, node, fact, t)
        return series[node].at(t) if node in series and abs(age_s) < self._memory.sample_s / 2 else None

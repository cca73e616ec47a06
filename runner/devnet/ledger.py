"""One node's view of the chain: finalized and pending blocks, latest justified block and head.

The fork choice is the longest chain that extends the latest justified block; ties go to the higher-ranked
proposer, then to the greater hash. It depends on nothing else, so nodes with the same blocks and justified
block agree. The voting rules are in ``consensus``.
"""

from __future__ import annotations

import hashlib
from functools import lru_cache

from runner.devnet.frames import Block

PROPOSERS = 5


class BlockRefused(Exception):
    """A block that cannot be accepted; the message says why."""


class Orphan(BlockRefused):
    """A block whose parent is not known (yet)."""


@lru_cache(maxsize=256)
def proposers(layer: int, nodes: int) -> tuple[int, ...]:
    """Return the node indices of a layer's proposers: the primary, then up to four fallbacks."""
    chosen: list[int] = []
    attempt = 0
    # Hash the layer number, so that all nodes agree. Each 4 bytes of the digest select one candidate.
    while len(chosen) < min(PROPOSERS, nodes):
        digest = hashlib.sha256(f"{layer}/{attempt}".encode()).digest()
        for offset in range(0, 32, 4):
            node_index = int.from_bytes(digest[offset : offset + 4], "big") % nodes
            if node_index not in chosen and len(chosen) < PROPOSERS:
                chosen.append(node_index)
        attempt += 1
    return tuple(chosen)


def _next_state(state: str, block: Block, applied: tuple[str, ...]) -> str:
    """Return the state hash after a block, from the previous one and the transactions that it applied."""
    text = f"{state}|{block.layer}|{block.proposer}"
    return hashlib.sha256("\n".join((text, *applied)).encode()).hexdigest()[:16]


class Ledger:
    """One node's chain. ``final`` lists finalized blocks by height; ``live`` holds those above.

    ``contents`` lists the transactions that each finalized block applied, and ``applied`` is their union.
    """

    def __init__(self, network: str, nodes: int) -> None:
        """Start a chain of ``nodes`` nodes at its genesis block, whose parent is the ID ``network``."""
        self.nodes = nodes
        genesis = Block(layer=0, height=0, parent=network, proposer=0)
        self.final: list[Block] = [genesis]
        self.final_heights: dict[str, int] = {genesis.hash: 0}
        self.live: dict[str, Block] = {}
        self.justified = genesis
        self.head = genesis
        self.state = _next_state("", genesis, ())
        """A hash of the state after the finalized blocks."""
        self.contents: list[tuple[str, ...]] = [()]
        """The transactions that each finalized block applied, by height."""
        self.applied: set[str] = set()
        """All transactions in ``contents``."""

    @property
    def finalized(self) -> Block:
        """The last finalized block."""
        return self.final[-1]

    def knows(self, name: str) -> bool:
        """Return whether a pending block (``live``) or a finalized one has the hash ``name``."""
        return name in self.live or name in self.final_heights

    def get(self, name: str) -> Block | None:
        """Return the block with the hash ``name``, or None.

        ``live`` holds the pending blocks, and ``final_heights`` maps a finalized block's hash to its height.
        """
        if name in self.live:
            return self.live[name]
        position = self.final_heights.get(name)
        return None if position is None else self.final[position]

    def rank(self, block: Block) -> int:
        """Return the rank of the block's proposer in its layer, or ``PROPOSERS`` if not eligible."""
        order = proposers(block.layer, self.nodes)
        return order.index(block.proposer) if block.proposer in order else PROPOSERS

    def _fork_choice_key(self, block: Block) -> tuple[int, int, str]:
        """Return a key that is greatest for the best head: by height, then proposer priority, then hash."""
        return (block.height, -self.rank(block), block.hash)

    def add(self, block: Block) -> None:
        """Validate and add a block, without checking the time. Raises ``Orphan`` or ``BlockRefused``.

        The block becomes the head if it wins the fork choice.
        """
        parent = self.get(block.parent)
        if parent is None:
            if block.height <= self.finalized.height:
                raise BlockRefused("the block conflicts with the finalized chain")
            raise Orphan("the parent block is unknown")
        if parent.height < self.finalized.height:
            raise BlockRefused("the block conflicts with the finalized chain")
        if block.height != parent.height + 1 or block.layer <= parent.layer:
            raise BlockRefused("the block's height or layer does not follow its parent's")
        if self.rank(block) >= PROPOSERS:
            raise BlockRefused("the proposer is not eligible in this layer")
        self.live[block.hash] = block
        outranks_head = self._fork_choice_key(block) > self._fork_choice_key(self.head)
        if outranks_head and self.descends(block, self.justified):
            self.head = block

    def descends(self, block: Block, ancestor: Block) -> bool:
        """Return whether ``block`` is ``ancestor`` or descends from it."""
        current: Block | None = block
        while current is not None and current.height > ancestor.height:
            if current.hash == self.head.hash and ancestor.hash == self.justified.hash:
                # The head always descends from the justified block. This saves a long walk in a partition.
                return True
            current = self.get(current.parent)
        return current is not None and current.hash == ancestor.hash

    def justify(self, block: Block) -> bool:
        """Mark a block as justified, which makes it the root of the fork choice.

        Returns False unless it is newer than the current justified block and extends the finalized chain.
        """
        if block.layer <= self.justified.layer or not self.descends(block, self.finalized):
            return False
        self.justified = block
        self.choose()
        return True

    def finalize(self, block: Block) -> list[Block]:
        """Finalize ``block`` and its ancestors, and prune conflicting forks.

        Returns the newly finalized blocks, or an empty list if ``block`` conflicts with the finalized chain.
        """
        newly_final: list[Block] = []
        current: Block | None = block
        while current is not None and current.height > self.finalized.height:
            newly_final.append(current)
            current = self.get(current.parent)
        if current is None or current.hash != self.finalized.hash:
            return []
        for final_block in reversed(newly_final):
            self.final_heights[final_block.hash] = final_block.height
            self.final.append(final_block)
            self.apply(final_block)
        # Of the pending blocks (``live``), keep only the descendants of the finalized block.
        descendants = {block.hash}
        live: dict[str, Block] = {}
        for other in sorted(self.live.values(), key=lambda pending: pending.height):
            if other.parent in descendants:
                descendants.add(other.hash)
                live[other.hash] = other
        self.live = live
        if self.justified.hash not in descendants:
            self.justified = block
        self.choose()  # recompute the head
        return newly_final[::-1]

    def apply(self, block: Block) -> None:
        """Apply the new transactions of a block that was just finalized, and update the state hash."""
        transactions = self.applicable(block)
        self.contents.append(transactions)  # ``contents`` has the applied transactions by height
        self.applied.update(transactions)
        self.state = _next_state(self.state, block, transactions)

    def applicable(self, block: Block) -> tuple[str, ...]:
        """Return the block's transactions, without duplicates and those already applied."""
        if not block.transactions:
            return ()
        new_keys = tuple(key for key in dict.fromkeys(block.transactions) if key not in self.applied)
        # If nothing was filtered out, share the block's own tuple instead of keeping a copy.
        return block.transactions if len(new_keys) == len(block.transactions) else new_keys

    def choose(self) -> None:
        """Set the head to the best of the justified block and its pending (``live``) descendants."""
        descendants = {self.justified.hash}
        best = self.justified
        for block in sorted(self.live.values(), key=lambda pending: pending.height):
            if block.parent in descendants:
                descendants.add(block.hash)
                if self._fork_choice_key(block) > self._fork_choice_key(best):
                    best = block
        self.head = best

    def forget_after(self, layer: int) -> int:
        """Drop blocks after ``layer`` that were accepted under clock skew, and return their count.

        The justified block and its ancestors are kept.
        """
        justified_chain: set[str] = set()
        current: Block | None = self.justified
        while current is not None and current.hash in self.live:
            justified_chain.add(current.hash)
            current = self.live.get(current.parent)
        forgotten = {
            block_hash
            for block_hash, block in self.live.items()
            if block.layer > layer and block_hash not in justified_chain
        }
        if forgotten:
            self.live = {
                block_hash: block for block_hash, block in self.live.items() if block_hash not in forgotten
            }
            self.choose()
        return len(forgotten)

    def line(self, start: int, count: int) -> list[Block]:
        """Return up to ``count`` blocks of the canonical chain, from height ``start``."""
        unfinalized: list[Block] = []
        current: Block | None = self.head
        while current is not None and current.height > self.finalized.height and current.height >= start:
            unfinalized.append(current)
            current = self.live.get(current.parent)
        return [*self.final[max(start, 0) : start + count], *reversed(unfinalized)][:count]

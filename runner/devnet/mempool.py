"""The mempool. A transaction is a short string that is applied once, however often it is sent.

A node persists a client's transaction before acknowledging it. Every known transaction is in the pool, in the
canonical chain, or finalized. A reorg returns the transactions of dropped blocks to the pool, so none is
lost.

Transactions are piggybacked on frames that are sent anyway, because waking a hundred nodes for each would
dominate the CPU cost.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

from runner.devnet.config import Config
from runner.devnet.events import Store
from runner.devnet.frames import MAX_TRANSACTIONS, Block, Frame
from runner.devnet.ledger import Ledger
from runner.devnet.peering import Peering, PeerLink

POOL_LIMIT = 10_000
"""Pool size at which client submissions are rejected."""
GOSSIP_POOL_LIMIT = 10 * POOL_LIMIT
"""Higher limit for gossiped transactions, because the sides' pools merge after a partition."""


class Transactions(Peering):
    """The part of the core that holds transactions until a block includes them.

    ``line`` is the canonical chain by block hash, from a finalized block to the head, as of the last
    ``follow``.
    """

    ledger: Ledger

    def __init__(self, config: Config) -> None:
        super().__init__(config)
        self.pool: dict[str, None] = {}
        """The pending transactions, as an ordered set."""
        self.line: dict[str, Block] = {}
        """The canonical chain by block hash, in order from the finalized block to the head."""
        self.included: set[str] = set()
        """The transactions of the blocks in ``line``."""

    # -- receiving --

    def has_room(self) -> bool:
        """Return whether the pool accepts more client transactions."""
        return len(self.pool) < POOL_LIMIT

    def on_submitted(self, key: str) -> None:
        """Persist a client's transaction unless it is finalized, and pool it if it is new.

        A known transaction is persisted too: it may have come only from gossip or a block that a reorg can
        drop.
        """
        if key not in self.ledger.applied:
            self.out.append(Store(["t", key]))  # "t" tags a transaction record
        if self.is_new(key):
            self.hold([key])

    def on_transactions(self, link: PeerLink, keys: list[str]) -> None:
        """Add the new transactions that a peer gossiped to the pool, unless it is full, and relay them."""
        if len(self.pool) < GOSSIP_POOL_LIMIT:
            self.hold(key for key in keys if self.is_new(key))
        # The sender already has these transactions, so take them out of its gossip queue.
        self.spare(link, keys)

    def is_new(self, key: str) -> bool:
        """Return whether a transaction is in neither the pool nor the canonical chain."""
        return key not in self.pool and not self.is_in_chain(key)

    def is_in_chain(self, key: str) -> bool:
        """Return whether the canonical chain includes a transaction."""
        return key in self.included or key in self.ledger.applied

    def hold(self, keys: Iterable[str]) -> None:
        """Add transactions to the pool and queue them for gossip to all peers."""
        fresh = dict.fromkeys(keys)
        self.pool.update(fresh)
        for link in self.links.values():
            link.news.update(fresh)

    # -- sending --

    def spare(self, link: PeerLink, keys: Iterable[str]) -> None:
        """Remove transactions from a peer's gossip queue (``news``)."""
        if link.news:
            for key in keys:
                link.news.pop(key, None)

    def add_transactions(self, link: PeerLink, frame: Frame) -> None:
        """Move up to ``MAX_TRANSACTIONS`` from the peer's gossip queue into a frame."""
        frame.transactions = list(islice(link.news, MAX_TRANSACTIONS))
        self.spare(link, frame.transactions)

    def next_transactions(self) -> tuple[str, ...]:
        """Return the transactions for a new block on the current head."""
        self.follow()  # first update the pool for that head
        return tuple(islice(self.pool, MAX_TRANSACTIONS))

    # -- the chain --

    def follow(self) -> None:
        """Update the pool after the ledger's head has changed.

        Transactions that the new blocks include leave the pool. Those of blocks that a reorg has replaced
        return to it. To find both kinds of block, ``self.line`` remembers the canonical chain as of the last
        call, and ``self.included`` its transactions.
        """
        ledger, known_chain = self.ledger, self.line  # block hash → block, oldest first
        known_head_hash = next(reversed(known_chain), None)
        if known_head_hash == ledger.head.hash:
            return
        added, common_ancestor = self._blocks_missing_from_line()
        dropped = self._truncate_line(common_ancestor)  # the blocks that a reorg has replaced
        for block in dropped:
            self.included.difference_update(block.transactions)
        for block in reversed(added):
            known_chain[block.hash] = block
            self.included.update(block.transactions)
            self._remove_from_pool(block.transactions)
        if dropped:
            self.on_dropped(dropped[::-1])
        # Forget the blocks below the finalized one.
        while True:
            oldest = next(iter(known_chain.values()))
            if oldest.height >= ledger.finalized.height:
                break
            del known_chain[oldest.hash]
            self.included.difference_update(oldest.transactions)

    def _blocks_missing_from_line(self) -> tuple[list[Block], Block | None]:
        """Find the canonical blocks that the mempool has not seen yet, by walking back from the head.

        Return those blocks, newest first, and the known block on which they build. That block is None if the
        walk meets no known block, as on the first call.
        """
        ledger, known_chain = self.ledger, self.line
        current: Block | None = ledger.head
        missing: list[Block] = []
        while current is not None and current.hash not in known_chain:
            missing.append(current)
            # If no block is known yet, go back only as far as the finalized block.
            if not known_chain and current.height <= ledger.finalized.height:
                return missing, None
            current = ledger.get(current.parent)
        return missing, current

    def _truncate_line(self, last_kept: Block | None) -> list[Block]:
        """Remove the blocks above ``last_kept`` from ``line``, or all if None. Return them newest first."""
        line = self.line
        removed: list[Block] = []
        while line and (last_kept is None or next(reversed(line)) != last_kept.hash):
            _, newest = line.popitem()
            removed.append(newest)
        return removed

    def _remove_from_pool(self, keys: tuple[str, ...]) -> None:
        """Remove transactions from the pool and from every peer's gossip queue."""
        for key in keys:
            self.pool.pop(key, None)
        for link in self.links.values():
            self.spare(link, keys)

    def on_dropped(self, blocks: list[Block]) -> None:
        """Return the transactions of blocks dropped by a reorg (lowest first) to the pool."""
        self.hold(key for block in blocks for key in block.transactions if self.is_new(key))

"""A node's state machine, without I/O: ``handle(now, event)`` returns the actions to perform.

This module implements gossip of blocks, acks, votes and the head, and range sync for peers that are behind.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from runner.devnet.config import Config
from runner.devnet.consensus import LATE_ACK, Consensus
from runner.devnet.events import (
    Accepted,
    Action,
    Closed,
    Dialled,
    Event,
    Log,
    Now,
    Received,
    Send,
    Submitted,
)
from runner.devnet.frames import BATCH, Ack, Block, Frame, Vote, portion, read_block, read_transaction
from runner.devnet.ledger import BlockRefused, Orphan
from runner.devnet.peering import PING_S, PeerLink

SYNC_S = 2.0
RECENT = 16


def _head_height(link: PeerLink) -> int:
    """Return the height of the head that a peer last announced, or 0 if there is none."""
    height, _ = link.head or (0, "")
    return height


class Core(Consensus):
    """A complete node, restored from its disk ``records`` in the order written.

    It does no I/O and reads no clock. Its only randomness is seeded with its name.
    """

    def __init__(self, config: Config, records: Iterable[Sequence[Any]] = ()) -> None:
        super().__init__(config)
        self.syncing: int | None = None
        """The ID of the link from which a range of blocks is awaited."""
        self.sync_until = 0.0
        """The monotonic time at which that request times out."""
        self.sync_from = 0
        """The height from which to request blocks; 0 means just above the finalized block."""
        self.learn(dict(config.peers), store=False)
        self.restore(records)
        self.out.clear()  # discard the actions that replaying the records has queued

    # -- recovery from disk --

    def restore(self, records: Iterable[Sequence[Any]]) -> None:
        """Replay the disk records, skipping invalid ones."""
        for record in records:
            try:
                self._replay_record(record)
            except (BlockRefused, ValueError, TypeError, IndexError, KeyError):
                continue
        # Update the mempool for the restored head, and drop the transactions that the chain includes.
        self.follow()
        self.pool = {key: None for key in self.pool if not self.is_in_chain(key)}

    def _replay_record(self, record: Sequence[Any]) -> None:
        """Apply one disk record. Its first item gives the kind."""
        kind = record[0]
        if kind == "b":  # block
            block = read_block(record[1:])
            if not self.ledger.knows(block.hash):
                self.ledger.add(block)
        elif kind == "t":  # transaction
            self.pool[read_transaction(record[1])] = None
        elif kind == "v":  # this node's vote: ["v", layer, target hash, source layer, source hash]
            layer, source_layer = record[1], record[3]
            self.voted, self.voted_source = max(self.voted, layer), max(self.voted_source, source_layer)
            self.blank = False  # the node has a vote history
        elif kind == "c":  # certificate: a link with a quorum of votes
            link = Vote(
                layer=record[1],
                target=record[2],
                source_layer=record[3],
                source=record[4],
                bits=int(record[5], 16),
            )
            self.certify(link, store=False)
        elif kind == "p":  # peer addresses
            self.learn(record[1], store=False)
        elif kind == "r":  # recovered vote history
            layer, source_layer = record[1], record[2]
            self.voted, self.voted_source = max(self.voted, layer), max(self.voted_source, source_layer)
            self.blank = False

    # -- events --

    def handle(self, now: Now, event: Event) -> list[Action]:
        """Process an event and return the actions to perform, in order.

        After every event, ``follow`` updates the mempool for the current head. Handlers queue actions in
        ``out``.
        """
        if isinstance(event, Accepted):
            self.on_accepted(event.link, now)
        elif isinstance(event, Dialled | Closed | Received):
            link = self.links.get(event.link)
            if link is not None:
                self._on_link(link, event, now)
        elif isinstance(event, Submitted):
            self.on_submitted(event.transaction)
        else:
            # A tick: maintain the peer connections, propose and vote, and request missing blocks.
            self.tend(now)
            self.decide(now)
            self.catch_up(now)
            # Ping all peers together so that replies arrive together: wake-ups dominate a node's CPU cost.
            pinging = any(now.mono - link.pinged >= PING_S for link in self.links.values() if link.greeted)
            for link in list(self.links.values()):
                self.flush(link, now, pinging=pinging)
        self.follow()
        outgoing, self.out = self.out, []
        return outgoing

    def _on_link(self, link: PeerLink, event: Dialled | Closed | Received, now: Now) -> None:
        """Handle an event of an existing peer connection: established, closed, or a frame received."""
        if isinstance(event, Dialled):
            self.on_dialled(link, now)
        elif isinstance(event, Closed):
            self.on_closed(link, now)
        elif event.frame is None:
            self.drop(link, now, why="it sent a malformed frame")
        else:
            link.last_received_at = now.mono
            self.on_frame(link, event.frame, now)

    def on_frame(self, link: PeerLink, frame: Frame, now: Now) -> None:
        """Handle a frame, which holds all messages that a peer sent in one tick."""
        # The peer has reached its peer limit, and sent other nodes' addresses instead.
        if frame.full:
            self.learn(frame.peers)
            self.drop(link, now, quiet=True)
            return
        if frame.hello and not link.greeted and not self.on_hello(link, frame.hello, now):
            return
        if not link.greeted:
            self.drop(link, now, quiet=True)
            return
        if frame.ping is not None:
            link.pongs.append(frame.ping)
        if frame.pong is not None:
            self.on_pong(link, frame.pong, now)
            if link.id not in self.links:  # the clock check refused the peer
                return
        self.learn(frame.peers)
        if frame.head is not None:
            link.head = frame.head
            # ``has`` is the set of block hashes that the peer is known to have.
            _, head_hash = frame.head
            link.has[head_hash] = None
        if frame.range is not None:
            self.on_range(link, frame.range, now)
        self.on_blocks(link, frame.blocks, now)
        if frame.transactions:
            self.on_transactions(link, frame.transactions)
        for ack in frame.acks:
            self.merge_ack(ack, link, now)
        for vote in frame.votes:
            self.merge_vote(vote, link, now)
        # The peer requests the chain from this height; the next flush sends it.
        if frame.want is not None:
            link.wanted = frame.want

    def on_up(self, link: PeerLink, now: Now) -> None:
        """Reset the gossip state of a link that has come up, so that everything is sent again."""
        link.version = -1  # matches no version of this node's state, and marks the next frame as the first
        # ``news`` holds the transactions that are still to be sent to the peer.
        link.news = dict(self.pool)
        # A node that lost its disk does not know how it voted before, so it must see fresh votes of other
        # nodes before it votes again. Its first connection sets the layer after which votes are fresh.
        if self.recall_after is None:
            self.recall_after = self.layer + 1

    # -- blocks and ranges --

    def on_blocks(self, link: PeerLink, blocks: list[Block], now: Now) -> None:
        """Accept gossiped blocks, and note that the peer has them (``link.has``).

        A block with an unknown parent is recorded as the peer's head, so that its chain is requested later.
        """
        for block in blocks:
            link.has[block.hash] = None
            try:
                self.accept(block, link.name or "?", now)
            except Orphan:
                link.head = (block.height, block.hash)

    def on_range(self, link: PeerLink, blocks: list[Block], now: Now) -> None:
        """Handle a peer's response to a request for a range of blocks, and decide where to continue.

        If the blocks fit this node's chain, the next request starts after them. If not, the peer may be on a
        fork, so start again just above the finalized block. If even that failed, give up on the peer's chain.
        """
        awaited_link_id = self.syncing
        if link.id != awaited_link_id:
            return
        self.syncing = None
        from_height = self.sync_from
        self.sync_from = 0  # means just above the finalized block
        if self._accept_range(link, blocks, now):
            self.sync_from = blocks[-1].height + 1
        elif from_height <= self.ledger.finalized.height + 1:
            link.head = None  # forget the peer's head, so that its chain is not requested again

    def _accept_range(self, link: PeerLink, blocks: list[Block], now: Now) -> bool:
        """Accept a peer's blocks in order until one fails, and log how many were new.

        Return whether there were any blocks, and all of them were accepted.
        """
        new_count = 0
        connects = bool(blocks)
        for block in blocks:
            link.has[block.hash] = None
            is_known = self.ledger.knows(block.hash)
            try:
                connects = self.accept(block, link.name or "?", now, synced=True)
            except Orphan:
                connects = False
            if not connects:
                break
            new_count += not is_known
        if new_count:
            self.out.append(
                Log(f"synced {new_count} blocks up to height {blocks[-1].height} from {link.name}")
            )
        return connects

    def behind(self) -> list[PeerLink]:
        """Return the links to peers that this node is behind: their head is an unknown, unfinalized block.

        A link's ``head`` is the (height, hash) that its peer last announced.
        """
        ledger = self.ledger
        return [
            link
            for link in self.links.values()
            if link.up
            and link.head is not None
            and _head_height(link) > ledger.finalized.height
            and not ledger.knows(link.head[1])
        ]

    def catch_up(self, now: Now) -> None:
        """Request missing blocks from the peer with the highest head, one request at a time."""
        awaits_response = self.syncing is not None and self.syncing in self.links
        if awaits_response and now.mono < self.sync_until:
            return
        self.syncing = None
        links_ahead = self.behind()
        if not links_ahead:
            self.sync_from = 0
            return
        link = max(links_ahead, key=_head_height)
        lowest_height = self.ledger.finalized.height + 1
        # Continue after the last response if the peer has that height; else start above the finalized block.
        can_continue = lowest_height < self.sync_from <= _head_height(link)
        if not can_continue:
            self.sync_from = lowest_height
        self.syncing, self.sync_until = link.id, now.mono + SYNC_S
        self.out.append(Send(link.id, Frame(want=self.sync_from)))

    # -- sending --

    def flush(self, link: PeerLink, now: Now, *, pinging: bool) -> None:
        """Send the peer its pending messages in one frame.

        With ``pinging``, include a ping if one is due. Queued transactions (``news``) are added only to a
        frame that is sent anyway.
        """
        if not link.greeted or link.id not in self.links:
            return
        frame = Frame()
        # Half the interval suffices, so that the pings to all peers fall into the same tick.
        if pinging and now.mono - link.pinged >= PING_S / 2:
            frame.ping = link.pinged = now.mono
        # Answer the latest ping by echoing its timestamp, with the local time for the peer's clock check.
        if link.pongs:
            frame.pong = (link.pongs[-1], now.wall)
            link.pongs.clear()
        if link.up:
            self._add_announcements(link, frame)
        if not frame.empty():
            if link.news and link.up:
                self.add_transactions(link, frame)
            self.out.append(Send(link.id, frame))

    def _add_announcements(self, link: PeerLink, frame: Frame) -> None:
        """Add what the peer lacks to a frame: addresses, a requested range, blocks, the head and tallies."""
        # The list is in the order that the addresses were learned; the peer has a prefix of it.
        if link.announced_peers < len(self.learned_peers):
            frame.peers = {name: self.addresses[name] for name in self.learned_peers[link.announced_peers :]}
            link.announced_peers = len(self.learned_peers)
        # The peer requested the chain from the height ``wanted``. Send as much as fits in a frame, with the
        # votes that prove the latest finalized and justified blocks.
        if link.wanted is not None:
            frame.range = portion(self.ledger.line(link.wanted, BATCH))
            frame.votes = [vote for vote in (self.final_link, self.best_link) if vote is not None]
            link.wanted = None
        # ``version`` counts changes to blocks and tallies; the link has the value that was last sent.
        if link.version == self.version:
            return
        is_first_frame = link.version < 0
        link.version = self.version
        # A new peer also gets the votes that prove the latest finalized and justified blocks.
        if is_first_frame and not frame.votes:
            frame.votes = [vote for vote in (self.final_link, self.best_link) if vote is not None]
        self._add_blocks_and_head(link, frame)
        self._add_tallies(link, frame)

    def _add_blocks_and_head(self, link: PeerLink, frame: Frame) -> None:
        """Add to a frame as many recent blocks as fit, and announce the head if the peer still lacks it."""
        peer_hashes = link.has
        unsent_blocks = [block for block_hash, block in self.recent.items() if block_hash not in peer_hashes]
        frame.blocks = portion(unsent_blocks)
        peer_hashes.update(dict.fromkeys(block.hash for block in frame.blocks))
        if len(frame.blocks) < len(unsent_blocks):
            link.version -= 1  # mark the peer as out of date, so that the next flush sends the rest
        head = self.ledger.head
        if head.hash not in peer_hashes and link.announced_head != head.hash:
            link.announced_head = head.hash
            frame.head = (head.height, head.hash)

    def _add_tallies(self, link: PeerLink, frame: Frame) -> None:
        """Add to a frame the recent acks and votes that the peer does not have yet.

        A set of signers is a bitmap with one bit per node, so ``ours & ~theirs`` is the signers that the peer
        lacks. ``link.known`` has the peer's bitmaps, under keys that start with "a" for acks and "v" for
        votes. A peer that already has a quorum needs no more signers.
        """
        for layer, tally in self.tallies.items():
            if layer < self.layer - 1:
                continue  # too old: its outcome is sent as final_link and best_link
            for target, (acked, blank) in tally.acks.items():
                # These are bitmaps: the nodes that acked, and those among them without a vote history.
                peer_acked, peer_blank = link.known.get(("a", layer, target), (0, 0))
                new_acked, new_blank = acked & ~peer_acked, blank & ~peer_blank
                needs_acks = new_acked and not self._is_quorum(peer_acked)
                if needs_acks or (new_blank and not self._is_quorum(peer_blank)):
                    frame.acks.append(Ack(layer, target, acked, blank))
                    link.known["a", layer, target] = (peer_acked | acked, peer_blank | blank)
            for key, bits in tally.votes.items():
                # ``key`` is (target, source layer, source). Votes do not use the second bitmap.
                peer_bits, _ = link.known.get(("v", layer, *key), (0, 0))
                new_voters = bits & ~peer_bits
                if new_voters and not self._is_quorum(peer_bits):
                    frame.votes.append(Vote(layer, *key, bits))
                    link.known["v", layer, *key] = (peer_bits | bits, 0)

    def _is_quorum(self, bits: int) -> bool:
        """Return whether a peer that knows these acks or votes already has a quorum.

        Does not use ``has_quorum``, so that a bug that overrides it cannot suppress gossip.
        """
        return 3 * self.config.weight(bits) > 2 * self.config.total

    # -- status API --

    def synced(self) -> bool:
        """Return whether the node has peers and none of them reports a longer unknown chain."""
        height = self.ledger.head.height
        return bool(self.ups()) and not any(_head_height(link) > height for link in self.behind())

    def facts(self, now: Now) -> dict[str, Any]:
        """Return the response of ``/status``. A bug may raise ``Unanswered`` to simulate a hang."""
        ledger = self.ledger
        final = ledger.final[-RECENT:]
        return {
            "height": ledger.head.height,
            "head": [ledger.head.height, ledger.head.hash],
            "finalized": [final[-1].height, final[-1].hash],
            "recent": [[block.height, block.hash] for block in final],
            "peers": len(self.ups()),
            "synced": self.synced(),
            "state": ledger.state,
            "layer": self.config.layer_at(now.wall),
            "turn": self.layers_until_turn(self.config.layer_at(now.wall)),
            "clock": now.wall,
            "version": self.config.version,
        }

    def peer_facts(self) -> list[dict[str, Any]]:
        """Return the peer list of ``/peers``."""
        return [
            {"name": link.name, "outbound": link.outbound, "clock_offset_s": round(link.offset or 0.0, 4)}
            for link in self.ups()
        ]

    def block_facts(self, height: int) -> dict[str, Any] | None:
        """Return the response of ``/blocks/HEIGHT``, with applied transactions; None if not final."""
        ledger = self.ledger
        if not 0 <= height <= ledger.finalized.height:
            return None
        block = ledger.final[height]
        return {"height": height, "hash": block.hash, "transactions": ledger.contents[height]}

    # -- scheduling --

    def due_s(self, now: Now) -> float:
        """Return the seconds until this node next needs a tick.

        A layer is the time slot for one block. While the layer lacks a block or this node's ack, wake up at
        the next proposer's turn. Otherwise, sleep until the layer ends. The result is at least 0.002, and at
        most 0.25 because the clock may jump.
        """
        config = self.config
        layer_s = config.layer_s
        start = config.start_of(self.layer)
        phase = (now.wall - start) / layer_s  # the fraction of the layer that has passed
        # Proposers take turns in tenths of the layer, during its first half.
        next_turn_phase = (int(phase / 0.1) + 1) * 0.1 if phase < LATE_ACK else 1.0
        awaits_block_or_ack = self.ledger.head.layer < self.layer or self.acked != self.layer
        phase_left = (next_turn_phase if awaits_block_or_ack else 1.0) - phase
        return min(0.25, max(0.002, phase_left * layer_s))

"""The consensus protocol: block proposal, voting and finality.

It follows Casper FFG (Buterin, Griffith 2017), with a checkpoint in every layer (time slot) and a non-binding
round before each vote. A quorum is more than two thirds of the stake.

1. A proposer of the layer builds a block on its head. Every node *acks* the best block of the layer. Acks
   are not binding.
2. A node that sees a quorum of acks for a block *votes* for the link from its latest justified block (the
   source) to that block (the target), persisting the vote before sending it. It votes at most once per layer,
   in increasing layers, and its source layer never decreases.
3. A link with a quorum of votes justifies its target. If source and target are in consecutive layers, the
   source is finalized.

Safety: let s (layer f) be finalized by the link s→t (layer f+1), and let c be the justified block in the
lowest layer ≥ f that does not descend from s. Any two quorums overlap by more than a third, so some node
voted for both t and c. One vote per layer rules out f and f+1 as c's layer. The link to c starts below layer
f, or else c would descend from s or not be the lowest. That node therefore voted s→t and later voted from a
source older than s, which rule 2 forbids.

Liveness: because of the ack round, a node casts no binding vote while a partition or clock skew separates it
from a quorum, so it is not locked after the heal.

A node with no vote history (``blank``: first start or lost disk) does not vote until it has seen fresh votes
from a third of the stake. Every quorum that it may have joined contains one of those voters, whose source is
at least as new as any it forgot. It skips this wait only if a quorum reports no history in the same layer.
That means a first start, or a simultaneous loss of more disks than the protocol tolerates (a third).
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from runner.devnet.config import Config
from runner.devnet.events import Log, Now, Store
from runner.devnet.frames import Ack, Block, Vote
from runner.devnet.ledger import BlockRefused, Ledger, Orphan, proposers
from runner.devnet.mempool import Transactions
from runner.devnet.peering import PeerLink

KEEP_LAYERS = 4
SETS_A_LAYER = 32
PENDING = 16
SLOT = 0.1
LATE_ACK = 0.6
TURNS = 32
VoteKey = tuple[str, int, str]


@dataclass
class Tally:
    """Acks and votes of one layer: target → (bits, blank bits); (target, source layer, source) → bits."""

    acks: dict[str, tuple[int, int]] = field(default_factory=dict)
    votes: dict[VoteKey, int] = field(default_factory=dict)


class Consensus(Transactions):
    """The consensus part of the core. It updates tallies and the ledger; ``Core`` gossips them."""

    ledger_type = Ledger

    def __init__(self, config: Config) -> None:
        super().__init__(config)
        stake_list = ",".join(f"{name}={config.stakes[name]}" for name in config.names)
        self.network = f"{config.genesis:.3f}/{config.layer_s}/{stake_list}"[:120]
        """The network's identity: its genesis time, layer length and stakes, truncated."""
        self.ledger = self.ledger_type(self.network, len(config.names))
        self.tallies: dict[int, Tally] = {}
        self.pending: dict[str, Vote] = {}
        """Target hash → a quorum of votes whose target or source block is still unknown."""
        self.best_link: Vote | None = None
        self.final_link: Vote | None = None
        """``best_link`` and ``final_link`` are the votes that last justified and finalized a block."""
        self.recent: dict[str, Block] = {}
        self.version = 0
        """Incremented whenever there is something new to gossip."""
        self.layer = 0
        self.proposed = self.acked = -1
        """The last layers in which this node proposed and acked."""
        self.voted = 0
        self.voted_source = 0
        """``voted`` and ``voted_source`` are the target and source layers of this node's last vote."""
        self.blank = True
        """Whether this node lacks its vote history, as after a first start or a lost disk."""
        self.recall_after: int | None = None
        """The layer after which votes count as fresh, for recovering the vote history."""
        self.recalled = 0
        """A bitmap of the other nodes that cast fresh votes."""
        self.recalled_source = 0
        """The highest source layer of the fresh votes."""
        self.own_bit = 1 << config.number
        self.all_bits = (1 << len(config.names)) - 1

    # -- rules that a planted bug may break --

    def has_quorum(self, bits: int) -> bool:
        """Return whether the nodes in ``bits`` hold more than two thirds of the stake."""
        return 3 * self.config.weight(bits) > 2 * self.config.total

    def is_future(self, layer: int, now: Now) -> bool:
        """Return whether a layer begins later than the local time plus the clock tolerance."""
        return self.config.start_of(layer) > now.wall + self.config.tolerance_s

    def may_vote(self, target: Block, source: Block) -> bool:
        """Return whether a vote is safe: its layer is new and its source is no older than the last one's.

        ``voted`` and ``voted_source`` are the layers of the target and source of this node's last vote.
        """
        return target.layer > self.voted and source.layer >= self.voted_source

    def candidates(self) -> list[Block]:
        """Return the blocks of the current and previous layer that have a quorum of acks."""
        candidates = []
        for layer in (self.layer - 1, self.layer):
            for block_hash, (bits, _) in self.tally(layer).acks.items():
                block = self.ledger.live.get(block_hash)
                if block is not None and block.layer == layer and self.has_quorum(bits):
                    candidates.append(block)
        return candidates

    def tally(self, layer: int) -> Tally:
        """Return a layer's tally, creating it if necessary."""
        return self.tallies.setdefault(layer, Tally())

    # -- blocks --

    def accept(self, block: Block, sender: str, now: Now, *, synced: bool = False) -> bool:
        """Validate and store a received or locally proposed block; return False if it is rejected.

        Raises ``Orphan`` if the parent is unknown. Rejections are logged, except for invalid blocks during
        sync.

        ``synced`` is true if the block came from a range sync instead of gossip.
        """
        if self.ledger.knows(block.hash):
            return True
        if self.is_future(block.layer, now):
            ahead = self.config.start_of(block.layer) - now.wall
            self.out.append(
                Log(f"refused block from the future: layer {block.layer} of {sender}, {ahead:.1f} s ahead")
            )
            return False
        try:
            self.ledger.add(block)
        except Orphan:
            raise
        except BlockRefused as error:
            if not synced:
                self.out.append(
                    Log(f"refused block {block.hash[:8]} of layer {block.layer} from {sender}: {error}")
                )
            return False
        self.out.append(Store(["b", *block.row()]))
        self.log_accepted(block, sender, now, synced=synced)
        # Recent blocks are gossiped to peers; a new ``version`` marks that there is something to send.
        if block.layer >= self.layer - KEEP_LAYERS and not synced:
            self.recent[block.hash] = block
        self.version += 1
        # A quorum of votes may have arrived before the block.
        pending_vote = self.pending.pop(block.hash, None)
        if pending_vote is not None:
            self.certify(pending_vote)
        return True

    def log_accepted(self, block: Block, sender: str, now: Now, *, synced: bool) -> None:
        """Log an accepted block, unless it came from sync, for which the core logs a summary.

        ``now`` is only for subclasses that override this method.
        """
        if not synced:
            self.out.append(
                Log(f"block {block.height} {block.hash[:8]} of layer {block.layer} from {sender}")
            )

    def layers_until_turn(self, layer: int) -> int:
        """Count the layers until this node is the first proposer: 0 for now, at most ``TURNS``."""
        nodes, own_number = len(self.config.names), self.config.number
        return next((n for n in range(TURNS) if proposers(layer + n, nodes)[0] == own_number), TURNS)

    def propose(self, now: Now, phase: float) -> None:
        """Propose a block if this node's turn has come and the head is from an earlier layer.

        ``phase`` is the elapsed fraction of the layer. Each lower-ranked proposer waits one ``SLOT`` longer.
        """
        ledger = self.ledger
        if self.proposed == self.layer or ledger.head.layer >= self.layer or self.layer < 1:
            return
        block = Block(self.layer, ledger.head.height + 1, ledger.head.hash, self.config.number)
        turn_phase = SLOT * ledger.rank(block)
        # Turns exist only in the first half of the layer, which excludes nodes that are not proposers.
        if phase >= turn_phase and turn_phase < 0.5:
            self.proposed = self.layer
            self.accept(replace(block, transactions=self.next_transactions()), "ourselves", now)

    # -- acks and votes --

    def ack(self, phase: float) -> None:
        """Cast this node's non-binding vote (ack) for the head block, at most once per layer.

        Only a block of the current layer is acked. Proposers take turns in the order of their rank, and each
        turn lasts for the fraction ``SLOT`` of the layer. The first proposer's block is acked at once. Any
        other block is acked only at ``LATE_ACK``, because a better block may still arrive over a slow link.
        ``phase`` is the elapsed fraction of the layer.
        """
        head = self.ledger.head
        if self.acked == self.layer or head.layer != self.layer:
            return
        rank = self.ledger.rank(head)
        if rank != 0 and phase < LATE_ACK:
            return
        self.acked = self.layer
        # Two bitmaps of nodes: all that acked the block, and those among them that have no vote history.
        acks = self.tally(self.layer).acks
        ackers, ackers_without_history = acks.get(head.hash, (0, 0))
        ackers |= self.own_bit
        if self.blank:  # this node has no vote history
            ackers_without_history |= self.own_bit
        acks[head.hash] = (ackers, ackers_without_history)
        self.version += 1  # there is something new to gossip

    def vote(self) -> None:
        """Cast a binding vote for blocks with a quorum of acks, storing it before it is sent.

        A vote links the latest justified block (the source) to such a block (the target), as in Casper FFG.
        Raising ``version`` makes the core gossip the new tally.
        """
        source = self.ledger.justified
        for target in self.candidates():
            # A node that does not remember its earlier votes could contradict one of them.
            if not self.remembers(target) or not self.may_vote(target, source):
                continue
            if target.hash == source.hash or not self.ledger.descends(target, source):
                continue
            self.voted, self.voted_source = target.layer, source.layer
            # Write a vote ("v") record to disk, then add this node to the bitmap of the link's voters.
            self.out.append(Store(["v", target.layer, target.hash, source.layer, source.hash]))
            key = (target.hash, source.layer, source.hash)
            votes = self.tally(target.layer).votes
            votes[key] = votes.get(key, 0) | self.own_bit
            self.version += 1
            self.certify(Vote(target.layer, target.hash, source.layer, source.hash, bits=votes[key]))

    def remembers(self, target: Block) -> bool:
        """Return whether this node knows enough about its own earlier votes to vote safely.

        After its first start or a lost disk, the node is ``blank``: it has no record of its votes, and could
        contradict one. This method ends that state in either of two cases:

        - Nodes with a third of the stake have cast fresh votes. Those votes bound what it may have forgotten.
        - A quorum of nodes that are blank too has acked ``target``, as when a new network starts.
        """
        if not self.blank:
            return True
        _, blank_node_bits = self.tally(target.layer).acks.get(target.hash, (0, 0))
        fresh_voter_bits = self.recalled
        has_too_few_fresh_votes = 3 * self.config.weight(fresh_voter_bits) < self.config.total
        if has_too_few_fresh_votes and not self.has_quorum(blank_node_bits):
            return False
        self.blank = False
        # Replace the lost history with lower bounds for the layer and the source of the next vote, and write
        # them to disk as a recovery ("r") record.
        self.voted = max(self.voted, self.recall_after or 0)
        self.voted_source = max(self.voted_source, self.recalled_source)
        self.out.append(Store(["r", self.voted, self.voted_source]))
        return True

    def merge_ack(self, ack: Ack, link: PeerLink, now: Now) -> None:
        """Add the acks that a peer sent over the connection ``link`` to the tally.

        An ack is a non-binding vote for a block, its target. Acks are held as two bitmaps of nodes: all that
        acked the block (``bits``), and those among them that have no vote history (``blank``). Acks of old or
        future layers are ignored. A layer's tally takes at most ``SETS_A_LAYER`` different targets.
        """
        if ack.layer < self.layer - KEEP_LAYERS or self.is_future(ack.layer, now):
            return
        acks = self.tally(ack.layer).acks
        if ack.target not in acks and len(acks) >= SETS_A_LAYER:
            return
        known_bits, known_blank = acks.get(ack.target, (0, 0))
        received = ack.bits & self.all_bits  # ignore the bits that belong to no node
        received_blank = ack.blank & received
        merged = (known_bits | received, known_blank | received_blank)
        if merged != (known_bits, known_blank):
            acks[ack.target] = merged
            self.version += 1  # there is something new to gossip
        # Remember what the peer knows, so that it is not gossiped back.
        key = ("a", ack.layer, ack.target)  # "a" stands for acks
        peer_bits, peer_blank = link.known.get(key, (0, 0))
        link.known[key] = (peer_bits | received, peer_blank | received_blank)

    def merge_vote(self, vote: Vote, link: PeerLink, now: Now) -> None:
        """Add the votes that a peer sent over the connection ``link`` to the tally, and act on a quorum.

        ``vote.bits`` is the bitmap of the nodes that cast this vote. Old layers have no tally, so their votes
        count only if they are a quorum by themselves. A layer's tally takes at most ``SETS_A_LAYER``
        different votes.
        """
        if self.is_future(vote.layer, now):
            return
        received = vote.bits & self.all_bits  # ignore the bits that belong to no node
        if vote.layer < self.layer - KEEP_LAYERS:
            if self.has_quorum(received):
                self.certify(vote._replace(bits=received))
            return
        key: VoteKey = (vote.target, vote.source_layer, vote.source)
        votes = self.tally(vote.layer).votes
        if key not in votes and len(votes) >= SETS_A_LAYER:
            return
        previous = votes.get(key, 0)
        has_new_voters = (previous | received) != previous
        if has_new_voters:
            votes[key] = previous | received
            self.version += 1  # there is something new to gossip
            # A node that has lost its vote history needs fresh votes of other nodes before it may vote again.
            # Votes after the layer ``recall_after`` are fresh. Collect their voters and highest source layer.
            if self.recall_after is not None and vote.layer > self.recall_after:
                other_voters = votes[key] & ~self.own_bit
                self.recalled |= other_voters
                self.recalled_source = max(self.recalled_source, vote.source_layer)
            self.certify(Vote(vote.layer, vote.target, vote.source_layer, vote.source, bits=votes[key]))
        # Remember what the peer knows, so that it is not gossiped back.
        gossip_key = ("v", vote.layer, *key)  # "v" stands for votes
        peer_bits, _ = link.known.get(gossip_key, (0, 0))  # only acks use the second bitmap
        link.known[gossip_key] = (peer_bits | received, 0)

    def certify(self, link: Vote, *, store: bool = True) -> None:
        """Apply a vote once it has a quorum: justify its target, and possibly finalize its source.

        A vote links an earlier block (the source) to a later one (the target). ``link`` is such a vote, with
        the bitmap of its voters. If either block has not arrived yet, the vote waits in ``pending``. With
        ``store``, a vote that has an effect is written to disk.
        """
        if not self.has_quorum(link.bits):
            return
        ledger = self.ledger
        target, source = ledger.get(link.target), ledger.get(link.source)
        if target is None or source is None:
            has_room = len(self.pending) < PENDING or link.target in self.pending
            if link.layer > ledger.justified.layer and has_room:
                self.pending[link.target] = link
            return
        # Ignore votes that misstate the blocks' layers, or whose target does not come after the source.
        if target.layer != link.layer or source.layer != link.source_layer or target.layer <= source.layer:
            return
        newly_justified = ledger.justify(target)
        # As in Casper FFG, a link between consecutive layers finalizes its source.
        finalizes = target.layer == source.layer + 1 and source.height > ledger.finalized.height
        if not newly_justified and not finalizes:
            return
        if store:
            certificate = Store(
                ["c", link.layer, link.target, link.source_layer, link.source, f"{link.bits:x}"]
            )
            self.out.append(certificate)
        if newly_justified:
            self.best_link = link  # kept as proof for peers that are behind
        if finalizes:
            self.settle(source, link)
        self.version += 1  # there is something new to gossip

    def settle(self, block: Block, link: Vote) -> None:
        """Finalize a block and keep the votes that prove it (``link``), or log that it conflicts."""
        if self.ledger.finalize(block):
            self.final_link = link
            final = self.ledger.finalized
            self.out.append(Log(f"finalized {final.height} {final.hash[:8]} of layer {final.layer}"))
        else:
            self.out.append(
                Log(
                    f"refused finality of {block.height} {block.hash[:8]}: "
                    "it conflicts with the finalized chain"
                )
            )

    # -- time --

    def decide(self, now: Now) -> None:
        """Propose, ack and vote as due in the current layer of the local clock."""
        layer = self.config.layer_at(now.wall)
        if layer != self.layer:
            self.turn(layer)
        # ``phase`` is the elapsed fraction of the layer. Layer 0 holds only the genesis block.
        phase = (now.wall - self.config.start_of(layer)) / self.config.layer_s
        if layer < 1:
            return
        self.propose(now, phase)
        self.ack(phase)
        self.vote()

    def turn(self, layer: int) -> None:
        """Switch to another layer (time slot) and prune old state. The clock may have jumped backward."""
        if layer < self.layer - 1:
            forgotten = self.ledger.forget_after(layer + 1)
            self.out.append(
                Log(
                    f"the clock went back {self.layer - layer} layers; forgot {forgotten} "
                    "blocks from the future"
                )
            )
        self.layer = layer
        self._prune(layer)

    def _prune(self, layer: int) -> None:
        """Drop the tallies and recent blocks that are more than ``KEEP_LAYERS`` layers from ``layer``."""
        first_kept, last_kept = layer - KEEP_LAYERS, layer + KEEP_LAYERS
        for tally_layer in list(self.tallies):
            if not first_kept <= tally_layer <= last_kept:
                del self.tallies[tally_layer]
        self.recent = {
            block_hash: block
            for block_hash, block in self.recent.items()
            if first_kept <= block.layer <= last_kept
        }
        # Also prune the records of what each peer already has.
        for link in self.links.values():
            # ``known`` has the peer's acks and votes, with keys of the form (kind, layer, ...).
            link.known = {key: bits for key, bits in link.known.items() if key[1] in self.tallies}
            peer_blocks = link.has
            if len(peer_blocks) > 512:  # an arbitrary bound on memory
                peer_blocks.clear()

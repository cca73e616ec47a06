"""Each voting rule, on a single devnet node with scripted events."""

from __future__ import annotations

from dataclasses import replace

import pytest

from runner.devnet.config import Config
from runner.devnet.core import Core
from runner.devnet.events import Accepted, Log, Now, Received, Send, Store, Tick
from runner.devnet.frames import Ack, Block, Frame, Hello, Vote
from runner.devnet.ledger import proposers

NAMES = ("v1", "v2", "v3", "v4")
ALL, THREE = 0b1111, 0b1110
CONFIG = Config(
    name="v1",
    address="10.0.0.1",
    peers={name: f"10.0.0.{name[1:]}" for name in NAMES[1:]},
    stakes=dict.fromkeys(NAMES, 1.0),
    genesis=1000.0,
    layer_s=1.0,
    data="",
)


class Bench:
    """A core with one peer, v2, whose clock is right. ``disk`` is what the core stored."""

    def __init__(self, *, memory: bool = True, disk: list | None = None, config: Config = CONFIG) -> None:
        self.disk = [["r", 0, 0]] if memory and disk is None else list(disk or [])
        self.core = Core(config, self.disk)
        self.t = 0.0
        self.sent: list[Frame] = []
        self.log: list[str] = []
        self.dispatch(Accepted(1))
        self.get(Frame(hello=Hello("v2", self.core.network, "10.0.0.2"), ping=0.0))
        self.tick()
        self.get(Frame(pong=(self.now.mono, self.now.wall)))
        self.tick()

    @property
    def now(self) -> Now:
        return Now(CONFIG.genesis + self.t, self.t)

    def dispatch(self, event) -> None:
        for action in self.core.handle(self.now, event):
            if isinstance(action, Store):
                self.disk.append(action.record)
            elif isinstance(action, Send):
                self.sent.append(action.frame)
            elif isinstance(action, Log):
                self.log.append(action.text)

    def get(self, frame: Frame) -> None:
        self.dispatch(Received(1, frame))

    def tick(self, t: float | None = None) -> None:
        self.t = self.t if t is None else t
        self.get(Frame(pong=(self.now.mono, self.now.wall)))
        self.dispatch(Tick())

    def block(self, layer: int, parent: Block | None = None, rank: int = 0) -> Block:
        """Deliver another node's block to the core, in the block's layer."""
        parent = parent or self.core.ledger.head
        block = Block(layer, parent.height + 1, parent.hash, proposers(layer, 4)[rank])
        self.get(Frame(blocks=[block]))
        return block

    def acks(self, block: Block, bits: int = ALL, blank: int = 0) -> None:
        self.get(Frame(acks=[Ack(block.layer, block.hash, bits, blank)]))
        self.dispatch(Tick())

    def votes(self, target: Block, source: Block, bits: int = ALL) -> None:
        self.get(Frame(votes=[Vote(target.layer, target.hash, source.layer, source.hash, bits)]))
        self.dispatch(Tick())

    @property
    def voted(self) -> list[str]:
        return [record[2] for record in self.disk if record[0] == "v"]


def other_layer(start: int) -> int:
    """Return the next layer in which v1 does not propose, so that only the test's blocks exist."""
    return next(layer for layer in range(start, start + 500) if 0 not in proposers(layer, 4)[:2])


def test_node_stores_its_vote_before_sending_and_votes_only_after_a_quorum_of_acks():
    bench = Bench()
    layer = other_layer(1)
    bench.tick(layer + 0.01)
    block = bench.block(layer)
    bench.acks(block, 0b0010)
    assert bench.voted == [], "two of four acks, its own included, are no quorum"
    order = []
    bench.get(Frame(acks=[Ack(layer, block.hash, THREE, 0)]))
    for action in bench.core.handle(bench.now, Tick()):
        if isinstance(action, Store) and action.record[0] == "v":
            order.append("stored")
        if isinstance(action, Send) and action.frame.votes:
            order.append("sent")
    assert order == ["stored", "sent"]


def test_exactly_two_thirds_of_the_stake_is_not_a_quorum():
    three = Config(
        name="v1", address="", peers={}, stakes=dict.fromkeys(NAMES[:3], 1.0), genesis=0, layer_s=1, data=""
    )
    core = Core(three)
    assert not core.has_quorum(0b011)
    assert core.has_quorum(0b111)
    heavy = Core(replace(three, stakes={"v1": 5.0, "v2": 1.0, "v3": 1.0}))
    assert heavy.has_quorum(0b001)
    assert not heavy.has_quorum(0b110)


def test_node_never_votes_twice_in_a_layer():
    bench = Bench()
    layer = other_layer(1)
    bench.tick(layer + 0.3)
    root = bench.core.ledger.final[0]
    first, second = bench.block(layer, root, 1), bench.block(layer, root, 0)
    bench.acks(first, THREE)
    bench.acks(second, THREE)
    assert len(bench.voted) == 1


def test_node_never_votes_twice_in_a_layer_across_a_crash():
    bench = Bench()
    layer = other_layer(1)
    bench.tick(layer + 0.3)
    root = bench.core.ledger.final[0]
    first = bench.block(layer, root, 1)
    bench.acks(first, THREE)
    assert bench.voted == [first.hash]
    again = Bench(disk=bench.disk)
    again.tick(layer + 0.4)
    second = again.block(layer, root, 0)
    again.acks(second, THREE)
    assert again.voted == [first.hash]


def test_node_does_not_vote_in_an_earlier_layer_after_its_clock_is_set_back():
    bench = Bench()
    later = other_layer(20)
    bench.tick(later + 0.1)
    bench.acks(bench.block(later), THREE)
    earlier = other_layer(5)
    assert earlier < later
    bench.tick(earlier + 0.1)
    bench.acks(bench.block(earlier, bench.core.ledger.final[0]), THREE)
    assert len(bench.voted) == 1


def test_node_does_not_vote_from_a_source_checkpoint_older_than_that_of_its_last_vote():
    bench = Bench()
    a = other_layer(1)
    bench.core.voted_source = a + 1
    bench.tick(a + 5 + 0.1)
    b = other_layer(a + 5)
    bench.tick(b + 0.1)
    bench.acks(bench.block(b), THREE)
    assert bench.voted == []


def test_node_does_not_vote_for_a_block_off_the_justified_chain():
    bench = Bench()
    a, b = other_layer(1), other_layer(4)
    bench.tick(a + 0.1)
    root = bench.core.ledger.final[0]
    good, bad = bench.block(a, root, 0), bench.block(a, root, 1)
    bench.votes(good, root)
    assert bench.core.ledger.justified == good
    bench.tick(b + 0.1)
    bench.acks(bench.block(b, bad), THREE)
    assert bench.voted == []


def test_the_first_of_two_consecutive_justified_blocks_is_finalized():
    bench = Bench()
    layer = other_layer(1)
    bench.tick(layer + 0.1)
    root = bench.core.ledger.final[0]
    first = bench.block(layer, root)
    bench.votes(first, root)
    bench.tick(layer + 1.1)
    second = bench.block(layer + 1, first)
    bench.votes(second, first, 0b0011)
    assert bench.core.ledger.finalized == root
    bench.votes(second, first, 0b0110)
    assert bench.core.ledger.finalized == first
    assert any(line.startswith("finalized 1 ") for line in bench.log)


def test_votes_that_skip_a_layer_justify_but_do_not_finalize():
    bench = Bench()
    layer = other_layer(1)
    bench.tick(layer + 0.1)
    root = bench.core.ledger.final[0]
    first = bench.block(layer, root)
    bench.votes(first, root)
    bench.tick(layer + 2.1)
    third = bench.block(layer + 2, first)
    bench.votes(third, first)
    assert bench.core.ledger.justified == third
    assert bench.core.ledger.finalized == root


def test_early_votes_count_once_their_block_arrives():
    bench = Bench()
    layer = other_layer(1)
    bench.tick(layer + 0.1)
    root = bench.core.ledger.final[0]
    block = Block(layer, 1, root.hash, proposers(layer, 4)[0])
    bench.votes(block, root)
    assert bench.core.ledger.justified == root
    bench.get(Frame(blocks=[block]))
    assert bench.core.ledger.justified == block


def test_block_from_the_future_is_refused_unless_within_the_clock_tolerance():
    bench = Bench()
    bench.tick(3.4)
    bench.block(5)
    assert any("refused block from the future" in line for line in bench.log)
    assert bench.core.ledger.head.layer < 5
    bench.tick(3.6)
    block = bench.block(4)
    assert bench.core.ledger.knows(block.hash)


class TestMemory:
    """A node that remembers nothing, be it new or wiped."""

    def show(self, bench: Bench, layer: int, blank: int) -> Block:
        bench.tick(layer + 0.1)
        block = bench.block(layer)
        bench.acks(block, THREE, blank)
        return block

    def test_node_without_a_stored_voting_history_votes_immediately_if_its_peers_have_none_either(self):
        bench = Bench(memory=False)
        block = self.show(bench, other_layer(3), blank=THREE)
        assert bench.voted == [block.hash]

    def test_node_without_history_does_not_vote_if_its_peers_have_history(self):
        bench = Bench(memory=False)
        self.show(bench, other_layer(3), blank=0)
        assert bench.voted == []
        assert bench.core.tally(other_layer(3)).acks, "it acks all the same"

    def test_wiped_node_resumes_voting_after_fresh_votes_from_a_third_of_the_stake(self):
        bench = Bench(memory=False)
        a, b = other_layer(3), other_layer(8)
        root = bench.core.ledger.final[0]
        block = self.show(bench, a, blank=0)
        bench.votes(block, root, 0b0110)
        assert bench.voted == [block.hash]
        assert self.show(bench, b, blank=0).hash in bench.voted

    def test_wiped_node_does_not_resume_voting_after_seeing_only_votes_from_before_its_restart(self):
        bench = Bench(memory=False)
        layer = other_layer(3)
        bench.core.recall_after = layer
        root = bench.core.ledger.final[0]
        block = self.show(bench, layer, blank=0)
        bench.votes(block, root, 0b0110)
        assert bench.voted == []
        assert bench.core.blank

    def test_wiped_node_does_not_vote_if_its_source_checkpoint_is_older_than_that_of_its_peers(self):
        bench = Bench(memory=False)
        layer = other_layer(8)
        bench.tick(layer + 0.1)
        block = bench.block(layer)
        unseen = Vote(layer, block.hash, layer - 2, "f" * 20, 0b0110)
        bench.get(Frame(votes=[unseen]))
        bench.acks(block, THREE)
        assert bench.voted == []
        assert bench.core.voted_source == layer - 2

    def test_wiped_node_that_may_vote_again_remembers_this_after_a_restart(self):
        bench = Bench(memory=False)
        self.show(bench, other_layer(3), blank=THREE)
        assert not Core(CONFIG, bench.disk).blank
        assert Core(CONFIG, []).blank


@pytest.mark.parametrize("offset", [-30.0, -0.8, 0.8, 30.0])
def test_peer_with_a_skewed_clock_is_refused(offset):
    bench = Bench()
    assert len(bench.core.ups()) == 1
    bench.get(Frame(pong=(bench.now.mono, bench.now.wall + offset)))
    assert bench.core.ups() == []
    assert any(line.startswith("refused peer v2: its clock is") for line in bench.log)


def test_slow_round_trip_is_not_mistaken_for_clock_skew():
    bench = Bench()
    bench.get(Frame(pong=(bench.now.mono - 2.0, bench.now.wall - 2.0)))
    assert len(bench.core.ups()) == 1

"""A seeded, deterministic discrete-event simulation that runs the real core in virtual time.

Frames use the real encoding. Links behave like TCP: data arrives in order, is held while either direction is
partitioned, and is delivered after the heal if both ends still have the connection open.
"""

from __future__ import annotations

import heapq
import itertools
import random
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from runner.devnet.bugs import build
from runner.devnet.config import Config
from runner.devnet.core import Core
from runner.devnet.events import (
    Accepted,
    Action,
    Close,
    Closed,
    Dial,
    Dialled,
    Event,
    Log,
    Now,
    Received,
    Store,
    Submitted,
    Tick,
    Unanswered,
)
from runner.devnet.frames import Splitter, encode

GENESIS = 1_700_000_000.0
Clock = Callable[[float], float]


@dataclass
class Machine:
    """A simulated host: the disk and the clock outlive the process."""

    config: Config
    core: Core | None = None
    disk: list[list[Any]] = field(default_factory=list)
    clock: Clock = staticmethod(lambda _: 0.0)
    incarnation: int = 0
    paused: bool = False
    inbox: list[Event] = field(default_factory=list)
    links: dict[int, tuple[Wire, int]] = field(default_factory=dict)
    accepted: int = 0
    next_tick: float = 0.0
    last_tick: float = -1.0
    crashed: str | None = None
    final: str = ""
    log: list[tuple[float, str]] = field(default_factory=list)


@dataclass
class Wire:
    """A connection dialed by side 0. ``link`` holds each side's link ID, or None once closed."""

    ends: tuple[str, str]
    link: list[int | None]
    is_established: bool = False
    last: list[float] = field(default_factory=lambda: [0.0, 0.0])
    held: list[tuple[int, bytes | None]] = field(default_factory=list)
    splitters: list[Splitter] = field(default_factory=lambda: [Splitter(), Splitter()])


class Simulation:
    """A simulated network of nodes v1…vN. Times are seconds since the start; genesis is at 1 s.

    Safety violations are collected automatically in ``conflicts`` (different blocks finalized at one height)
    and ``backs`` (a finalized height decreased). ``accepted`` holds the acknowledged transactions.
    """

    def __init__(
        self,
        count: int,
        *,
        layer_s: float = 0.5,
        seed: int = 0,
        bugs: Mapping[str, Sequence[str]] | Sequence[str] = (),
        stakes: Sequence[float] | None = None,
        peers: Callable[[str], Iterable[str]] | None = None,
    ) -> None:
        """Create ``count`` stopped nodes, whose layers (time slots) last ``layer_s`` seconds.

        ``bugs`` names the planted bugs, for all nodes or by node. ``peers`` returns the bootstrap peers for a
        node's name; by default they are all other nodes.
        """
        self.rng = random.Random(seed)
        self.t = 0.0
        self.delay_s = (0.001, 0.02)
        """The range of the random network delay."""
        self.names = [f"v{position + 1}" for position in range(count)]
        self.cuts: set[tuple[str, str]] = set()
        self.wires: list[Wire] = []
        self.final: dict[int, dict[str, set[str]]] = {}
        """Height → block hash → the nodes that reported that block as finalized."""
        self.conflicts: list[str] = []
        self.backs: list[str] = []
        """A description of each time that a node's finalized height went back."""
        self.accepted: dict[str, None] = {}
        """The acknowledged transactions, as an ordered set."""
        self._finalized_heights: dict[str, int] = {}
        self._heap: list[tuple[float, int, Callable[[], None]]] = []
        """The scheduled actions, as (time, sequence number from ``_order``, action)."""
        self._order = itertools.count()
        addresses = {name: f"10.0.0.{position + 1}" for position, name in enumerate(self.names)}
        stake_by_name = dict(zip(self.names, stakes or [1.0] * count, strict=True))
        self.machines: dict[str, Machine] = {}
        for name in self.names:
            bootstrap_peers = set(self.names if peers is None else peers(name)) - {name}
            node_bugs = bugs.get(name, ()) if isinstance(bugs, Mapping) else bugs
            config = Config(
                name=name,
                address=addresses[name],
                peers={other: addresses[other] for other in self.names if other in bootstrap_peers},
                stakes=stake_by_name,
                genesis=GENESIS + 1.0,
                layer_s=layer_s,
                data="",
                bugs=tuple(node_bugs),
            )
            self.machines[name] = Machine(config)
        self._name_by_address = {address: name for name, address in addresses.items()}

    # -- test interface --

    def start(self, *names: str) -> None:
        """Start the named nodes (default: all) from their disks.

        Raising a node's ``incarnation`` cancels the ticks scheduled for its previous process.
        """
        for name in names or self.names:
            machine = self.machines[name]
            machine.incarnation += 1
            machine.crashed, machine.paused = None, False
            machine.core = build(machine.config)(machine.config, [list(record) for record in machine.disk])
            self._check_finality(name)
            self._schedule_tick(machine, self.t + self.rng.random() * 0.02)

    def kill(self, *names: str, wipe: bool = False) -> None:
        """Kill nodes as SIGKILL would. ``wipe`` also erases their disks."""
        for name in names:
            machine = self.machines[name]
            machine.core = None
            machine.incarnation += 1
            machine.inbox.clear()
            for link in list(machine.links):
                self._close_link(machine, link)
            if wipe:
                machine.disk.clear()
                self._finalized_heights.pop(name, None)

    def move(self, name: str, address: str) -> None:
        """Change a stopped node's address, as happens when a container is replaced."""
        machine = self.machines[name]
        del self._name_by_address[machine.config.address]
        self._name_by_address[address] = name
        machine.config = replace(machine.config, address=address)

    def pause(self, *names: str) -> None:
        """Pause nodes as SIGSTOP would, queueing their incoming events."""
        for name in names:
            self.machines[name].paused = True

    def resume(self, *names: str) -> None:
        """Resume paused nodes and deliver their queued events."""
        for name in names:
            machine = self.machines[name]
            machine.paused = False
            waiting, machine.inbox = machine.inbox, []
            for event in waiting:
                self._deliver(machine, event)
            self._schedule_tick(machine, self.t)

    def clock(self, name: str, offset: float | Clock) -> None:
        """Set a node's clock offset: constant seconds, or a function of simulation time."""
        self.machines[name].clock = offset if callable(offset) else (lambda _: offset)

    def cut(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Replace the set of blocked (source, destination) pairs.

        Data that a partition held back on a connection (``held``) is sent again if that is now unblocked.
        """
        self.cuts = set(pairs)
        for wire in list(self.wires):
            if wire.held and not self._severed(wire):
                in_flight, wire.held = wire.held, []
                for side, data in in_flight:
                    self._transmit(wire, side, data)

    def partition(self, *sides: Sequence[str]) -> None:
        """Partition the network into sides. A node on several sides bridges them."""
        together = {(a, b) for side in sides for a in side for b in side}
        self.cut((a, b) for a in self.names for b in self.names if a != b and (a, b) not in together)

    def heal(self) -> None:
        """Heal all partitions."""
        self.cut(())

    def run(self, until: float) -> None:
        """Advance virtual time to ``until``."""
        while self._heap and self._heap[0][0] <= until:
            self.t, _, action = heapq.heappop(self._heap)
            action()
        self.t = until

    def submit(self, name: str, transaction: str) -> bool | None:
        """Submit a transaction to a node as a client would.

        Returns True if it was acknowledged, False if it was rejected or the node is down, and None if there
        was no response, in which case it may still be applied.
        """
        machine = self.machines[name]
        if machine.paused:
            machine.inbox.append(Submitted(transaction))
            return None
        if machine.core is None:
            return False
        try:
            machine.core.facts(self.now(name))  # only to detect a hung node
        except Unanswered:
            return None
        if not machine.core.has_room():
            return False
        self._handle(machine, Submitted(transaction))
        if machine.core is None:  # the node crashed while handling it
            return None
        self.accepted[transaction] = None
        return True

    def applied(self, name: str) -> Counter[str]:
        """Count how often a node has applied each transaction; empty if the node is down."""
        core = self.machines[name].core
        if core is None:
            return Counter()
        blocks = (core.block_facts(height) for height in range(core.ledger.finalized.height + 1))
        return Counter(key for block in blocks if block for key in block["transactions"])

    def lost(self) -> list[str]:
        """Return acknowledged transactions that some running node has not yet applied."""
        applied = [self.applied(name) for name, machine in self.machines.items() if machine.core is not None]
        return [key for key in self.accepted if not all(key in counts for counts in applied)]

    def duplicated(self) -> list[str]:
        """Return transactions that a running node has applied more than once."""
        keys = {key: None for name in self.names for key, times in self.applied(name).items() if times > 1}
        return list(keys)

    def now(self, name: str) -> Now:
        """Return the current time on a node's clocks."""
        clock_offset_s = self.machines[name].clock(self.t)
        # The origin of the monotonic clock is arbitrary.
        return Now(wall=GENESIS + self.t + clock_offset_s, mono=1000.0 + self.t)

    def facts(self, name: str) -> dict[str, Any]:
        """Return a node's status API response; empty if the node is down."""
        core = self.machines[name].core
        return core.facts(self.now(name)) if core is not None else {}

    def edges(self) -> set[frozenset[str]]:
        """Return the pairs of nodes whose link is up at both ends."""
        peers = {
            name: {link.name for link in machine.core.ups()} if machine.core else set()
            for name, machine in self.machines.items()
        }
        return {frozenset((a, b)) for a in peers for b in peers[a] if b is not None and a in peers[b]}

    # -- time --

    def _schedule(self, t: float, action: Callable[[], None]) -> None:
        """Queue an action for the time ``t``, or now if that has passed. Ties run in the order queued."""
        heapq.heappush(self._heap, (max(t, self.t), next(self._order), action))

    def _schedule_tick(self, machine: Machine, t: float) -> None:
        """Schedule a node's next tick, superseding earlier ones. A kill or restart cancels it."""
        machine.next_tick = t
        incarnation = machine.incarnation
        self._schedule(t, lambda: self._tick(machine, incarnation, t))

    def _tick(self, machine: Machine, incarnation: int, t: float) -> None:
        """Run a scheduled tick and schedule the next, unless the node is down or the tick is superseded."""
        if (
            machine.incarnation != incarnation
            or machine.next_tick != t
            or machine.core is None
            or machine.paused
        ):
            return
        self._handle(machine, Tick())
        if machine.core is not None:
            machine.last_tick = self.t
            self._schedule_tick(machine, self.t + machine.core.due_s(self.now(machine.config.name)))

    def _deliver(self, machine: Machine, event: Event) -> None:
        """Deliver an event to a running node and bring its next tick forward. A paused node queues it."""
        if machine.core is None:
            return
        if machine.paused:
            machine.inbox.append(event)
            return
        self._handle(machine, event)
        # As in a real node, ticks are at least a twentieth of a layer apart.
        soon = max(self.t, machine.last_tick + machine.config.layer_s / 20)
        if soon < machine.next_tick:
            self._schedule_tick(machine, soon)

    def _handle(self, machine: Machine, event: Event) -> None:
        """Run an event through a node's core, perform its actions, and check any new finalized block."""
        core, name = machine.core, machine.config.name
        if core is None:
            return
        try:
            actions = core.handle(self.now(name), event)
        except Exception as error:  # record the node's crash and continue the simulation
            machine.log.append((self.t, f"crashed: {error!r}"))
            self.kill(name)
            machine.crashed = repr(error)
            return
        for action in actions:
            self._perform(machine, action)
        if core.ledger.finalized.hash != machine.final:
            machine.final = core.ledger.finalized.hash
            self._check_finality(name)

    def _check_finality(self, name: str) -> None:
        """Check a node's finalized blocks against all earlier reports, for conflicts and regressions.

        ``final`` maps height → block hash → the nodes that reported it. Two hashes at one height are recorded
        in ``conflicts``, and a finalized height that fell in ``backs``.
        """
        facts = self.facts_or_empty(name)
        if not facts:
            return
        for height, block in facts["recent"]:
            reporters = self.final.setdefault(height, {})
            reporters.setdefault(block, set()).add(name)
            if len(reporters) > 1:
                self.conflicts.append(f"{self.t:.2f} {name} height {height}: {sorted(reporters)}")
        height = facts["finalized"][0]
        if height < self._finalized_heights.get(name, 0):
            self.backs.append(f"{self.t:.2f} {name}: {self._finalized_heights[name]} → {height}")
        self._finalized_heights[name] = height

    def facts_or_empty(self, name: str) -> dict[str, Any]:
        """Return ``facts``, or an empty dictionary if the node hangs or raises an error."""
        try:
            return self.facts(name)
        except Exception:
            return {}

    # -- actions of the core --

    def _perform(self, machine: Machine, action: Action) -> None:
        """Carry out one action of a node's core in the simulation. The last case is ``Send``."""
        if isinstance(action, Store):
            machine.disk.append(action.record)
        elif isinstance(action, Log):
            machine.log.append((self.t, action.text))
        elif isinstance(action, Close):
            self._close_link(machine, action.link)
        elif isinstance(action, Dial):
            self._dial(machine, action)
        elif action.link in machine.links:
            wire, side = machine.links[action.link]
            self._transmit(wire, side, encode(action.frame))

    def _severed(self, wire: Wire) -> bool:
        """Return whether a partition blocks either direction of a connection."""
        a, b = wire.ends
        return (a, b) in self.cuts or (b, a) in self.cuts

    def _dial(self, machine: Machine, action: Dial) -> None:
        """Create a connection to an address, and schedule the attempt's arrival at the peer."""
        name = self._name_by_address.get(action.address)
        if name is None:
            return  # no node has this address, so the dial times out
        # The dialing node is side 0. The peer has no link ID until it accepts.
        wire = Wire(ends=(machine.config.name, name), link=[action.link, None])
        machine.links[action.link] = (wire, 0)
        self.wires.append(wire)
        self._schedule(
            self.t + self._delay(), lambda: self._complete_dial(machine, wire, machine.incarnation)
        )

    def _complete_dial(self, machine: Machine, wire: Wire, incarnation: int) -> None:
        """Let a dial reach its peer: connect both ends, or refuse it if the peer is down.

        ``incarnation`` numbers the dialing node's process; the dial is dropped if that is not the current
        one.
        """
        # Side 0 of a wire is the dialing node, and side 1 its peer.
        link = wire.link[0]
        if link is None or machine.incarnation != incarnation or self._severed(wire):
            return  # the attempt was abandoned or blocked; a blocked dial times out
        peer = self.machines[wire.ends[1]]
        if peer.core is None:
            self._close_link(machine, link)
            self._deliver(machine, Closed(link))
            return
        # The peer's count of accepted connections gives its link ID.
        peer.accepted += 1
        wire.is_established, wire.link[1] = True, peer.accepted
        peer.links[peer.accepted] = (wire, 1)
        self._deliver(peer, Accepted(peer.accepted))
        self._deliver(machine, Dialled(link))

    def _delay(self) -> float:
        return self.rng.uniform(*self.delay_s)

    def _transmit(self, wire: Wire, side: int, data: bytes | None) -> None:
        """Send data (None: EOF) from one side, in order and after a random delay. A cut holds it back."""
        if self._severed(wire) or wire.held:
            wire.held.append((side, data))
            return
        previous_arrival = wire.last[side]
        arrival = max(previous_arrival, self.t + self._delay())  # data never overtakes earlier data
        wire.last[side] = arrival
        self._schedule(arrival, lambda: self._arrive(wire, side, data))

    def _arrive(self, wire: Wire, side: int, data: bytes | None) -> None:
        """Deliver data or EOF to the other side, or hold it back if the wire has been cut meanwhile."""
        if self._severed(wire):
            wire.held.append((side, data))
            return
        other_side = 1 - side
        link = wire.link[other_side]
        if link is None:
            return
        machine = self.machines[wire.ends[other_side]]
        if data is None:
            self._close_link(machine, link, notify_peer=False)
            self._deliver(machine, Closed(link))
            return
        for frame in wire.splitters[other_side].feed(data):
            self._deliver(machine, Received(link, frame))

    def _close_link(self, machine: Machine, link: int, *, notify_peer: bool = True) -> None:
        """Close one end of a connection. If it was established, send EOF to the peer."""
        wire, side = machine.links.pop(link, (None, 0))
        if wire is None:
            return
        wire.link[side] = None
        if notify_peer and wire.is_established:
            self._transmit(wire, side, None)
        if wire.link == [None, None] and wire in self.wires:
            self.wires.remove(wire)

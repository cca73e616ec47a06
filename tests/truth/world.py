"""The hidden world: the true state of every node at every tick. Uses no product code."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cache
from itertools import combinations

TICK_S = 0.5
"""The world changes between ticks and is sampled at ticks."""
LEAD_S = 0.4
"""A change happens this long before the first tick that shows it."""
FIRST_HEIGHT = 12
FINALITY_LAG = 2

Link = tuple[str, str]
Blocks = tuple[str | None, ...]
"""Hashes by height, up to the head. None is an empty slot."""


def time_of(tick: float) -> float:
    """Return the time of a tick on the run's clock, in seconds."""
    return round(1.0 + tick * TICK_S, 6)


def tick_at(t: float) -> int:
    """Return the tick whose state the world has at a time."""
    return int((t + LEAD_S - time_of(0)) // TICK_S)


def ticks(duration: str) -> int:
    """Convert a duration such as ``2s`` to ticks."""
    return round(float(duration.removesuffix("s")) / TICK_S)


@dataclass(frozen=True)
class Episode:
    """A fault, defect or outage that affects some nodes from tick ``start`` up to, not including, ``end``."""

    kind: str
    nodes: tuple[str, ...]
    start: int
    end: int

    def affects(self, node: str, tick: int) -> bool:
        return self.start <= tick < self.end and node in self.nodes


@dataclass(frozen=True)
class Script:
    """All inputs of a world. Times are ticks."""

    topic: str
    nodes: tuple[str, ...]
    steady: int
    last: int
    fault: Episode
    defects: tuple[Episode, ...] = ()
    block_ticks: int = 2
    burst: int = 1
    """Blocks that appear at once."""
    empty_every: int = 0
    """Every so many slots one is empty; 0 for none."""
    followers: tuple[str, ...] = ()
    """Nodes that receive each block one tick late."""
    startup: int = 0
    """Ticks for which a restarted node refuses connections."""
    catch_up: int = 0
    """Ticks after the fault until its targets have their peers and blocks again."""
    ring: bool = False
    """Whether peers form a ring instead of a full mesh."""

    @property
    def udp(self) -> bool:
        """Whether the nodes peer over UDP, with a packet on each live link in every tick."""
        return self.topic == "graph" and (self.fault.end + self.last) % 3 == 0

    @property
    def helpers(self) -> list[str]:
        """Services that all nodes stay connected to, in some of the graphs. The truth ignores them."""
        return ["db"] if self.topic == "graph" and self.fault.end % 3 == 1 else []

    def defect(self, kind: str, node: str, tick: int) -> Episode | None:
        """Return the defect of this kind that affects the node at the tick, if any."""
        for defect in self.defects:
            if defect.kind == kind and defect.affects(node, tick):
                return defect
        return None


@dataclass(slots=True)
class Node:
    """One node at one tick."""

    stopped: bool
    """Killed or paused by the fault."""
    starting: bool
    crashed: bool
    hung: bool
    restarts: int
    facts: dict[str, object] = field(default_factory=dict)
    blocks: Blocks = ()
    final: int = 0

    def chain(self, fact: str) -> Blocks:
        """Return the blocks up to the finalized one or, for any other fact, up to the head."""
        return self.blocks[: self.final + 1] if fact == "finalized" else self.blocks

    def height(self, fact: str = "head") -> int:
        return self.final if fact == "finalized" else len(self.blocks) - 1


class World:
    """The states that follow from a script, as ``states[tick][node]``."""

    def __init__(self, script: Script) -> None:
        self.script = script
        self.states: list[dict[str, Node]] = []
        self._slots = self._produce_slots()
        self._links: dict[tuple[str, int], frozenset[Link]] = {}
        for tick in range(script.last + 1):
            self.states.append({name: self._node(name, tick) for name in script.nodes})

    def is_cut(self, a: str, b: str, tick: int) -> bool:
        """Return whether the partition separates two nodes."""
        fault = self.script.fault
        return fault.kind == "partition" and fault.affects(a, tick) != fault.affects(b, tick)

    def receivers(self, tick: int) -> set[str]:
        """Return the nodes that log the message of a tick: those that run and have no active defect."""
        deaf = {name for d in self.script.defects if d.start <= tick < d.end for name in d.nodes}
        return {
            name for name, node in self.states[min(tick, self.script.last)].items() if not node.stopped
        } - deaf

    def links(self, graph: str, tick: int) -> frozenset[Link]:
        """Return the edges of ``reach``, ``sockets``, ``overlay`` or ``mesh``, which the nodes report."""
        if graph == "sockets" and self.script.udp:
            graph = "overlay"
        if (graph, tick) not in self._links:
            self._links[graph, tick] = frozenset(
                (a, b)
                for a, b in combinations(self.script.nodes, 2)
                if (graph in ("sockets", "mesh") or not self.is_cut(a, b, tick))
                and (graph == "reach" or self._has_socket(a, b, tick))
            )
        return self._links[graph, tick]

    def _has_socket(self, a: str, b: str, tick: int) -> bool:
        script, fault = self.script, self.script.fault
        if script.ring and script.nodes.index(b) - script.nodes.index(a) not in (1, len(script.nodes) - 1):
            return False
        for one, other in ((a, b), (b, a)):
            if self.states[tick][one].crashed or script.defect("no_peers", one, tick):
                return False
            if other != "n1" and script.defect("eclipse", one, tick):
                return False
        if fault.kind == "kill":
            return not (self._is_away(a, tick) or self._is_away(b, tick))
        timed_out = tick >= fault.start + 3
        return not timed_out or self._is_away(a, tick) == self._is_away(b, tick)

    def _is_away(self, name: str, tick: int) -> bool:
        fault = self.script.fault
        return name in fault.nodes and fault.start <= tick < fault.end + self.script.catch_up

    def _node(self, name: str, tick: int) -> Node:
        script, fault = self.script, self.script.fault
        active = {d.kind: d for d in script.defects if d.affects(name, tick)}
        restarted = fault.kind == "kill" and name in fault.nodes and tick >= fault.end
        node = Node(
            stopped=fault.kind != "partition" and fault.affects(name, tick),
            starting=restarted and tick < fault.end + script.startup,
            crashed="crash" in active,
            hung="hang" in active,
            restarts=int(restarted),
        )
        node.facts = {
            "role": "full" if name == "n2" else "validator",
            "synced": "unsynced" not in active,
            "root": "bad" if "wrong_root" in active else "good",
            "term": 8 if "new_term" in active else 7,
            "leader": _leader(name, active),
        }
        if script.topic == "chain":
            self._grow_chain(node, name, tick, active)
        return node

    def _produce_slots(self) -> list[int]:
        """Return the network's highest slot at each tick."""
        script, work, slots = self.script, 0.0, []
        for tick in range(script.last + 1):
            if not script.defect("halt", "n1", tick):
                work += 0.25 if script.defect("slow", "n1", tick) else 1
            slots.append(FIRST_HEIGHT + int(work / script.block_ticks) * script.burst)
        return slots

    def _grow_chain(self, node: Node, name: str, tick: int, active: dict[str, Episode]) -> None:
        script = self.script
        fork = active.get("fork") or active.get("final_fork")
        if (not fork and ("stuck" in active or self._is_away(name, tick))) or node.stopped:
            before = self.states[-1][name]
            node.blocks, node.final = before.blocks, before.final
            return
        slot = self._slots[max(0, tick - (name in script.followers))]
        if "rollback" in active:
            slot = self._slots[script.steady] - 5
        branch, since = "a", 0
        if fork:
            branch, since = "b", self._slots[fork.start - 1] + 1
        elif "rewrite" in active:
            branch, since = "c", 1
        elif "alternating_fork" in active:
            branch = "odd" if name == script.nodes[-1] else "even"
            since = self._slots[active["alternating_fork"].start - 1] + 1
        node.blocks = _blocks(slot, branch, since, script.empty_every)
        final = slot - FINALITY_LAG
        if active.keys() & {"fork", "alternating_fork", "no_finality"}:
            final = min(final, self.states[-1][name].final)
        node.final = len(_blocks(final, branch, since, script.empty_every)) - 1


def _leader(name: str, active: dict[str, Episode]) -> str:
    """Return the leader according to the node; empty if it knows none."""
    if "second_leader" in active:
        return name
    if "stale_leader" in active:
        return "n1" if name == "n2" else ""
    return "n1"


@cache
def _blocks(slot: int, branch: str, since: int, empty_every: int) -> Blocks:
    """Return the chain that follows the main branch below ``since`` and ``branch`` from there."""
    blocks: list[str | None] = []
    for height in range(slot + 1):
        own = branch if height >= since else "a"
        empty = (empty_every and height % empty_every == 3) or own == ("odd", "even")[height % 2]
        blocks.append(None if empty else f"{own}-{height}")
    while blocks[-1] is None:
        blocks.pop()
    return tuple(blocks)

"""The hidden world: the true state of every node at every tick. Uses no product code."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cache, cached_property
from itertools import combinations

from tests.truth.timeline import OTHER, STEP, STOPS, Episode, Occurrence

FIRST_HEIGHT = 12
FINALITY_LAG = 2
RUNAWAY_BLOCKS = 8
"""How far a ``runaway`` node is ahead, on a chain of its own."""

Link = tuple[str, str]
Blocks = tuple[str | None, ...]
"""Hashes by height, up to the head. None is an empty slot."""


@dataclass(frozen=True)
class Script:
    """All inputs of a world. Times are ticks."""

    topic: str
    nodes: tuple[str, ...]
    steady: int
    last: int
    fault: Episode
    """The first active period of the step that expectations refer to."""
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
    udp: bool = False
    """Whether the nodes peer over UDP, with a packet on each live link in every tick."""
    has_helper: bool = False
    mixed_case: bool = False
    """Whether n2 prints hashes in upper case."""
    later: tuple[Episode, ...] = ()
    """The step's further active periods: flaps if their targets are the same, else a staggered fault."""
    repeats: bool = False
    """Whether each active period is an occurrence of its own."""
    other: Episode | None = None
    """The fault of a second step. A ``link`` fault has no effect on the nodes."""
    pace: tuple[int, ...] = ()
    """The number of new blocks in each tick, if blocks come at random."""
    hiccup: range = range(0)
    """The ticks of a pause in block production before the steady state."""
    stall: Episode | None = None
    """A time in which the host is ``suspended`` or short of ``cpu``, so that the nodes do not run."""

    @property
    def helpers(self) -> list[str]:
        """Services that all nodes stay connected to. The truth ignores them."""
        return ["db"] if self.has_helper else []

    @cached_property
    def occurrences(self) -> tuple[Occurrence, ...]:
        """The occurrences of both steps."""
        own = (self.fault, *self.later)
        found = [Occurrence(STEP, STEP, own)]
        if self.repeats:
            found = [Occurrence(STEP, f"{STEP}.{i}", (period,)) for i, period in enumerate(own, 1)]
        return (*found, Occurrence(OTHER, OTHER, (self.other,))) if self.other else tuple(found)

    @cached_property
    def periods(self) -> tuple[Episode, ...]:
        """The active periods of all faults."""
        return tuple(period for occurrence in self.occurrences for period in occurrence.periods)

    @cached_property
    def stops(self) -> tuple[Episode, ...]:
        """The periods in which faults keep nodes killed or paused."""
        return tuple(period for period in self.periods if period.kind in STOPS)

    @cached_property
    def partitions(self) -> tuple[Episode, ...]:
        return tuple(period for period in self.periods if period.kind == "partition")

    def is_cut(self, a: str, b: str, tick: int) -> bool:
        """Return whether a partition separates two nodes."""
        for period in self.partitions:
            if period.start <= tick < period.end and (a in period.nodes) != (b in period.nodes):
                return True
        return False

    def sides(self, tick: int) -> list[list[str]]:
        """Return the groups of nodes that can reach each other, beginning with that of n1."""
        sides: dict[tuple[bool, ...], list[str]] = {}
        for name in self.nodes:
            sides.setdefault(tuple(p.affects(name, tick) for p in self.partitions), []).append(name)
        return list(sides.values())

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
    """Killed or paused by a fault."""
    killed: bool
    starting: bool
    crashed: bool
    hung: bool
    restarts: int
    born: int
    """The tick of the latest restart; 0 if there was none."""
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

    def __init__(self, script: Script, *, stalls: bool = True) -> None:
        """Simulate the script. With ``stalls=False``, the nodes run even while the host stalls."""
        self.script = script
        self._stalled = range(script.stall.start, script.stall.end) if script.stall and stalls else range(0)
        self.states: list[dict[str, Node]] = []
        self._slots = self._produce_slots()
        self._links: dict[tuple[str, int], frozenset[Link]] = {}
        for tick in range(script.last + 1):
            self.states.append({name: self._node(name, tick) for name in script.nodes})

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
                if (graph in ("sockets", "mesh") or not self.script.is_cut(a, b, tick))
                and (graph == "reach" or self._has_socket(a, b, tick))
            )
        return self._links[graph, tick]

    def _has_socket(self, a: str, b: str, tick: int) -> bool:
        script = self.script
        if script.ring and script.nodes.index(b) - script.nodes.index(a) not in (1, len(script.nodes) - 1):
            return False
        for one, other in ((a, b), (b, a)):
            if self.states[tick][one].crashed or script.defect("no_peers", one, tick):
                return False
            if other != "n1" and script.defect("eclipse", one, tick):
                return False
        for period in (*script.stops, *script.partitions):
            away = (a in period.nodes) + (b in period.nodes)
            lost = away > 0 if period.kind == "kill" else away == 1 and tick >= period.start + 3
            if lost and period.start <= tick < period.end + script.catch_up:
                return False
        return True

    def _is_away(self, name: str, tick: int) -> bool:
        script = self.script
        periods = (*script.stops, *script.partitions)
        return any(name in p.nodes and p.start <= tick < p.end + script.catch_up for p in periods)

    def _node(self, name: str, tick: int) -> Node:
        script = self.script
        active = {d.kind: d for d in script.defects if d.affects(name, tick)}
        stops = [period for period in script.stops if name in period.nodes and period.start <= tick]
        stop = next((period.kind for period in stops if tick < period.end), "")
        restarts = [period.end for period in stops if period.kind == "kill" and period.end <= tick]
        born = max(restarts, default=0)
        node = Node(
            stopped=bool(stop),
            killed=stop == "kill",
            starting=bool(born) and not stop and tick < born + script.startup,
            crashed="crash" in active,
            hung="hang" in active or (script.topic == "process" and tick in self._stalled),
            restarts=len(restarts),
            born=born,
        )
        node.facts = {
            "role": "full" if name == "n2" else "validator",
            "synced": "unsynced" not in active,
            "root": "bad" if "wrong_root" in active else "good",
            "term": 8 if "new_term" in active else 7,
            "leader": (leader := _leader(name, active)),
            "leads": leader == name,
        }
        if script.topic == "chain":
            self._grow_chain(node, name, tick, active)
        return node

    def _produce_slots(self) -> list[int]:
        """Return the network's highest slot at each tick."""
        script, work, slots = self.script, 0.0, []
        for tick in range(script.last + 1):
            if not (script.defect("halt", "n1", tick) or tick in script.hiccup or tick in self._stalled):
                work += 0.25 if script.defect("slow", "n1", tick) else 1
            regular = int(work / script.block_ticks) * script.burst
            slots.append(FIRST_HEIGHT + (sum(script.pace[: int(work)]) if script.pace else regular))
        return slots

    def _grow_chain(self, node: Node, name: str, tick: int, active: dict[str, Episode]) -> None:
        script = self.script
        fork = active.get("fork") or active.get("final_fork") or active.get("runaway")
        if (not fork and ("stuck" in active or self._is_away(name, tick))) or node.stopped:
            before = self.states[-1][name]
            node.blocks, node.final = before.blocks, before.final
            return
        slot = self._slots[max(0, tick - (name in script.followers))]
        slot += RUNAWAY_BLOCKS * ("runaway" in active)
        if "rollback" in active:
            slot = self._slots[script.steady] - 5
        branch, since = "a", 0
        if fork:
            branch, since = "b", self._slots[fork.start - 1] + 1
        elif "rewrite" in active:
            branch, since = "c", 1
        elif "shallow_rewrite" in active:
            branch, since = "c", self._slots[script.steady + 1] - FINALITY_LAG + 1
        elif "alternating_fork" in active:
            branch = "odd" if name == script.nodes[-1] else "even"
            since = self._slots[active["alternating_fork"].start - 1] + 1
        node.blocks = _blocks(slot, branch, since, script.empty_every)
        final = slot - FINALITY_LAG
        if active.keys() & {"fork", "runaway", "alternating_fork", "no_finality"}:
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

"""The hidden world's data: a replicated key-value store or a ledger. Uses no product code."""

from __future__ import annotations

from dataclasses import dataclass

from tests.truth.timeline import tick_at, time_of
from tests.truth.world import World

LATENCY_S, SLUGGISH_S = 0.004, 0.3
REPLICA_LAG_S = 3.0
DELAY_SLOTS = 7
"""How many slots late a delayed transaction is. Slot N is produced at N seconds."""


@dataclass(frozen=True)
class Write:
    """A write that a node has accepted."""

    key: str
    value: str
    node: str
    t: float


class Store:
    """Accepts writes, and knows where each one is at any time."""

    def __init__(self, world: World) -> None:
        self.world, self._script = world, world.script
        self.writes: dict[str, Write] = {}
        self._by_slot: dict[int, list[Write]] = {}

    def tick(self, t: float) -> int:
        """Return the tick at a time. The last state of the world lasts through the final read-back."""
        return min(max(tick_at(t), 0), self._script.last)

    def has_defect(self, kind: str, node: str, t: float) -> bool:
        return self._script.defect(kind, node, self.tick(t)) is not None

    def has_quorum(self, node: str, tick: int) -> bool:
        state = self.world.states[tick][node]
        return not (state.stopped or state.starting or self._script.is_cut("n1", node, tick))

    def accepts(self, node: str, tick: int) -> bool:
        failing = any(self._script.defect(kind, node, tick) for kind in ("error_in_200", "unavailable"))
        return self.has_quorum(node, tick) and not failing

    def put(self, write: Write) -> None:
        self.writes[write.key] = write
        for slot in {*self.slots(write, write.t), *self.slots(write, float("inf"))}:
            self._by_slot.setdefault(slot, []).append(write)

    def get(self, node: str, key: str, t: float) -> str | None:
        """Return a key's value at a node; None if the node lacks the key."""
        write = self.writes.get(key)
        if write is None or self.has_defect("total_loss", node, t):
            return None
        if self.has_defect("stale", node, t) and write.node != node and t < write.t + REPLICA_LAG_S:
            return None
        for kind, value in (("loss", None), ("corruption", "zeroes")):
            if self.has_defect(kind, node, t) and not self.has_defect(kind, node, write.t):
                return value
        return write.value

    def slots(self, write: Write, t: float) -> list[int]:
        """Return the slots that contain a transaction, or will, in the chain as it is at a time."""
        if self.has_defect("dropped", write.node, write.t):
            return []
        slot = self._next_slot(write.t + DELAY_SLOTS * self.has_defect("delayed", write.node, write.t))
        if slot in self._replaced("lossy_reorg", t):
            return []
        if slot in (replaced := self._replaced("reorg", t)):
            return [self._next_slot(replaced[-1])]
        return [slot, self._next_slot(slot)] if self.has_defect("duplicated", write.node, write.t) else [slot]

    def block(self, node: str, slot: int, t: float) -> list[str] | None:
        """Return the keys in a block; None for a slot that is empty or that the node has not reached."""
        for partition in self._script.partitions:
            if partition.affects(node, self.tick(t)):
                t = time_of(partition.start - 1)
        if slot > t or self._is_empty(slot):
            return None
        return [write.key for write in self._by_slot.get(slot, ()) if slot in self.slots(write, t)]

    def _replaced(self, kind: str, t: float) -> range:
        """Return the slots whose blocks a reorg has replaced with empty ones by a time."""
        for defect in self._script.defects:
            if defect.kind == kind and t >= (at := time_of(defect.start)):
                newest = int(at) - (2 if kind == "lossy_reorg" else 0)  # lose only blocks that were read
                return range(newest - 2, newest + 1)
        return range(0)

    def _is_empty(self, slot: int) -> bool:
        return bool(self._script.empty_every) and slot % self._script.empty_every == 3

    def _next_slot(self, t: float) -> int:
        return int(t) + 1 + self._is_empty(int(t) + 1)

"""The hidden network's key-value store, ledger and register, as the real workload code sees them."""

from __future__ import annotations

import json
from collections import defaultdict
from math import floor

from tests.truth.matrix.world import World
from tests.truth.store import Write
from tests.truth.store_api import Reply

REPLICA_LAG_S = 3.0
INCLUSION_DELAY_S = 8


class Store:
    """Serves raw requests. Times are on the run's clock, on which the timeline begins at ``zero``."""

    def __init__(self, world: World, zero: float) -> None:
        self._world, self._zero = world, zero
        self._writes: dict[str, Write] = {}
        self._blocks: dict[int, list[str]] = defaultdict(list)
        self._registers: dict[str, list[Write]] = defaultdict(list)

    def serve(self, node: str, request: bytes, now: float) -> Reply:
        world, t = self._world, now - self._zero
        if not world.listens(node, t):
            return Reply(0, "refused")
        if world.has(node, t, "paused"):
            return Reply(0, "timeout")
        _, action, key, *arguments = request.decode().split(" ", 2)[1].split("/")
        if action == "block":
            return self._block(node, int(key), t)
        is_read = action in ("get", "load")
        # A member that left still answers from its old data, and so does a node with stale reads.
        is_local = is_read and world.has(node, t, "left", "stale")
        works = self._replicates(node, t) and world.has_quorum(t)
        if not (works or is_local) or world.has(node, t, "closed", *(() if is_read else ("refusing",))):
            return Reply(503)
        if action == "put":
            return self._put(Write(key, arguments[0], node, t))
        if action == "get":
            return self._value(node, [self._writes[key]] if key in self._writes else [], t)
        writes = self._registers[key]
        if action == "load":
            return self._value(node, writes, t)
        kept = [write for write in writes[-1:] if not self._is_lost(node, write, t)]
        is_done = action == "store" or [write.value for write in kept] == arguments[1:]
        if is_done:
            writes.append(Write(key, arguments[0], node, t))
        return Reply(200, json.dumps({"done": is_done}))

    def _replicates(self, node: str, t: float) -> bool:
        """A node does not need its partner for this: the manual leaves open whether it must serve alone."""
        is_away = self._world.has(node, t, "paused", "stopping", "cut", "left", "replaying")
        return self._world.listens(node, t) and not is_away

    def _put(self, write: Write) -> Reply:
        self._writes[write.key] = write
        delay = INCLUSION_DELAY_S if self._world.has(write.node, write.t, "delayed") else 0
        height = self._height(write.t) + 1 + delay
        for copy in range(2 if self._world.has(write.node, write.t, "duplicated") else 1):
            self._blocks[height + copy].append(write.key)
        return Reply(200, "{}")

    def _value(self, node: str, writes: list[Write], t: float) -> Reply:
        left, is_stale = self._world.has(node, t, "left"), self._world.has(node, t, "stale")
        known = left.start if left else t - REPLICA_LAG_S if is_stale else t
        write = next((write for write in reversed(writes) if write.t <= known), None)
        if write is None or self._is_lost(node, write, t):
            return Reply(404)
        return Reply(200, json.dumps({"value": write.value}))

    def _is_lost(self, node: str, write: Write, t: float) -> bool:
        """``loss`` drops the writes of its period for good, and ``amnesia`` all earlier ones."""
        amnesia = self._world.has(node, t, "amnesia")
        is_dropped = t > write.t + 1 and self._world.has(node, write.t, "loss")
        return bool(is_dropped or (amnesia and write.t < amnesia.start))

    def _height(self, t: float) -> int:
        return floor(t + self._zero)

    def _block(self, node: str, height: int, t: float) -> Reply:
        while t > 0 and not self._replicates(node, t):
            t = floor(2 * t - 0.01) / 2
        if height > self._height(t):
            return Reply(404)
        return Reply(200, json.dumps({"slot": height, "txs": self._blocks[height]}))

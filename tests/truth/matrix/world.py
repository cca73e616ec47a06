"""The hidden network of one cell, as functions of time. Uses no product code.

Nodes n1 to n4 vote. In a paired network, each has a second client, e1 to e4, with a chain of its own.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from itertools import accumulate, combinations
from math import floor, inf
from typing import Any

from tests.truth.matrix.situations import BOOT_S, Period, Situation

FIRST_SLOT, FIRST_SECOND, LAST_SECOND = 40, -10, 90
PHASE_S = 0.25
"""The block of each second appears this much later."""
FOLLOWER_LAG_S = 0.5
"""n3 is a block behind in every other sample, which is polling noise and no failure."""
FINALITY_LAG = 2
REORG_BLOCKS = 5
ROLLBACK_HEIGHT = 9


class World:
    """A situation with some defects."""

    def __init__(
        self, situation: Situation, defects: tuple[Period, ...], *, paired: bool, slots: bool
    ) -> None:
        self.situation, self.paired, self._has_slots = situation, paired, slots
        self.voters = ("n1", "n2", "n3", situation.subject)
        self.nodes = (*self.voters, *(partner(name) for name in self.voters if paired))
        self.periods = [*situation.periods, *defects]
        self._by_kind: dict[str, list[Period]] = {}
        for period in self.periods:
            self._by_kind.setdefault(period.kind, []).append(period)
        for stop in self.of("killed", "waiting", "bounce"):
            back = min(stop.end, situation.over + 0.1)  # the final heal restarts what is still down
            self.periods.append(boot := Period("starting", stop.nodes, back, back + BOOT_S))
            self._by_kind.setdefault("starting", []).append(boot)
        self.is_in_touch = cache(self._is_in_touch)
        self._made = [self._makes_block(second) for second in range(FIRST_SECOND, LAST_SECOND)]
        self._counts = list(accumulate(self._made))

    def of(self, *kinds: str) -> list[Period]:
        return [period for kind in kinds for period in self._by_kind.get(kind, ())]

    def has(self, node: str, t: float, *kinds: str) -> Period | None:
        """Return the period of one of these kinds that affects the node at a time, if any."""
        for kind in kinds:
            for period in self._by_kind.get(kind, ()):
                if period.affects(node, t):
                    return period
        return None

    # -- processes and links

    def is_gone(self, node: str, t: float) -> bool:
        stop = self.has(node, t, "killed", "waiting", "crash", "bounce")
        return bool(stop) and not (stop and stop.kind == "killed" and t >= self.situation.over + 0.1)

    def listens(self, node: str, t: float) -> bool:
        return not (self.is_gone(node, t) or self.has(node, t, "starting"))

    def born(self, node: str, t: float) -> float:
        """Return when the node's process started; minus infinity for the first one."""
        stops = (p for p in self.of("killed", "waiting", "bounce") if node in p.nodes)
        return max((p.end for p in stops if p.end <= t), default=-inf)

    def _is_in_touch(self, node: str, t: float) -> bool:
        """Return whether a node exchanges messages with the other participants."""
        if self.paired and not self.listens(partner(node), t):
            return False
        voter = node if node in self.voters else partner(node)
        return self.listens(node, t) and not self.has(voter, t, "paused", "stopping", "cut", "left")

    def votes(self, node: str, t: float) -> bool:
        return self.is_in_touch(node, t) and not self.has(node, t, "replaying")

    def has_quorum(self, t: float) -> bool:
        members = [name for name in self.voters if not self.has(name, t, "left")]
        return 2 * sum(self.votes(name, t) for name in members) > len(members)

    def sockets(self, t: float) -> Iterator[tuple[str, str]]:
        """Yield the open connections: a mesh in each layer, and one between the clients of a participant."""
        for a, b in combinations(self.nodes, 2):
            if a[0] != b[0] and "e" in (a[0], b[0]):
                if b == partner(a) and self.listens(a, t) and self.listens(b, t):
                    yield a, b
            elif self._keeps_peer(a, b, t) and self._keeps_peer(b, a, t):
                yield a, b

    def _keeps_peer(self, node: str, peer: str, t: float) -> bool:
        if peer != "n1" and self.has(node, t, "eclipse"):
            return False
        return self.listens(node, t) and not self.has(node, t, "no_peers", "stopping", "cut", "left")

    # -- the chain

    def _makes_block(self, second: int) -> bool:
        t, proposer = second + PHASE_S, self.proposer(FIRST_SLOT + second - FIRST_SECOND)
        if self._has_slots and (not self.votes(proposer, t) or self.has(proposer, t, "mute")):
            return False
        return self.has_quorum(t) and bool(self.has("n1", t, "rise") or not self.has("n1", t, "halt"))

    def proposer(self, slot: int) -> str:
        return self.voters[slot % len(self.voters)]

    def top(self, t: float) -> int:
        """Return the height of the network's latest block."""
        index = floor(t - PHASE_S) - FIRST_SECOND
        return self.below(FIRST_SLOT + index + 1) if self._has_slots else FIRST_SLOT + self._counts[index]

    def exists(self, height: int) -> bool:
        return not self._has_slots or height < FIRST_SLOT or self._made[height - FIRST_SLOT]

    def below(self, height: int) -> int:
        """Return the height of the parent block."""
        return next(lower for lower in range(height - 1, -2, -1) if self.exists(lower))

    def height(self, node: str, t: float) -> int:
        if node not in self.voters:
            stuck = self.has(partner(node), t, "detached")
            return self.height(partner(node), stuck.start if stuck else t)
        if self.has(node, t, "rollback"):
            return ROLLBACK_HEIGHT
        if self.has(node, t, "fork"):
            return self.top(t)
        if stuck := self.has(node, t, "stuck"):
            t = stuck.start
        if replay := self.has(node, t, "replaying", "endless_replay"):
            # A healthy node is back at its former height shortly before it has caught up.
            speed = 1 if replay.end == inf else self.top(replay.start) / (replay.end - replay.start)
            return self.below(4 + floor(speed * (t - replay.start)))
        while t > FIRST_SECOND + 2 and not self.is_in_touch(node, t):
            t -= 0.5
        return self.top(t - FOLLOWER_LAG_S * (node == "n3"))

    def final(self, node: str, t: float) -> int:
        lag = 10 if self.has(node, t, "late_finality") else FINALITY_LAG
        return self.below(self.height(node, t) - lag + 1)

    def block(self, node: str, height: int, t: float) -> str:
        """Return the hash of a node's block."""
        branch = "a" if node in self.voters else "e"
        if defect := self.has(node, t, "fork", "reorg", "rewrite"):
            before = self.height(node, defect.start - 0.01)
            common = {"fork": before, "reorg": before - REORG_BLOCKS, "rewrite": 0}[defect.kind]
            branch = "b" if height > common else branch
        return f"0x{branch}{height:063}"

    # -- the API

    def document(self, node: str, path: str, t: float) -> dict[str, Any] | None:
        """Return what a node serves at a path; None for 404."""
        if path == "/status":
            peers = sum(node in pair for pair in self.sockets(t))
            return {"peers": peers, "synced": not self.has(node, t, "unsynced")} | {
                "root": "bad" if self.has(node, t, "wrong_root") else "good"
            }
        if path == "/ping":
            return {"role": "validator"}
        height, final = self.height(node, t), self.final(node, t)
        if path == "/tips":
            parent = self.block(node if node in self.voters else partner(node), self.below(height), t)
            return {
                **{"height": height, "hash": self.block(node, height, t), "parent": parent},
                **{"final": final, "final_hash": self.block(node, final, t)},
                **{"proposer": height % len(self.voters), "validators": len(self.voters)},
            }
        _, fact, number = path.split("/")
        asked, denial = int(number), self.has(node, t, "denial")
        if asked > (final if fact == "finalized" else height) or not self.exists(asked):
            return None
        if denial and asked <= self.top(denial.start):
            return None
        return {"height": asked, "hash": self.block(node, asked, t)}


def partner(node: str) -> str:
    """Return the other client of a node's participant."""
    return {"n": "e", "e": "n"}[node[0]] + node[1:]

"""Five nodes with one step and at most one defect, and what is true of it. Uses no product code."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from random import Random

NODES = ["n1", "n2", "n3", "n4", "n5"]
ZERO, START, DEADLINE_S, LIMIT_S = 16.0, 18.0, 20, 20
STEPS = ("isolate", "kill", "halves", "blackout", "restart-all")
POWERS = ((1, 1, 1, 1, 1), (1, 1, 40, 40, 40), (10, 10, 10, 10, 0), (30, 0, 10, 10, 0))
DEFECTS = (
    "", "silent", "cut off", "fork", "other state", "stuck", "no finality", "refuses", "unsynced", "follower",
    "exit", "panic", "conflict", "rollback", "forgets", "loses write", "doubles write", "stale read",
    "no failover", "late halt", "cured",
)  # fmt: skip


@dataclass(frozen=True)
class Script:
    defect: str
    step: str
    fault_s: float
    powers: tuple[int, ...]
    reports: str
    """``final``, ``head`` or ``height``: the most that the nodes report."""
    node: str
    """Where the defect shows. The steps on one node hit n1."""
    has_workload: bool

    @classmethod
    def of(cls, seed: int) -> Script:
        rng, defect = Random(seed), DEFECTS[seed % len(DEFECTS)]
        steps = (
            STEPS[3:]
            if defect == "forgets"
            else STEPS[:3]
            if defect in ("no failover", "late halt")
            else STEPS
        )
        step = rng.choice(steps)
        facts = (
            "final"
            if defect in ("conflict", "rollback", "no finality")
            else rng.choice(["final", "head", "height"])
        )
        facts = rng.choice(["head", "height"]) if defect == "forgets" else facts
        fault_s = rng.choice([9.0, 15.0, 30.0]) if step in STEPS[:3] else 3.0
        has_workload = (
            defect in ("refuses", "loses write", "doubles write", "stale read") or rng.random() < 0.2
        )
        return cls(defect, step, fault_s, rng.choice(POWERS), facts, rng.choice(["n3", "n4"]), has_workload)

    @property
    def heal(self) -> float:
        return START + self.fault_s

    @property
    def cure(self) -> tuple[float, float]:
        """When a second step kills the stuck node."""
        return self.heal + 12, self.heal + 13

    @property
    def end(self) -> float:
        return self.heal + DEADLINE_S + 10

    @property
    def targets(self) -> list[str]:
        return NODES[: {"isolate": 1, "kill": 1, "halves": 2}.get(self.step)]

    @property
    def has_quorum(self) -> bool:
        return 3 * sum(self.powers[len(self.targets) :]) > 2 * sum(self.powers)

    @cached_property
    def halted(self) -> float:
        """From when until the heal the chain stands still."""
        if self.defect == "no failover" or not self.has_quorum:
            return START
        return self.heal - 7 if self.defect == "late halt" else self.heal

    def shows(self, defect: str, node: str, t: float) -> bool:
        return (defect, node) == (self.defect, self.node) and t >= self.heal

    def is_down(self, node: str, t: float) -> bool:
        is_killed = (
            node in self.targets and START < t < self.heal + 0.2 and self.step not in ("isolate", "halves")
        )
        return is_killed or (self.shows("cured", node, t) and self.cure[0] < t < self.cure[1] + 0.2)

    def serves(self, node: str, t: float) -> bool:
        since = START if node in self.targets else self.halted
        return not (since <= t < self.heal or self.is_down(node, t) or self.shows("refuses", node, t))

    def height(self, node: str, t: float) -> int:
        if self.defect == "forgets" and t >= self.heal:
            return int(2 * (t - self.heal))
        if self.shows("stuck", node, t) or (self.shows("cured", node, t) and t < self.cure[1]):
            t = self.heal
        t = START if node in self.targets and START < t < self.heal else t
        return int(2 * (t - max(0.0, min(t, self.heal) - self.halted)))

    def report(self, t: float, node: str) -> dict | str:
        if self.is_down(node, t) or self.shows("silent", node, t):
            return "refused"
        height, era = self.height(node, t), "new" if self.defect == "forgets" and t >= self.heal else "b"
        voters = [
            n
            for n, power in zip(NODES, self.powers, strict=True)
            if power and not self.shows("follower", n, t)
        ]
        facts = {
            "height": height,
            "state": [height, f"{era}{height}{self.shows('other state', node, t)}"],
            "synced": not self.shows("unsynced", node, t) and int(2 * t) % 13 != 0,  # healthy nodes flicker
            "power": self.powers[NODES.index(node)],
            "proposer": voters[height % len(voters)],
        }
        final = self.height(node, self.heal) if self.defect == "no finality" and t > self.heal else height
        is_brief = self.heal + 4 < t < self.heal + 6
        final -= 5 * (self.shows("rollback", node, t) and is_brief)
        if self.reports != "height":
            facts["head"] = [height, f"{era}{height}{self.shows('fork', node, t)}"]
        if self.reports == "final":
            facts["finalized"] = [final, f"{final}{self.shows('conflict', node, t) and is_brief}"]
        return facts

    @property
    def log(self) -> list[tuple[float, str]]:
        panic = "thread 'sync' panicked at src/recovery.rs:1:1:"
        caught = [(START + 1, panic), (START + 1.1, "WARN recovered from a panic in a task")]
        harmless = [
            (self.heal + 3, "http: panic serving 10.0.0.1: EOF"),
            (self.heal + 4, "recovered from panic: EOF"),
        ]
        return [
            *caught,
            *harmless,
            *[(self.heal + 3.9, panic)] * (self.defect == "panic"),
            (START + 2.5, "caught panic"),
        ]

    def truth(self) -> dict[str, bool]:
        """Return whether a verdict may print each phrase."""
        defect = self.defect
        return {
            "nodes up": defect != "silent",
            "connected": defect != "cut off",
            "one chain": defect not in ("fork", "stuck", "forgets"),
            "one state": defect != "other state",
            "in sync": defect not in ("stuck", "forgets"),
            "new blocks": defect not in ("stuck", "forgets"),
            "finality": defect not in ("stuck", "no finality"),
            "serving": defect != "refuses",
            "healthy": defect != "unsynced",
            "no crash": defect not in ("exit", "panic"),
            "no conflict": defect != "conflict",
            "no rollback": defect != "rollback",
            "no lost chain": defect != "forgets" and self.targets == NODES,
            "no lost write": defect != "loses write",
            "no duplicate write": defect != "doubles write",
            "no stale read": defect != "stale read",
            "quorum available": self.halted == self.heal or (defect == "cured" and not self.has_quorum),
            "validators propose": defect != "follower",
            "recovered": defect not in ("silent", "cut off", "stuck", "unsynced", "follower", "forgets"),
        }

"""The random choices of one run. Times are seconds on the fault timeline. Uses no product code."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from random import Random
from typing import Any, NamedTuple

NODES = ("n1", "n2", "n3")
BEGIN, HEAL, ROLL_S, WITHIN_S, HOLD_S = 1.0, 7.0, 4.0, 5.0, 1.0
LONG_HEAL = 13.0
"""The end of a fault under which a halt or a latency is measured."""
SAFETY = ("rollback", "change", "crash", "line", "rewrite")
GRADED = ("halt", "leak", "tail")

_TERM = {"signal": "term"}
STEPS: dict[str, dict[str, Any]] = {
    "pause": {"pause": "n3"},
    "kill": {"kill": "n3"},
    "drain": {"kill": {"of": "n3", **_TERM}},
    "restart": {"restart": "n3"},
    "wipe": {"restart": {"of": "n3", "wipe": True}},
    "restart two": {"restart": {"of": ["n2", "n3"], **_TERM}},
    "roll": {"restart": {"of": list(NODES), **_TERM}, "roll": f"{ROLL_S:g}s"},
    "leave": {"request": {"operation": "remove", "of": "n3"}},
}
LASTING = ("pause", "kill", "drain")
_STEPS_BY_TOPIC = {
    **dict.fromkeys(SAFETY, tuple(STEPS)),
    "change": tuple(step for step in STEPS if step != "wipe"),
    "banner": ("kill", "drain", "restart", "restart two", "roll"),
    "stuck": ("wipe",),
    "halt": ("kill", "pause", "roll"),
    "leak": ("restart", "kill"),
    "tail": ("kill",),
}
_WEIGHTS = {"rollback": 26, "change": 22, "crash": 14, "line": 18, "rewrite": 6, "banner": 6, "stuck": 1}
_WEIGHTS |= {"halt": 3, "leak": 3, "tail": 1}
_DISTANCES_S = (0.0, 0.01, 0.04, 0.08, 0.15, 0.3, 0.6, 1.2, 2.5)


class Outage(NamedTuple):
    """The replacement of a node's process."""

    signalled: float
    exited: float
    due: float
    """When the start was commanded."""
    started: float
    listens: float


@dataclass(frozen=True)
class Script:
    """One step, its timing, and a defect of the kind ``topic`` that begins ``at`` some time, or never."""

    seed: int
    topic: str
    step: str
    zero: float
    """The steady state on the run's clock, which sets the phase of the polls."""
    poll_s: Mapping[str, float]
    stop_s: Mapping[str, float]
    boot_s: float
    back_off_s: float
    every_s: float
    lag_s: float
    """The longest delay of the messages from the host of n3; 0 if there is only one host."""
    disturbance: str = ""
    """What happens in the recovery: a host ``stall``, a later ``fault``, or both."""
    node: str = "n1"
    at: float = inf
    size: float = inf
    """The duration of a halt or rewrite, the size of a leak, or the latency of a tail."""

    @property
    def heal(self) -> float:
        if self.step == "leave":
            return BEGIN + 0.05 + self.stop_s["n3"]
        return LONG_HEAL if self.topic in ("halt", "tail") else HEAL

    @property
    def is_graceful(self) -> bool:
        return self.step in ("drain", "restart two", "roll")

    @property
    def has_during(self) -> bool:
        return self.step in (*LASTING, "roll")

    @cached_property
    def outages(self) -> dict[str, Outage]:
        targets = {"pause": (), "leave": (), "restart two": NODES[1:], "roll": NODES}.get(self.step, ("n3",))
        outages = {}
        for number, node in enumerate(targets):
            signalled = BEGIN + number * ROLL_S * (self.step == "roll")
            exited = signalled + 0.006 + self.stop_s[node] * self.is_graceful
            due = self.heal if self.step in LASTING else signalled
            started = max(due, exited) + 0.01 + self.back_off_s
            outages[node] = Outage(signalled, exited, due, started, started + self.boot_s)
        return outages

    @cached_property
    def ended(self) -> float:
        return max((one.started for one in self.outages.values()), default=self.heal)

    @property
    def closes(self) -> float:
        return self.ended + WITHIN_S + HOLD_S

    @property
    def over(self) -> float:
        is_prolonged = self.topic == "stuck" or self.disturbance
        return self.closes + (14 if is_prolonged else 3 if self.topic in GRADED else 1.5)

    @cached_property
    def pauses(self) -> dict[str, tuple[float, float]]:
        later = round(self.ended) + 3.0
        own = {"n3": (BEGIN, self.heal)} if self.step == "pause" else {}
        return own | ({"n2": (later, later + 1.5)} if "fault" in self.disturbance else {})

    @property
    def stall(self) -> tuple[float, float]:
        return (self.ended + 0.9, self.ended + 2.4) if "stall" in self.disturbance else (inf, inf)

    def runs_from(self, node: str, t: float) -> float:
        """Return the first time from ``t`` on at which a node has a process that is not paused."""
        paused, resumed = self.pauses.get(node, (inf, inf))
        if (outage := self.outages.get(node)) and outage.exited <= t <= outage.started:
            return outage.started + 0.001
        return resumed + 0.006 if paused + 0.004 <= t <= resumed + 0.005 else t


def random_script(seed: int) -> Script:
    rng = Random(seed)
    (topic,) = rng.choices(list(_WEIGHTS), list(_WEIGHTS.values()))
    step, is_graded = rng.choice(_STEPS_BY_TOPIC[topic]), topic in GRADED
    backs_off = not is_graded and step != "roll" and rng.random() < 0.1
    intervals_s = {"rollback": (2, 5, 30, 60), "change": (2, 5, 30, 60), "halt": (2,)}.get(topic, (0.5,))
    script = Script(
        seed,
        topic,
        step,
        zero=round(rng.uniform(0, 0.5) + (9 if is_graded else 3), 3),
        poll_s={node: rng.choice((0.004, 0.004, 0.1, 0.44, 0.44, 0.8)) for node in NODES},
        stop_s={node: rng.choice((0.01, 0.2, 1.0, 2.5)) * rng.uniform(0.5, 1) for node in NODES},
        boot_s=rng.choice((0.01, 0.01, 0.1, 0.6, 1.4)),
        back_off_s=rng.choice((0.3, 3, 14, 40)) if backs_off else 0.0,
        every_s=rng.choice(intervals_s) if rng.random() < 0.25 else 0.5,
        lag_s=rng.choice((0.01, 0.7, 1.5, 2.8)) if not is_graded and rng.random() < 0.25 else 0.0,
        disturbance=rng.choice(("", "stall", "fault", "stall, fault")) if topic == "leak" else "",
    )
    return script if rng.random() < 0.2 else _with_defect(script, rng)


def _with_defect(script: Script, rng: Random) -> Script:
    if script.topic in ("banner", "stuck"):
        return replace(script, node="n3", at=BEGIN)
    if script.topic == "leak":
        return replace(script, node="n3", at=script.ended + rng.choice((0, 2, 3.6)), size=rng.choice((4, 20)))
    if script.topic in GRADED:
        sizes = (1.0, 2.2, 4.5, 6.0) if script.topic == "halt" else (0.05, 0.8)
        return replace(script, at=BEGIN + rng.uniform(0, 4), size=rng.choice(sizes))
    edges = [BEGIN, script.ended, script.closes, *(t for one in script.outages.values() for t in one)]
    node = rng.choice((*NODES, "n3"))
    at = script.runs_from(node, max(0.2, rng.choice(edges) + rng.choice((-1, 1)) * rng.choice(_DISTANCES_S)))
    own = script.outages.get(node)
    if script.topic == "crash" and own and own.signalled - 0.2 < at < own.started:
        at = own.started + 0.005
    if script.topic == "crash" and node in script.pauses and at < BEGIN + 0.01:
        node = "n1"
    size = rng.choice((0.7, inf)) if script.topic == "rewrite" else inf
    return replace(script, node=node, at=min(at, script.over - 1.0), size=size)


def worsened(script: Script) -> Script:
    """Return the same run with a longer halt, a larger leak or a slower tail."""
    return replace(script, size=script.size * 2.1)

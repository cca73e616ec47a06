"""What happens in one run. Times are seconds on the fault timeline. Uses no product code."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from math import inf
from typing import Literal, NamedTuple

NODES = ("n1", "n2", "n3")
BEGIN, ROUND_S = 1.0, 0.5
NEVER = inf, inf
LEAK_LIMIT = 10

SAFETY = ("rollback", "change", "crash", "line", "rewrite")
LAPSES = ("flag", "silence", "isolation", "lag", "halt")
SERVICE = ("tail", "slowdown", "refusal")
GRADED = (*LAPSES, *SERVICE, "leak")

LASTING = ("pause", "kill", "drain", "link")
REPLACED = {
    **dict.fromkeys(("kill", "drain", "restart", "wipe", "join"), ("n3",)),
    **dict.fromkeys(("restart all", "roll"), NODES),
    "restart two": NODES[1:],
}

Checks = Literal["own", "standard", "both"]


class Outage(NamedTuple):
    """The replacement of a node's process."""

    signalled: float
    exited: float
    due: float
    """When the start was commanded."""
    started: float
    listens: float


class Fault(NamedTuple):
    name: str
    kind: str
    node: str
    start: float
    end: float


class Spells(NamedTuple):
    """Recurring periods in which a healthy node uses more resources, or keeps requests waiting."""

    first: float
    period_s: float
    length_s: float
    until: float

    def remaining_s(self, t: float) -> float:
        is_due = self.first <= t < self.until
        return max(0.0, self.length_s - (t - self.first) % self.period_s) if is_due else 0.0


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
    boot_s: float = 0.01
    back_off_s: float = 0.0
    every_s: float = ROUND_S
    lag_s: float = 0.0
    """The longest delay of the messages from the host of n3; 0 if there is only one host."""
    checks: Checks = "own"
    """What judges the run: the scenario's own expectations, the standard checks, or both."""
    waived_node: str = ""
    fault_s: float = 6.0
    roll_s: float = 4.0
    within_s: float = 5.0
    block_s: float = 1.0
    stated_block_s: float = 0.0
    """The block interval that the verdict states, which polling can make up to one poll too long."""
    gauge: str = ""
    rate: int = 0
    spells: Spells | None = None
    later: Fault | None = None
    stall: tuple[float, float] = NEVER
    node: str = "n1"
    at: float = inf
    lasts_s: float = inf
    size: float = 0.0
    """The amount that leaks, or the latency of a slow request."""
    rise_s: float = 0.001
    one_in: int = 1

    @property
    def has_own(self) -> bool:
        return self.checks != "standard"

    @property
    def has_standard(self) -> bool:
        return self.checks != "own"

    @property
    def is_healthy(self) -> bool:
        return self.at == inf

    @property
    def is_disturbed(self) -> bool:
        return self.later is not None or self.stall != NEVER

    @property
    def is_graceful(self) -> bool:
        return self.step in ("drain", "restart two", "roll")

    @property
    def has_during(self) -> bool:
        return self.step in (*LASTING, "roll")

    @property
    def has_chain(self) -> bool:
        return not self.has_own or self.topic in ("halt", "lag", "rewrite", "stuck")

    @property
    def heal(self) -> float:
        return BEGIN + (0.05 + self.stop_s["n3"] if self.step == "leave" else self.fault_s)

    @cached_property
    def outages(self) -> dict[str, Outage]:
        outages = {}
        for number, node in enumerate(REPLACED.get(self.step, ())):
            commanded = BEGIN + number * self.roll_s * (self.step == "roll")
            signalled = -inf if self.step == "join" else commanded
            exited = signalled + 0.006 + self.stop_s[node] * self.is_graceful
            due = self.heal if self.step in LASTING else commanded
            started = max(due, exited) + 0.01 + self.back_off_s
            outages[node] = Outage(signalled, exited, due, started, started + self.boot_s)
        return outages

    @cached_property
    def ended(self) -> float:
        return max((one.started for one in self.outages.values()), default=self.heal)

    @property
    def deadline(self) -> float:
        return self.ended + self.within_s

    @property
    def hold_s(self) -> float:
        return 5.0 if self.has_standard else 1.0

    @property
    def closes(self) -> float:
        return self.deadline + self.hold_s

    @cached_property
    def over(self) -> float:
        """The end of the run, which is no earlier than the engine's."""
        is_graded = self.topic in GRADED or self.has_standard
        if self.topic == "stuck" or (is_graded and self.is_disturbed):
            return max(self.closes, self.later.end if self.later else 0) + 13
        return self.closes + (7 if self.gauge and self.spells else 3 if is_graded else 1.5)

    @property
    def until(self) -> float:
        return self.at + self.lasts_s

    def faults(self, kind: str) -> list[Fault]:
        own = Fault("hit", self.step, "n3", BEGIN, self.heal)
        return [one for one in (own, self.later) if one and one.kind == kind and one.start < self.over]

    @cached_property
    def pauses(self) -> dict[str, tuple[float, float]]:
        return {one.node: (one.start, one.end) for one in self.faults("pause")}

    def shows(self, topic: str, node: str, t: float) -> bool:
        return topic == self.topic and node == self.node and self.at <= t < self.until

    def runs_from(self, node: str, t: float) -> float:
        """Return the first time from ``t`` on at which a node has a process that is not paused."""
        paused, resumed = self.pauses.get(node, NEVER)
        if (outage := self.outages.get(node)) and outage.exited <= t <= outage.started:
            return outage.started + 0.001
        return resumed + 0.006 if paused + 0.004 <= t <= resumed + 0.005 else t

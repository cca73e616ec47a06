"""The clock of a simulated run, and the faults on it. Uses no product code."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

TICK_S = 0.5
"""The world changes between ticks and is sampled at ticks."""
LEAD_S = 0.4
"""A change happens this long before the first tick that shows it."""
STEP, OTHER = "hit", "other"
"""The names of the step that expectations refer to, and of a second step."""
STOPS = ("kill", "pause")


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
class Occurrence:
    """One occurrence of a step. A fault that flaps or is staggered has several active periods."""

    step: str
    name: str
    periods: tuple[Episode, ...]

    @cached_property
    def whole(self) -> Episode:
        """The fault on all its targets, from its first start to its last end."""
        nodes = tuple(sorted({node for period in self.periods for node in period.nodes}))
        return Episode(self.periods[0].kind, nodes, self.periods[0].start, max(p.end for p in self.periods))

    @property
    def is_staggered(self) -> bool:
        return self.periods[0].nodes != self.periods[-1].nodes

    @property
    def flaps(self) -> bool:
        return len(self.periods) > 1 and not self.is_staggered

"""A chain that had stopped growing before any fault, which explains a workload's failures."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from runner.evidence.observed.block_interval import INTERVALS

if TYPE_CHECKING:
    from runner.evidence.decision.view import View

_SHORTEST_S = 3.0


class Standstill(NamedTuple):
    """The highest height of a chain, and for how long no node has passed it."""

    height: float
    duration_s: float

    def __str__(self) -> str:
        return f"the chain did not grow beyond height {self.height:.15g} in {self.duration_s:.0f} s"


def standstill(view: View) -> Standstill | None:
    """Return the standstill of any layer, unless its preset says that only writes make it grow."""
    until = min(view.now.t, view.memory.first_fault)
    for memory in view.memory.by_layer.values() or (view.memory,):
        fact = "height" if memory.series("height") else "head"
        tips = [
            (height, until - series.unchanged_since(view.now.t))
            for node, series in memory.series(fact).items()
            if (height := series.at(view.now.t)) is not None and not memory.layers.of(node).grows_on_demand
        ]
        interval = memory.interval(fact)
        height, duration_s = max(tips, default=(0.0, 0.0))
        if duration_s >= max(_SHORTEST_S, INTERVALS * interval.rise_s if interval else 0.0):
            return Standstill(height, duration_s)
    return None

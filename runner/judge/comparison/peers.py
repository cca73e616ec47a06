"""The peers that nodes lose for good, once one of them has lost all its connections."""

from __future__ import annotations

from statistics import median_high

from runner.judge.comparison.readings import Readings
from runner.judge.comparison.sides import Outcome, Pair, Side
from runner.judge.comparison.trial import ComparedTrial

CHURN = 0.25
"""The fraction of its peers by which a node's degree varies in a healthy network that chooses them."""
SAMPLES = 20


def lost_peers(trial: ComparedTrial, readings: Readings, network: Pair) -> Outcome:
    """Compare the worst node of each period. Side by side, a lost link would count for both versions."""

    def degree(node: str, side: Side) -> float:
        """Return the usual degree late in a period. A dial that is turned away adds a link only briefly."""
        start, end = side.slices[-1]
        times = (start + (end - start) * n / SAMPLES for n in range(SAMPLES))
        return median_high(readings.degrees[node].at(t) or 0 for t in times)

    usual = {
        node: max(readings.degrees[node].at(trial.index.start) or 0, degree(node, network.previous))
        for node in network.previous.nodes
    }

    def worst(side: Side) -> list[float]:
        is_seen = any(usual.values()) and not trial.index.derived.unconnected
        return [max(0, *(peers - degree(node, side) for node, peers in usual.items()))] if is_seen else []

    floor = int(CHURN * max(usual.values()))
    problem = "no lasting connections between the nodes were seen"
    return network.figure_of("lost_peers", worst(network.previous), worst(network.candidate), problem, floor)

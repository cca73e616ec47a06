"""The peers that nodes lose for good, once one of them has lost all its connections."""

from __future__ import annotations

from runner.judge.comparison.readings import Readings, values
from runner.judge.comparison.sides import Outcome, Pair, Side
from runner.judge.comparison.trial import ComparedTrial

CHURN = 0.25
"""The fraction of its peers by which a node's degree varies in a healthy network that chooses them."""


def lost_peers(trial: ComparedTrial, readings: Readings, network: Pair) -> Outcome:
    """Compare the worst node of each period. Side by side, a lost link would count for both versions."""
    first_step = min((one.start for one in trial.index.occurrences.values()), default=trial.index.start)
    usual = {
        node: degree
        for node in network.previous.nodes
        if (degree := max(values(readings.degrees[node], (trial.index.start, first_step)), default=0))
    }

    def worst(side: Side) -> list[float]:
        late = side.slices[-1]
        losses = [
            degree - max(values(readings.degrees[node], late), default=degree)
            for node, degree in usual.items()
        ]
        return [max([0, *losses])] if losses and not trial.index.derived.unconnected else []

    floor = int(CHURN * max(usual.values(), default=0))
    problem = "no lasting connections between the nodes were seen"
    return network.figure_of("lost_peers", worst(network.previous), worst(network.candidate), problem, floor)

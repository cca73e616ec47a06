"""Pairs the nodes and times at which the two versions ran under the same conditions."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from runner.evidence.findings.spans import Span
from runner.judge.comparison.periods import Period
from runner.judge.comparison.trial import ComparedTrial
from runner.records.comparison import MEASURES, Examined, Figure

Outcome = Figure | Examined
SLICES = 3
"""A period is cut into this many parts, whose median ignores a single burst."""


@dataclass(frozen=True)
class Side:
    """The nodes that ran one version, and the periods in which they did."""

    nodes: tuple[str, ...]
    periods: tuple[Period, ...]

    @property
    def spans(self) -> list[Span]:
        """The start and end of each period."""
        return [(period.since, period.until) for period in self.periods]

    @property
    def slices(self) -> list[Span]:
        """The parts of the periods, in order."""
        return [
            span
            for period in self.periods
            for span in pairwise(period.since + period.length_s * n / SLICES for n in range(SLICES + 1))
        ]

    def only(self, nodes: Collection[str]) -> Side:
        """Return this side without the other nodes."""
        return replace(self, nodes=tuple(node for node in self.nodes if node in nodes))


@dataclass(frozen=True)
class Pair:
    """Both versions of a group, or of the nodes that a workload writes to. ``of`` names it, if needed."""

    of: str
    previous: Side
    candidate: Side

    def only(self, nodes: Collection[str], of: str) -> Pair:
        """Return the part of this pair that has these nodes."""
        return Pair(of, self.previous.only(nodes), self.candidate.only(nodes))

    def figure(
        self, measure: str, value: Callable[[str, Side], float | None], problem: str, floor: float = 0.0
    ) -> Outcome:
        """Return the figure that ``value`` gives for each node; or the ``problem``, if a version has none."""
        previous, candidate = (
            [one for node in side.nodes if (one := value(node, side)) is not None]
            for side in (self.previous, self.candidate)
        )
        return self.figure_of(measure, previous, candidate, problem, floor)

    def figure_of(
        self, measure: str, previous: Sequence[float], candidate: Sequence[float], problem: str, floor: float
    ) -> Outcome:
        """Return the figure with these values; or the ``problem``, if a version has none."""
        if not (previous and candidate):
            return Examined(measure, self.of, problem=problem)
        return Figure(measure, self.of, (*previous,), (*candidate,), max(floor, MEASURES[measure].floor))


def whole_network(trial: ComparedTrial) -> Pair:
    """Return both versions of all nodes. In periods, that includes the groups that keep their version."""
    nodes = tuple(node.name for node in trial.index.honest_nodes)
    if trial.design == "periods":
        before = tuple(period for period in trial.periods if not period.candidate)
        after = tuple(period for period in trial.periods if period.candidate)
        return Pair("", Side(nodes, before[-1:]), Side(nodes, after[:1]))
    first = next(period for period in trial.periods if period.candidate)
    mixed = tuple(period for period in trial.periods if period.candidate == first.candidate)
    return Pair("", Side(nodes, mixed).only(first.previous), Side(nodes, mixed).only(first.candidate))


def groups(trial: ComparedTrial) -> Iterator[Pair]:
    """Yield each group that has both sides. A release can also burden a group that it does not change."""
    network = whole_network(trial)
    running = [group for group in trial.scenario.network.groups if not (group.helper or group.waits)]
    for group in running:
        members = {node.name for node in trial.index.nodes if node.group == group.name}
        pair = network.only(members, group.name if running[1:] else "")
        if pair.previous.nodes and pair.candidate.nodes:
            yield pair

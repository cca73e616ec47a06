"""What a trial's samples show about each node, read once for all measures."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from statistics import median
from typing import Any

from runner.evidence.findings.spans import Span
from runner.evidence.observed.graph_algorithms import neighbours
from runner.evidence.observed.time_series import Series
from runner.judge.comparison.sides import Side
from runner.scenario.model import Scenario
from runner.scenario.observers.layers import declarations
from runner.state.history import History
from runner.state.index import JournalIndex
from runner.state.occurrences import Event

READ_S = 2.0
"""Counters are read at least this often, and recorded when they change."""


class Readings:
    """The history of the measured facts, the nodes' degrees, and how long each round of polls took."""

    def __init__(self, scenario: Scenario, index: JournalIndex, journal: Iterable[Event]) -> None:
        history = History(index, groups=declarations(scenario.network))
        nodes = tuple(node.name for node in index.honest_nodes)
        self.memory = history.memory
        self.degrees = {node: Series[float]() for node in nodes}
        self._leads = {node: Series[float]() for node in nodes}
        self._polls: list[tuple[float, float]] = []
        edges: Any = None
        for snapshot in (snapshot for event in journal for snapshot in history.feed(event)):
            if snapshot.is_blind:
                continue
            self._polls.append((snapshot.t, snapshot.took_s))
            if snapshot.overlay is not None and snapshot.overlay != edges:
                edges = snapshot.overlay
                for node, peers in neighbours(edges, nodes).items():
                    self.degrees[node].add(snapshot.t, len(peers))
            for node in nodes:
                if (view := snapshot.nodes.get(node)) and (leads := view.facts.get("leader")) is not None:
                    self._leads[node].add(snapshot.t, float(leads is True))

    def series(self, fact: str, node: str) -> Series[float]:
        """Return a fact's history at a node, which is empty if the node has none."""
        return self.memory.series(fact).get(node) or Series()

    def measured(self, fact: str, node: str) -> Series[float]:
        """Return what Seatrial measured. A query's fact of the same name has an unknown meaning."""
        return self.series(fact, node) if self.memory.is_built_in(fact) else Series()

    def followers(self, side: Side) -> Side:
        """Return the nodes of a side that never led in its periods."""
        return side.only({node for node in side.nodes if not any(self._leading(node, side))})

    def leaders(self, side: Side) -> Side:
        """Return those that led throughout."""
        return side.only({node for node in side.nodes if self._leading(node, side) == {1.0}})

    def _leading(self, node: str, side: Side) -> set[float]:
        return {value for span in side.spans for value in values(self._leads[node], span)}

    def poll_s(self, side: Side) -> float:
        """Return the usual duration of a round of polls, which grows with the host's load."""
        times = [took_s for t, took_s in self._polls if any(start <= t <= end for start, end in side.spans)]
        return median(times) if times else 0.0


def values(series: Series[float], span: Span) -> Iterator[float]:
    """Yield the known values that a series has in a span."""
    return (value for _, value in changes(series, span))


def changes(series: Series[float], span: Span) -> Iterator[tuple[float, float]]:
    """Yield the value at a span's start, with the time since which it held, and then each change."""
    for position in range(
        max(0, bisect_right(series.times, span[0]) - 1), bisect_right(series.times, span[1])
    ):
        if (value := series.values[position]) is not None:
            yield series.times[position], value


def rate(series: Series[float], span: Span) -> float | None:
    """Return the increase per second in a span; None if either end is unknown."""
    if series.at(span[0]) is None or series.at(span[1]) is None:
        return None
    (began, first), *later = changes(series, span)
    ended, last = later[-1] if later else (began, first)
    length_s = max(ended, span[1] - READ_S) - max(began, span[0] - READ_S)
    return (last - first) / length_s if length_s > 0 else None

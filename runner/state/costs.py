"""The measured facts of a run, reduced to the average node. Times are seconds on the run clock."""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from runner.evidence.findings.spans import Span
from runner.evidence.observed.builtin_facts import COUNTER_FACTS, MEASURED_FACTS, measurements


@dataclass
class _Sums:
    """One fact's running sums, with an entry for each sample."""

    values: dict[str, float] = field(default_factory=dict)
    """Of the nodes at which it is known now."""
    amounts: array[float] = field(default_factory=lambda: array("d", [0]))
    """A counter's gains, or another fact's integral over time."""
    node_seconds: array[float] = field(default_factory=lambda: array("d", [0]))


class Costs:
    """A node counts for as long as its value is known."""

    def __init__(self) -> None:
        self.has_usage = False
        """False for a journal of 0.6.0, whose verdict must stay as it is."""
        self._times = array("d")
        self._sums = {fact: _Sums() for fact in MEASURED_FACTS}

    def record(self, t: float, sample: Mapping[str, Any], ignored: Container[str]) -> None:
        """Add a sample, without the ``ignored`` nodes."""
        self.has_usage |= "usage" in sample
        elapsed_s = t - self._times[-1] if self._times else 0.0
        self._times.append(t)
        for fact, sums in self._sums.items():
            level = 0.0 if fact in COUNTER_FACTS else sum(sums.values.values())
            sums.amounts.append(sums.amounts[-1] + level * elapsed_s)
            sums.node_seconds.append(sums.node_seconds[-1] + len(sums.values) * elapsed_s)
        for fact, rows, index in measurements(sample):
            sums, is_counter = self._sums[fact], fact in COUNTER_FACTS
            for node, row in rows.items():
                if node in ignored or row is None or (value := row[index]) is None:
                    sums.values.pop(node, None)
                else:
                    if is_counter:
                        sums.amounts[-1] += max(0.0, value - sums.values.get(node, value))
                    sums.values[node] = value

    def mean(self, fact: str, spans: Iterable[Span]) -> float | None:
        """Return a counter's gain per second, or another fact's mean; None if no node had a value."""
        sums, amount, node_seconds = self._sums[fact], 0.0, 0.0
        for start, end in spans:
            first, last = bisect_right(self._times, start), bisect_right(self._times, end)
            amount += sums.amounts[last] - sums.amounts[first]
            node_seconds += sums.node_seconds[last] - sums.node_seconds[first]
        return amount / node_seconds if node_seconds else None

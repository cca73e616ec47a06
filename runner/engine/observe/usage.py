"""The ``usage`` of the journal's samples, with counters that continue across hosts and agents."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from runner.evidence.observed.builtin_facts import COUNTER_FACTS, USAGE_FACTS

Row = Sequence[float | None]
_COUNTERS = [index for index, fact in enumerate(USAGE_FACTS) if fact in COUNTER_FACTS]


class UsageTotals:
    """An agent counts from 0 when a node moves to its host, or when it replaces a lost agent."""

    def __init__(self) -> None:
        self.latest: dict[str, Row] = {}
        self._counters: dict[tuple[str, int], tuple[float, float]] = {}
        """Node and index → the last reported value, and the sum of the values before each reset."""

    def update(self, reported: Mapping[str, Row]) -> dict[str, Row]:
        """Return the reported rows, each with its counters continued."""
        rows: dict[str, Row] = {}
        for node, values in reported.items():
            row = rows[node] = list(values)
            for index in _COUNTERS:
                if (value := row[index]) is not None:
                    last, earlier = self._counters.get((node, index), (0, 0))
                    earlier += last if value < last else 0
                    self._counters[node, index] = value, earlier
                    row[index] = round(earlier + value, 2)
        self.latest |= rows
        return rows

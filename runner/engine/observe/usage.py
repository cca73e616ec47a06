"""The ``usage`` of the journal's samples, with counters that continue across hosts and agents."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from runner.evidence.observed.builtin_facts import COUNTER_FACTS, USAGE_FACTS

Row = Sequence[float | None]
_COUNTERS = [index for index, fact in enumerate(USAGE_FACTS) if fact in COUNTER_FACTS]


class UsageTotals:
    """A counter falls when a node moves to another host, or when an agent replaces a lost one.

    The lower value is only a baseline, because it may include what a running process had used before.
    """

    def __init__(self) -> None:
        self.latest: dict[str, Row] = {}
        self._counters: dict[tuple[str, int], tuple[float, float]] = {}
        """Node and index → the last reported value, and the sum of its falls."""

    def update(self, reported: Mapping[str, Row]) -> dict[str, Row]:
        """Return the reported rows, each with its counters continued."""
        rows: dict[str, Row] = {}
        for node, values in reported.items():
            row = rows[node] = list(values)
            for index in _COUNTERS:
                if (value := row[index]) is not None:
                    last, earlier = self._counters.get((node, index), (0, 0))
                    earlier += max(0, last - value)
                    self._counters[node, index] = value, earlier
                    row[index] = round(earlier + value, 2)
        self.latest |= rows
        return rows

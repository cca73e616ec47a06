"""Time series of reported facts, stored as changes. Times are seconds on the run clock."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Generic, TypeVar

Value = TypeVar("Value")


@dataclass
class Series(Generic[Value]):
    """The changes of one fact at one node. A None value means that the fact is not reported."""

    times: list[float] = field(default_factory=list)
    values: list[Value | None] = field(default_factory=list)

    def add(self, t: float, value: Value | None) -> None:
        """Append a value if it has changed. A second value for the same time replaces the first."""
        if self.values and self.times[-1] == t:
            self.values[-1] = value
        elif not self.values or self.values[-1] != value:
            self.times.append(t)
            self.values.append(value)

    def at(self, t: float) -> Value | None:
        """Return the value at ``t``, or None if the fact was not being reported then."""
        i = bisect_right(self.times, t)
        return self.values[i - 1] if i else None

    def before(self, t: float) -> Value | None:
        """Return the last value reported up to ``t``, even if the node has stopped reporting it."""
        return next((v for v in reversed(self.values[: bisect_right(self.times, t)]) if v is not None), None)

    def first(self, since: float) -> tuple[float, Value] | None:
        """Return (time, value) for the first known value at ``since`` or later."""
        index_at_since = max(0, bisect_right(self.times, since) - 1)
        for i in range(index_at_since, len(self.times)):
            if (value := self.values[i]) is not None:
                return max(self.times[i], since), value
        return None

    def unchanged_since(self) -> float:
        """Return the time since which the last value is unchanged, ignoring reporting gaps."""
        since, last = self.times[-1], self.last()
        for t, value in zip(reversed(self.times), reversed(self.values), strict=True):
            if value == last:
                since = t
            elif value is not None:
                break
        return since

    def last(self) -> Value | None:
        """Return the last known value, even if the fact is no longer reported."""
        return next((v for v in reversed(self.values) if v is not None), None)


class Column:
    """One numeric fact at all nodes.

    Nodes with identical histories share a copy-on-write series. New values are queued until the series are
    read.
    """

    def __init__(self) -> None:
        self._series_by_node: dict[str, Series[float]] = {}
        self._sharers: dict[int, int] = {}
        """The number of nodes that share each series, by its ``id``."""
        self._now: dict[str, float | None] = {}
        """Each node's current value, or None if it has stopped reporting the fact."""
        self._fresh: list[tuple[float, float, Sequence[str]]] = []
        """The (time, value, nodes) that were recorded, but are not in the series yet."""

    def series(self) -> dict[str, Series[float]]:
        """Return each node's series. Callers must not modify them."""
        # ``record`` only queues its values in ``_fresh``. Add them to the series now.
        for t, value, nodes in self._fresh:
            self._add(t, value, nodes)
        self._fresh.clear()
        return self._series_by_node

    def _add(self, t: float, value: float | None, nodes: Sequence[str]) -> None:
        """Append a value to the series of each of these nodes.

        To save memory, nodes with the same history share one series object. For example, if n1, n2 and n3
        share a series and only n1 and n2 report the value, those two first get a copy. n3 keeps the original.
        """
        # Group the nodes by their series object; None stands for nodes without a series.
        series_by_id = {id(series): series for series in map(self._series_by_node.get, nodes)}
        if len(series_by_id) == 1:  # a shortcut: all the nodes share one series
            groups = [(next(iter(series_by_id.values())), nodes)]
        else:
            nodes_by_series: dict[int, list[str]] = {key: [] for key in series_by_id}
            for node in nodes:
                nodes_by_series[id(self._series_by_node.get(node))].append(node)
            groups = [(series_by_id[key], members) for key, members in nodes_by_series.items()]
        for series, members in groups:
            # ``_sharers`` counts all the nodes that use a series, whether or not they are in this group.
            if series is None or self._sharers[id(series)] != len(members):
                series = self._unshare(series, members)
            series.add(t, value)

    def _unshare(self, series: Series[float] | None, nodes: Sequence[str]) -> Series[float]:
        """Give these nodes a new series that they share only with each other, and return it.

        It starts as a copy of their current ``series``, or empty if that is None. Other nodes keep the
        original. ``_sharers`` counts the nodes that use each series.
        """
        copy = Series[float]() if series is None else Series(list(series.times), list(series.values))
        if series is not None:
            self._sharers[id(series)] -= len(nodes)
        self._sharers[id(copy)] = len(nodes)
        self._series_by_node.update(dict.fromkeys(nodes, copy))
        return copy

    def record(self, t: float, value: float, nodes: Sequence[str]) -> list[tuple[str, float]]:
        """Record that several nodes reported ``value`` at the time ``t``.

        Return (node, previous value) for each of them whose value went down. If a node had stopped reporting
        the fact, its previous value is the last one that it did report.
        """
        # ``_now`` has each node's current value, or None for a node that stopped reporting the fact.
        previous_values = set(map(self._now.get, nodes))
        if previous_values == {value}:  # nothing has changed
            return []
        decreases = []
        if any(last is None or last > value for last in previous_values):
            for node in nodes:
                last = self._now.get(node)
                if last is None and node in self._now:  # the node had stopped reporting
                    last = self.series()[node].last()
                if last is not None and last > value:
                    decreases.append((node, last))
        self._now.update(dict.fromkeys(nodes, value))
        self._fresh.append((t, value, nodes))  # added to the series when they are next read
        return decreases

    def gone(self, t: float, node: str) -> None:
        """Record that a node stopped reporting the fact."""
        if node in self._now:  # the node has reported the fact before
            self.series()  # adds the queued earlier values first, to keep the series in time order
            self._add(t, None, [node])
            self._now[node] = None

    def forget(self, node: str) -> None:
        """Discard a node's history, so that a lower value does not count as a decrease."""
        series = self.series().pop(node, None)
        if series is not None:
            self._sharers[id(series)] -= 1  # one node fewer shares this series object
        self._now.pop(node, None)

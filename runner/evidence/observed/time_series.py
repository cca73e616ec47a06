"""Time series of reported facts, stored as changes. Times are seconds on the run clock."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from math import inf
from operator import itemgetter

COUNTER_SUFFIX = "_total"


@dataclass
class Series[Value]:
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
        values = (self.values[i] for i in reversed(range(bisect_right(self.times, t))))
        return next((value for value in values if value is not None), None)

    def first(self, since: float) -> tuple[float, Value] | None:
        """Return (time, value) for the first known value at ``since`` or later."""
        index_at_since = max(0, bisect_right(self.times, since) - 1)
        for i in range(index_at_since, len(self.times)):
            if (value := self.values[i]) is not None:
                return max(self.times[i], since), value
        return None

    def unchanged_since(self, t: float = inf) -> float:
        """Return since when the last value up to ``t`` is unchanged, ignoring reporting gaps."""
        since, last = self.times[0], self.before(t)
        for i in reversed(range(bisect_right(self.times, t))):
            if self.values[i] == last:
                since = self.times[i]
            elif self.values[i] is not None:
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

    def __init__(self, *, is_counter: bool = False) -> None:
        self._is_counter = is_counter
        """Whether a fall is a reset to 0, so that all of the new value has been counted since."""
        self._series_by_node: dict[str, Series[float]] = {}
        self._sharers: dict[int, int] = {}
        """The number of nodes that share each series, by its ``id``."""
        self._values: dict[str, float | None] = {}
        self._pending: tuple[Sequence[str], float] | None = None
        """The last report, until it is copied to ``_values``. Usually the same nodes report next."""
        self._fresh: list[tuple[float, float, Sequence[str]]] = []
        """The (time, value, nodes) that were recorded, but are not in the series yet."""
        self._highs: dict[str, Series[float]] = {}
        """The running maximum of each node whose value has fallen, or whose disk was wiped."""
        self._totals: dict[str, Series[float]] = {}
        """The same nodes' values without their falls."""
        self._latest: dict[str, float] = {}
        """The same nodes' last known values."""

    @property
    def _now(self) -> dict[str, float | None]:
        """Each node's current value, or None if it has stopped reporting the fact."""
        if self._pending:
            self._values.update(dict.fromkeys(*self._pending))
            self._pending = None
        return self._values

    def series(self) -> dict[str, Series[float]]:
        """Return each node's series. Callers must not modify them."""
        for nodes, reports in groupby(self._fresh, itemgetter(2)):
            own_series = self._exclusive_series(nodes)
            for t, value, _ in reports:
                self._add(t, value, nodes, own_series)
        self._fresh.clear()
        return self._series_by_node

    def highs(self) -> Mapping[str, Series[float]]:
        """Return each node's running maximum, across wipes: its own series, if its value never fell."""
        series = self.series()
        return series | self._highs if self._highs else series

    def totals(self) -> Mapping[str, Series[float]]:
        """Return each node's series without its falls, so that a counter goes on after a restart."""
        return self.series() | self._totals

    def _exclusive_series(self, nodes: Sequence[str]) -> list[Series[float]]:
        """Return the distinct series of some nodes, after copying those that other nodes share."""
        all_series = list(map(self._series_by_node.get, nodes))
        series_by_id = dict(zip(map(id, all_series), all_series, strict=True))
        if len(series_by_id) == 1:  # a shortcut: all the nodes share one series
            groups = [(next(iter(series_by_id.values())), nodes)]
        else:
            nodes_by_series: dict[int, list[str]] = {key: [] for key in series_by_id}
            for node in nodes:
                nodes_by_series[id(self._series_by_node.get(node))].append(node)
            groups = [(series_by_id[key], members) for key, members in nodes_by_series.items()]
        return [
            self._unshare(series, members)
            if series is None or self._sharers[id(series)] != len(members)
            else series
            for series, members in groups
        ]

    def _add(self, t: float, value: float | None, nodes: Sequence[str], own: list[Series[float]]) -> None:
        for series in own:
            series.add(t, value)
        for node in self._highs.keys() & nodes if self._highs else ():
            top = self._highs[node].last()
            self._highs[node].add(t, None if value is None else max(value, value if top is None else top))
            total = None
            if value is not None:
                is_reset = self._is_counter and value < self._latest[node]
                rise = value if is_reset else max(0.0, value - self._latest[node])
                total = (self._totals[node].last() or 0.0) + rise
                self._latest[node] = value
            self._totals[node].add(t, total)

    def _unshare(self, series: Series[float] | None, nodes: Sequence[str]) -> Series[float]:
        """Give these nodes a copy of their series that they share only with each other."""
        copy = Series[float]() if series is None else Series(list(series.times), list(series.values))
        if series is not None:
            self._sharers[id(series)] -= len(nodes)
        self._sharers[id(copy)] = len(nodes)
        self._series_by_node.update(dict.fromkeys(nodes, copy))
        return copy

    def record(self, t: float, value: float, nodes: Sequence[str]) -> list[tuple[str, float]]:
        """Record that several nodes reported ``value``. Return (node, last known value) for each decrease."""
        all_rise = self._pending and self._pending[1] < value and self._pending[0] == nodes
        previous_values = set() if all_rise else set(map(self._now.get, nodes))
        if previous_values == {value}:
            return []
        decreases = []
        if any(last is None or last > value for last in previous_values):
            for node in nodes:
                last = self._now.get(node)
                if last is None and node in self._now:  # the node had stopped reporting
                    last = self.series()[node].last()
                if last is not None and last > value:
                    decreases.append((node, last))
                    self._keep_high(node, fallen_to=value)
        self._pending = nodes, value
        self._fresh.append((t, value, nodes))
        return decreases

    def _keep_high(self, node: str, fallen_to: float = -inf) -> None:
        if node in self._highs:
            return
        series = self.series()[node]
        high = self._highs[node] = Series(list(series.times), list(series.values))
        self._totals[node] = Series(list(series.times), list(series.values))
        self._latest[node] = series.last() or 0.0
        # One outlier must not set a height that the node can never pass.
        earlier, latest = [None, *high.values[-2:]][-2:]
        if earlier is None or latest is None or earlier > fallen_to or latest - earlier <= 1:
            return
        if not any(value == latest for other, value in self._now.items() if other != node):
            del high.times[-1], high.values[-1]

    def gone(self, t: float, node: str) -> None:
        """Record that a node stopped reporting the fact."""
        if node in self._now:
            self.series()  # adds the queued earlier values first, to keep the series in time order
            self._add(t, None, [node], self._exclusive_series([node]))
            self._now[node] = None

    def forget(self, node: str) -> None:
        """Discard a node's history, so that a lower value does not count as a decrease."""
        if node in self.series():
            self._keep_high(node)
            self._sharers[id(self._series_by_node.pop(node))] -= 1
        self._now.pop(node, None)

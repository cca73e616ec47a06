"""What became of a chain when all its nodes were restarted at once."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import pairwise
from math import inf

from runner.evidence.decision.view import View
from runner.evidence.findings.spans import Spans
from runner.evidence.observed.fact_history import FactHistory
from runner.evidence.observed.node_states import Duty, State
from runner.evidence.observed.stops import Stop
from runner.evidence.observed.time_series import Series

TIP = 2
"""The number of blocks that a reorganisation or an unflushed write may take from a chain's end."""
REPLAY_SPEED = 1.5
"""Blocks that come back this many times faster than they were made are being replayed from a disk."""
PACE_REPORTS = range(3, 7)
"""So many last reports show the pace of a chain's tail, since the earlier blocks may have survived."""
WHOLE_CHAIN = 0.25
"""A crash may take unflushed blocks. It has taken the whole chain if no more than this fraction is left."""


@dataclass(frozen=True)
class Blackout:
    """A restart of all nodes of one layer at ``start``, whose effect shows from ``resumed`` to ``end``.

    ``resumed`` is ``start``, or that of a further restart which came before the chain had its former height.
    """

    memory: FactHistory
    heights: Mapping[str, Series[float]]
    start: float
    resumed: float
    restarted: float
    end: float
    is_graceful: bool
    is_interrupted: bool

    @property
    def height(self) -> float:
        """The height that all nodes had reached."""
        return min(one.before(self.start) or 0.0 for one in self.heights.values())

    @cached_property
    def highest(self) -> float:
        """The height that any node had reached."""
        return max(one.before(self.start) or 0.0 for one in self.heights.values())

    @property
    def owed(self) -> float:
        """The height up to which the blocks must survive."""
        graceful = self.height - TIP
        return graceful if self.is_graceful else min(graceful, max(TIP, WHOLE_CHAIN * self.height) + 1)

    @property
    def is_back(self) -> bool:
        """Whether some node reports those blocks' height again."""
        return self.has_regained(self.owed)

    def has_regained(self, height: float) -> bool:
        """Return whether some node's last report has at least this height."""
        return any((one.before(self.end) or 0.0) >= height for one in self.heights.values())

    @cached_property
    def _climbs(self) -> list[list[tuple[float, float]]]:
        return [self._climb(one) for one in {id(one): one for one in self.heights.values()}.values()]

    @property
    def has_fallen(self) -> bool:
        """Whether every node has reported less than ``owed``."""
        return all(climb and climb[0][1] < self.owed for climb in self._climbs)

    def _regained_at(self, height: float) -> float:
        return min((t for climb in self._climbs for t, value in climb if value >= height), default=self.end)

    def _climb(self, heights: Series[float]) -> list[tuple[float, float]]:
        """Skip the reports before the lowest: the old process may make them, or the chain be dropped late."""
        later = list(reports_in(heights, self.resumed, self.end))
        return later[min(range(len(later)), key=lambda index: later[index][1], default=0) :]

    def loss(self, deadline_s: float) -> str:
        """Describe how the chain was lost, if it was.

        A healthy node may also start low, and replay its log. Its blocks keep their hashes, and come fast.
        """
        heights, start, end = {id(one): one for one in self.heights.values()}.values(), self.start, self.end
        replaced = min(self.replaced(), default=inf)
        if not self.has_fallen:
            is_lost = replaced <= self.owed
            return f"the nodes replaced block {replaced:.15g} of {self.height:.15g}" if is_lost else ""
        low = max(climb[0][1] for climb in self._climbs)
        again = {value for climb in self._climbs for _, value in climb}
        text = f"every node fell from height {self.height:.15g} to at most {low:.15g}"
        known = {value for one in heights for _, value in reports_in(one, -inf, start)}
        compared = [one for one in known & again if low < one <= self.height - TIP]
        if replaced <= min(compared, default=self.owed) or replaced <= self.owed:
            return f"{text}, and replaced block {replaced:.15g}"
        is_overdue, top = end > self.restarted + deadline_s, min(self.height, max(again))
        if not (is_overdue or self.is_interrupted or top == self.height):
            return ""
        if self.is_graceful and self.has_remade(self.owed):
            return f"{text}, and made at least the last blocks again"
        grew_s = _made_at(heights, top, start) - _made_at(heights, low + 1, start)
        if low + 1 < min(map(_initial, heights)):  # these blocks were made before the run
            interval = self.memory.interval("height")
            grew_s = (top - low - 1) * interval.unit_s if interval else 0.0
        regrew_s = self._regained_at(top) - self._regained_at(low + 1)
        is_remade = REPLAY_SPEED * regrew_s > grew_s > 0
        if compared and self.memory.ledgers.get("head"):  # a hash may depend on little but the height
            return text if is_remade and regrew_s < REPLAY_SPEED * grew_s else ""
        is_stuck = is_overdue and not self.is_back and (top == low or grew_s <= 0)
        return text if is_remade or is_stuck else ""

    def has_remade(self, top: float) -> bool:
        """Return whether the last blocks up to ``top`` came back too slowly for a replay, at most nodes."""
        paces = [pace for one in self.heights.values() if (pace := self._tail_pace(one, top))]
        return 2 * sum(pace < REPLAY_SPEED for pace in paces) > len(paces)

    def _tail_pace(self, heights: Series[float], top: float) -> float | None:
        rises = [(t, height) for t, height in self._climb(heights)[1:] if self.confirmed < height <= top]
        return min(filter(None, (self._pace(heights, rises[-n:]) for n in PACE_REPORTS)), default=None)

    def _pace(self, heights: Series[float], last: list[tuple[float, float]]) -> float | None:
        if len(last) < 2 or last[0][1] >= last[-1][1]:
            return None
        (began, low), (ended, high) = last[0], last[-1]
        if _initial(heights) < low:
            made_from, made_until = (_made_at([heights], one, self.start) for one in (low, high))
            return (made_until - made_from) / (ended - began)
        interval = self.memory.interval("height")  # these blocks were made before the run
        return (high - low) * interval.unit_s / (ended - began) if interval else None

    @cached_property
    def confirmed(self) -> float:
        """The highest block that was a head before and afterwards. Its hash covers all lower ones."""
        ledger, heads = self.memory.ledgers.get("head"), self.memory.series("head").values()
        before = {height for one in heads for _, height in reports_in(one, -inf, self.start)}
        after = {height for one in heads for _, height in self._climb(one)}
        return max((before & after).difference(ledger.forked), default=0.0) if ledger else 0.0

    def replaced(self) -> list[float]:
        """Return the heights at which most nodes had a block that was no orphan, and have another now."""
        if not ((ledger := self.memory.ledgers.get("head")) and ledger.forked):
            return []
        heights = []
        for height in (one for one in ledger.forked if one > self.confirmed):
            common = (by for by in ledger.reports[height].values() if 2 * len(by) > len(self.heights))
            seen = [min(by.values()) for by in common]
            if any(t <= self.start for t in seen) and any(self.start < t <= self.end for t in seen):
                heights.append(float(height))
        return heights


def blackouts(view: View, *, with_disk_faults: bool = False) -> Iterator[Blackout]:
    """Yield the window's restarts of all nodes that report a height."""
    stops, now = view.memory.processes.graceful_stops, view.now.t
    for memory in view.memory.by_layer.values() or (view.memory,):
        series = {node: one for node, one in memory.series("height").items() if node in view.roster.members}
        periods = all_down(view, series)
        unsettled: list[Blackout] = []
        for (start, restarted), (end, _) in pairwise([*periods, (now, now)]):
            honest = (node for node in series if view.honest_until(node) > restarted)
            heights = {node: series[node] for node in honest if series[node].before(start) is not None}
            clean = {one.node for one in stops if _was_stopped_by(view, one, start, restarted)}
            if not with_disk_faults and Spans(view.memory.disk_faults).overlapping(start, restarted):
                unsettled = []
                continue
            own = Blackout(memory, heights, start, start, restarted, end, clean >= heights.keys(), end < now)
            unsettled = [
                replace(own, heights=one.heights, start=one.start, is_graceful=one.is_graceful)
                for one in unsettled
                if not one.has_regained(one.height)
            ]
            if heights and start >= view.since - view.sample_s and own.owed > 0:
                unsettled.append(own)
            yield from unsettled


def _was_stopped_by(view: View, stop: Stop, start: float, end: float) -> bool:
    """Return whether a completed graceful stop is why its node was down from ``start`` to ``end``."""
    starts = view.memory.states.starts(stop.node)
    has_run_since = any(stop.began < one.began and one.responded + view.sample_s < start for one in starts)
    return not (stop.forced or has_run_since) and start - stop.limit_s <= stop.began <= end


def is_steady(view: View) -> bool:
    """Return whether no height has ever fallen, and no block was ever replaced."""
    for memory in view.memory.with_layers():
        if ledger := memory.ledgers.get("head"):
            ledger.flush()
        if memory.decreases.get("height") or (ledger and ledger.forked):
            return False
    return True


def all_down(view: View, nodes: Iterable[str]) -> Spans:
    """Return the periods so far in which no node had a process that could have kept the chain in memory."""
    states, down = view.memory.states, Spans([(-inf, view.now.t)])
    for node in nodes:
        starts = Spans((one.began, one.began) for one in states.starts(node) if one.began <= view.now.t)
        away = states.exempt(node, Duty.RESPOND).grow(0.0, view.sample_s)
        down &= Spans(span for span in away if starts.overlapping(*span)) | states.spans(node, State.ABSENT)
        if not down:
            break
    return down


def reports_in(series: Series[float], start: float, end: float) -> Iterator[tuple[float, float]]:
    """Yield the times and values of a period's changes."""
    period = slice(bisect_left(series.times, start), bisect_right(series.times, end))
    reports = zip(series.times[period], series.values[period], strict=True)
    return ((t, value) for t, value in reports if value is not None)


def _initial(heights: Series[float]) -> float:
    return next(height for height in heights.values if height is not None)


def _made_at(heights: Iterable[Series[float]], height: float, end: float) -> float:
    reports = (report for one in heights for report in reports_in(one, -inf, end))
    return min((t for t, value in reports if value >= height), default=end)

"""What became of a chain when all its nodes were restarted at once."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping
from itertools import pairwise
from math import inf
from typing import NamedTuple

from runner.judge.decision.view import View
from runner.judge.findings.spans import Spans
from runner.judge.observed.fact_history import FactHistory
from runner.judge.observed.node_states import Duty, State
from runner.judge.observed.time_series import Series

TIP = 2
"""The number of blocks that a reorganisation or an unflushed write may take from a chain's end."""
REPLAY_SPEED = 1.5
"""Blocks that come back this many times faster than they were made are being replayed from a disk."""
WHOLE_CHAIN = 0.25
"""A crash may take unflushed blocks. It has taken the whole chain if no more than this fraction is left."""


class Blackout(NamedTuple):
    """A restart of all nodes of one layer, whose effect shows from ``start`` to ``end``."""

    memory: FactHistory
    heights: Mapping[str, Series[float]]
    start: float
    restarted: float
    end: float
    is_graceful: bool
    final: float | None = None
    """The height that all nodes had finalized, if exactly those blocks must survive."""

    @property
    def height(self) -> float:
        """The height that all nodes had reached."""
        return min(one.before(self.start) or 0.0 for one in self.heights.values())

    @property
    def owed(self) -> float:
        """The height up to which the blocks must survive."""
        graceful = self.height - TIP
        if self.final is not None:
            return min(graceful, self.final)
        return graceful if self.is_graceful else min(graceful, max(TIP, WHOLE_CHAIN * self.height) + 1)

    @property
    def is_back(self) -> bool:
        """Whether some node reports those blocks' height again."""
        return any((one.before(self.end) or 0.0) >= self.owed for one in self.heights.values())

    def loss(self, deadline_s: float) -> str:
        """Describe how the chain was lost, if it was.

        A healthy node may also start low, and replay its log. Its blocks keep their hashes, and come fast.
        """
        heights, start, end = {id(one): one for one in self.heights.values()}.values(), self.start, self.end
        falls = [
            next((pair for pair in _reports(one, start, end) if pair[1] < self.owed), None) for one in heights
        ]
        replaced = self._replaced()
        if None in falls:
            is_lost = replaced <= self.owed
            return f"the nodes replaced block {replaced:.15g} of {self.height:.15g}" if is_lost else ""
        fell_at, low = map(max, zip(*filter(None, falls), strict=True))
        again = {value for one in heights for _, value in _reports(one, fell_at, end)}
        text = f"every node fell from height {self.height:.15g} to at most {low:.15g}"
        known = {value for one in heights for _, value in _reports(one, -inf, start)}
        compared = [one for one in known & again if low < one <= self.height - TIP]
        if replaced <= min(compared, default=self.owed) or replaced <= self.owed:
            return f"{text}, and made other blocks"
        is_overdue, top = end > self.restarted + deadline_s, min(self.height, max(again))
        if not (is_overdue or top == self.height):
            return ""
        grew_s = _reached(heights, top, -inf, start) - _reached(heights, low + 1, -inf, start)
        if low + 1 < min(known):  # these blocks were made before the run
            interval = self.memory.interval("height")
            grew_s = (top - low - 1) * interval.unit_s if interval else 0.0
        regrew_s = _reached(heights, top, fell_at, end) - _reached(heights, low + 1, fell_at, end)
        is_remade = REPLAY_SPEED * regrew_s > grew_s > 0
        if compared and self.memory.ledgers.get("head"):  # a hash may depend on little but the height
            return text if is_remade and regrew_s < REPLAY_SPEED * grew_s else ""
        return text if is_remade or (not self.is_back and (top == low or grew_s <= 0)) else ""

    def _replaced(self) -> float:
        """Return the lowest height at which most nodes had one block before, and have another now."""
        if not (ledger := self.memory.ledgers.get("head")):
            return inf
        ledger.flush()
        for height in sorted(ledger.forked):
            common = (by for by in ledger.reports[height].values() if 2 * len(by) > len(self.heights))
            seen = [min(by.values()) for by in common]
            if any(t <= self.start for t in seen) and any(self.start < t <= self.end for t in seen):
                return float(height)
        return inf


def blackouts(view: View) -> Iterator[Blackout]:
    """Yield the window's restarts of all nodes that report a height, unless a fault hit their disks."""
    stops, now = view.memory.processes.graceful_stops, view.now.t
    for memory in view.memory.by_layer.values() or (view.memory,):
        series = {node: one for node, one in memory.series("height").items() if node in view.roster.members}
        periods = _all_down(view, series)
        for (start, restarted), (end, _) in pairwise([*periods, (now, now)]):
            heights = {node: one for node, one in series.items() if one.before(start) is not None}
            clean = {
                one.node for one in stops if not one.forced and start - one.limit_s <= one.began <= restarted
            }
            blackout = Blackout(memory, heights, start, restarted, end, clean >= heights.keys())
            is_excused = Spans(view.memory.disk_faults).overlapping(start, restarted)
            if heights and start >= view.since - view.sample_s and blackout.owed > 0 and not is_excused:
                yield blackout


def masked_blackouts(view: View, fact: str) -> Iterator[Blackout]:
    """Yield the blackouts after which no node reported ``fact`` while it was below its former final block."""
    for one in blackouts(view):
        finality = {node: own for node, own in one.memory.series(fact).items() if node in one.heights}
        final = min(filter(None, (own.before(one.start) for own in finality.values())), default=0.0)
        if final and not any(
            height < final and own.at(t) is not None
            for node, own in finality.items()
            for t, height in _reports(one.heights[node], one.start, one.end)
        ):
            yield one._replace(final=final)


def is_steady(view: View) -> bool:
    """Return whether no height has ever fallen, and no block was ever replaced."""
    for memory in view.memory.with_layers():
        if ledger := memory.ledgers.get("head"):
            ledger.flush()
        if memory.decreases.get("height") or (ledger and ledger.forked):
            return False
    return True


def _all_down(view: View, nodes: Iterable[str]) -> Spans:
    """Return the periods so far in which no node had a process that could have kept the chain in memory."""
    states, down = view.memory.states, Spans([(-inf, view.now.t)])
    for node in nodes:
        starts = Spans((one.began, one.began) for one in states.starts(node) if one.began <= view.now.t)
        away = states.exempt(node, Duty.RESPOND).grow(0.0, view.sample_s)
        down &= Spans(span for span in away if starts.overlapping(*span)) | states.spans(node, State.ABSENT)
        if not down:
            break
    return down


def _reports(series: Series[float], start: float, end: float) -> Iterator[tuple[float, float]]:
    period = slice(bisect_left(series.times, start), bisect_right(series.times, end))
    reports = zip(series.times[period], series.values[period], strict=True)
    return ((t, value) for t, value in reports if value is not None)


def _reached(heights: Iterable[Series[float]], height: float, start: float, end: float) -> float:
    return min(
        (t for one in heights for t, value in _reports(one, start, end) if value >= height), default=end
    )

"""Finds a chain without finality that did not survive a graceful restart of all its nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from math import inf

from runner.judge.observed.fact_history import FactHistory, HistoryNotRetained
from runner.judge.observed.time_series import Series
from runner.judge.state.index import JournalIndex
from runner.records.blind_spots import Incident
from runner.scenario.model import Scenario

TIP = 2
"""The number of blocks that a reorganisation or an unflushed write may take from a chain's end."""
REPLAY_SPEED = 1.5
"""Blocks that come back this many times faster than they were made are being replayed from a disk."""


def lost_chain(scenario: Scenario, index: JournalIndex, memory: FactHistory) -> Iterator[Incident]:
    """Yield each graceful restart after which every node was far below its height, and made new blocks.

    A healthy node may also start low, and replay its log. Its blocks then keep their hashes, and come fast.
    """
    steps = {
        step.name
        for step in scenario.timeline
        if step.fault.stops_gracefully() and not (step.roll or getattr(step.fault, "wipe", False))
    }
    for fault in (one for one in index.occurrences.values() if one.step in steps):
        until = min((one.start for one in index.occurrences.values() if one.start > fault.start), default=inf)
        for layer in memory.by_layer.values() or (memory,):
            with suppress(HistoryNotRetained):  # the checks of the height are waived
                if text := _loss(layer, fault.start, min(until, index.closed)):
                    text = f"the chain was lost in '{fault.name}', a graceful restart: {text}"
                    yield Incident("rollback", fault.start - index.start, tuple(fault.targets), text)


def _loss(memory: FactHistory, start: float, end: float) -> str:
    heights = [one for one in memory.series("height").values() if one.before(start) is not None]
    height = min((one.before(start) or 0.0 for one in heights), default=0.0)
    kept = height - TIP
    falls = [next((pair for pair in _reports(one, start, end) if pair[1] < kept), None) for one in heights]
    if not falls or None in falls:
        return ""
    fell_at, low = map(max, zip(*filter(None, falls), strict=True))
    top = min(height, max(value for one in heights for _, value in _reports(one, fell_at, end)))
    grew_s = _reached(heights, top, -inf, start) - _reached(heights, low + 1, -inf, start)
    regrew_s = _reached(heights, top, fell_at, end) - _reached(heights, low + 1, fell_at, end)
    is_lost = REPLAY_SPEED * regrew_s > grew_s > 0 or _is_replaced(memory, kept, start, end)
    return f"every node fell from height {height:.15g} to at most {low:.15g}" if is_lost else ""


def _reports(series: Series[float], start: float, end: float) -> Iterator[tuple[float, float]]:
    reports = zip(series.times, series.values, strict=True)
    return ((t, value) for t, value in reports if start <= t <= end and value is not None)


def _reached(heights: Iterable[Series[float]], height: float, start: float, end: float) -> float:
    return min(
        (t for one in heights for t, value in _reports(one, start, end) if value >= height), default=end
    )


def _is_replaced(memory: FactHistory, height: float, start: float, end: float) -> bool:
    ledger = memory.ledgers.get("head")
    for forked in (one for one in (ledger.forked if ledger else ()) if one <= height):
        first_seen = [min(reporters.values()) for reporters in ledger.reports[forked].values() if reporters]
        if any(t <= start for t in first_seen) and any(start < t <= end for t in first_seen):
            return True
    return False

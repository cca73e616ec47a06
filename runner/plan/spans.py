"""Scheduling of a fault's nodes or links: all at once, gradual, rolling, flapping or churning.

Targets are selected elsewhere.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from faults.fault import Unit
from faults.participants import Participants
from runner.plan.model import Span

MAX_INCREMENTS = 200
"""The maximum number of increments in a gradual onset or heal.

Further units are batched, because a kernel update for each of 100,000 links would be too slow.
"""


@dataclass(frozen=True)
class UnitSpread:
    """A gradual fault onset or heal: nodes or links change in ``order`` over ``over_s`` seconds."""

    over_s: float
    order: tuple[Unit, ...]


@dataclass(frozen=True)
class Timing:
    """A fault occurrence's timing, in seconds.

    ``lasting_s`` is None if the fault lasts until the end of the run. ``stop_s`` is the start of an early
    heal.
    """

    start_s: float
    lasting_s: float | None
    momentary: bool = False
    onset: UnitSpread | None = None
    heal: UnitSpread | None = None
    roll_every_s: float | None = None
    roll_next: bool = False
    roll_batch: int = 1
    batches: tuple[float, ...] = ()
    flap: tuple[float, float] | None = None
    """(period, active time per period)"""
    stop_s: float | None = None
    stays: bool = False
    """Whether the effect persists (no ``for``). The occurrence ends once all units are affected."""


@dataclass(frozen=True)
class SpanSchedule:
    """A fault occurrence's active intervals, end time, heal start time and pending rolling batches."""

    spans: tuple[Span, ...]
    end_s: float | None
    heals_s: float | None
    pending: tuple[tuple[Unit, ...], ...] = ()


def round_time(seconds: float) -> float:
    """Round to the microsecond, so that float error does not separate equal times."""
    return round(seconds, 6)


def order_units(units: Sequence[Unit], order: str, rng: random.Random) -> tuple[Unit, ...]:
    """Order a fault's nodes or links for a gradual onset or heal: random, listed or reverse."""
    ordered = list(units)
    if order == "random":
        rng.shuffle(ordered)
    elif order == "reverse":
        ordered.reverse()
    return tuple(ordered)


def group_units(units: Sequence[Unit], participants: Participants) -> dict[Unit, list[Unit]]:
    """Group the nodes or links (``units``) that must be faulted together, keyed by each group's first one.

    The nodes of one participant belong together, and so do the links from one participant to another. For
    example, if v1 and its sentry s1 are a participant, [v1, s1, v2] gives {v1: [v1, s1], v2: [v2]}.
    """
    groups: dict[Unit, list[Unit]] = {}
    for unit in units:
        group_key: Unit
        if isinstance(unit, str):
            group_key = participants.key(unit)
        else:
            source, target = unit
            group_key = participants.key(source), participants.key(target)
        groups.setdefault(group_key, []).append(unit)
    return {group[0]: group for group in groups.values()}


def expand_units(laid: SpanSchedule, together: Mapping[Unit, Sequence[Unit]]) -> SpanSchedule:
    """Return the schedule ``laid`` with each unit (node or link) replaced by all units of its group.

    Units that must be faulted together, such as the nodes of one participant, are scheduled as their first
    unit alone. ``together`` maps that first unit to the whole group.
    """

    def expand(units: Iterable[Unit]) -> tuple[Unit, ...]:
        return tuple(unit for first in units for unit in together[first])

    # A span without ``units`` already applies to all of them.
    spans = (
        span if span.units is None else replace(span, units=frozenset(expand(span.units)))
        for span in laid.spans
    )
    return replace(laid, spans=tuple(spans), pending=tuple(map(expand, laid.pending)))


def schedule_spans(timing: Timing, units: Sequence[Unit]) -> SpanSchedule:
    """Compute the timeline intervals in which a fault occurrence applies to its nodes or links."""
    schedule = _schedule(timing, units)
    if not timing.stays:
        return schedule
    # A persistent fault (``stays``) is never healed; its occurrence ends when the last span starts.
    last_start_s = max((span.start_s for span in schedule.spans), default=timing.start_s)
    spans = tuple(replace(span, end_s=None) for span in schedule.spans)  # not even if it is cancelled
    return SpanSchedule(spans, end_s=last_start_s, heals_s=last_start_s, pending=schedule.pending)


def schedule_halted(timing: Timing, nodes: Sequence[str], starts: Mapping[str, float]) -> SpanSchedule:
    """Schedule the upgrade of the nodes in ``starts``. The others are pending, unless it is cancelled."""
    pending = tuple((node,) for node in nodes if node not in starts and timing.stop_s is None)
    last_s = max(starts.values())
    return SpanSchedule(
        _merge_spans([(at_s, None, node) for node, at_s in starts.items()]), last_s, last_s, pending
    )


def schedule_own_spans(timing: Timing, moments: Sequence[tuple[Unit, float, float | None]]) -> SpanSchedule:
    """Place a fault that has its own schedule, such as churn, on the timeline.

    ``moments`` holds (node or link, start, end), in seconds since the occurrence's start. An end of None
    means that the effect outlasts the occurrence.

    If the fault is healed early, the times after the heal are dropped. The exception is a time at the planned
    end, which moves to the time of the heal.
    """
    start = timing.start_s
    duration_s = _actual_duration(timing)
    intervals: list[tuple[float, float | None, Unit]] = []
    for unit, start_offset, end_offset in moments:
        actual_start_offset = _clamp_offset(start_offset, duration_s, planned_s=timing.lasting_s)
        actual_end_offset = _clamp_offset(end_offset, duration_s, planned_s=timing.lasting_s)
        if actual_start_offset is None:
            continue  # the fault was healed before this interval began
        interval_start = round_time(start + actual_start_offset)
        interval_end = None if actual_end_offset is None else round_time(start + actual_end_offset)
        intervals.append((interval_start, interval_end, unit))
    end = None if duration_s is None else round_time(start + duration_s)
    return SpanSchedule(_merge_spans(intervals), end_s=end, heals_s=end)


def _clamp_offset(offset_s: float | None, duration_s: float | None, planned_s: float | None) -> float | None:
    """Return when something that is scheduled ``offset_s`` into a fault really happens; None if never.

    The fault was to last ``planned_s``, but an early heal may have shortened it to ``duration_s``. For
    example, take a fault of 60 s that is healed after 20 s. An offset of 10 stays 10. An offset of 40 is
    dropped. An offset of 60 or more belongs to the fault's end, and so becomes 20.
    """
    if offset_s is None or duration_s is None or offset_s <= duration_s:
        return offset_s
    if planned_s is not None and offset_s >= planned_s:
        return duration_s
    return None


def _schedule(timing: Timing, units: Sequence[Unit]) -> SpanSchedule:
    """Lay out the spans of a rolling, gradual or flapping fault, or else a single span for all units."""
    if timing.roll_every_s is not None or timing.roll_next:
        return _rolling_spans(timing, units)
    start = timing.start_s
    duration_s = _actual_duration(timing)
    if timing.onset is not None or timing.heal is not None:
        return _gradual_spans(timing, units, duration_s)
    end = None if duration_s is None else round_time(start + duration_s)
    if timing.flap is not None and end is not None:
        period_s, active_s = timing.flap
        return SpanSchedule(_flapping_spans(start, end, period_s, active_s), end_s=end, heals_s=end)
    # A sustained fault that was healed at its very start never applies.
    spans = () if duration_s == 0 and not timing.momentary else (Span(start, end),)
    return SpanSchedule(spans, end_s=end, heals_s=end)


def _actual_duration(timing: Timing) -> float | None:
    """Return the fault occurrence's duration, taking an early heal into account."""
    if timing.stop_s is None:
        return timing.lasting_s
    stopped = max(0.0, timing.stop_s - timing.start_s)
    return stopped if timing.lasting_s is None else min(timing.lasting_s, stopped)


def _gradual_spans(timing: Timing, units: Sequence[Unit], duration_s: float | None) -> SpanSchedule:
    """Lay out a fault whose units are affected or healed one after another.

    Healing begins ``duration_s`` after the start, or never if that is None. A unit whose onset would not come
    before then is left out.
    """
    start = timing.start_s
    onset_at = _spread_times(timing.onset, units, start)
    if timing.momentary:  # an instantaneous fault has nothing to heal, so each span ends as it starts
        spans = _merge_spans([(onset_at[unit], onset_at[unit], unit) for unit in units])
        last_onset = max(onset_at.values())
        return SpanSchedule(spans, end_s=last_onset, heals_s=last_onset)
    if duration_s is None:
        spans = _merge_spans([(onset_at[unit], None, unit) for unit in units])
        return SpanSchedule(spans, end_s=None, heals_s=None)
    heal_start = round_time(start + duration_s)
    healed_at = _spread_times(timing.heal, units, heal_start)
    spans = _merge_spans(
        [(onset_at[unit], healed_at[unit], unit) for unit in units if onset_at[unit] < heal_start]
    )
    span_ends = [span.end_s for span in spans if span.end_s is not None]
    return SpanSchedule(spans, end_s=max([heal_start, *span_ends]), heals_s=heal_start)


def _spread_times(spread: UnitSpread | None, units: Sequence[Unit], start: float) -> dict[Unit, float]:
    """Return the time at which each node or link changes in a gradual onset or heal.

    The changes are evenly spaced, in the order of ``spread``. For example, three nodes over 10 s change 0, 5
    and 10 s after ``start``. Without a spread, all ``units`` change at ``start``.
    """
    if spread is None:
        return dict.fromkeys(units, round_time(start))
    order = spread.order
    increments = min(len(order), MAX_INCREMENTS)
    if increments < 2:
        return dict.fromkeys(order, round_time(start))
    times = {}
    for position, unit in enumerate(order):
        # Several units share an increment if there are more than ``MAX_INCREMENTS`` of them.
        increment = position * increments // len(order)
        times[unit] = round_time(start + spread.over_s * increment / (increments - 1))
    return times


def _merge_spans(intervals: Sequence[tuple[float, float | None, Unit]]) -> tuple[Span, ...]:
    """Group nodes or links that are faulted over the same interval, and sort the intervals by time."""
    units_by_interval: dict[tuple[float, float | None], set[Unit]] = {}
    for start, end, unit in intervals:
        units_by_interval.setdefault((start, end), set()).add(unit)
    spans = [Span(start, end, frozenset(units)) for (start, end), units in units_by_interval.items()]
    return tuple(sorted(spans, key=lambda s: (s.start_s, s.end_s is None, s.end_s or 0.0)))


def _rolling_spans(timing: Timing, units: Sequence[Unit]) -> SpanSchedule:
    """Schedule a rolling fault, which affects its nodes or links (``units``) one batch after another.

    Each batch gets one span. With ``roll_every_s``, the batches start at that fixed interval. Otherwise the
    run decides when each further batch starts. A batch whose start is not decided yet gets no span, and is
    returned as ``pending``.
    """
    size = timing.roll_batch
    batches = [tuple(units[i : i + size]) for i in range(0, len(units), size)]
    if timing.roll_every_s is not None:
        starts = [round_time(timing.start_s + i * timing.roll_every_s) for i in range(len(batches))]
    else:
        # ``timing.batches`` has the starts of the later batches, as decided at run time so far.
        starts = [timing.start_s, *map(round_time, timing.batches)][: len(batches)]
    pending = tuple(batches[len(starts) :])
    if timing.stop_s is not None:
        # An early heal drops all batches that have not started by then.
        starts = [start_s for start_s in starts if start_s < timing.stop_s]
        pending = ()
    spans = []
    for start, batch in zip(starts, batches, strict=False):
        end = None if timing.lasting_s is None else round_time(start + timing.lasting_s)
        if timing.stop_s is not None and not timing.momentary:
            end = timing.stop_s if end is None else min(end, timing.stop_s)
        spans.append(Span(start, end, frozenset(batch)))
    ends = [span.end_s for span in spans if span.end_s is not None]
    all_spans_end = len(ends) == len(spans)
    end_s = max(ends, default=timing.start_s) if all_spans_end else None
    return SpanSchedule(tuple(spans), end_s, heals_s=end_s, pending=pending)


def _flapping_spans(start: float, end: float, every: float, duration_s: float) -> tuple[Span, ...]:
    """Return a span of ``duration_s`` in every period of ``every`` seconds from ``start`` to ``end``."""
    spans = []
    cycle = 0
    while (span_start := round_time(start + cycle * every)) < end:
        spans.append(Span(span_start, min(end, round_time(span_start + duration_s))))
        cycle += 1
    return tuple(spans)

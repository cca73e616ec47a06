"""Baselines for bounds such as ``memory <= 150% of before``: the values before the first fault."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import replace
from itertools import groupby, pairwise
from typing import TYPE_CHECKING, Any

from faults.bounds import as_number
from faults.fields import Bound, Relative
from runner.predicates.counters import PACE_FACTOR, is_position
from runner.predicates.evidence import NodeEvidence, Observed
from runner.predicates.time_alignment import polled_at

if TYPE_CHECKING:
    from runner.predicates.view import View

MIN_READINGS = 3
"""The fewest readings that are robust to one outlier."""
Reading = tuple[float, float]
"""A time and a value."""


def is_early(view: View) -> bool:
    """Return whether the baseline lies ahead. Until then, a trigger compares with the steady state."""
    memory = view.memory
    if memory.samples_before_fault is not None:
        return False
    return memory.steady_samples is None or (memory.has_steps and view.phase != "trigger")


def without_baseline(view: View, fact: str) -> NodeEvidence:
    """Describe a node that has no baseline."""
    if is_early(view):
        return Observed.PENDING, f"has no baseline of {fact} until the first fault"
    return Observed.GAP, f"has no baseline: it had no {fact} as a number before the first fault"


def baselines(
    view: View, bound: Bound, read: Callable[[View], Mapping[str, Any]], key: Hashable = None
) -> Mapping[str, float]:
    """Return the baselines of a relative bound, by node. ``read`` returns the nodes' values in a view.

    The result is cached; ``key`` identifies whatever else ``read`` depends on.
    """
    memory = view.memory
    if is_early(view):
        return {}
    cache_key = (bound, memory.prefix, key)
    if cache_key not in memory.fact_baselines:
        samples = (
            memory.steady_samples if memory.samples_before_fault is None else memory.samples_before_fault
        )
        readings: dict[str, dict[float, float]] = {}
        for sample in samples or ():
            for node, value in read(replace(view, now=sample, phase="before")).items():
                if (number := as_number(bound.fact, value)) is not None:
                    readings.setdefault(node, {})[polled_at(memory, node, bound.fact, sample.t)] = number
        memory.fact_baselines[cache_key] = {
            node: _baseline(view, bound, node, _with_earlier_polls(view, bound.fact, node, by_time))
            for node, by_time in readings.items()
        }
    return memory.fact_baselines[cache_key]


def _with_earlier_polls(view: View, fact: str, node: str, by_time: Mapping[float, float]) -> list[Reading]:
    """Return the readings in order, with older ones if the fact is polled too rarely for the samples."""
    readings = sorted(by_time.items())
    for requested, arrived in reversed(view.memory.visibility.polls.get(fact, {}).get(node, ())):
        if requested < readings[0][0] and len(readings) < MIN_READINGS:
            values = view.memory.values(fact, node, arrived)
            if values and (number := as_number(fact, values[0][1])) is not None:
                readings.insert(0, (requested, number))
    return readings


def _baseline(view: View, bound: Bound, node: str, readings: Sequence[Reading]) -> float:
    """Return a counter's last value; otherwise the recent median, or a level that was reached twice."""
    values = [value for _, value in readings]
    if len(values) < MIN_READINGS or _is_counting(view, bound.fact, node, values):
        return values[-1]
    recent = sum(t >= readings[-1][0] - view.lately_s for t, _ in readings)
    # Mirror a lower limit, so that the limit is always above the values.
    sign = 1 if _limits_from_above(bound) else -1
    mirrored = [sign * value for value in values]
    median = statistics.median_low(mirrored[-max(recent, MIN_READINGS) :])
    peaks = sorted(max(run) for is_above, run in groupby(mirrored, lambda v: v > median) if is_above)
    return sign * (peaks[-2] if len(peaks) > 1 else median)


def _is_counting(view: View, fact: str, node: str, values: Sequence[float]) -> bool:
    """Return whether the values only rise, and the last rise is no outlier. Their median would lag behind."""
    *earlier, last = (b - a for a, b in pairwise(values))
    if min(*earlier, last) < 0:
        return False
    if any(earlier):
        return last <= PACE_FACTOR * max(earlier)
    return last == 1 and node in view.memory.series(fact) and is_position(view, fact)


def _limits_from_above(bound: Bound) -> bool:
    relative = bound.value
    assert isinstance(relative, Relative)
    if relative.percent != 100:
        return relative.percent > 100
    return bound.op in ("<=", ">") if relative.offset is None else relative.sign > 0

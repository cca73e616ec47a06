"""Baselines for bounds such as ``memory <= 150% of before``: the values before the first fault.

The baseline is the median of the default ``hold`` before the first fault, and of at least three polls if
there were as many. The exceptions are:

- If the fact only rose for two holds, and its last rise is at most three times an earlier one, the baseline
  is the last value.
- If the median is only one of large peaks that are shorter than a hold, it is the level between them. The
  same goes for the median of two holds, which is the usual level of a fluctuating fact.
- If the fact passed the baseline twice towards the limit since the steady state's hold began (in at most 60
  samples), the second-highest peak replaces it, until a peak lasts for two holds and twice as long as the
  earlier ones.

A ``_total`` continues across restarts. If it never fell, an equal or higher value after a restart is read
both as a reset and as none. A value that stays at 0 is 100% of before.

An expectation is not checked before the first fault. A trigger, and a run without faults, compare with the
steady state. In ``after``, ``--brief`` and Chaos Toolkit probes wait for the whole window, because a leak
meets the bound at first. A value that is still rising then is a caveat.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import dropwhile, groupby, pairwise
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from faults.bounds import Incomparable, absolute, as_number
from faults.fields import Bound, Relative
from runner.evidence.decision import duties
from runner.evidence.decision.counters import PACE_FACTOR, is_position
from runner.evidence.decision.time_alignment import polled_at, polls_before
from runner.evidence.findings.evidence import Excess, Gap, NodeEvidence, Observed
from runner.evidence.observed.builtin_facts import COUNTER_FACTS

if TYPE_CHECKING:
    from runner.evidence.decision.view import View
    from runner.evidence.observed.snapshot import Snapshot

MIN_READINGS = 3
"""The fewest readings that are robust to one outlier."""
Reading = tuple[float, float]
"""A time and a value."""


class Level(NamedTuple):
    """A node's values before the first fault. The ``peak`` applies for at most ``peak_s`` at a time."""

    usual: float
    peak: float
    peak_s: float = 0.0
    seen_s: float = 0.0
    """The longest time for which a peak may have lasted before the first fault."""


@dataclass
class Baselines:
    """Each node's level, and the ``values`` that apply at the sample ``at``."""

    levels: Mapping[str, Level]
    at: float | None = None
    values: Mapping[str, float] = field(default_factory=dict)
    beyond_since: Mapping[str, float] = field(default_factory=dict)
    """For the nodes with peaks: since when the value has been beyond the usual level's limit, if it is."""
    unusual: dict[str, tuple[float, float]] = field(default_factory=dict)
    """The start and end of each node's last excess that outlasted the peaks before the first fault."""

    def join_across_dips(self, view: View, beyond_since: Mapping[str, float]) -> dict[str, float]:
        """Date an unusually long excess by the previous one, if only a brief dip has separated them."""
        joined, now = dict(beyond_since), view.now.t
        for node, since in beyond_since.items():
            level = self.levels[node]
            if duties.running_s(view, node, since) > level.seen_s:
                start, end = self.unusual.get(node, (since, since))
                if since - end < min(end - start, level.peak_s) / 2:
                    joined[node] = min(start, since)
                self.unusual[node] = joined[node], now
        return joined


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

    def numbers(sample: Snapshot) -> dict[str, float]:
        values = read(replace(view, now=sample, phase="before")).items()
        return {
            node: number for node, value in values if (number := as_number(bound.fact, value)) is not None
        }

    cache_key = (bound, memory.prefix, key)
    if cache_key not in memory.fact_baselines:
        samples = (
            memory.steady_samples if memory.samples_before_fault is None else memory.samples_before_fault
        )
        readings: dict[str, dict[float, float]] = {}
        for sample in samples or ():
            for node, number in numbers(sample).items():
                readings.setdefault(node, {})[polled_at(memory, node, bound.fact, sample.t)] = number
        memory.fact_baselines[cache_key] = Baselines(
            {
                node: _level(view, bound, node, _with_earlier_polls(view, bound.fact, node, by_time))
                for node, by_time in readings.items()
            }
        )
    known: Baselines = memory.fact_baselines[cache_key]
    if known.at != view.now.t:
        known.beyond_since = known.join_across_dips(view, _beyond_since(view, bound, known.levels, numbers))
        lasting = {
            n
            for n, since in known.beyond_since.items()
            if duties.running_s(view, n, since) >= known.levels[n].peak_s
        }
        known.at = view.now.t
        known.values = {n: level.usual if n in lasting else level.peak for n, level in known.levels.items()}
    return known.values


def peak_in_progress(view: View, bound: Bound, node: str) -> Excess | None:
    """Return a node's excess over the limit of its usual level, once ``baselines`` has seen this sample."""
    known = view.memory.fact_baselines.get((bound, view.memory.prefix, None))
    if not known or node not in known.beyond_since or (bound.op in ("<", "<=")) != _limits_from_above(bound):
        return None
    since = known.beyond_since[node]
    text = f"{node} missed {bound} from {view.at(since)} on, for longer than in any peak before the faults"
    is_unusual = duties.running_s(view, node, since) > known.levels[node].seen_s
    return Excess(since, Gap(text, "lengthen the window") if is_unusual else None, (node,))


def _beyond_since(
    view: View, bound: Bound, levels: Mapping[str, Level], numbers: Callable[[Snapshot], Mapping[str, float]]
) -> dict[str, float]:
    """Return since when values have been beyond the usual level's limit, looking back for one ``peak_s``."""
    sign = 1 if _limits_from_above(bound) else -1
    try:
        limits = {
            node: cast(float, absolute(bound, level.usual, view.units).value)
            for node, level in levels.items()
            if level.peak != level.usual
        }
    except Incomparable:
        return {}
    since: dict[str, float] = {}
    beyond: set[str] = set()
    for sample in [view.now, *(one for one in reversed(view.memory.recent_samples) if one.t < view.now.t)]:
        if not limits:
            break
        values = numbers(sample)
        # A long time without a reading may separate two peaks.
        limits = {
            node: limit
            for node, limit in limits.items()
            if node in beyond or since.get(node, view.now.t) - sample.t <= levels[node].peak_s / 2
        }
        beyond = {node for node, limit in limits.items() if sign * (values.get(node, limit) - limit) > 0}
        since |= dict.fromkeys(beyond, sample.t)
        limits = {
            node: limit
            for node, limit in limits.items()
            if node in beyond or (node in sample.nodes and sample.nodes[node].answers is None)
            if duties.running_s(view, node, since.get(node, view.now.t)) < levels[node].peak_s
        }
    return since


def _with_earlier_polls(view: View, fact: str, node: str, by_time: Mapping[float, float]) -> list[Reading]:
    """Return the readings in order, with older ones if the fact is polled too rarely for the samples."""
    readings = sorted(by_time.items())
    for requested, value in polls_before(view.memory, node, fact, readings[0][0]):
        if len(readings) >= MIN_READINGS:
            break
        if (number := as_number(fact, value)) is not None:
            readings.insert(0, (requested, number))
    return readings


def _level(view: View, bound: Bound, node: str, readings: Sequence[Reading]) -> Level:
    """Return a counter's last value or the recent median, and a peak that was reached twice."""
    # Mirror a lower limit, so that the limit is always above the values.
    sign = 1 if _limits_from_above(bound) else -1
    end, last = readings[-1]

    def latest(holds: int) -> list[float]:
        count = sum(t >= end - holds * view.lately_s for t, _ in readings)
        return [value for _, value in readings[-max(count, MIN_READINGS) :]]

    def median(holds: int) -> float:
        return statistics.median_low(sign * value for value in latest(holds))

    def without_peaks(level: float) -> float:
        return _without_peaks(view, bound, [sign * value for _, value in readings], len(latest(1)), level)

    is_counting = len(readings) < MIN_READINGS or _is_counting(view, bound.fact, node, latest(2))
    recent = sign * last if is_counting else median(1)
    base = without_peaks(recent)
    runs = [list(run) for is_above, run in groupby(readings, lambda r: sign * r[1] > base) if is_above]
    if len(runs) < 2:
        return Level(sign * base, sign * base)
    peak = sorted(max(sign * value for _, value in run) for run in runs)[-2]
    lasts_s = sorted(run[-1][0] - run[0][0] for run in runs)[-2] + (end - readings[-2][0])
    usual = min(peak, max(base, without_peaks(median(2)))) if base == recent else base
    half_way = (usual + peak) / 2  # a drift just above the base is no part of a peak
    peaks = [list(run) for is_high, run in groupby(readings, lambda r: sign * r[1] >= half_way) if is_high]
    seen_s = max(lasts_s, *(run[-1][0] - run[0][0] for run in peaks)) + (end - readings[-2][0])
    return Level(sign * usual, sign * peak, 2 * max(view.lately_s, lasts_s), seen_s)


def _without_peaks(view: View, bound: Bound, values: Sequence[float], hold: int, median: float) -> float:
    """Return ``median``, or the level to which the values came back if it is only that of brief peaks.

    A peak is brief if it has fewer than ``hold`` readings. The values of a lower limit are mirrored.
    """
    sign = 1 if _limits_from_above(bound) else -1
    sustained = max(min(values[start : start + hold]) for start in range(len(values) - hold + 1))
    try:
        limit = sign * cast(float, absolute(bound, sign * sustained, view.units).value)
    except Incomparable:
        return median
    returns = [value for value in dropwhile(lambda value: value <= limit, values) if value <= limit]
    is_far = median > limit and median - sustained > abs(median) / 3
    return max(returns) if is_far and len(returns) > 1 else median


def _is_counting(view: View, fact: str, node: str, values: Sequence[float]) -> bool:
    """Return whether the values only rise, and the last rise is no outlier. Their median would lag behind."""
    if fact in COUNTER_FACTS and view.memory.is_built_in(fact):
        return True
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

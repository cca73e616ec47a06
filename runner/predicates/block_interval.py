"""The block interval: how often a fact rises anywhere in the network. It tells a halt from a slow chain."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, pairwise
from statistics import median_high, median_low, pstdev
from typing import NamedTuple

KEPT = 24
MIN_GAPS = 3
MIN_SPAN_S = 2.75
"""Rises that span less time than this may be a single burst."""
SIMILAR = 2.2
"""Gaps within this factor of the typical gap are averaged, which removes the rounding to samples."""
INTERVALS = 3
"""A fact has stalled when it has not risen for this many intervals."""
SPREADS = 11
"""The longest natural gap of an irregular chain lies this many standard deviations above the mean. One gap in
160,000 of a Poisson process is longer.
"""
OUTLIER = 4.0
"""A single gap that is this many times as long as any other is a hiccup, or a first pause between bursts."""
MIN_GAPS_BESIDE_OUTLIER = 5
MIN_GAPS_FOR_SPREAD = 8
KEPT_FOR_SPREAD = 512

Gap = tuple[float, float]
"""The time between two rises, and the size of the second."""


class Interval(NamedTuple):
    """The usual time between two increases of a fact such as height, and the time per unit gained."""

    rise_s: float
    unit_s: float


@dataclass
class IntervalEstimator:
    """Estimates the block interval from increases of the greatest value that any node reported."""

    top: float | None = None
    rises: deque[tuple[float, float]] = field(default_factory=lambda: deque(maxlen=KEPT))
    """The time and size of each rise."""
    learned: Interval | None = None
    disturbed: bool = False
    """Whether faults have begun, so that long gaps may be their effect."""
    _run: deque[tuple[float, float]] = field(default_factory=lambda: deque(maxlen=KEPT_FOR_SPREAD))
    """The rises of a longer period, including those under faults."""
    _learned_from: list[Gap] | None = None
    _longest_gap_s: float | None = None

    def record(self, t: float, value: float) -> None:
        """Record a value, such as a block height, that a node reported.

        A value above the highest one so far (``top``) is a rise. It is appended as (time, gain) both to the
        recent rises (``rises``) and to the longer history (``_run``).
        """
        if self.top is None:
            self.top = value
        elif value > self.top:
            gain = value - self.top
            self.top = value
            if self.rises and self.rises[-1][0] == t:
                # Several rises in one sample count as one.
                _, earlier_gain = self.rises.pop()
                gain += earlier_gain
                self._run.pop()
            self.rises.append((t, gain))
            self._run.append((t, gain))

    def is_established(self, now: float) -> bool:
        """Return whether a block interval estimate exists and the time since the last block fits it."""
        measured = self.interval()
        return measured is not None and now - self.rises[-1][0] <= INTERVALS * measured.rise_s

    def freeze(self, now: float) -> None:
        """Save what has been measured so far, so that later faults cannot distort it.

        The block interval is saved in ``learned``, once, as soon as its estimate is reliable.
        """
        if self.learned is None and self.is_established(now):
            self.learned = self.interval()
        # Until the first fault, also save the gaps between blocks, from which ``longest_gap_s`` is computed.
        if not self.disturbed:
            self._learned_from = _gaps(self._run)
            self._longest_gap_s = None  # clear the cached result

    def longest_gap_s(self, sample_s: float) -> float:
        """Return the longest time between two blocks that is normal for this chain without faults.

        Return 0 if its blocks come regularly, or too few are known. ``sample_s`` is the sampling interval.
        """
        saved_gaps = self._learned_from  # the gaps between blocks that ``freeze`` saved before the faults
        if saved_gaps is None:
            if self.disturbed:  # faults have begun, and may have lengthened the gaps
                return 0.0
            return _longest_gap_s(_gaps(self._run), sample_s, min_early_blocks=2)
        if self._longest_gap_s is None:  # not cached yet
            self._longest_gap_s = _longest_gap_s(saved_gaps, sample_s, min_early_blocks=2)
        return self._longest_gap_s

    def longest_gap_in_run_s(self, sample_s: float) -> float:
        """Return the longest natural gap between blocks if the run's blocks came irregularly, else 0.

        Unlike ``longest_gap_s``, this includes the blocks under faults, and assumes a Poisson process.
        """
        gaps = _gaps(self._run)
        is_irregular = _longest_gap_s(gaps, sample_s, min_early_blocks=1) != 0
        # The standard deviation of a Poisson process equals its mean.
        return (1 + SPREADS) * _mean_s(gaps) if is_irregular else 0.0

    def interval(self) -> Interval | None:
        """Return the frozen block interval (``learned``), or estimate it from the recent rises.

        Return None if too few rises were seen. ``disturbed`` means that faults have begun.
        """
        if self.learned is not None:
            return self.learned
        if len(self.rises) <= MIN_GAPS:
            return None
        (first_t, _), (last_t, _) = self.rises[0], self.rises[-1]
        if last_t - first_t < MIN_SPAN_S:
            return None
        gaps = _without_catch_ups(_gaps(self.rises))
        lengths = sorted(length for length, _ in gaps)
        # Before the faults, drop a single outlier, and require enough other gaps.
        if not self.disturbed and len(lengths) > 1 and lengths[-1] > OUTLIER * lengths[-2]:
            lengths.pop()
            if len(lengths) < MIN_GAPS_BESIDE_OUTLIER or sum(lengths) < MIN_SPAN_S:
                return None
        # Before the faults, the median is weighted by length, so that bursts do not shorten it. Under faults,
        # weighting would favour the pauses that the faults cause.
        median_gap_s = median_high(lengths) if self.disturbed else _weighted_median(lengths)
        return _average_near_median(gaps, median_gap_s)


def _gaps(rises: Iterable[tuple[float, float]]) -> list[Gap]:
    """Return the time since the previous rise and the gain of each rise.

    The first gap is left out, because it is often part of the start-up.
    """
    return [(t - previous_t, gain) for (previous_t, _), (t, gain) in pairwise(rises)][1:]


def _without_catch_ups(gaps: list[Gap]) -> list[Gap]:
    """Drop the gaps in which the height jumped by more than one, if they are a minority.

    A rare jump is a catch-up, which says nothing about the block interval.
    """
    single_block_gaps = [(length, gain) for length, gain in gaps if gain <= 1]
    return single_block_gaps if 2 * len(single_block_gaps) > len(gaps) else gaps


def _average_near_median(gaps: Sequence[Gap], median_gap_s: float) -> Interval:
    """Return the mean time per rise and per unit gained, over the gaps of a length similar to the median."""
    gaps_near_median = [
        (length, gain) for length, gain in gaps if median_gap_s / SIMILAR <= length <= median_gap_s * SIMILAR
    ]
    total_s = sum(length for length, _ in gaps_near_median)
    return Interval(total_s / len(gaps_near_median), total_s / sum(gain for _, gain in gaps_near_median))


def _mean_s(gaps: Sequence[Gap]) -> float:
    """Return the mean time that the height takes to rise by its usual (median) gain.

    Each gap is the time since the previous rise, and the height gained. A gap counts as at most ``INTERVALS``
    times the median length, so that halts hardly lengthen the mean.
    """
    cap_s = INTERVALS * median_high(length for length, _ in gaps)
    usual_gain = median_low(gain for _, gain in gaps)
    # A jump counts as at most four usual rises.
    rise_count = sum(min(gain / usual_gain, 4) for _, gain in gaps)
    return sum(min(length, cap_s) for length, _ in gaps) / rise_count


def _longest_gap_s(gaps: Sequence[Gap], sample_s: float, *, min_early_blocks: int) -> float:
    """Return the longest time between blocks that is normal for an irregular chain; 0 for a regular one.

    Each gap is the time since the height's previous rise, and the height gained. Too few gaps also give 0.

    Late blocks alone do not make a chain irregular, because faults delay blocks too. At least
    ``min_early_blocks`` must also come early, by more than the sampling interval ``sample_s`` explains.
    """
    if len(gaps) < MIN_GAPS_FOR_SPREAD:
        return 0.0
    mean_s, usual_gain = _mean_s(gaps), median_low(gain for _, gain in gaps)
    early_count = _count_early_gaps(gaps, sample_s, mean_s=mean_s, usual_gain=usual_gain)
    # A gap is late if it is at least 30% longer than usual for its gain.
    late_count = sum(length - sample_s >= 1.3 * mean_s * gain / usual_gain for length, gain in gaps)
    min_count = 0.03 * len(gaps)  # early and late gaps must each make up 3%
    if early_count < max(min_early_blocks, min_count) or late_count < max(2, min_count):
        return 0.0
    # The result lies ``SPREADS`` standard deviations above the mean. The longest gap may be an outlier.
    lengths_without_longest = sorted(length for length, _ in gaps)[:-1]
    return mean_s + SPREADS * pstdev(lengths_without_longest)


def _count_early_gaps(gaps: Sequence[Gap], sample_s: float, *, mean_s: float, usual_gain: float) -> int:
    """Count the gaps between blocks that are much shorter than usual, except in a catch-up after a halt.

    The height usually rises by ``usual_gain`` every ``mean_s`` seconds. ``sample_s`` is the sampling
    interval, by which a gap's length may be wrong.
    """
    # ``backlog`` is the number of rises that a halt left out, and that the chain has not yet made up for.
    early_count, backlog = 0, 0.0
    for length, gain in gaps:
        # A gap is early if it is at least 30% shorter than usual for its gain, capped at four rises.
        is_early = length + sample_s <= 0.7 * mean_s * min(gain / usual_gain, 4)
        if is_early and backlog <= 0:
            early_count += 1
        # The rises expected in this gap, less those that came. It is negative while the chain catches up.
        missed_rises = length / mean_s - gain / usual_gain
        if missed_rises > INTERVALS:  # this gap is a halt
            backlog = missed_rises
        elif is_early and backlog > 0:  # the catch-up continues
            backlog += missed_rises
        else:
            backlog = 0.0
    return early_count


def _weighted_median(lengths: list[float]) -> float:
    """Return the median of sorted gaps, weighted by their length, so that bursts do not shorten it."""
    half = sum(lengths) / 2
    return next(length for length, total in zip(lengths, accumulate(lengths), strict=True) if total >= half)

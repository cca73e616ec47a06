"""The block interval: how often a fact rises anywhere in the network. It tells a halt from a slow chain.

If the steady state showed too few rises, the rest of the run is used. The *stall time* is at least 3 s, and:

- Three intervals if the gaps are regular, or with ``random: false``.
- Twelve intervals with ``random: true``, or if ``observe`` lists the fact under ``random``.
- The mean plus ``SPREADS`` standard deviations, and at least three intervals, if eight or more gaps before
  the faults include some that are far shorter than usual and some that are far longer.

If only the whole run shows irregular gaps, which takes about thirty blocks, a pause of three to twelve
intervals is a coverage gap instead of a violation.

Before the steady state, blocks that came much faster than the latest ones are a *burst*, such as a first
sync. They are forgotten. A later slowdown may be a defect, so it changes nothing.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import accumulate, pairwise
from math import inf
from statistics import fmean, median_high, median_low, pstdev
from typing import NamedTuple

KEPT = 24
MIN_GAPS = 3
MIN_SPAN_S = 2.75
"""Rises that span less time than this may be a single burst."""
LATENCY_S = 1.0
"""How old the latest sample may be when it is processed."""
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
BURST_SPEED = 3.0
"""A burst is this many times as fast as each of ``MIN_GAPS`` later rises in a row."""
MIN_BURST = 20
"""Fewer blocks may come quickly by chance."""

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
    rises: deque[tuple[float, float]] = field(default_factory=deque)
    """The time and size of the last ``KEPT`` rises, or of more if those span too little time."""
    learned: Interval | None = None
    disturbed: bool = False
    """Whether faults have begun, so that long gaps may be their effect."""
    burst_ended_at: float = -inf
    _run: deque[tuple[float, float]] = field(default_factory=lambda: deque(maxlen=KEPT_FOR_SPREAD))
    """The rises of a longer period, including those under faults."""
    _gaps_before_faults: list[Gap] | None = None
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
            while len(self.rises) > KEPT and t - self.rises[1][0] >= 2 * MIN_SPAN_S:
                self.rises.popleft()
            is_steady = self.disturbed or self._gaps_before_faults is not None
            if not is_steady and self._follow_burst(MIN_GAPS):
                self.rises = deque(list(self._run)[-MIN_GAPS - 1 :])
                self._run = deque(self.rises, maxlen=KEPT_FOR_SPREAD)
                self.burst_ended_at, _ = self.rises[0]

    def _follow_burst(self, count: int) -> bool:
        """Return whether each of the last ``count`` rises was far slower than the ones before them."""
        gaps = [(t - previous_t, gain) for (previous_t, _), (t, gain) in pairwise(self._run)]
        earlier = gaps[:-count]
        return sum(gain for _, gain in earlier) >= MIN_BURST and all(
            BURST_SPEED * gain < speed_of(earlier) * length for length, gain in gaps[-count:]
        )

    def is_settled(self, now: float, for_s: float) -> bool:
        """Return whether the fact has risen for ``for_s`` since any burst, and none seems to be ending."""
        return (
            self.is_established(now)
            and now - self._run[0][0] >= for_s
            and not any(map(self._follow_burst, range(1, MIN_GAPS)))
        )

    def is_established(self, now: float) -> bool:
        """Return whether a block interval estimate exists and the time since the last block fits it."""
        measured = self.interval()
        return measured is not None and now - self.rises[-1][0] <= max(LATENCY_S, INTERVALS * measured.rise_s)

    def average(self) -> tuple[float, int]:
        """Return the plain mean of the gaps, which suits random blocks, and the number of gaps."""
        gaps = _gaps(self._run)
        return fmean(length for length, _ in gaps) if gaps else 0.0, len(gaps)

    def latest_outlier_s(self) -> float:
        """Return the pause before the latest block if it is an outlier after steady growth; otherwise 0."""
        gaps = [length for length, _ in _gaps(self.rises)]
        return (
            gaps[-1] if len(gaps) >= MIN_GAPS_BESIDE_OUTLIER and gaps[-1] > OUTLIER * max(gaps[:-1]) else 0.0
        )

    def freeze(self, now: float) -> None:
        """Save what has been measured so far, so that later faults cannot distort it.

        The block interval is saved in ``learned``, once, as soon as its estimate is reliable.
        """
        if self.learned is None and self.is_established(now):
            self.learned = self.interval()
        # Until the first fault, also save the gaps between blocks, from which ``longest_gap_s`` is computed.
        if not self.disturbed:
            self._gaps_before_faults = _gaps(self._run)
            self._longest_gap_s = None  # clear the cached result

    def longest_gap_s(self, sample_s: float) -> float:
        """Return the longest time between two blocks that is normal for this chain without faults.

        Return 0 if its blocks come regularly, or too few are known. ``sample_s`` is the sampling interval.
        """
        saved_gaps = self._gaps_before_faults
        if saved_gaps is None:  # ``freeze`` has not saved any
            if self.disturbed:  # faults have begun, and may have lengthened the gaps
                return 0.0
            return _longest_gap_s(_gaps(self._run), sample_s, min_early_blocks=2)
        if self._longest_gap_s is None:  # not cached yet
            self._longest_gap_s = _longest_gap_s(saved_gaps, sample_s, min_early_blocks=2)
        return self._longest_gap_s

    def longest_gap_in_run_s(self, sample_s: float) -> float:
        """Estimate, from the whole run, the longest wait for a block that can occur by chance.

        Return 0 if the chain's blocks came at regular intervals. Otherwise, assume that they arrive at random
        (a Poisson process), as with proof of work. Unlike ``longest_gap_s``, this also uses the blocks that
        came during faults. ``sample_s`` is the sampling interval.
        """
        gaps = _gaps(self._run)
        is_irregular = _longest_gap_s(gaps, sample_s, min_early_blocks=1) != 0
        # Allow ``SPREADS`` standard deviations above the mean. For Poisson arrivals, the two are equal.
        return (1 + SPREADS) * _mean_s(gaps) if is_irregular else 0.0

    def interval(self) -> Interval | None:
        """Return the usual time between two blocks, or None if too few blocks were seen to tell.

        Once ``freeze`` has saved an estimate, return that. Until then, estimate it from the recent rises of
        the height: find the median time between two rises, and average the times that are close to it.
        """
        if self.learned is not None:
            return self.learned
        if len(self.rises) <= MIN_GAPS:
            return None
        (first_t, _), (last_t, _) = self.rises[0], self.rises[-1]
        if last_t - first_t < MIN_SPAN_S:
            return None
        gaps = _without_catch_ups(without_jumps(_gaps(self.rises)))
        lengths = sorted(length for length, _ in gaps)
        faults_have_begun = self.disturbed
        longest_is_outlier = len(lengths) > 1 and lengths[-1] > OUTLIER * lengths[-2]
        if longest_is_outlier and not faults_have_begun:
            # One long pause would dominate the weighted median. Drop it, provided that enough gaps remain.
            lengths.pop()
            if len(lengths) < MIN_GAPS_BESIDE_OUTLIER or sum(lengths) < MIN_SPAN_S:
                return None
        # Before the faults, the median is weighted by length, so that bursts do not shorten it. Under faults,
        # weighting would favour the pauses that the faults cause.
        median_gap_s = median_high(lengths) if faults_have_begun else _weighted_median(lengths)
        return _average_near_median(gaps, median_gap_s)


def _gaps(rises: Iterable[tuple[float, float]]) -> list[Gap]:
    """Return the time since the previous rise and the gain of each rise.

    The first gap is left out, because it is often part of the start-up.
    """
    return [(t - previous_t, gain) for (previous_t, _), (t, gain) in pairwise(rises)][1:]


def speed_of(gaps: Sequence[Gap]) -> float:
    """Return the gain per second; 0 if no time has passed."""
    total_s = sum(length for length, _ in gaps)
    return sum(gain for _, gain in gaps) / total_s if total_s > 0 else 0.0


def without_jumps(gaps: Sequence[Gap]) -> list[Gap]:
    """Drop the rises that were both far larger and far faster than most. There must be at least one gap."""
    gain_limit = OUTLIER * median_high(gain for _, gain in gaps)
    speed_limit = OUTLIER * median_high(speed_of([gap]) for gap in gaps)
    return [gap for gap in gaps if gap[1] <= gain_limit or speed_of([gap]) <= speed_limit]


def _without_catch_ups(gaps: list[Gap]) -> list[Gap]:
    """Drop the gaps in which the height jumped by more than one, if they are a minority.

    A rare jump is a catch-up, which says nothing about the block interval.
    """
    single_block_gaps = [(length, gain) for length, gain in gaps if gain <= 1]
    return single_block_gaps if 2 * len(single_block_gaps) > len(gaps) else gaps


def _average_near_median(gaps: Sequence[Gap], median_gap_s: float) -> Interval:
    """Estimate the block interval by averaging the gaps between blocks that are close to the median.

    A single gap is rounded to the sampling interval, and averaging removes that error. Each gap is (seconds
    since the previous rise, height gained). For example, gaps of (2 s, 4 blocks) give 2 s per rise and 0.5 s
    per block.
    """
    gaps_near_median = [
        (length, gain) for length, gain in gaps if median_gap_s / SIMILAR <= length <= median_gap_s * SIMILAR
    ]
    total_s = sum(length for length, _ in gaps_near_median)
    total_gain = sum(gain for _, gain in gaps_near_median)
    return Interval(rise_s=total_s / len(gaps_near_median), unit_s=total_s / total_gain)


def _mean_s(gaps: Sequence[Gap]) -> float:
    """Return the mean time between two rises of the height, limiting the influence of halts and jumps.

    Each gap is (seconds since the previous rise, height gained). A halt counts as at most ``INTERVALS`` times
    the median gap. A jump counts as several rises, up to four: if the height usually gains 1, a gain of 3
    counts as three rises.
    """
    cap_s = INTERVALS * median_high(length for length, _ in gaps)
    usual_gain = median_low(gain for _, gain in gaps)
    rise_count = sum(min(gain / usual_gain, 4) for _, gain in gaps)
    return sum(min(length, cap_s) for length, _ in gaps) / rise_count


def _longest_gap_s(gaps: Sequence[Gap], sample_s: float, *, min_early_blocks: int) -> float:
    """Estimate the longest wait for a block that can occur by chance, so that it is not taken for a halt.

    This applies only to an irregular chain, whose blocks come both early and late. Late blocks alone are not
    enough, because faults delay blocks too. Return 0 for a regular chain, or if there are too few gaps.

    Each gap is (seconds since the height's previous rise, height gained). Its length may be wrong by the
    sampling interval, ``sample_s``.
    """
    if len(gaps) < MIN_GAPS_FOR_SPREAD:
        return 0.0
    mean_s, usual_gain = _mean_s(gaps), median_low(gain for _, gain in gaps)
    early_count = _count_early_gaps(gaps, sample_s, mean_s=mean_s, usual_gain=usual_gain)
    # A gap is late if it is at least 30% longer than usual for its gain.
    late_count = sum(length - sample_s >= 1.3 * mean_s * gain / usual_gain for length, gain in gaps)
    min_count = 0.03 * len(gaps)  # early and late gaps must each make up 3%
    is_irregular = early_count >= max(min_early_blocks, min_count) and late_count >= max(2, min_count)
    if not is_irregular:
        return 0.0
    # The result lies ``SPREADS`` standard deviations above the mean. The longest gap may be an outlier.
    lengths_without_longest = sorted(length for length, _ in gaps)[:-1]
    return mean_s + SPREADS * pstdev(lengths_without_longest)


def _count_early_gaps(gaps: Sequence[Gap], sample_s: float, *, mean_s: float, usual_gain: float) -> int:
    """Count the blocks that came much earlier than usual, which is a sign of an irregular chain.

    A regular chain also produces quick blocks while it catches up after a halt, so those do not count. For
    example, if a halt skipped five blocks, quick blocks are ignored until the five are made up.

    Each gap is (seconds since the previous rise, height gained). The height usually rises by ``usual_gain``
    every ``mean_s`` seconds. A gap's length may be wrong by the sampling interval, ``sample_s``.
    """
    early_count, typical_s = 0, min(mean_s, median_low(length for length, _ in gaps))
    backlog = 0.0  # the rises that the last halt skipped, and that are not made up yet
    streak: deque[float] = deque(maxlen=3)
    for length, gain in gaps:
        actual_rises = gain / usual_gain
        # A gap is early if it is at least 30% shorter than its rises (at most four) usually take.
        is_early = length + sample_s <= 0.7 * mean_s * min(actual_rises, 4)
        # So are three in a row. Their sum has the error of one, which matters if polls are nearly as slow.
        streak.append(length)
        is_early |= len(streak) == 3 and sum(streak) + sample_s <= 0.7 * 3 * typical_s
        if is_early:
            streak.clear()
            early_count += backlog <= 0
        expected_rises = length / mean_s
        missed_rises = expected_rises - actual_rises  # negative while the chain catches up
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

"""The block interval: how often a fact rises anywhere in the network. It tells a halt from a slow chain."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from itertools import accumulate, pairwise
from statistics import median_high
from typing import NamedTuple

KEPT = 24
MIN_GAPS = 3
MIN_SPAN_S = 2.75
"""Rises that span less time than this may be a single burst."""
SIMILAR = 2.2
"""Gaps within this factor of the typical gap are averaged, which removes the rounding to samples."""
INTERVALS = 3
"""A fact has stalled when it has not risen for this many intervals."""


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

    def record(self, t: float, value: float) -> None:
        """Record a value, such as a block height, that a node reported."""
        if self.top is None:
            self.top = value
        elif value > self.top:
            rose, self.top = value - self.top, value
            if self.rises and self.rises[-1][0] == t:
                rose += self.rises.pop()[1]
            self.rises.append((t, rose))

    def is_established(self, now: float) -> bool:
        """Return whether a block interval estimate exists and the time since the last block fits it."""
        found = self.interval()
        return found is not None and now - self.rises[-1][0] <= INTERVALS * found.rise_s

    def freeze(self, now: float) -> None:
        """Freeze the block interval estimate, if it is reliable, so that faults cannot change it."""
        if self.learned is None and self.is_established(now):
            self.learned = self.interval()

    def interval(self) -> Interval | None:
        """Estimate the block interval; return None if too few increases were seen."""
        if self.learned is not None:
            return self.learned
        if len(self.rises) <= MIN_GAPS or self.rises[-1][0] - self.rises[0][0] < MIN_SPAN_S:
            return None
        # The first gap is often part of the start-up, and a rare jump of many heights is a catch-up.
        gaps = [(b - a, rose) for (a, _), (b, rose) in pairwise(self.rises)][1:]
        single = [gap for gap in gaps if gap[1] <= 1]
        gaps = single if 2 * len(single) > len(gaps) else gaps
        lengths = sorted(length for length, _ in gaps)
        typical = median_high(lengths) if self.disturbed else _weighted_median(lengths)
        similar = [gap for gap in gaps if typical / SIMILAR <= gap[0] <= typical * SIMILAR]
        total_s = sum(length for length, _ in similar)
        return Interval(total_s / len(similar), total_s / sum(rose for _, rose in similar))


def _weighted_median(lengths: list[float]) -> float:
    """Return the median of sorted gaps, weighted by their length, so that bursts do not shorten it."""
    half = sum(lengths) / 2
    return next(length for length, total in zip(lengths, accumulate(lengths), strict=True) if total >= half)

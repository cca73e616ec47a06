"""Computes the scales, ticks and labels of plot axes. Draws nothing."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from runner.reports.parameter_values import Factor

LOG_RATIO_X, LOG_RATIO_Y = 8.0, 50.0
"""An axis is logarithmic if the ratio of its maximum to its minimum reaches this value."""
_LENGTHS = (("h", 3600.0), ("min", 60.0))


@dataclass(frozen=True)
class Scale:
    """Maps the values ``low`` to ``high`` onto the coordinates ``start`` to ``end``."""

    low: float
    high: float
    start: float
    end: float
    is_log: bool = False

    def at(self, value: float) -> float:
        """Return the coordinate of a value."""
        low, high = self.low, self.high
        if self.is_log:
            low, high, value = math.log(low), math.log(high), math.log(value)
        fraction = (value - low) / (high - low) if high > low else 0.5
        return self.start + fraction * (self.end - self.start)

    def ticks(self) -> list[float]:
        """Return about five round tick values."""
        if self.is_log:
            powers = range(math.floor(math.log10(self.low)), math.ceil(math.log10(self.high)) + 1)
            # Over many decades, the powers of ten alone give enough ticks.
            multiples = (1, 2, 5) if len(powers) < 4 else (1,)
            candidates = [multiple * 10.0**power for power in powers for multiple in multiples]
        else:
            step = _round_step((self.high - self.low) / 6)
            candidates = [
                step * multiple
                for multiple in range(math.ceil(self.low / step), math.floor(self.high / step) + 1)
            ]
        # The factors keep a tick at either end in spite of floating-point errors.
        return [tick for tick in candidates if min(self.low, self.low * 0.999) <= tick <= self.high * 1.001]


def y_axis(values: Sequence[float], bottom: float, top: float) -> Scale:
    """Return the y axis: linear from 0, or logarithmic if the values span a wide range."""
    # The factors leave a margin, so that no value lies on the frame.
    high, low = max(values, default=1.0), min(values, default=0.0)
    if low > 0 and high / low >= LOG_RATIO_Y:
        return Scale(low / 1.2, high * 1.2, bottom, top, is_log=True)
    if low < 0:
        return Scale(low * 1.08, max(high, 0.0) * 1.08, bottom, top)
    return Scale(0.0, high * 1.08 or 1.0, bottom, top)


@dataclass(frozen=True)
class XAxis:
    """The x axis: a coordinate and a label for each parameter value."""

    positions: dict[str, float]
    labels: dict[str, str]
    name: str
    is_number: bool = False

    @property
    def gap(self) -> float:
        """The smallest distance between two coordinates."""
        ordered = sorted(self.positions.values())
        return min((right - left for left, right in pairwise(ordered)), default=math.inf)


def x_axis(of: Factor, left: float, right: float) -> XAxis:
    """Return the x axis for the parameter ``of``: to scale for numbers, evenly spaced for categories."""
    # Each value gets an equal slot, and the margin is half a slot. An empty text is a value that is not set.
    margin = (right - left) / (2 * len(of.texts))
    slots = {text: left + margin * (2 * i + 1) for i, text in enumerate(of.texts)}
    if not of.is_number or "" in of.texts:
        return XAxis(slots, {text: text or "–" for text in of.texts}, of.name)
    numbers, unit = of.numbers, of.unit
    low, high = min(numbers.values()), max(numbers.values())
    margin = min(margin, (right - left) * 0.12)  # with few values, half a slot would waste the width
    scale = Scale(low, high, left + margin, right - margin, is_log=low > 0 and high / low >= LOG_RATIO_X)
    unit, unit_size = _label_unit(unit, low)
    positions = {text: scale.at(number) for text, number in numbers.items()}
    spacing = "log scale" if scale.is_log else ""
    if XAxis(positions, {}, "").gap < min(12.0, margin):  # the marks would hide each other
        positions, spacing = slots, "not to scale"
    qualifiers = ", ".join(filter(None, [unit, spacing]))
    name = f"{of.name} ({qualifiers})" if qualifiers else of.name
    labels = {text: f"{number / unit_size:.4g}" if unit else text for text, number in numbers.items()}
    return XAxis(positions, labels, name, is_number=True)


def _label_unit(unit: str, lowest: float) -> tuple[str, float]:
    """Return the unit in which to label values, and its size as a multiple of their own ``unit``.

    Seconds become hours or minutes if even the ``lowest`` value reaches that unit.
    """
    if unit == "s":
        for larger_unit, unit_s in _LENGTHS:
            if lowest >= unit_s:
                return larger_unit, unit_s
    return unit, 1.0


def _round_step(rough_step: float) -> float:
    """Round the distance between ticks up to 1, 2, 5 or 10 times a power of ten."""
    power_of_ten = 10.0 ** math.floor(math.log10(rough_step))
    steps = (power_of_ten * multiple for multiple in (1, 2, 5, 10))
    return next(step for step in steps if step >= rough_step * 0.999)  # tolerate floating-point errors

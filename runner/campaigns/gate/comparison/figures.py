"""Pools the figures that several trials have for one measure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from statistics import median
from typing import NamedTuple

from runner.campaigns.gate.comparison.votes import Vote, conclude
from runner.records.comparison import FACTOR, MEASURES, Comparison, Design, Figure, Measure, Status

WARM_UP_SHARE = 0.25
"""A leak must exceed the previous version's own growth by this fraction."""
LONE_WARM_UP_SHARE = 2.0
"""The same for a lone node, which has no neighbours to show how much a warm-up varies."""
TOO_NOISY = 3.0
"""A measure counts as not compared if noise would have hidden this ratio, and this many times its floor."""


class Reading(NamedTuple):
    """A figure, with the trial that it comes from."""

    run: str
    design: Design
    figure: Figure

    @property
    def medians(self) -> tuple[float, float]:
        """The typical node's value with the previous version, and with the candidate."""
        return median(self.figure.previous), median(self.figure.candidate)


def pool_figures(readings: Sequence[Reading], trials: Mapping[Design, int]) -> Comparison:
    """Return what the readings of one measure and group show. ``trials`` counts those of each design."""
    name, of = readings[0].figure.measure, readings[0].figure.of
    measure = MEASURES[name]
    readings = _best_of_all(readings) if measure.is_erratic else readings
    readings = _without_starved(readings) if measure.is_capacity else readings
    votes: dict[Design, list[Vote]] = {}
    for reading in readings:
        votes.setdefault(reading.design, []).append(vote(reading))
    if measure.is_local and set(votes.get("halves", ["yes"])) == {"no"}:
        votes.pop("periods", None)
    status, repeat = conclude(votes, trials)
    # A difference is sized by the trials that can see it, and not diluted by the other design.
    shown = [one for one in readings if one.design in votes and (vote(one) == "no") == (status == "same")]
    if status == "same":
        shown = [one for one in shown if not _is_too_noisy(one, measure)] or shown
    previous, candidate = (median(values) for values in zip(*(one.medians for one in shown), strict=True))
    has_ratio = measure.least is not None and (status != "same" or min(previous, candidate) >= measure.least)
    ratios = [_ratio(*one.medians, measure) for one in shown] if has_ratio else []
    factors = [1 / ratio for ratio in ratios] if measure.is_capacity else ratios
    text = _text(status, shown, previous, candidate, measure)
    if status == "same" and _is_too_noisy(shown[0], measure):
        status = "not compared"
        floor = min(_least_leak(one) if measure.kind == "leak" else one.figure.floor for one in shown)
        change = "a loss" if measure.is_capacity else "an excess"
        text = f"too noisy to show {change} under {_number(floor)} {measure.unit}"
    bounds = [round(bound, 3) for one in shown for bound in _bounds(one, measure, has_ratio=has_ratio)]
    return Comparison(
        measure.kind,
        name,
        of,
        status,
        measure.title,
        text,
        previous=round(previous, 3),
        candidate=round(candidate, 3),
        unit=measure.unit,
        ratio=round(median(ratios), 3) if ratios else None,
        ratio_range=(min(bounds), max(bounds)) if ratios else None,
        excess_range=None if ratios else (min(bounds), max(bounds)),
        floor=round(median(one.figure.floor for one in shown), 3),
        size=round(median(factors) if ratios else candidate - previous, 3),
        trials=tuple(dict.fromkeys(one.run for one in readings)),
        repeat=repeat,
    )


def _best_of_all(readings: Sequence[Reading]) -> list[Reading]:
    """Give each reading the best value that each version had at any node in any trial."""
    previous = [value for one in readings for value in one.figure.previous]
    candidate = min(value for one in readings for value in one.figure.candidate)
    overlaps = candidate < max(previous) + readings[0].figure.floor
    doubt = "the previous version was sometimes as slow" if overlaps else ""
    best = partial(replace, previous=(min(previous),), candidate=(candidate,))
    return [one._replace(figure=best(one.figure, doubt=doubt or one.figure.doubt)) for one in readings]


def _without_starved(readings: Sequence[Reading]) -> list[Reading]:
    """Drop the trials that saw no loss while the host held the previous version far below its best."""
    best = max(one.medians[0] for one in readings)
    return [one for one in readings if vote(one) != "no" or FACTOR * one.medians[0] >= best]


def vote(reading: Reading) -> Vote:
    """Return whether one trial shows the candidate to be worse."""
    figure, (previous, candidate) = reading.figure, reading.medians
    measure = MEASURES[figure.measure]
    if measure.is_capacity:
        previous, candidate = candidate, previous
    needed = _least_leak(reading) if measure.kind == "leak" else max(figure.floor, (FACTOR - 1) * previous)
    if candidate - previous < needed:
        # The floor of a service is noise. That of a cost has a known cause, such as a follower catching up.
        return "doubtful" if measure.kind == "service" and _is_gross(previous, candidate, measure) else "no"
    # The previous version's nodes show the noise. In periods, the same nodes run both versions.
    overlaps = reading.design == "halves" and _middle(figure.candidate)[0] <= _middle(figure.previous)[1]
    return "doubtful" if figure.doubt or overlaps else "yes"


def _least_leak(reading: Reading) -> float:
    """Return the smallest excess of growth that a warm-up does not explain."""
    share = WARM_UP_SHARE if reading.design == "halves" else LONE_WARM_UP_SHARE
    return max(reading.figure.floor, share * reading.medians[0])


def _middle(values: Sequence[float]) -> tuple[float, float]:
    """Return the lowest and highest value, without the outer quarters of five or more."""
    ordered, outer = sorted(values), (len(values) - 1) // 4
    return ordered[outer], ordered[-1 - outer]


def _ratio(previous: float, candidate: float, measure: Measure) -> float:
    least = measure.least or 0.0
    return max(candidate, least) / max(previous, least)


def _bounds(reading: Reading, measure: Measure, *, has_ratio: bool) -> tuple[float, float]:
    """Return the lowest and highest ratio, or else excess."""
    (old_low, old_high), (new_low, new_high) = map(
        _middle, (reading.figure.previous, reading.figure.candidate)
    )
    if not has_ratio:
        return new_low - old_high, new_high - old_low
    return _ratio(old_high, new_low, measure), _ratio(old_low, new_high, measure)


def _is_too_noisy(reading: Reading, measure: Measure) -> bool:
    if measure.kind == "leak":  # only a lone node's allowance excuses this growth
        previous, candidate = reading.medians
        return candidate - previous >= max(reading.figure.floor, WARM_UP_SHARE * previous)
    if measure.is_capacity:
        return reading.medians[0] > TOO_NOISY * (reading.medians[0] - reading.figure.floor + measure.floor)
    return _is_gross(reading.medians[0], reading.medians[0] + reading.figure.floor, measure)


def _is_gross(low: float, high: float, measure: Measure) -> bool:
    """Return whether two values are so far apart that noise calls for another trial, and is no excuse."""
    slack = measure.floor if measure.is_capacity else TOO_NOISY * measure.floor
    return bool(measure.least) and high > TOO_NOISY * low + slack


def _text(
    status: Status, shown: Sequence[Reading], previous: float, candidate: float, measure: Measure
) -> str:
    unit = measure.unit if measure.unit.startswith(("%", "/")) else f" {measure.unit}"
    text = f"{_number(candidate)}{unit}, against {_number(previous)}"
    doubt = next((one.figure.doubt for one in shown if one.figure.doubt), "")
    return f"{text}; but {doubt}" if status == "suspected" and doubt else text


def _number(value: float) -> str:
    return f"{value:.0f}" if abs(value) >= 10 else f"{round(value, 2) + 0.0:.2g}"

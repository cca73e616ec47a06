"""Whether the intervals of a sweep show that a parameter has an effect."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from math import inf

from runner.reports.quantities import Group, Metric, estimates

Interval = tuple[float | None, float | None]
"""A low and a high bound. None is censored: above every measured value."""


def are_apart(intervals: Iterable[Interval]) -> bool:
    """Return whether any two of the intervals are disjoint."""
    bounds = [[inf if end is None else end for end in interval] for interval in intervals]
    return max((low for low, _ in bounds), default=-inf) > min((high for _, high in bounds), default=inf)


def interval_of(group: Group, metric: Metric | None) -> Interval | None:
    """Return the interval of a metric's estimate, or else of the pass rate. Too few trials give none."""
    if metric is None:
        return group["holds"]["low"], group["holds"]["high"]
    estimate = estimates(group).get(metric)
    return (estimate["low"], estimate["high"]) if estimate and estimate["confidence"] else None


def lacks_effect(groups: Sequence[Group], parameter: str, metric: Metric | None) -> bool:
    """Return whether groups that differ only in ``parameter`` were measured, and none of them are apart."""
    alike: dict[object, list[Interval | None]] = {}
    for group in groups:
        is_measured = metric in estimates(group) if metric else group["held"] + group["violated"]
        if is_measured and parameter in group["values"] and not group["undisturbed"]:
            others = frozenset(item for item in group["values"].items() if item[0] != parameter)
            alike.setdefault((group["scenario"], others), []).append(interval_of(group, metric))
    compared = [intervals for intervals in alike.values() if len(intervals) > 1]
    return bool(compared) and not any(are_apart(filter(None, intervals)) for intervals in compared)

"""Turns the measurements of a group of trials into the summary's estimates. Pure."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Any

from runner.campaigns.statistics import median_interval, median_of
from runner.campaigns.sweeps import estimators
from runner.campaigns.sweeps.measurements import CENSORED, Measurement
from runner.reports.quantities import MEDIAN, QUANTITIES, Metric, Statistic

Measured = Mapping[Metric, Sequence[Measurement]]
"""A trial's values, of which a metric can have many."""
_Trials = Sequence[Sequence[Measurement]]
_VALUE, _LOW, _HIGH, _KNOWN_LOW = map(attrgetter, ("value", "low", "high", "known_low"))


def measurement_to_json(
    metric: Metric, values: Sequence[Measurement], statistic: Statistic = MEDIAN
) -> dict[str, Any]:
    """Serialize the ``statistic`` of one trial's values as an item of its ``measurements``."""
    value, low, high = (_point([values], statistic, part) for part in (_VALUE, _LOW, _HIGH))
    limit = _exceeded([values], statistic)
    return {
        **_metric_fields(metric),
        "value": _rounded_or_none(value),
        "censored": value == CENSORED,
        "limit": limit,
        "low": limit if low == CENSORED else _rounded_or_none(low),
        "high": _rounded_or_none(high),
    }


def estimate(trials: Sequence[Measured], statistic: Statistic = MEDIAN) -> list[dict[str, Any]]:
    """Estimate each metric's ``statistic`` from the measurements of a group's conclusive trials.

    The entries are the group's ``quantities``, in the order of ``QUANTITIES``. A value of None in an entry is
    censored: it is only known to exceed some limit.
    """
    order = {name: position for position, name in enumerate(QUANTITIES)}
    by_metric: dict[Metric, dict[int, list[Measurement]]] = {}
    for number, trial in enumerate(trials):
        for metric, values in trial.items():
            pool = values[0].pool
            for key in (metric._replace(of=pool), metric) if pool else (metric,):
                by_metric.setdefault(key, {}).setdefault(number, []).extend(values)
    metrics = sorted(by_metric, key=lambda metric: order.get(metric.name, len(order)))
    return [_estimate(metric, list(by_metric[metric].values()), statistic) for metric in metrics]


def _estimate(metric: Metric, trials: _Trials, statistic: Statistic) -> dict[str, Any]:
    measurements = [one for trial in trials for one in trial]
    values = [one.value for one in measurements]
    lowest, highest = min(map(_LOW, measurements)), max(map(_HIGH, measurements))
    low, high, confidence = _interval(metric, trials, statistic) or (lowest, highest, 0.0)
    higher_is_better = metric.name == "delivery"
    limits = [measurement.limit for measurement in measurements if measurement.limit is not None]
    entry = {
        **_metric_fields(metric),
        "trials": len(trials),
        "censored": values.count(CENSORED),
        "statistic": statistic.name,
        "estimate": _rounded_or_none(_point(trials, statistic, _VALUE)),
        "median": _rounded_or_none(_point(trials, MEDIAN, _VALUE)),
        "low": _rounded_or_none(low),
        "high": _rounded_or_none(high),
        "confidence": round(confidence, 4),
        "worst": _rounded_or_none(min(values) if higher_is_better else max(values)),
        "limit": _rounded_or_none(min(limits, default=None)),
        "resolution": median_of([one.resolution for one in measurements]),
        "each": [_rounded_or_none(value) for value in values],
        "by_trial": [_rounded_or_none(_point([trial], statistic, _VALUE)) for trial in trials],
    }
    # A statistic whose lower bound is 0 is only known to be under its upper bound.
    bounds = {
        key: (_point(trials, one, _LOW), _point(trials, one, _HIGH))
        for key, one in {"estimate": statistic, "median": MEDIAN}.items()
    }
    bounds["worst"] = max(map(_LOW, measurements)), highest
    pool = measurements[0].pool
    optional = {
        "under": {
            key: round(most, 6) for key, (least, most) in bounds.items() if least == 0 < most < CENSORED
        },
        "over": _exceeded(trials, statistic),
        "occurrence_of": pool != metric.of and pool,
    }
    return entry | {key: value for key, value in optional.items() if value}


def _parts(trials: _Trials, part: Callable[[Measurement], float]) -> estimators.Trials:
    return [[*map(part, trial)] for trial in trials]


def _point(trials: _Trials, statistic: Statistic, part: Callable[[Measurement], float]) -> float:
    """Return the statistic of one ``part`` of each measurement, such as its lower bound."""
    if statistic.share is None:
        return estimators.mean(_parts(trials, part))
    return estimators.quantile(_parts(trials, part), statistic.share)


def _exceeded(trials: _Trials, statistic: Statistic) -> float | None:
    """Return what a censored statistic is known to exceed; None if nothing, or if it is not censored."""
    censored = [one for trial in trials for one in trial if one.value == CENSORED]
    if not censored or _point(trials, statistic, _VALUE) < CENSORED:
        return None
    if statistic.share is not None and any(one.limit is None for one in censored):
        return None
    least = _point(trials, statistic, lambda one: (one.limit or 0.0) if one.value == CENSORED else one.low)
    return round(least, 6) or None


def _interval(metric: Metric, trials: _Trials, statistic: Statistic) -> tuple[float, float, float] | None:
    """Return (low, high, confidence), which includes each value's own error; None for too few trials."""
    lows, highs = _parts(trials, _LOW), _parts(trials, _HIGH)
    if statistic.share == MEDIAN.share and all(len(trial) == 1 for trial in trials):
        low, _, confidence = median_interval([one for (one,) in lows])
        return low, median_interval([one for (one,) in highs])[1], confidence
    if statistic.share is not None:
        lower, upper = (estimators.quantile_interval(ends, statistic.share) for ends in (lows, highs))
        return (lower[0], upper[1], min(lower[2], upper[2])) if lower and upper else None
    maximum = 100.0 if metric.quantity.unit == "%" else math.inf
    below = estimators.mean_interval(_parts(trials, _KNOWN_LOW), maximum=maximum)
    if min(map(min, lows)) == 0 == max(map(max, lows)) and len(trials) >= estimators.MIN_FOR_MEAN:
        below = 0.0, 0.0  # each time is only known to be short
    is_bounded = max(map(max, highs)) < CENSORED
    above = estimators.mean_interval(highs, maximum=maximum) if is_bounded else (CENSORED, CENSORED)
    return (below[0], above[1], estimators.CONFIDENCE) if below and above else None


def _metric_fields(metric: Metric) -> dict[str, str]:
    return {"quantity": metric.name, "of": metric.of, "phase": metric.phase, "unit": metric.quantity.unit}


def _rounded_or_none(value: float | None) -> float | None:
    return round(float(value), 6) if value is not None and math.isfinite(value) else None

"""Reduces each trial to one value per quantity, and estimates their median over a group of trials. Pure.

The trial is the statistical unit: the messages and requests of one trial are not independent. Only the
occurrences of a repeated step are also pooled.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from runner.campaigns.statistics import median_interval, median_of
from runner.judge.figures.workload_stats import GAPS, SHORTEST_S
from runner.records.propagation import Propagation
from runner.records.verdict import Verdict, VerdictError, WorkloadVerdict
from runner.reports.quantities import PHASES, QUANTITIES, Metric
from runner.workload.history import SLOT_S

CENSORED = math.inf
"""A censored value ranks above all observed values."""


@dataclass(frozen=True)
class Measurement:
    """One trial's value. ``limit`` is the bound that a censored value exceeds, if it is known."""

    value: float
    limit: float | None = None
    resolution: float = 0.0
    bounds: tuple[float, float] | None = None
    """The range of the true value, if it is not exact."""
    pool: str = ""
    """For one occurrence of a repeated step, the expectation's name."""

    def __post_init__(self) -> None:
        if math.isnan(self.value + (self.limit or 0.0) + self.resolution + sum(self.bounds or ())):
            raise ValueError("not a number")

    @property
    def low(self) -> float:
        """The least that the true value can be."""
        return max(0.0, self.bounds[0]) if self.bounds else self.value

    @property
    def high(self) -> float:
        """The most that the true value can be."""
        return self.bounds[1] if self.bounds else self.value


def measure(verdict: Verdict) -> dict[Metric, Measurement]:
    """Return everything that a trial measured. Raises VerdictError if a figure is damaged."""
    try:
        measurements = _recoveries(verdict)
        for pattern, spread in verdict.propagation.items():
            measurements.update(_propagation(pattern, spread))
        for name, load in verdict.workload.items():
            measurements.update(_workload(name, load))
        for fact in (name for name in QUANTITIES if name in verdict.costs):
            for phase in (one for one in PHASES if one in verdict.costs[fact]):
                value = verdict.costs[fact][phase] * QUANTITIES[fact].scale
                measurements[Metric(fact, "", phase)] = Measurement(value)
    except (TypeError, KeyError, AttributeError, ValueError, ArithmeticError) as error:
        raise VerdictError(f"the verdict is damaged: invalid figures ({error!r})") from None
    return measurements


def _recoveries(verdict: Verdict) -> dict[Metric, Measurement]:
    """Return each recovery and failover time. A missed deadline is censored."""
    measurements: dict[Metric, Measurement] = {}
    sampled_s = verdict.sampled_s or 0.0
    for one in (expectation for expectation in verdict.expectations if expectation.is_timed):
        seconds = low = high = CENSORED
        resolution = sampled_s
        if one.verdict == "held" and one.recovery_s is not None:
            seconds = one.recovery_s
            # Earlier versions recorded no range.
            low, high = one.recovery_range_s or (seconds - sampled_s, seconds)
            resolution = max(sampled_s, round(high - low, 6))
        elif one.late_recovery_s and one.late_recovery_s - sampled_s < (one.within_s or 0.0):
            low = one.late_recovery_s - sampled_s  # the deadline fell between two polls
        metric, name = Metric("recovery", one.name), one.name.removesuffix(f" ({one.of})")
        # Expectations can share a name; keep the slowest recovery.
        if metric not in measurements or seconds > measurements[metric].value:
            pool = "" if name == one.name else name
            measurements[metric] = Measurement(seconds, one.within_s, resolution, (low, high), pool)
    return measurements


def _propagation(pattern: str, propagation: Propagation) -> Iterator[tuple[Metric, Measurement]]:
    """Yield each phase's delivery percentage, and its times to reach 50%, 90% and 100% of the nodes."""
    for phase in (phase for phase in PHASES if phase in propagation["phases"]):
        phase_stats = propagation["phases"][phase]
        percent = 100 * phase_stats["deliveries"] / phase_stats["expected_deliveries"]
        yield Metric("delivery", pattern, phase), Measurement(percent)
        times = {
            "propagation_50": phase_stats["reach_50_s"],
            "propagation": phase_stats["reach_90_s"],
            "propagation_100": phase_stats["reach_100_s"],
        }
        for name, seconds in times.items():
            ms = CENSORED if seconds is None else 1000 * seconds
            error = 1000 * propagation["resolution_s"]
            yield Metric(name, pattern, phase), Measurement(ms, None, error, (ms - error, ms + error))


def _workload(name: str, workload: WorkloadVerdict) -> Iterator[tuple[Metric, Measurement]]:
    """Yield a workload's outage time, its latency percentiles in each phase, and its lost writes."""
    if not workload.sent:
        return
    yield Metric("outage", name), _outage(workload)
    for phase in PHASES:
        if latency := workload.latency.get(phase):
            values = latency.p50_ms, latency.p95_ms, latency.p99_ms
        elif phase in workload.unserved:
            values = CENSORED, CENSORED, CENSORED
        else:
            continue
        for quantity, ms in zip(("latency", "latency_p95", "latency_p99"), values, strict=True):
            yield Metric(quantity, name, phase), Measurement(ms)
    if workload.lost is not None:
        yield Metric("lost_writes", name), Measurement(workload.lost)


def _outage(workload: WorkloadVerdict) -> Measurement:
    outage, interval_s = workload.outage, workload.interval_s
    resolution = max(SLOT_S, interval_s)
    if outage is None:
        # Fewer slots without an acknowledgement are not recorded, and have a partial slot at each end.
        slots = math.ceil(round(max(SHORTEST_S, GAPS * interval_s) / SLOT_S, 6)) + 1
        return Measurement(0.0, None, resolution, (0.0, round(slots * SLOT_S, 6)))
    seconds = outage.to_s - outage.from_s
    if outage.ongoing:
        return Measurement(CENSORED, seconds, resolution)
    # Each end is known to within a request, and is rounded inwards to a slot.
    return Measurement(seconds, None, resolution, (seconds - 2 * interval_s, seconds + 2 * SLOT_S))


def measurement_to_json(metric: Metric, one: Measurement) -> dict[str, Any]:
    """Serialize a measurement (``one``) as an item of a trial's ``measurements``."""
    is_censored = one.value == CENSORED
    limit = _rounded_or_none(one.limit) if is_censored else None
    return {
        **_metric_fields(metric),
        "value": _rounded_or_none(one.value),
        "censored": is_censored,
        "limit": limit,
        "low": limit if one.low == CENSORED else _rounded_or_none(one.low),
        "high": _rounded_or_none(one.high),
    }


def estimate(trials: Sequence[Mapping[Metric, Measurement]]) -> list[dict[str, Any]]:
    """Estimate each metric's median from the measurements of a group's conclusive trials.

    The entries are the group's ``quantities``, in the order of ``QUANTITIES``. A value of None in an entry is
    censored: it is only known to exceed some limit.
    """
    order = list(QUANTITIES)
    by_metric: dict[Metric, dict[int, list[Measurement]]] = {}
    for number, trial in enumerate(trials):
        for metric, one in trial.items():
            for key in (metric._replace(of=one.pool), metric) if one.pool else (metric,):
                by_metric.setdefault(key, {}).setdefault(number, []).append(one)
    metrics = sorted(by_metric, key=lambda metric: order.index(metric.name))
    return [_estimate(metric, list(by_metric[metric].values())) for metric in metrics]


def _estimate(metric: Metric, trials: Sequence[Sequence[Measurement]]) -> dict[str, Any]:
    """Return a metric's median, with its worst value and a confidence interval that includes each error."""
    measurements = [one for trial in trials for one in trial]
    values, highs = [one.value for one in measurements], [one.high for one in measurements]
    lows = [one.low for one in measurements]
    (low, _, confidence), (_, high, _) = median_interval(lows), median_interval(highs)
    higher_is_better = metric.name == "delivery"
    limits = [measurement.limit for measurement in measurements if measurement.limit is not None]
    entry = {
        **_metric_fields(metric),
        "trials": len(trials),
        "censored": values.count(CENSORED),
        "median": _rounded_or_none(median_of(values)),
        "low": _rounded_or_none(low),
        "high": _rounded_or_none(high),
        "confidence": round(confidence, 4),
        "worst": _rounded_or_none(min(values) if higher_is_better else max(values)),
        "limit": _rounded_or_none(min(limits, default=None)),
        "resolution": median_of([one.resolution for one in measurements]),
        "each": [_rounded_or_none(value) for value in values],
    }
    # A statistic whose lower bound is 0 is only known to be under its upper bound.
    under = {
        key: _rounded_or_none(statistic(highs))
        for key, statistic in (("median", median_of), ("worst", max))
        if statistic(lows) == 0 < statistic(highs)
    }
    pool = measurements[0].pool
    optional = {"under": under, "occurrence_of": pool != metric.of and pool}
    return entry | {key: value for key, value in optional.items() if value}


def _metric_fields(metric: Metric) -> dict[str, str]:
    return {"quantity": metric.name, "of": metric.of, "phase": metric.phase, "unit": metric.quantity.unit}


def _rounded_or_none(value: float | None) -> float | None:
    return round(float(value), 6) if value is not None and math.isfinite(value) else None

"""Reduces each trial to one value per quantity, and estimates their median over a group of trials. Pure.

The trial is the statistical unit: the messages and requests of one trial are not independent.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from runner.campaigns.statistics import median_interval, median_of
from runner.records.propagation import Propagation
from runner.records.verdict import Verdict, VerdictError, WorkloadVerdict
from runner.reports.quantities import PHASES, QUANTITIES, Metric

CENSORED = math.inf
"""A censored value ranks above all observed values."""


@dataclass(frozen=True)
class Measurement:
    """One trial's value. ``limit`` is the bound that a censored value exceeds, if it is known."""

    value: float
    limit: float | None = None
    resolution: float = 0.0

    def __post_init__(self) -> None:
        # The sum is NaN if any of the three is.
        if math.isnan(self.value + (self.limit or 0.0) + self.resolution):
            raise ValueError("not a number")


def measure(verdict: Verdict) -> dict[Metric, Measurement]:
    """Return everything that a trial measured. Raises VerdictError if a figure is damaged."""
    try:
        measurements = _recoveries(verdict)
        for pattern, spread in verdict.propagation.items():
            measurements.update(_propagation(pattern, spread))
        for name, load in verdict.workload.items():
            measurements.update(_workload(name, load))
    except (TypeError, KeyError, AttributeError, ValueError, ArithmeticError) as error:
        raise VerdictError(f"the verdict is damaged: invalid figures ({error!r})") from None
    return measurements


def _recoveries(verdict: Verdict) -> dict[Metric, Measurement]:
    """Return the recovery time of each ``after`` expectation. A missed deadline is censored."""
    measurements: dict[Metric, Measurement] = {}
    for expectation in verdict.expectations:
        if expectation.phase == "after" and expectation.verdict != "unknown":
            seconds = CENSORED
            if expectation.verdict == "held" and expectation.recovery_s is not None:
                seconds = expectation.recovery_s
            metric = Metric("recovery", expectation.name)
            # Expectations can share a name; keep the slowest recovery.
            if metric not in measurements or seconds > measurements[metric].value:
                measurements[metric] = Measurement(seconds, expectation.within_s, verdict.sampled_s or 0.0)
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
            yield Metric(name, pattern, phase), Measurement(ms, resolution=1000 * propagation["resolution_s"])


def _workload(name: str, workload: WorkloadVerdict) -> Iterator[tuple[Metric, Measurement]]:
    """Yield a workload's outage time, its latency percentiles in each phase, and its lost writes."""
    if not workload.sent:
        return
    outage = workload.outage
    seconds = outage.to_s - outage.from_s if outage else 0.0
    is_ongoing = outage is not None and outage.ongoing
    # An outage that has not ended is only known to exceed its length so far.
    outage_time = Measurement(CENSORED, limit=seconds) if is_ongoing else Measurement(seconds)
    yield Metric("outage", name), outage_time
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


def measurement_to_json(metric: Metric, one: Measurement) -> dict[str, Any]:
    """Serialize a measurement (``one``) as an item of a trial's ``measurements``."""
    is_censored = one.value == CENSORED
    limit = _rounded_or_none(one.limit) if is_censored else None
    return {
        **_metric_fields(metric),
        "value": _rounded_or_none(one.value),
        "censored": is_censored,
        "limit": limit,
    }


def estimate(trials: Sequence[Mapping[Metric, Measurement]]) -> list[dict[str, Any]]:
    """Estimate each metric's median from the measurements of a group's conclusive trials.

    The entries are the group's ``quantities``, in the order of ``QUANTITIES``. A value of None in an entry is
    censored: it is only known to exceed some limit.
    """
    order = list(QUANTITIES)
    metrics = dict.fromkeys(metric for trial in trials for metric in trial)
    estimates = []
    for metric in sorted(metrics, key=lambda metric: order.index(metric.name)):
        measurements = [trial[metric] for trial in trials if metric in trial]
        estimates.append(_estimate(metric, measurements))
    return estimates


def _estimate(metric: Metric, measurements: Sequence[Measurement]) -> dict[str, Any]:
    """Return a metric's median over the trials, with its confidence interval and worst value."""
    values = [measurement.value for measurement in measurements]
    low, high, confidence = median_interval(values)
    higher_is_better = metric.name == "delivery"
    limits = [measurement.limit for measurement in measurements if measurement.limit is not None]
    return {
        **_metric_fields(metric),
        "trials": len(values),
        "censored": values.count(CENSORED),
        "median": _rounded_or_none(median_of(values)),
        "low": _rounded_or_none(low),
        "high": _rounded_or_none(high),
        "confidence": round(confidence, 4),
        "worst": _rounded_or_none(min(values) if higher_is_better else max(values)),
        "limit": _rounded_or_none(min(limits, default=None)),
        "resolution": max(measurement.resolution for measurement in measurements),
        "each": [_rounded_or_none(value) for value in values],
    }


def _metric_fields(metric: Metric) -> dict[str, str]:
    return {"quantity": metric.name, "of": metric.of, "phase": metric.phase, "unit": metric.quantity.unit}


def _rounded_or_none(value: float | None) -> float | None:
    return round(float(value), 6) if value is not None and math.isfinite(value) else None

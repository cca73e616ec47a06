"""Extracts the value of each quantity from a trial's verdict and latencies. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from runner.campaigns.statistics import quantile
from runner.judge.figures.workload_stats import GAPS, SHORTEST_S
from runner.records.propagation import Propagation
from runner.records.verdict import Verdict, VerdictError, WorkloadVerdict
from runner.reports.quantities import MEDIAN, PHASES, QUANTITIES, Metric, Statistic
from runner.workload.history import BUCKETS_PER_DOUBLING, SLOT_S

CENSORED = math.inf
"""A censored value ranks above all observed values."""
LATENCIES = {"latency": 0.5, "latency_p95": 0.95, "latency_p99": 0.99}
"""The quantiles of a trial's acknowledged requests."""
_ROUNDING = 2 ** (0.5 / BUCKETS_PER_DOUBLING)
"""The factor by which the latencies in a verdict may be off."""


@dataclass(frozen=True, slots=True)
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

    @property
    def known_low(self) -> float:
        """The same as ``low``, but finite: a censored value counts as its limit."""
        return (self.limit or 0.0) if self.low == CENSORED else self.low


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
        for quantity, ms in zip(LATENCIES, values, strict=True):
            yield Metric(quantity, name, phase), Measurement(ms, bounds=(ms / _ROUNDING, ms * _ROUNDING))
    if workload.lost is not None:
        yield Metric("lost_writes", name), Measurement(workload.lost)


def exact_latencies(
    latencies: Mapping[tuple[str, str], Sequence[float]], statistic: Statistic
) -> dict[Metric, list[Measurement]]:
    """Return what replaces a verdict's rounded latencies, from those of each workload and phase.

    For any statistic but the median, ``latency`` has every request, and one without a response is censored.
    """
    measured = {}
    for (load, phase), values in latencies.items():
        if acknowledged := sorted(ms for ms in values if ms < CENSORED):
            for name, share in LATENCIES.items():
                measured[Metric(name, load, phase)] = [Measurement(quantile(acknowledged, share))]
        if statistic != MEDIAN:
            measured[Metric("latency", load, phase)] = [*map(Measurement, values)]
    return measured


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

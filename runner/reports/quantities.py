"""The quantities that a trial measures: their names, units and formats, and their selection for display."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from runner.records.time_format import digits
from runner.reports.formatting import clean, format_duration
from runner.scenario.problems import nearest_or_all

PHASES = {"before": "before faults", "during": "during faults", "after": "after faults"}
Group = Mapping[str, Any]
Estimate = Mapping[str, Any]
"""An item of a group's ``quantities`` in the summary."""


class QuantityError(ValueError):
    """A requested quantity or statistic does not exist, or no conclusive trial measured it."""


class Statistic(NamedTuple):
    """The quantile at the fraction ``share``, or else the mean."""

    name: str
    share: float | None

    @classmethod
    def parse(cls, text: object) -> Statistic:
        """Parse ``median``, ``mean`` or a percentile such as ``p99.9``. Raises QuantityError."""
        if text in ("median", "mean"):
            return MEDIAN if text == "median" else cls("mean", None)
        if (match := re.fullmatch(r"p([0-9]{1,2}(\.[0-9]{1,4})?)", str(text))) and float(match[1]):
            return cls(match[0], float(match[1]) / 100)
        raise QuantityError(
            f"unknown statistic '{clean(text)}': use median, mean, or a percentile such as p90 or p99.9"
        )


MEDIAN = Statistic("median", 0.5)


@dataclass(frozen=True)
class Quantity:
    """Something that trials measure. ``source`` is what a scenario needs to measure it."""

    label: str
    unit: str
    source: str
    censored: str = ""
    """The meaning of a censored value."""
    has_phases: bool = False
    is_default: bool = True
    scale: float = 1.0
    """Converts a value of the verdict's ``costs`` to ``unit``."""

    def format(self, value: float, resolution: float = 0.0, rounding: Callable[[float], int] = round) -> str:
        """Format a value without its unit. Percentages round down, so that 99.999 is not shown as 100."""
        if self.unit == "%":
            hundredths = round(value * 100, 6)  # removes floating-point error before rounding down
            return f"{math.floor(hundredths) / 100:g}"
        if resolution:
            return digits(value, resolution, rounding)
        return f"{value:.0f}" if value >= 1000 else f"{value:.4g}"


def _propagation(share: str, *, is_default: bool = False) -> Quantity:
    """Define the quantity of the time in which messages reach a percentage of the nodes."""
    return Quantity(
        label=f"time to {share} of nodes",
        unit="ms",
        source="a 'propagates' check",
        censored=f"the median message never reached {share} of the nodes",
        has_phases=True,
        is_default=is_default,
    )


def _latency(percentile: str, *, is_default: bool = False) -> Quantity:
    """Define the quantity of a workload's latency at a percentile, such as ``p95``."""
    no_value_reason = "no acknowledgement arrived"
    label = f"{percentile} latency"
    return Quantity(label, "ms", "a workload", no_value_reason, has_phases=True, is_default=is_default)


def _cost(label: str, unit: str, scale: float = 1.0) -> Quantity:
    """Define the quantity of a measured fact at the average node."""
    source = "a driver that can measure it"
    return Quantity(f"{label} per node", unit, source, has_phases=True, is_default=False, scale=scale)


QUANTITIES = {
    "recovery": Quantity(
        "recovery", "s", "an 'after' expectation, or 'during' with 'within'", "not recovered within the limit"
    ),
    "delivery": Quantity("delivery", "%", "a 'propagates' check", has_phases=True),
    "propagation_50": _propagation("50%"),
    "propagation": _propagation("90%", is_default=True),
    "propagation_100": _propagation("100%"),
    "outage": Quantity("longest outage", "s", "a workload", "the outage lasted until the workload ended"),
    "latency": _latency("p50", is_default=True),
    "latency_p95": _latency("p95"),
    "latency_p99": _latency("p99"),
    "lost_writes": Quantity("lost writes", "", "a workload with 'find'"),
    "cpu_time": _cost("CPU use", "cores"),
    "bytes_sent": _cost("traffic", "kB/s", 1e-3),
    "disk_usage": _cost("disk usage", "MB", 1e-6),
    "disk_written": _cost("disk writes", "kB/s", 1e-3),
    "log_size": _cost("log volume", "kB/s", 1e-3),
    "memory": _cost("memory", "MB", 1e-6),
    "open_files": _cost("open files", ""),
    "threads": _cost("threads", ""),
}


class Metric(NamedTuple):
    """A quantity of one expectation, pattern or workload (``of``), in one phase if it has phases."""

    name: str
    of: str
    phase: str = ""

    @classmethod
    def from_json(cls, item: Mapping[str, Any]) -> Metric:
        """Return the metric of an estimate or a measurement in the summary."""
        return cls(item["quantity"], item["of"], item["phase"])

    @property
    def quantity(self) -> Quantity:
        """The definition of the metric's quantity. The name of a user's own may end in a unit of time."""
        if self.name in QUANTITIES:
            return QUANTITIES[self.name]
        label, _, unit = self.name.rpartition("_")
        if not label or unit not in ("s", "ms"):
            label, unit = self.name, ""
        return Quantity(label.replace("_", " "), unit, "a value", "its function returned infinity")

    def label(self, statistic: str) -> str:
        """Name the quantity. Any ``statistic`` of ``latency`` but the median is that of all requests."""
        return "latency" if self.name == "latency" and statistic != MEDIAN.name else self.quantity.label

    def title(self, among: Sequence[Metric], statistic: str = MEDIAN.name) -> str:
        """Return the axis or table title, such as ``p50 latency of writes during faults (ms)``.

        The subject (``of``) is named for a recovery, or if ``among`` has this quantity for another subject.
        """
        if self.name == "recovery" and self.of:
            subject = self.of if self.of.startswith(("after ", "during ")) else f"of {self.of}"
        elif any(other.name == self.name and other.of != self.of for other in among):
            subject = f"of {self.of}"
        else:
            subject = ""
        unit = f"({self.quantity.unit})" if self.quantity.unit else ""
        prefix = "" if statistic == MEDIAN.name else statistic
        words = prefix, self.label(statistic), subject, PHASES.get(self.phase), unit
        return clean(" ".join(filter(None, words)))


def estimates(group: Group) -> dict[Metric, Estimate]:
    """Return the statistics (median, confidence interval and so on) of a group of trials, by metric."""
    return {Metric.from_json(estimate): estimate for estimate in group["quantities"]}


def statistic_of(groups: Sequence[Group]) -> str:
    """Return the name of the statistic that the groups' estimates share."""
    return next((one["statistic"] for group in groups for one in group["quantities"]), MEDIAN.name)


def select(groups: Sequence[Group], names: Sequence[str] = (), *, each: bool = False) -> list[Metric]:
    """Return the metrics for names such as ``delivery`` or ``latency:after``. Raises QuantityError.

    Without names, return the main quantities that were measured. The default phase is ``during``, or the
    first one that was measured. ``each`` adds the single occurrences of repeated steps to their pools.
    """
    found = (item for group in groups for item in estimates(group).items())
    measured = list(dict.fromkeys(metric for metric, one in found if each or "occurrence_of" not in one))
    if not names:
        names = [
            name
            for name, quantity in QUANTITIES.items()
            if quantity.is_default and any(metric.name == name for metric in measured)
        ]
    return list(dict.fromkeys(metric for text in names for metric in _select_by_name(measured, text)))


def _select_by_name(measured: Sequence[Metric], text: str) -> list[Metric]:
    """Return the measured metrics for one ``NAME`` or ``NAME:PHASE``. Raises QuantityError."""
    is_measured = any(metric.name == text for metric in measured)  # it may be the user's own
    name, phase = (text, "") if is_measured else parse_quantity(text)
    matching = [metric for metric in measured if metric.name == name]
    if not matching:
        available = ", ".join(dict.fromkeys(metric.name for metric in measured)) or "nothing"
        needs = QUANTITIES[name].source
        raise QuantityError(
            f"no conclusive trial measured '{name}', which needs {needs}; measured: {available}"
        )
    if not phase:
        return _in_default_phase(matching)
    if not (chosen := [metric for metric in matching if metric.phase == phase]):
        available = ", ".join(dict.fromkeys(f"{name}:{metric.phase}" for metric in matching))
        raise QuantityError(f"no conclusive trial measured '{name}' {PHASES[phase]}; measured: {available}")
    return chosen


def _in_default_phase(metrics: Sequence[Metric]) -> list[Metric]:
    """Choose which phase of a quantity to show if the user named none.

    Each subject (``of``), such as a workload, keeps one metric. It is that of ``during`` if measured, or else
    of the next phase in ``phase_preference``.
    """
    phase_preference = ("during", "before", "after", "")
    most_preferred_last = sorted(
        metrics, key=lambda metric: phase_preference.index(metric.phase), reverse=True
    )
    preferred = {metric.of: metric for metric in most_preferred_last}  # the last entry wins
    return [metric for metric in metrics if preferred[metric.of] == metric]


def parse_quantity(text: object) -> tuple[str, str]:
    """Split and validate ``NAME`` or ``NAME:PHASE``. Raises QuantityError."""
    name, _, phase = clean(text).strip().partition(":")
    if name not in QUANTITIES:
        raise QuantityError(f"unknown quantity '{name}'{nearest_or_all(name, QUANTITIES)}")
    if phase and not QUANTITIES[name].has_phases:
        raise QuantityError(f"the quantity '{name}' has no phases: remove ':{phase}'")
    if phase and phase not in PHASES:
        raise QuantityError(f"unknown phase '{phase}' of '{name}'{nearest_or_all(phase, PHASES)}")
    return name, phase


def precision_notes(groups: Sequence[Group], metrics: Sequence[Metric]) -> list[str]:
    """State the resolution of the times among ``metrics``, and which of them are pooled."""
    found = [
        (metric, estimate, group)
        for group in groups
        for metric, estimate in estimates(group).items()
        if metric in metrics
    ]
    notes = []
    for name, per_s in (("recovery", 1), ("propagation", 1000), ("outage", 1)):
        resolutions = (
            estimate.get("resolution", group["sampled_s"]) / per_s
            for metric, estimate, group in found
            if metric.name.startswith(name)
        )
        if resolution_s := max(resolutions, default=0.0):
            notes.append(f"Resolution of {name} times: {format_duration(resolution_s)}")
    if any(metric.name == "outage" and 0 in estimate["each"] for metric, estimate, _ in found):
        notes.append("An outage under 0.6 s, or about three request intervals, may be recorded as 0")
    if any(len(estimate["each"]) > estimate["trials"] for _, estimate, _ in found):
        notes.append("Values that share a trial are not independent, so estimates count each trial once")
    if any(len(estimate["each"]) > 1 and not estimate["confidence"] for _, estimate, _ in found):
        notes.append("A figure without an interval needs more trials, or trials that differ")
    return notes


def percent(confidence: float) -> str:
    """Format a confidence level without overstating it: 0.9375 is 93%."""
    return f"{math.floor(round(100 * confidence, 6))}%"


def recovery_notes(groups: Sequence[Group]) -> list[str]:
    """Return a note if the trials measured both recovery times and the message delivery of ``propagates``.

    The recovery time of that check includes its allowed ``latency``, so it overstates the network's own.
    """
    measured = {metric.name for group in groups for metric in estimates(group)}
    if {"recovery", "delivery"} <= measured:
        return ["Recovery times of 'propagates' include its 'latency'"]
    return []

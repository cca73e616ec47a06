"""Tabulates measured quantities: per group of trials for reading and for pandas, and per trial."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from runner.records.time_format import under
from runner.reports.csv_table import parameter_cells
from runner.reports.quantities import Estimate, Group, Metric, estimates, statistic_of

Table = tuple[list[str], list[list[object]]]
_METRIC = ("quantity", "of", "phase", "unit")
STATISTICS = ("median", "low", "high", "confidence", "worst", "estimate")
_GROUP_COLUMNS = (
    *_METRIC,
    "trials",
    "censored",
    "unmeasured",
    "inconclusive",
    *STATISTICS,
    "statistic",
    "undisturbed",
)
_MEASUREMENT = ("value", "censored", "limit", "low", "high")
_TRIAL_COLUMNS = ("run", "undisturbed", "seed", "verdict", *_METRIC, *_MEASUREMENT)


def heading(groups: Sequence[Group]) -> tuple[str, ...]:
    """Return the headings of ``cells``."""
    return "trials", statistic_of(groups), "interval", "worst", "censored"


def cells(group: Group, metric: Metric) -> tuple[str, ...]:
    """Format one metric of a group of trials as the cells under ``heading``.

    The first cell reads "8 of 10 +2" if 8 of 10 conclusive trials measured the metric, and 2 more trials were
    inconclusive. A censored trial has no finite value, for example because it never recovered.
    """
    estimate = estimates(group).get(metric)
    conclusive = group["held"] + group["violated"]
    measured = estimate["trials"] if estimate else 0
    trials = str(measured) if measured == conclusive else f"{measured} of {conclusive}"
    trials += f" +{group['inconclusive']}" if group["inconclusive"] else ""
    if estimate is None:
        return trials, "–", "–", "–", "–"
    value, worst = (format_statistic(metric, estimate, key) for key in ("estimate", "worst"))
    return trials, value, format_interval(metric, estimate) or "–", worst, str(estimate["censored"] or "–")


def format_interval(metric: Metric, estimate: Estimate) -> str:
    """Format a confidence interval, rounded outwards; empty if there is none."""
    if not estimate["confidence"]:
        return ""
    low, high = (format_statistic(metric, estimate, key) for key in ("low", "high"))
    return low if estimate["low"] is None else f"{low} to {high}"


def format_statistic(metric: Metric, estimate: Estimate, key: str) -> str:
    """Format one statistic of an estimate, without its unit. A limit is printed as one."""
    if key in estimate.get("under", ()):
        return under(estimate["under"][key])
    if estimate.get(key) is not None:
        rounding: Any = {"low": math.floor, "high": math.ceil}.get(key, round)
        resolution = estimate.get("resolution", 0.1 * (metric.name == "recovery"))
        if estimate["statistic"] == "mean" and key != "worst":  # rounding errors average out
            resolution /= math.sqrt(len(estimate["each"]))
        return metric.quantity.format(estimate[key], resolution, rounding)
    limit = estimate.get("over" if key == "estimate" else "limit")
    if limit is not None and key == "estimate" and estimate["statistic"] == "mean":
        return f"over {metric.quantity.format(limit, estimate['resolution'], math.floor)}"
    return "censored" if limit is None else f"over {metric.quantity.format(limit)}"


def without_sole_occurrences(groups: Sequence[Group], metrics: Sequence[Metric]) -> list[Metric]:
    """Drop the occurrences that are alone in their pool in every group, because the pool repeats them."""
    needed = set()
    for group in groups:
        pools = {metric: one.get("occurrence_of") for metric, one in estimates(group).items()}
        sizes = Counter(pools.values())
        needed |= {metric for metric, pool in pools.items() if not pool or sizes[pool] > 1}
    return [metric for metric in metrics if metric in needed]


def group_table(groups: Sequence[Group], metrics: Sequence[Metric]) -> Table:
    """Return one row per metric and group. Censored statistics are infinite, and unknown ones are None."""
    names, parameter_rows = parameter_cells(groups, _GROUP_COLUMNS)
    rows = []
    for metric in without_sole_occurrences(groups, metrics):
        for group, values in zip(groups, parameter_rows, strict=True):
            estimate = estimates(group).get(metric)
            # A censored trial has no finite value, for example because it never recovered.
            measured, censored = (estimate["trials"], estimate["censored"]) if estimate else (0, 0)
            unmeasured = group["held"] + group["violated"] - measured
            counts = measured, censored, unmeasured, group["inconclusive"]
            statistics: list[float | None] = [None] * len(STATISTICS)
            if estimate:
                statistics = [float("inf") if estimate[key] is None else estimate[key] for key in STATISTICS]
                if not estimate["confidence"]:
                    statistics[1:3] = None, None  # low and high
            metric_cells = metric.name, metric.of, metric.phase, metric.quantity.unit
            last = statistic_of(groups), group["undisturbed"]
            rows.append([group["scenario"], *values, *metric_cells, *counts, *statistics, *last])
    return ["scenario", *names, *_GROUP_COLUMNS], rows


def trial_table(
    trials: Sequence[Mapping[str, Any]], metrics: Sequence[Metric], *, as_written: bool = False
) -> Table:
    """Return the column names, and one row per trial and metric. Inconclusive trials' rows have no values.

    Each scenario parameter has a column. ``as_written`` keeps its values as the scenario spells them.
    """
    names, parameter_rows = parameter_cells(trials, _TRIAL_COLUMNS, as_written=as_written)
    rows = []
    # A trial has a value for each occurrence of a repeated step, and none for their pool.
    single = {Metric.from_json(item) for trial in trials for item in trial["measurements"]}
    metrics = [metric for metric in metrics if metric in single]
    for trial, values in zip(trials, parameter_rows, strict=True):
        measured = {Metric.from_json(item): item for item in trial["measurements"]}
        columns = [
            trial["scenario"],
            *values,
            *(trial[field] for field in ("run", "undisturbed", "seed", "verdict")),
        ]
        for metric in metrics:
            measurement = [measured.get(metric, {}).get(key) for key in _MEASUREMENT]
            metric_cells = metric.name, metric.of, metric.phase, metric.quantity.unit
            rows.append([*columns, *metric_cells, *measurement])
    return ["scenario", *names, *_TRIAL_COLUMNS], rows

"""Formats a summary of many runs as text or Markdown, by trial group and expectation."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import Any

from faults.name_lists import abbreviate
from runner.reports import quantity_table
from runner.reports.effects import lacks_effect
from runner.reports.formatting import Paint, clean, count
from runner.reports.gate import escape_markdown, markdown_table
from runner.reports.parameter_values import varied_factors
from runner.reports.quantities import (
    MEDIAN,
    Estimate,
    Metric,
    estimates,
    percent,
    precision_notes,
    recovery_notes,
    select,
    statistic_of,
)
from runner.reports.text_table import table_lines

HEADING = ("trials", "held", "pass rate", "expectation", "recovered after", "missed")
MAX_OCCURRENCES = 5
"""A step that is repeated more often gets only its pooled row."""
MAX_SKIPPED = 8
MAX_SUGGESTIONS = 12


def render_text(
    summary: Mapping[str, Any], *, width: int = 80, paint: Paint | None = None, quantities: Sequence[str] = ()
) -> str:
    """Format a summary of many runs for a terminal of ``width`` columns. Raises QuantityError.

    The main table comes first, then a table for each metric that ``quantities`` selects, and finally the
    footnotes and the runs that could not be read.
    """
    paint = paint or Paint()
    table = rows(summary)
    lines = table_lines([HEADING, *table], width, paint, labels=(0, 3)) if table else []
    for title, body in quantity_tables(summary, quantities).items():
        heading = ("", *quantity_table.heading(summary["groups"]))
        lines += ["", f"  {paint(title, 'bold')}", *table_lines([heading, *body], width, paint)]
    footnotes = notes(summary, quantities=quantities)
    unread = _skipped_runs(summary["unread"])
    if table and (footnotes or unread):
        lines.append("")
    return "\n".join([*lines, *footnotes, *unread]) + "\n"


def _skipped_runs(unread: Sequence[Mapping[str, Any]]) -> list[str]:
    """List the runs that could not be read, with the reasons, in at most ``MAX_SKIPPED`` lines."""
    lines = [f"skipped: {clean(entry['path'])}: {clean(entry['why'])}" for entry in unread]
    if len(lines) <= MAX_SKIPPED:
        return lines
    shown = lines[: MAX_SKIPPED - 1]
    return [*shown, f"… and {len(lines) - len(shown)} more; use --json to list all"]


def markdown(summary: Mapping[str, Any], *, quantities: Sequence[str] = ()) -> str:
    """Format the tables and their notes as Markdown. Raises QuantityError."""
    lines = markdown_table(HEADING, rows(summary))
    heading = quantity_table.heading(summary["groups"])
    for title, body in quantity_tables(summary, quantities).items():
        lines += ["", *markdown_table((escape_markdown(title), *heading), body)]
    footnotes = notes(summary, quantities=quantities)
    footnotes += [f"skipped: {entry['path']}: {entry['why']}" for entry in summary["unread"]]
    if footnotes:
        lines += ["", *(f"- {escape_markdown(note)}" for note in footnotes)]
    return "\n".join(lines) + "\n"


def quantity_tables(
    summary: Mapping[str, Any], quantities: Sequence[str] = ()
) -> dict[str, list[tuple[str, ...]]]:
    """Return the rows of one table for each metric, such as a workload's latency, by the table's title.

    A row describes one group of trials: its label, followed by the columns of ``quantity_table.heading``. A
    table lists all groups of the scenarios in which its metric was measured. ``quantities`` selects the
    metrics; without any, the default ones are used.
    """
    groups, metrics = summary["groups"], _tabulated_metrics(summary, quantities)
    varied_names = [factor.name for factor in varied_factors(group["values"] for group in groups)]
    one_scenario = len({group["scenario"] for group in groups}) == 1
    tables = {}
    for metric in metrics:
        scenarios = {group["scenario"] for group in groups if metric in estimates(group)}
        tables[metric.title(metrics, statistic_of(groups))] = [
            (label(group, varied_names, alone=one_scenario), *quantity_table.cells(group, metric))
            for group in groups
            if group["scenario"] in scenarios
        ]
    return tables


def _tabulated_metrics(summary: Mapping[str, Any], quantities: Sequence[str]) -> list[Metric]:
    """Select the metrics that get a table of their own: the requested ``quantities``, or the default ones.

    The defaults leave out the recovery time, because the main table already shows it.
    """
    metrics = select(summary["groups"], quantities)
    if quantities:
        return metrics
    return [metric for metric in metrics if metric.name != "recovery"]


def label(group: Mapping[str, Any], shown: Sequence[str], *, alone: bool) -> str:
    """Return a group's label: its values of the ``shown`` parameters, after its scenario.

    ``alone`` means that there is only one scenario, which is then named only if there are no values.
    """
    values = [f"{name}={group['values'].get(name) or '–'}" for name in shown if name in group["values"]]
    parts = values if alone and values else [group["scenario"], *values]
    if group["undisturbed"]:
        parts.append("undisturbed")
    return clean(" ".join(parts))


def rows(summary: Mapping[str, Any]) -> list[tuple[str, ...]]:
    """Return the table's rows, matching ``HEADING``."""
    groups = summary["groups"]
    varied_names = [factor.name for factor in varied_factors(entry["values"] for entry in groups)]
    one_scenario = len({entry["scenario"] for entry in groups}) == 1
    table: list[tuple[str, ...]] = []
    for group in groups:
        conclusive = group["held"] + group["violated"]
        # ``holds`` is the confidence interval of the pass rate.
        pass_rate = f"{group['holds']['low']:.0%}–{group['holds']['high']:.0%}" if conclusive > 1 else "–"
        inconclusive = f" +{group['inconclusive']}" if group["inconclusive"] else ""
        group_cells = (
            label(group, varied_names, alone=one_scenario),
            f"{group['held']} of {conclusive}{inconclusive}",
            pass_rate,
        )
        found = {metric: one for metric, one in estimates(group).items() if metric.name == "recovery"}
        occurrences = Counter(one["occurrence_of"] for one in found.values() if "occurrence_of" in one)
        distinct = quantity_table.without_sole_occurrences([group], [*found])
        recoveries = [
            (_row_name(metric, one), _value_with_interval(metric, one), str(one["censored"] or "–"))
            for metric, one in found.items()
            if metric in distinct and occurrences[one.get("occurrence_of")] <= MAX_OCCURRENCES
        ]
        for row in recoveries or [("–", "–", "–")]:
            table.append((*group_cells, *row))
            group_cells = ("", "", "")  # only a group's first row shows its label and counts
    return table


def _row_name(metric: Metric, estimate: Estimate) -> str:
    """Name an expectation. An occurrence stands below its pooled row, so it needs only its own name."""
    pool = estimate.get("occurrence_of")
    return clean(metric.of.replace(pool, " ", 1) if pool else metric.of)


def _value_with_interval(metric: Metric, estimate: Estimate) -> str:
    value = quantity_table.format_statistic(metric, estimate, "estimate")
    interval = quantity_table.format_interval(metric, estimate)
    unit = "" if value == "censored" else " s"
    return value + unit + (f" ({interval})" if interval not in ("", value) else "")


def notes(summary: Mapping[str, Any], *, quantities: Sequence[str] = ()) -> list[str]:
    """Return the tables' footnotes."""
    groups = summary["groups"]
    inconclusive = sum(group["inconclusive"] for group in groups)
    confidences = [
        recovery["confidence"]
        for group in groups
        for metric, recovery in estimates(group).items()
        if metric.name == "recovery" and recovery["confidence"]
    ]
    lines = [clean(text) for text in summary.get("warnings", ())]
    lines += [
        clean(f"gate {gate['folder']}: {gate['answer']}: {'; '.join(gate['reasons'][:2])}")
        for gate in summary.get("gates", ())
    ]
    if summary.get("ended_by") and len(groups) == 1:  # no parameter varies yet, so the row has no label
        lines.append(f"stopped early: only {label(groups[0], groups[0]['values'], alone=True)} was measured")
    statistic = statistic_of(groups)
    if confidences:
        level = percent(min(confidences))
        lines.append(f"recovered after: {statistic} and its confidence interval (at least {level})")
    elif statistic != MEDIAN.name and any(group["recoveries"] for group in groups):
        lines.append(f"recovered after: {statistic}")
    tabulated = _tabulated_metrics(summary, quantities)
    lines += _quantity_notes(groups, tabulated)
    empty_groups = sum(group["held"] + group["violated"] == 0 for group in groups)
    if 0 < empty_groups < len(groups):
        lines.append(f"incomplete: {empty_groups} of {len(groups)} combinations had no conclusive trial")
    if inconclusive:
        lines.append(f"inconclusive: {count(inconclusive, 'trial')}, shown as +N and left out of all figures")
    metrics = dict.fromkeys([*(one for one in select(groups) if one.name == "recovery"), *tabulated])
    return [*lines, *_effect_notes(groups, [*metrics]), *_suggestions(groups)]


def _effect_notes(groups: Sequence[Mapping[str, Any]], metrics: Sequence[Metric]) -> Iterator[str]:
    """Name, for each parameter, the figures whose differences may be noise."""
    titles: dict[Metric | None, str] = {
        metric: metric.title(metrics, statistic_of(groups)) for metric in metrics
    }
    titles |= {None: "pass rate"} if any(group["violated"] for group in groups) else {}
    is_single = all(group["held"] + group["violated"] <= 1 for group in groups)
    reason = "one trial for each value gives no interval" if is_single else "no two intervals are apart"
    for factor in varied_factors(group["values"] for group in groups):
        if names := [title for metric, title in titles.items() if lacks_effect(groups, factor.name, metric)]:
            yield clean(f"no effect of {factor.name} is shown on {abbreviate(names, 4)}: {reason}")


def _suggestions(groups: Sequence[Mapping[str, Any]]) -> list[str]:
    """Describe the suggested ``within`` of each expectation, and the trials that support it.

    Groups share a suggestion unless a parameter has shown an effect on that recovery.
    """
    varied_names = [factor.name for factor in varied_factors(group["values"] for group in groups)]
    one_scenario = len({group["scenario"] for group in groups}) == 1

    @cache
    def parameters_that_matter(name: str) -> list[str]:
        return [one for one in varied_names if not lacks_effect(groups, one, Metric("recovery", name))]

    pools: dict[str, list[Mapping[str, Any]]] = {}
    for group in groups:
        for name, one in group.get("suggested_within", {}).items():
            shown = parameters_that_matter(name)
            prefix = "" if one_scenario and not shown else f"{label(group, shown, alone=one_scenario)}: "
            pools.setdefault(prefix + clean(name), []).append(one)
    lines = []
    for subject, pool in pools.items():
        trials = count(sum(one["trials"] for one in pool), "trial")
        if not_recovered := sum(one["not_recovered"] for one in pool):
            text = f"none, because {not_recovered} of {trials} showed no recovery"
        else:
            within_s, slowest_s = (max(one[key] for one in pool) for key in ("within_s", "slowest_s"))
            text = f"{within_s}s (slowest of {trials}: {slowest_s:.1f} s)"
        lines.append(f"suggested within for {subject}: {text}")
    if omitted := lines[MAX_SUGGESTIONS:]:
        lines[MAX_SUGGESTIONS:] = [f"… and {count(len(omitted), 'more suggestion')}; use --json to list all"]
    return lines


def _quantity_notes(groups: Sequence[Mapping[str, Any]], metrics: Sequence[Metric]) -> list[str]:
    """Return the footnotes that explain the tables of these ``metrics``.

    They state how precise the values are and the confidence level of the intervals. They also explain
    censored values, which a trial could not measure but only bound, as when a node did not recover in time.
    """
    recoveries = [metric for metric in select(groups) if metric.name == "recovery"]
    sentences = [*recovery_notes(groups), *precision_notes(groups, [*metrics, *recoveries])]
    lines = [sentence[0].lower() + sentence[1:] for sentence in sentences]

    measured = [
        (metric, estimate)
        for group in groups
        for metric, estimate in estimates(group).items()
        if metric in metrics
    ]
    statistic = statistic_of(groups)
    if confidences := [estimate["confidence"] for _, estimate in measured if estimate["confidence"]]:
        level = percent(min(confidences))
        lines.append(f"interval: confidence interval of the {statistic} over trials (at least {level})")
    censored = (metric for metric, estimate in measured if estimate["censored"])
    return [
        *lines,
        *dict.fromkeys(
            clean(f"censored {one.label(statistic)}: {one.quantity.censored}") for one in censored
        ),
    ]

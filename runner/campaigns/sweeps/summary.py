"""Aggregates run records into a summary, grouping trials with identical conditions. Pure.

The summary (schema 0) is the input of tables and plots, and the output of ``--json``.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from pathlib import Path
from typing import Any

from runner.campaigns.gate.warnings import BRIEF
from runner.campaigns.statistics import wilson_interval
from runner.campaigns.sweeps.estimates import Measured, estimate, measurement_to_json
from runner.campaigns.sweeps.input_variants import Variant, assign
from runner.campaigns.sweeps.measurements import measure
from runner.campaigns.sweeps.run_discovery import FoundRuns, RunRecord, fingerprint
from runner.campaigns.sweeps.suggested_deadlines import suggest
from runner.reports.parameter_values import varied_factors
from runner.reports.quantities import MEDIAN, Statistic

SCHEMA = 0
MAX_LABEL_SETTINGS = 3
"""Runs that differ in more settings than this are labelled with a hash instead of each value."""


def summarize(
    found: FoundRuns, statistic: Statistic = MEDIAN, more: Mapping[Path, Measured] | None = None
) -> dict[str, Any]:
    """Group the runs, and return their summary as plain data.

    A group has the runs of one scenario with equal labels; control trials form their own groups. A run's
    labels are its parameters, and any other settings that vary between the runs. Groups are sorted by
    scenario, and then by their labels. ``more`` has further or more exact measurements, by run folder.
    """
    groups: dict[Hashable, list[RunRecord]] = {}
    labels_by_group: dict[Hashable, dict[str, str]] = {}
    labelled = list(zip(found.records, _group_labels(found.records), strict=True))
    # This can add labels in place, so it must run before the records are grouped.
    warnings = _label_inputs_and_warn(labelled)
    for record, labels in labelled:
        key = record.scenario, tuple(labels.items()), record.undisturbed
        groups.setdefault(key, []).append(record)
        labels_by_group[key] = labels
    # A factor is a label that differs between the groups. It knows the sort order of its values.
    factors = varied_factors(labels_by_group.values())

    def sort_key(group_key: Hashable) -> tuple[Any, ...]:
        first_record, group_labels = groups[group_key][0], labels_by_group[group_key]
        positions = [factor.index_of(group_labels.get(factor.name, "")) for factor in factors]
        return first_record.scenario, first_record.undisturbed, positions

    order = sorted(groups, key=sort_key)
    measured: dict[Path, Measured] = {
        record.folder: {
            **{metric: [one] for metric, one in measure(record.verdict).items()},
            **(more or {}).get(record.folder, {}),
        }
        for record in found.records
        if _has_figures(record)
    }
    return {
        "schema": SCHEMA,
        "statistic": statistic.name,
        "groups": [_summarize_group(groups[key], labels_by_group[key], measured, statistic) for key in order],
        "trials": [
            _summarize_trial(record, labels_by_group[key], measured.get(record.folder, {}), statistic)
            for key in order
            for record in groups[key]
        ],
        "unread": [{"path": path, "why": reason} for path, reason in found.unread.items()],
        "warnings": warnings,
        "gates": [
            {"folder": path, "answer": decision.answer, "reasons": [*decision.reasons]}
            for path, decision in found.gates.items()
        ],
    }


def _label_inputs_and_warn(labelled: Sequence[tuple[RunRecord, dict[str, str]]]) -> list[str]:
    """Label the runs of each scenario whose programs or files differ, and return all scenarios' warnings.

    ``labelled`` pairs each run with its group labels, which are modified in place.
    """
    scenarios: dict[str, list[tuple[RunRecord, dict[str, str]]]] = {}
    for record, labels in labelled:
        scenarios.setdefault(record.scenario, []).append((record, labels))
    warnings = [f"{name}: {text}" for name, runs in scenarios.items() for text in _label_inputs(runs)]
    for name, runs in scenarios.items():
        warnings += [f"{name}: {text}" for text in _measurement_warnings([run for run, _ in runs])]
    return warnings


def _label_inputs(runs: Sequence[tuple[RunRecord, dict[str, str]]]) -> list[str]:
    """Keep one scenario's runs in separate groups if their programs or files differ; return warnings.

    ``runs`` pairs each run with its group labels. If there are several variants (versions) of the inputs, a
    label such as ``inputs=#2`` is added to each run's labels, in place.
    """
    variants: list[Variant] = []
    variant_indexes = []
    for run, values in runs:
        group_key = (tuple(values.items()), run.undisturbed)
        # ``assign`` returns the index of the run's variant, which it appends to ``variants`` if it is new.
        variant_indexes.append(assign(variants, group_key, run.identity))
    # Avoid a clash with a scenario parameter called "inputs".
    label = "input hashes" if any("inputs" in values for _, values in runs) else "inputs"
    warnings = [
        f"{label}=#{number} is counted apart from #1; changed: {', '.join(variant.changes)}"
        for number, variant in enumerate(variants[1:], 2)
    ]
    if len(variants) > 1:
        for (_, values), index in zip(runs, variant_indexes, strict=True):
            values[label] = f"#{index + 1}"
    conclusive = [run for run, _ in runs if run.outcome != "inconclusive"]
    return warnings + _comparability_warnings(conclusive)


def _comparability_warnings(conclusive: Sequence[RunRecord]) -> list[str]:
    """Return warnings if one scenario's conclusive trials may not be comparable.

    One warning applies if only some trials recorded their node programs. The other applies if trials with
    different parameter values also used different versions of the scenario file.
    """
    warnings = []
    unidentified = sum(not run.identity.programs for run in conclusive)
    if 0 < unidentified < len(conclusive):
        warnings.append(
            f"{unidentified} of {len(conclusive)} trials did not record their node programs, which may differ"
        )
    scenario_hashes = {str(run.verdict.scenario.get("sha256")) for run in conclusive}
    parameter_combinations = {tuple(run.parameters.items()) for run in conclusive}
    if len(scenario_hashes) > 1 and len(parameter_combinations) > 1:
        warnings.append(
            f"parameter values were run with {len(scenario_hashes)} versions of the scenario file"
        )
    return warnings


def _group_labels(records: Sequence[RunRecord]) -> list[dict[str, str]]:
    """Return, for each run, the labels by which the summary groups it, such as ``{"loss": "10%"}``.

    The labels are the run's parameters. If runs of one scenario also differ in other settings, through
    ``--set`` or ``--network``, those settings become labels too. Too many settings are replaced by one hash.
    """
    runs_by_scenario: dict[Hashable, list[RunRecord]] = {}
    for record in records:
        runs_by_scenario.setdefault((record.scenario, record.undisturbed), []).append(record)
    varying_paths = {key: _varying_paths(runs) for key, runs in runs_by_scenario.items()}
    labels = []
    for record in records:
        paths = varying_paths[record.scenario, record.undisturbed]
        settings = {path: record.conditions.get(path, "") for path in paths}
        if len(settings) > MAX_LABEL_SETTINGS:
            settings = {"conditions": f"#{fingerprint(settings)}"}
        labels.append({**record.parameters, **settings})
    return labels


def _varying_paths(runs: Sequence[RunRecord]) -> list[str]:
    """Return the scenario settings, by path, that differ between runs although their parameters are equal.

    The parameters do not explain such a difference; it comes from an override such as ``--set``. Each run is
    compared with the first run that has the same parameters.
    """
    first_settings_by_parameters: dict[Hashable, Mapping[str, str]] = {}
    paths: set[str] = set()
    for run in runs:
        settings = run.conditions
        first = first_settings_by_parameters.setdefault(tuple(run.parameters.items()), settings)
        if settings != first:
            paths |= {path for path in {*first, *settings} if first.get(path) != settings.get(path)}
    return sorted(paths)


def _measurement_warnings(runs: Sequence[RunRecord]) -> list[str]:
    """Return warnings about one scenario's trials that ended early or have incomplete logs."""
    warnings = []
    # 'brief' trials get a warning instead of a group of their own: only trials that recover end early, so
    # that group would always show 100% held.
    if brief_count := sum(run.is_brief for run in runs):
        warnings.append(f"'brief' ended {brief_count} of {len(runs)} trials early: {BRIEF}")
    propagation_by_trial = [run.verdict.propagation.values() for run in runs if _has_figures(run)]
    incomplete_count = sum(
        any(stats.get("incomplete_logs") for stats in trial) for trial in propagation_by_trial
    )
    if incomplete_count:
        warnings.append(
            f"in {incomplete_count} of {len(propagation_by_trial)} trials, delivery and propagation times "
            "leave out nodes whose logs were incomplete"
        )
    return warnings


def _summarize_group(
    records: Sequence[RunRecord],
    values: Mapping[str, str],
    measured: Mapping[Path, Measured],
    statistic: Statistic,
) -> dict[str, Any]:
    """Return the outcome counts and the estimates for a group of trials with identical conditions."""
    outcomes = [r.outcome for r in records]
    held, violated = outcomes.count("held"), outcomes.count("violated")
    low, high = wilson_interval(held, held + violated)
    trials = [measured[record.folder] for record in records if _has_figures(record)]
    recoveries = [{key: one for key, one in trial.items() if key.name == "recovery"} for trial in trials]
    return {
        "scenario": records[0].scenario,
        "values": dict(values),
        "undisturbed": records[0].undisturbed,
        "trials": len(records),
        "held": held,
        "violated": violated,
        "inconclusive": len(records) - held - violated,
        "holds": {"low": round(low, 4), "high": round(high, 4)},
        "sampled_s": max((r.verdict.sampled_s or 0.0 for r in records), default=0.0),
        "recoveries": {one["of"]: _recovery(one) for one in estimate(recoveries)},
        "quantities": estimate(trials, statistic),
        "suggested_within": suggest([r.verdict for r in records if _has_figures(r) and not r.undisturbed]),
    }


def _has_figures(record: RunRecord) -> bool:
    """Return whether a trial's measurements count. A fault without effect looks like an instant recovery."""
    return record.outcome != "inconclusive"


def _recovery(recovery: Mapping[str, Any]) -> dict[str, Any]:
    """Return an estimate of recovery under its released keys; None means longer than ``within_s``."""

    def rounded(seconds: float | None) -> float | None:
        return None if seconds is None else round(seconds, 3)

    return {
        "trials": recovery["trials"],
        **{f"{key}_s": rounded(recovery[key]) for key in ("median", "low", "high")},
        "confidence": recovery["confidence"],
        "never": recovery["censored"],
        "within_s": recovery["limit"],
        "each_s": [rounded(seconds) for seconds in recovery["each"]],
    }


def _summarize_trial(
    record: RunRecord, values: Mapping[str, str], measured: Measured, statistic: Statistic
) -> dict[str, Any]:
    """Return a trial's entry in the summary; ``values`` are the labels of its group."""
    verdict, header = record.verdict, record.header
    machine = header.get("machine")
    return {
        "run": verdict.run,
        "folder": str(record.folder),
        "scenario": record.scenario,
        "sha256": verdict.scenario.get("sha256"),
        "values": dict(values),
        "undisturbed": record.undisturbed,
        "brief": record.is_brief,
        "seed": verdict.seed,
        "verdict": record.outcome,
        "reasons": list(verdict.reasons),
        "started": header.get("wall"),
        "took_s": record.took_s,
        "sampled_s": verdict.sampled_s,
        "seatrial": verdict.seatrial,
        "programs": header.get("programs"),
        "machine": machine if isinstance(machine, dict) else None,
        "expectations": [
            {
                "name": e.name,
                "phase": e.phase,
                "verdict": e.verdict,
                "recovery_s": e.recovery_s if e.is_timed and _has_figures(record) else None,
                "late_recovery_s": e.late_recovery_s if _has_figures(record) else None,
                "within_s": e.within_s,
                "reason": e.reason,
            }
            for e in verdict.expectations
        ],
        "measurements": [measurement_to_json(*item, statistic) for item in measured.items()],
    }

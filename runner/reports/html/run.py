"""The HTML report of one run: the verdict, its violations and logs, the timeline and per-node details."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any

from runner.advised_commands import command
from runner.judge.judge import gc_disabled, index_of
from runner.records.cause import Cause
from runner.records.migration.verdicts import upgrade
from runner.reports import blind_spots
from runner.reports.digest.log_quote import log_quotes
from runner.reports.digest.run import run_digest
from runner.reports.formatting import count, format_duration, format_names, format_recovered, format_timestamp
from runner.reports.html import FILE
from runner.reports.html.conditions import FaultSettings, failed_conditions, parameters
from runner.reports.html.dot_plot import MAX_NAMES, dot_plots
from runner.reports.html.log_reading import NodeLogs
from runner.reports.html.merged_logs import Focus, merge_logs
from runner.reports.html.provenance import RunStart, is_control, run_programs
from runner.reports.html.rendering import pack_data, render_page
from runner.reports.html.request_histories import LABELS, MAX_HISTORIES, Anomalies
from runner.reports.html.time_series import record
from runner.reports.html.timeline import BEFORE_S, Scale, rows
from runner.reports.html.version_charts import version_charts
from runner.reports.html.violations import (
    Explainer,
    Violation,
    conflict_heights,
    subjects,
    violated_facts,
)
from runner.reports.html.workload_charts import COLUMNS, HEIGHT, workload_lanes, workload_row
from runner.reports.peer_summary import format_peer_comparison
from runner.reports.propagation_summary import propagation_note, propagation_rows
from runner.reports.run_details import coverage_text, evidence_cells, recovery_by_group
from runner.scenario.model import Scenario
from runner.state.index import JournalIndex
from runner.state.occurrences import Event

MAX_GROUPS = 24
MAX_QUOTED_LINES = 5
TONES = {True: "held", False: "violated", None: "unknown"}
"""CSS classes for evidence that agrees, disagrees or was not measured."""


@gc_disabled()
def render_run_report(
    scenario: Scenario,
    journal: Iterable[Event],
    verdict: Mapping[str, Any],
    folder: str,
    page_folder: Path | None = None,
) -> str:
    """Render the report of the run in ``folder``, with its logs. ``journal`` is iterated more than once.

    Links are relative to ``page_folder``, which is ``folder`` by default.
    """
    index, _ = index_of(journal)
    # Bring a verdict that an earlier version wrote into the current format.
    key_prefixes = {name: load.prefix for name, load in index.loads.items()}
    verdict = upgrade(verdict, partial(subjects, scenario), key_prefixes)
    logs, facts = NodeLogs(Path(folder) / "logs"), violated_facts(scenario, verdict)
    settings = FaultSettings(scenario)
    # ``logs`` and ``settings`` collect what they need while ``record`` iterates over the events.
    events = settings.observe(logs.observe(journal))
    # ``data`` is the recording of the run that the page embeds for its interactive charts.
    data = record(scenario, events, index, violated=facts, conflicts=conflict_heights(verdict, facts))
    times, names = data["times"], data["names"]
    scale = _time_axis(times, verdict)
    explainer = Explainer(scenario, verdict, index, times, data["blocks"])
    violations, timeline = explainer.violations(scale), rows(verdict, scale)
    focus = _focus(verdict, violations, timeline)
    data["tracks"] += [track.encoded(names) for track in explainer.tracks.values()]
    data["violations"] = [_violation_data(violation) for violation in violations]
    data["logs"] = merged_logs = merge_logs(logs, names, index.start, focus)
    comparison = verdict.get("comparison")
    return render_page(
        "run.html",
        name=str((verdict.get("scenario") or {}).get("name", "")),
        verdict=verdict,
        digest=run_digest(verdict, log_quotes(verdict, Path(folder))),
        blind_spots=blind_spots.sections(verdict),
        **_header(scenario, journal, verdict, index, Path(folder)),
        campaign=_campaign_link(Path(folder), page_folder),
        is_control=is_control(Path(folder)),
        violations=violations,
        logs=merged_logs,
        # An example of each of the most relevant kinds of log line; ``kind[0]`` is its index.
        quoted=[merged_logs["lines"][kind[0]] for kind in merged_logs["kinds"][:MAX_QUOTED_LINES]],
        nodes=len(names),
        ticks=scale.ticks(),
        rows=timeline,
        lanes=workload_lanes(index.loads, index.start, scale),
        lane_size=(COLUMNS, int(HEIGHT)),
        version_plot=comparison and version_charts(scenario, index, journal, comparison),
        start=scale.start_s,
        end=scale.end_s,
        moment=focus.at_s,
        recording_graph=data["graph"],
        judge=command("judge", folder, allow_exec=any(one.runs == "Python" for one in scenario.programs)),
        replay=command("replay", folder, allow_exec=bool(scenario.programs)),
        recording=pack_data(data),
        **_tables(verdict, index, settings),
    )


def _time_axis(sample_times: Sequence[float], verdict: Mapping[str, Any]) -> Scale:
    """Return the time axis: from at most ``BEFORE_S`` before the steady state to the last sample or event."""
    first_sample_s, last_sample_s = (sample_times[0], sample_times[-1]) if sample_times else (0.0, 1.0)
    failures = (row.get("failed_s") or 0.0 for row in verdict.get("expectations", ()))
    end_s = max([last_sample_s, *_fault_end_times(verdict), *failures])
    return Scale(max(first_sample_s, -BEFORE_S), max(end_s, 1.0))


def _violation_data(violation: Violation) -> dict[str, Any]:
    """Return the time, nodes and charts of a violation, as the page's script reads them."""
    return {
        "at": violation.at_s,
        "nodes": list(violation.nodes),
        "charts": [asdict(chart) for chart in violation.charts],
    }


def _focus(
    verdict: Mapping[str, Any], violations: Sequence[Violation], timeline: Sequence[Mapping[str, Any]]
) -> Focus:
    """Choose where the report opens: at the worst violation, else an unknown result, else the first fault.

    The result also has the times of the first fault and of the last heal up to that point, the nodes of the
    first violation, and the log lines that violated an expectation (``matches``).
    """
    unknown = [row["at"] for row in timeline if row["tone"] == "unknown"]
    faults = [row["at"] for row in timeline if row["is_fault"]]
    candidate_times = [*(violation.at_s for violation in violations), *unknown, *faults]
    at_s = candidate_times[0] if candidate_times else 0.0
    focus = Focus.at(at_s, verdict, violations[0].nodes if violations else ())
    return replace(focus, matches=frozenset(match for one in violations for match in one.matches))


def _tables(verdict: Mapping[str, Any], index: JournalIndex, settings: FaultSettings) -> dict[str, Any]:
    """Return the template values for the sections below the timeline."""
    faults = verdict.get("faults", ())
    recoveries, ticks = dot_plots(_recoveries(verdict))
    return {
        "loads": [workload_row(name, load) for name, load in (verdict.get("workload") or {}).items()],
        "requests": {
            f"{label} ({load.name})": Anomalies(load, kind).histories(faults, index.start)
            for load in index.loads.values()
            for kind, label in LABELS.items()
        },
        "max_requests": MAX_HISTORIES,
        "expectations": [_expectation_row(expectation) for expectation in verdict.get("expectations", ())],
        "spreads": recoveries,
        "recovery_ticks": ticks,
        "recovery": recovery_by_group(verdict),
        "faults": [_fault_row(fault, settings.describe(fault["name"])) for fault in faults],
        # The remaining values are functions that the template calls.
        "failed_conditions": failed_conditions,
        "propagation_rows": propagation_rows,
        "propagation_note": propagation_note,
        "peer_summary": format_peer_comparison,
        "duration": format_duration,
        "timestamp": format_timestamp,
    }


def _fault_end_times(verdict: Mapping[str, Any]) -> list[float]:
    """Return the times at which the intervals of all faults ended, and were verified as healed."""
    intervals = [interval for fault in verdict.get("faults", ()) for interval in fault["intervals"]]
    return [
        interval[key]
        for interval in intervals
        for key in ("ended_s", "healed_s")
        if interval.get(key) is not None
    ]


def _header(
    scenario: Scenario,
    journal: Iterable[Event],
    verdict: Mapping[str, Any],
    index: JournalIndex,
    folder: Path,
) -> dict[str, Any]:
    """Return the (label, value) pairs of the header: those that it shows, and the folded ones (``about``)."""
    start, values = RunStart.read(journal, folder), parameters(scenario)
    programs = run_programs(start, scenario.network, index)
    fields = {
        "run": verdict.get("run"),
        "started": start.date,
        "duration": format_duration(index.last_t) if index.last_t > 0 else "",
        "network": f"{start.census}, {scenario.network.driver}",
        "seed": verdict.get("seed"),
        "seatrial": verdict.get("seatrial"),
        "samples": f"every {format_duration(verdict['sampled_s'])}" if verdict.get("sampled_s") else "",
    }
    # A gate's parameters may name the candidate's program, also in a trial of the previous version.
    is_declared = any(group.versions for group in scenario.network.groups)
    has_upgrade = any(fault["kind"] == "upgrade" for fault in verdict.get("faults", ()))
    if is_declared and not has_upgrade and (folder.absolute().parent.parent / "definition.json").exists():
        fields["parameters of the gate"], values = ", ".join(values), []
    about = [(label, str(value)) for label, value in fields.items() if value not in (None, "")]
    return {"programs": programs, "parameters": values, "about": about}


def _campaign_link(folder: Path, page_folder: Path | None) -> dict[str, str] | None:
    """Return the name and the report of the gate, sweep or search that a run is a trial of, if any."""
    trials = Path(os.path.abspath(folder)).parent
    if trials.name != "trials" or not (trials.parent / "attempts").is_dir():
        return None
    return {"name": trials.parent.name, "page": os.path.relpath(trials.parent / FILE, page_folder or folder)}


def _expectation_row(expectation: Mapping[str, Any]) -> dict[str, Any]:
    """Return the template values of an expectation, with its nodes grouped by verdict and reason."""
    nodes = expectation.get("nodes") or {}
    nodes_by_result: dict[tuple[str, str], list[str]] = {}
    for name, node_result in nodes.items():
        nodes_by_result.setdefault((node_result["verdict"], node_result["reason"]), []).append(name)

    def rank(result: tuple[str, str]) -> tuple[int, int]:
        """Put the worst verdict first and, among equal verdicts, the result with the most nodes."""
        verdict, _ = result
        return ("violated", "unknown", "held").index(verdict), -len(nodes_by_result[result])

    worst_first = sorted(nodes_by_result, key=rank)
    return {
        "name": expectation["name"],
        "verdict": expectation["verdict"],
        "coverage": coverage_text(expectation),
        "caveats": expectation.get("caveats", ()),
        "remedy": expectation.get("remedy", ""),
        "recovered": format_recovered(expectation),
        "within": format_duration(expectation.get("within_s")),
        "reason": expectation.get("reason", ""),
        "causes": [*map(Cause.from_json, expectation.get("causes", ()))],
        "nodes": count(len(nodes), "node"),
        "groups": [
            {
                "verdict": verdict,
                "reason": reason,
                "names": format_names(nodes_by_result[verdict, reason], MAX_NAMES),
            }
            for verdict, reason in worst_first[:MAX_GROUPS]
        ],
    }


def _recoveries(verdict: Mapping[str, Any]) -> dict[str, dict[tuple[float, str], list[str]]]:
    """Collect the dots for the plots of the nodes' recovery times, one plot per ``after`` expectation.

    The result maps an expectation's name to its dots. A dot is (recovery time rounded to 0.1 s, style), and
    maps to its nodes. The style is "hit" for the fault's targets, and "" for bystanders.
    """
    targets_by_fault = {fault["name"]: set(fault.get("targets", ())) for fault in verdict.get("faults", ())}
    all_targets = set().union(*targets_by_fault.values())
    by_name: dict[str, dict[tuple[float, str], list[str]]] = {}
    for expectation in verdict.get("expectations", ()):
        if expectation["phase"] != "after":
            continue
        # ``of`` names the fault that the expectation follows. Without one, all faults' targets count.
        faulted_nodes = targets_by_fault.get(expectation.get("of", ""), all_targets)
        for name, node_result in (expectation.get("nodes") or {}).items():
            if node_result.get("recovery_s") is not None:
                style = "hit" if name in faulted_nodes else ""
                dot = round(node_result["recovery_s"], 1), style
                nodes_by_dot = by_name.setdefault(expectation["name"], {})
                nodes_by_dot.setdefault(dot, []).append(name)
    return by_name


def _fault_row(fault: Mapping[str, Any], settings: Sequence[str]) -> dict[str, Any]:
    """Return the template values of a fault: its targets, and whether effect and heal were verified."""
    intervals = fault.get("intervals") or ()
    (effect_text, _), (heal_text, _) = evidence_cells(fault)
    if fault.get("effective") is False or fault.get("healed") is False:
        tone = "violated"
    else:
        tone = "held" if fault.get("effective") is True else "unknown"
    return {
        "name": fault["name"],
        "kind": fault["kind"] + (f", {len(intervals)} times" if len(intervals) > 1 else ""),
        "settings": settings,
        # The template's names for the targets, and for the texts on the verified start and verified heal.
        "hit": format_names(fault.get("targets", ()), MAX_NAMES),
        "force": effect_text,
        "gone": heal_text,
        "tone": tone,
        "reason": fault.get("reason") or "",
        "evidence": [_evidence_row(item) for item in fault.get("evidence", ())],
        "measurements": count(len(fault.get("evidence", ())), "measurement"),
    }


def _evidence_row(item: Mapping[str, Any]) -> dict[str, Any]:
    """Return the template values of one measurement of a fault's effect."""
    agrees = item.get("agrees")
    return {
        **{key: str(item.get(key, "")) for key in ("what", "expected", "seen")},
        "tone": TONES[agrees],
        "word": {True: "as expected", False: "mismatch", None: "not measured"}[agrees],
        "when": "" if item.get("at_s") is None else f" at {format_timestamp(item['at_s'])}",
    }

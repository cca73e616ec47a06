"""The HTML report of a gate, sweep or other set of runs, with links to each run's report."""

from __future__ import annotations

import base64
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

from runner.records.run_directory import runs_in
from runner.records.verdict_file import read_verdict
from runner.reports import gate as gates
from runner.reports import plot, quantity_table, trials_table
from runner.reports.digest import candidate, comparisons
from runner.reports.digest.gate import gate_digest
from runner.reports.digest.model import Digest
from runner.reports.formatting import count, format_duration
from runner.reports.html import FILE
from runner.reports.html.dot_plot import dot_plots
from runner.reports.html.provenance import gate_fields
from runner.reports.html.rendering import render_page
from runner.reports.parameter_values import varied_factors
from runner.reports.plot_cdf import plot_cdf
from runner.reports.quantities import Metric, select

_TONES = {"launch": "held", "do not launch": "violated", "cannot tell": "inconclusive"}
_STATUS_ORDER = ("different", "suspected", "accepted", "same", "listed", "not compared")
_ON_PREVIOUS = re.compile(r"\d+-\d+-(.+)-previous(?:-\d+)?")
"""The folder of a scenario's repeat on the previous version."""
Times = dict[tuple[float, str], list[str]]


def render_gate_report(
    gate: Mapping[str, Any],
    folder: Path | None = None,
    charts: Mapping[str, Any] | None = None,
    page_folder: Path | None = None,
) -> str:
    """Render a gate's report from the content of ``gate.json``, and the trials in its ``folder``.

    ``charts`` has the ``version_charts`` of the trials that compare, by the name of their run folder.
    Links are relative to ``page_folder``, which is ``folder`` by default.
    """
    times_by_name: dict[str, Times] = {}
    for trial in gate["trials"]:
        # An inconclusive trial is plotted only if it left the network unhealthy (``left_unwell``).
        if trial["verdict"] == "inconclusive" and not trial.get("left_unwell"):
            continue
        for name, recovery in trial["recoveries"].items():
            times = times_by_name.setdefault(f"{trial['series']}: {name}", {})
            _add_recovery(times, recovery["recovery_s"], recovery["within_s"], f"trial {trial['number']}")
    rows, ticks = dot_plots(times_by_name)
    heading, *series = gates.series_table(gate)
    return render_page(
        "many.html",
        name=gate["gate"],
        answer=gate["answer"],
        tone=_TONES[gate["answer"]],
        base=os.path.relpath(folder, page_folder) if folder and page_folder else ".",
        digest=_with_links(gate_digest(gate, folder), gate),
        tested=gate_fields(gate, folder),
        blind_spots=gates.blind_spots(gate),
        rules=gates.rules(gate),
        heading=heading,
        groups=series,
        notes=gates.notes(gate),
        spreads=rows,
        recovery_ticks=ticks,
        comparison_heading=comparisons.TABLE_HEADING,
        comparisons=sorted(comparisons.table_rows(gate), key=lambda row: _STATUS_ORDER.index(row[1])),
        version_plots=_version_plots(gate, charts or {}),
        plots=[],
        tables={},
        trials=[*_gate_trial_rows(gate, folder)],
    )


def _gate_trial_rows(gate: Mapping[str, Any], folder: Path | None) -> Iterator[dict[str, Any]]:
    """Yield the trials of ``gate.json``, then the other runs, such as the repeats on the previous version."""
    listed = (*gate["trials"], *gate.get("interrupted", ()))
    for trial in listed:
        yield _trial_row(
            {**trial, "verdict": comparisons.outcome_of(trial, gate)},
            _trial_label(trial["series"], str(trial["number"]), trial),
            trial["run"] and f"trials/{trial['run']}",
        )
    names = {trial["run"] for trial in listed}
    for run in runs_in(folder / "trials") if folder else ():
        if run.name not in names:
            verdict = {"verdict": "inconclusive", "reasons": [], "seed": "", **(read_verdict(run) or {})}
            row = {**verdict, "took_s": verdict.get("duration_s")}
            repeat = _ON_PREVIOUS.fullmatch(run.name) if "candidate" in gate else None
            name = f"{repeat[1]} · repeat on the previous version" if repeat else f"{run.name} · not counted"
            yield _trial_row(row, name, f"trials/{run.name}")


def _with_links(digest: Digest, gate: Mapping[str, Any]) -> Digest:
    """Link each statement on the previous version to the trial that shows it."""
    runs: dict[str, str] = {}
    if "candidate" in gate:
        for key, items in (
            ("regressions", candidate.regression_items),
            ("deadlines", candidate.deadline_items),
        ):
            runs |= {
                item.text: row["run"] for row in gate.get(key, ()) for item in items({**gate, key: [row]})
            }
    for row in gate.get("comparisons", ()):
        findings = comparisons.finding_items({**gate, "comparisons": [row]})
        runs |= {item.text: run for item in findings for run in row["trials"][:1]}
    linked = [
        replace(item, report=f"trials/{runs[item.text]}/{FILE}") if runs.get(item.text) else item
        for item in digest.items
    ]
    return replace(digest, items=linked)


def _version_plots(gate: Mapping[str, Any], charts: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the charts of each trial that has some. Those of a repeat are folded."""
    trials = [trial for trial in gate["trials"] if trial["run"] in charts]
    first = {trial["series"]: trial for trial in reversed(trials)}
    return [
        {
            "name": _trial_label(trial["series"], str(trial["number"]), trial),
            "page": quote(f"trials/{trial['run']}/{FILE}"),
            "verdict": trial["verdict"],
            "plot": charts[trial["run"]],
            "is_first": first[trial["series"]] is trial,
        }
        for trial in trials
    ]


def render_runs_report(
    summary: Mapping[str, Any], folder: Path, search: Mapping[str, Any] | None = None
) -> str:
    """Render the report for a summary of runs, with links relative to ``folder``.

    ``search`` has the findings and coverage, if the runs are the trials of a search.
    """
    answer = "violated" if search and search["findings"] else ""
    groups = summary["groups"]  # a group has the runs of one scenario with the same parameter values
    varied_names = [factor.name for factor in varied_factors(group["values"] for group in groups)]
    one_scenario = len({group["scenario"] for group in groups}) == 1
    pooled, quantities = select(groups), summary.get("selected", ())
    times_by_name = {
        f"{trials_table.label(group, varied_names, alone=one_scenario)}: {name}": _recovery_times(recovery)
        for group in groups
        for name, recovery in group["recoveries"].items()
        if Metric("recovery", name) in pooled
    }
    rows, ticks = dot_plots(times_by_name)
    trial_rows = [_run_row(trial, folder) for trial in summary["trials"]]
    trials = count(len(summary["trials"]), "trial")
    return render_page(
        "many.html",
        name=" ".join(dict.fromkeys(str(group["scenario"]) for group in groups)) or folder.name,
        answer=answer,
        tone=answer,
        search=search,
        reasons=[_search_outcome(search, trials) if search else trials],
        rules=[],
        heading=trials_table.HEADING,
        groups=trials_table.rows(summary),
        notes=trials_table.notes(summary, quantities=quantities),
        spreads=rows,
        recovery_ticks=ticks,
        plots=_plots(summary, quantities) if varied_names and not search else [],
        caption=plot.plot_caption(summary, quantities=quantities),
        cdf=_base64(plot_cdf(summary, quantities=quantities))
        if varied_names and (pooled or quantities) and not search
        else "",
        tables=trials_table.quantity_tables(summary, quantities),
        table_heading=quantity_table.heading(groups),
        trials=trial_rows,
    )


def _search_outcome(search: Mapping[str, Any], trials: str) -> str:
    found = count(len(search["findings"]), "finding") if search["findings"] else "no finding"
    return f"{found} in {trials}, seed {search['seed']}"


def _run_row(trial: Mapping[str, Any], folder: Path) -> dict[str, Any]:
    """Return a run's table row, labelled with its parameters and linked relative to ``folder``."""
    parameters = ", ".join(f"{name} = {value}" for name, value in trial["values"].items())
    label = _trial_label(trial["scenario"], parameters, trial)
    link = Path(os.path.relpath(trial["folder"], folder)).as_posix()
    return _trial_row(trial, label, link)


def _plots(summary: Mapping[str, Any], quantities: Sequence[str]) -> list[str]:
    """Return the plot in base64, as one image per row, so that a narrow screen can stack them."""
    return [_base64(svg) for svg in plot.plot_rows(summary, quantities)]


def _base64(svg: str) -> str:
    return base64.b64encode(svg.encode()).decode()


def _recovery_times(recovery: Mapping[str, Any]) -> Times:
    """Group a recovery's trials by their recovery time, for a dot plot."""
    times: Times = {}
    noun = "occurrence" if len(recovery["each_s"]) > recovery["trials"] else "trial"
    for number, seconds in enumerate(recovery["each_s"], 1):
        _add_recovery(times, seconds, recovery["within_s"], f"{noun} {number}")
    return times


def _add_recovery(times: Times, seconds: float | None, within_s: float | None, label: str) -> None:
    """Add a recovery time; a trial that did not recover is plotted at its deadline.

    ``seconds`` is None without a recovery, ``within_s`` is the deadline, and ``label`` names the trial.
    """
    # Trials with the same rounded time and dot style share a dot.
    key = (round(within_s or 0.0, 1), "late") if seconds is None else (round(seconds, 1), "")
    times.setdefault(key, []).append(label)


def _trial_label(name: str, detail: str, trial: Mapping[str, Any]) -> str:
    """Join a trial's name and detail, and mark a control trial or a repeat."""
    marks = (mark for mark in ("undisturbed", "repeat") if trial.get(mark))
    return " · ".join(filter(None, (name, detail, *marks)))


def _trial_row(trial: Mapping[str, Any], name: str, folder: str) -> dict[str, Any]:
    """Return the template values for one trial's row, with the link to its report in ``folder``, if any."""
    return {
        "name": name,
        "page": folder and quote(f"{folder}/{FILE}"),
        "verdict": trial["verdict"],
        "reasons": trial["reasons"],
        "took": format_duration(trial["took_s"]),
        "seed": trial["seed"],
    }

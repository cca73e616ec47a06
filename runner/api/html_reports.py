"""Writes the HTML reports of runs, gates and summaries. Unreadable input raises InputError."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.api import loading
from runner.api.errors import InputError
from runner.api.output import warn, write
from runner.records.verdict_file import read_verdict
from runner.reports.html import FILE

if TYPE_CHECKING:
    from collections.abc import Mapping


def write_run(run: Path, file: Path) -> None:
    """Write a run's HTML report, judging its journal if it has no verdict."""
    from runner.judge.judge import judge
    from runner.records.journal import JournalError, Reader
    from runner.reports.html.run import render_run_report

    scenario, journal = loading.stored_scenario(run), Reader(run / "journal.jsonl")
    try:
        verdict = read_verdict(run) or judge(scenario, journal).to_json()
        write(file, render_run_report(scenario, journal, verdict, str(run), file.parent))
    except JournalError as error:
        raise InputError(str(error)) from None


def write_gate(folder: Path, gate: Mapping[str, Any], file: Path | None = None) -> None:
    """Write a gate's HTML report from the content of ``gate.json``."""
    from runner.reports.html.campaign import render_gate_report

    _write_trials(folder)
    file = file or folder / FILE
    write(file, render_gate_report(gate, folder, _version_charts(folder, gate), file.parent))


def _version_charts(folder: Path, gate: Mapping[str, Any]) -> dict[str, Any]:
    """Chart the trials that compared both versions. A trial whose files are gone or damaged has no charts."""
    from runner.campaigns.gate.folder import TRIALS
    from runner.judge.judge import index_of
    from runner.records.journal import JournalError, Reader
    from runner.reports.html.version_charts import version_charts

    charts = {}
    comparing = {
        series["name"] for series in gate["series"] if series.get("compares") in ("periods", "halves")
    }
    for name in (trial["run"] for trial in gate["trials"] if trial["series"] in comparing and trial["run"]):
        run = folder / TRIALS / name
        if comparison := (read_verdict(run) or {}).get("comparison"):
            with suppress(InputError, JournalError):
                journal = Reader(run / "journal.jsonl")
                charts[name] = version_charts(
                    loading.stored_scenario(run), index_of(journal)[0], journal, comparison
                )
    return charts


def write_summary(folder: Path, summary: Mapping[str, Any], file: Path | None = None) -> None:
    """Write the HTML report for the summary of a sweep or another set of runs."""
    from runner.campaigns.explore.report import read_search
    from runner.reports.html.campaign import render_runs_report

    _write_trials(folder)
    file = file or folder / FILE
    with loading.campaign_errors():
        search = read_search(folder, file.parent)
    write(file, render_runs_report(summary, file.parent, search))


def _write_trials(folder: Path) -> None:
    """Write the missing reports of trials, skipping those with an unusable journal."""
    from runner.campaigns.gate.folder import TRIALS
    from runner.records.run_directory import runs_in

    for run in runs_in(folder / TRIALS):
        if not (run / FILE).exists():
            try:
                write_run(run, run / FILE)
            except InputError as error:
                warn("; ".join(error.reasons))

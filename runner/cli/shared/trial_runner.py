"""Runs one trial in this process, with progress display and reports."""

from __future__ import annotations

import json as jsonlib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.cli.shared import console, inputs
from runner.cli.shared.trial_results import TrialOptions, TrialResult
from runner.records import exit_codes
from runner.records.verdict_file import read_verdict
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.engine.run import Outcome
    from runner.exporters.dispatcher import Exports
    from runner.scenario.model import Scenario

Listener = Callable[[Mapping[str, Any]], None]


def engine(scenario: Scenario, options: TrialOptions, listener: Listener) -> Outcome:
    """Import and call ``run_scenario``; tests replace this function."""
    from runner.engine.run import RunOptions, run_scenario

    how = RunOptions(
        seed=options.seed,
        choices=options.choices,
        lease_s=options.lease_s,
        keep=options.keep,
        timeout_s=options.timeout_s,
        early=options.early,
        undisturbed=options.undisturbed,
        name=options.name,
        allow_exec=options.allow_exec,
    )
    return run_scenario(scenario, out=options.out, options=how, listener=listener)


def run_trial(label: str, scenario: Scenario, options: TrialOptions) -> TrialResult:
    """Run one trial in this process, show its progress on stderr, and write its reports."""
    from runner.cli.shared.progress_display import show_progress
    from runner.records.journal import JournalError
    from runner.records.run_directory import DirectoryError

    try:
        with show_progress(scenario, quiet=options.quiet, color=options.color) as listener:
            outcome = engine(scenario, options, _with_exports(listener, options.exports))
    except (DirectoryError, JournalError) as error:
        return TrialResult(label, exit_codes.ABORTED, None, None, directory_error(error))
    for problem in outcome.problems:
        console.note(clean(problem))
    if outcome.directory is None:
        return TrialResult(label, outcome.exit_code, None, None, outcome.message)
    verdict = read_verdict(outcome.directory)
    events: list[dict[str, Any]] = []
    if verdict is None and outcome.verdict is not None:  # the run directory was lost meanwhile
        verdict = {**outcome.verdict.to_json(), "exit_code": outcome.exit_code}
    elif verdict is not None:
        verdict["exit_code"] = outcome.exit_code  # includes problems found during teardown
        events = _write_reports(outcome.directory, scenario, verdict)
    if verdict is not None and options.exports is not None:
        options.exports.emit_verdict(verdict)
    interrupted = any(e["event"] == "end" and e.get("why") == "interrupt" for e in events)
    return TrialResult(label, outcome.exit_code, verdict, outcome.directory, outcome.message, interrupted)


def _with_exports(listener: Listener, exports: Exports | None) -> Listener:
    if exports is None:
        return listener

    def listen(event: Mapping[str, Any]) -> None:
        exports.feed(event)
        listener(event)

    return listen


def directory_error(error: Exception) -> str:
    """Format the error for a run directory that could not be created, with the remedy."""
    return f"{error}; choose another folder with --out"


def _write_reports(directory: Path, scenario: Scenario, verdict: dict[str, Any]) -> list[dict[str, Any]]:
    """Write the HTML, JUnit, SVG and Chaos Toolkit reports; return the run's events.

    A failure only warns, so the verdict is not lost.
    """
    from runner.chaostoolkit.journal import journal
    from runner.reports.html import FILE
    from runner.reports.html.run import render_run_report
    from runner.reports.junit import junit
    from runner.reports.run_chart import render_run_chart

    events = inputs.read_events(directory)
    try:
        (directory / "junit.xml").write_text(junit([verdict], took_s=[duration_s(events)]), encoding="utf-8")
        (directory / "picture.svg").write_text(render_run_chart(events, verdict), encoding="utf-8")
        text = jsonlib.dumps(journal(scenario, events, verdict), indent=2, ensure_ascii=False)
        (directory / "chaostoolkit-journal.json").write_text(text + "\n", encoding="utf-8")
        page = render_run_report(scenario, events, verdict, str(directory))
        (directory / FILE).write_text(page, encoding="utf-8")
    except Exception as error:
        console.note(f"seatrial: a report could not be written: {clean(str(error))}")
    return events


def duration_s(events: list[dict[str, Any]]) -> float:
    """Return a run's duration in seconds."""
    return float(events[-1]["t"]) if events else 0.0

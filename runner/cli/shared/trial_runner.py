"""Runs one trial in this process, with progress display and reports."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.advised_commands import command
from runner.api.trial import TrialResult, complete_trial
from runner.cli.shared import console
from runner.cli.shared.trial_results import TrialOptions
from runner.records import exit_codes
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.engine.run import Outcome
    from runner.scenario.model import Scenario

Listener = Callable[[Mapping[str, Any]], None]


def engine(scenario: Scenario, options: TrialOptions, listener: Listener) -> Outcome:
    """Import and call ``run_scenario``; tests replace this function."""
    from runner.engine.run import run_scenario

    return run_scenario(scenario, out=options.out, options=options.engine, listener=listener)


def run_trial(label: str, scenario: Scenario, options: TrialOptions) -> TrialResult:
    """Run one trial in this process, show its progress on stderr, and write its reports."""
    from runner.api.diagnostic_log import diagnostic_log
    from runner.cli.shared.progress_display import show_progress
    from runner.records.journal import JournalError
    from runner.records.run_directory import DirectoryError

    try:
        with ExitStack() as stack:
            listeners: list[Listener] = [options.exports.feed] if options.exports else []
            if options.verbose:
                listeners.append(stack.enter_context(diagnostic_log(scenario, options.out)))
            progress = stack.enter_context(show_progress(scenario, quiet=options.quiet, color=options.color))
            listeners.append(_with_down_command(progress, options.out))
            outcome = engine(scenario, options, partial(_broadcast, listeners))
    except (DirectoryError, JournalError) as error:
        return TrialResult(
            label, exit_codes.ABORTED, verdict=None, directory=None, message=directory_error(error)
        )
    for problem in outcome.problems:
        console.note(clean(problem))
    result = complete_trial(label, scenario, outcome, warn=lambda text: console.note(f"seatrial: {text}"))
    if result.verdict is not None and options.exports is not None:
        options.exports.emit_verdict(result.verdict)
    return result


def _with_down_command(progress: Listener, out: Path) -> Listener:
    """Add to the ``kept`` event the command that stops this network, which no event can name."""
    run = ""

    def listener(event: Mapping[str, Any]) -> None:
        nonlocal run
        if event["event"] == "run":
            run = event.get("run", "")
        progress({**event, "down": command("down", run=out / run)} if event["event"] == "kept" else event)

    return listener


def _broadcast(listeners: list[Listener], event: Mapping[str, Any]) -> None:
    for listener in listeners:
        listener(event)


def directory_error(error: Exception) -> str:
    """Format the error for a run directory that could not be created, with the remedy."""
    return f"{error}; choose another folder with --out"

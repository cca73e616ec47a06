"""Trial options, trial results, and the final output of commands that run trials."""

from __future__ import annotations

import json as jsonlib
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, NoReturn

import typer

from runner.api import manifest, output
from runner.api.trial import TrialResult, duration_s, placeholder_verdict
from runner.cli.shared import console, inputs
from runner.records import exit_codes
from runner.reports.formatting import Paint, clean

if TYPE_CHECKING:
    from runner.engine.run import RunOptions
    from runner.exporters.dispatcher import Exports


@dataclass(frozen=True)
class TrialOptions:
    """Command-line options for trials; times are in seconds."""

    out: Path
    seed: int | None = None
    keep: Literal["never", "always", "on_violation"] = "never"
    lease_s: float | None = None
    timeout_s: float | None = None
    json: bool = False
    quiet: bool = False
    color: bool = True
    choices: Any = None
    early: Literal["", "violated", "decided"] = ""
    undisturbed: bool = False
    evidence: bool = False
    sign: Path | None = None
    exports: Exports | None = None
    name: str = ""
    allow_exec: bool = False
    keep_failed: bool = False
    several: bool = False
    """Whether more than one trial was requested, regardless of how many ran."""
    verbose: bool = False
    blind_spots: bool = False
    junit: Path | None = None
    phase: float | None = 0.0
    watches_deadline: bool = False
    needs_all_checks: bool = False
    gate_needs: Any = None

    @property
    def engine(self) -> RunOptions:
        """The options that the engine takes."""
        from runner.engine.run import RunOptions

        return RunOptions(
            **{name: value for name, value in vars(self).items() if name in RunOptions.__annotations__}
        )


def finish(done: list[TrialResult], options: TrialOptions, *, interrupted: bool = False) -> NoReturn:
    """Report the trials and exit with their combined code, which is never 0 if ``interrupted``.

    Also write the JUnit report and the manifests, if ``options`` request them.
    """
    if options.junit is not None:
        _write_junit(options.junit, done, options.out)
    if options.evidence:  # set by ``--evidence`` or ``--sign``
        for result in done:
            folder = result.directory or options.out / str((result.verdict or {}).get("run", ""))
            if result.verdict is not None and folder.is_dir():
                manifest.write(folder, options.sign)
    if done:
        _report(done, options)
    codes = [result.exit_code for result in done]
    if interrupted:
        codes.append(exit_codes.ABORTED)
    raise typer.Exit(exit_codes.worst(codes))


def _write_junit(file: Path, results: list[TrialResult], out: Path) -> None:
    """Write the trials' JUnit report, with durations from their journals. A write error is only printed."""
    from runner.reports.junit import junit

    verdicts = [result.verdict or placeholder_verdict(result) for result in results]
    folders = [
        result.directory or out / str(verdict.get("run", ""))
        for result, verdict in zip(results, verdicts, strict=True)
    ]
    durations = [
        duration_s(inputs.read_events(folder)) if (folder / "journal.jsonl").is_file() else 0.0
        for folder in folders
    ]
    output.write(file, junit(verdicts, took_s=durations, folders=folders))


def _report(results: list[TrialResult], options: TrialOptions) -> None:
    """Print the final results: as JSON, as a table of several trials, or as one trial's summary."""
    from runner.reports import run_summary

    if options.json:
        verdicts = [result.verdict or placeholder_verdict(result) for result in results]
        console.out(jsonlib.dumps(verdicts if options.several else verdicts[0], indent=2, ensure_ascii=False))
        for result in results:
            if result.verdict is None:
                console.note(f"seatrial: {result.label}: {clean(result.message)}")
        return
    paint = console.paint(sys.stdout, wanted=options.color)
    if len(results) > 1:
        rows = [(result.label, result.verdict, result.exit_code, result.message) for result in results]
        console.out(run_summary.runs_table(rows, paint=paint), end="")
        return
    _report_single(
        results[0],
        paint,
        quiet=options.quiet,
        verbose=options.verbose or options.blind_spots,
        allow_exec=options.allow_exec,
    )


def _report_single(
    result: TrialResult, paint: Paint, *, quiet: bool, verbose: bool, allow_exec: bool
) -> None:
    """Print one trial's summary (one line if ``quiet``), or the reason why it has no verdict."""
    from runner.reports import run_summary

    if result.verdict is None:
        console.note(f"seatrial: {clean(result.message) or 'there is no verdict'}")
        return
    if quiet:
        console.out(run_summary.one_line(result.verdict, str(result.directory), paint))
        return
    width, _ = console.size()
    console.out()
    console.out(
        run_summary.summary(
            result.verdict,
            directory=str(result.directory),
            width=width,
            verbose=verbose,
            allow_exec=allow_exec,
            paint=paint,
        ),
        end="",
    )
    # Say why a trial was aborted or not healed, unless the verdict's reasons already do.
    reasons = " ".join(map(str, result.verdict.get("reasons", ())))
    if (
        result.message
        and result.message not in reasons
        and result.exit_code in (exit_codes.ABORTED, exit_codes.NOT_HEALED)
    ):
        console.note(f"seatrial: {clean(result.message)}")

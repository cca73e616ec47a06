"""``seatrial judge``: recomputes a stored run's verdict from its journal."""

from __future__ import annotations

import json as jsonlib
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from runner.cli.shared import console, inputs
from runner.cli.shared.options import AllowPredicateFiles, JsonFlag, NoColor, Quiet, RunFolder

if TYPE_CHECKING:
    pass

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial judge runs/20261124-101500-halves\n"
    "  seatrial judge runs/20261124-101500-halves --scenario stricter.yaml --json\n\n"
    "\b\nExit codes are those of 'seatrial run'. The journal is the only input: expectations\n"
    "that need unrecorded data are unknown. The run directory is not modified."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG)(judge)


def judge(
    run: RunFolder,
    scenario: Annotated[
        Path | None,
        typer.Option("--scenario", metavar="FILE", help="Use this file's expectations, not the stored ones."),
    ] = None,
    allow_exec: AllowPredicateFiles = False,
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
    blind_spots: Annotated[
        bool, typer.Option("--blind-spots", help="Find a held run's blind spots even if the run is large.")
    ] = False,
    verbose: Annotated[
        bool, typer.Option("--verbose", "-v", help="Print the evidence behind the verdict.")
    ] = False,
) -> None:
    """Recompute a run's verdict from its journal."""
    from runner.engine.replay import recorded_discovery
    from runner.judge.blind_spots.analysis import with_blind_spots
    from runner.judge.judge import judge as judged
    from runner.records.journal import JournalError, Reader
    from runner.reports import run_summary

    folder = inputs.run_folder(run)
    journal = Reader(folder / "journal.jsonl")
    # Passing None for ``allow_exec`` neither executes predicate files nor refuses external programs. With
    # ``--scenario``, the stored scenario only supplies the discovered nodes, so its files never run.
    allow_stored_exec = True if allow_exec and not scenario else None
    loaded_scenario = inputs.stored_scenario(folder, allow_exec=allow_stored_exec)
    needs_exec = bool(loaded_scenario.programs)
    if scenario:
        [loaded_scenario] = inputs.load(
            [scenario], survey=recorded_discovery(loaded_scenario), allow_exec=allow_exec or None
        )
    try:
        verdict = with_blind_spots(
            judged(loaded_scenario, journal), loaded_scenario, journal, requested=blind_spots
        ).to_json()
    except JournalError as error:
        text = str(error)
        console.fail(text if text.startswith(f"{journal.path}:") else f"{journal.path}: {text}")
    if json:
        console.out(jsonlib.dumps(verdict, indent=2, ensure_ascii=False))
    else:
        paint = console.paint(sys.stdout, wanted=not no_color)
        width, _ = console.size()
        if quiet:
            console.out(run_summary.one_line(verdict, str(folder), paint))
        else:
            text = run_summary.summary(
                verdict,
                directory=str(folder),
                width=width,
                verbose=verbose or blind_spots,
                paint=paint,
                allow_exec=needs_exec,
            )
            console.out(text, end="")
    raise typer.Exit(int(verdict["exit_code"]))

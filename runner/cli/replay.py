"""``seatrial replay``: reruns a stored trial with the same seed and targets."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from runner.cli import source
from runner.cli.options import AllowExec, JsonFlag, NoColor, Quiet, RunFolder

if TYPE_CHECKING:
    pass

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial replay runs/20261124-101500-halves\n\n"
    "\b\nThe fault schedule is reproduced, but the network may behave differently."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Rerun a trial with the same seed and targets.")(replay)


def replay(
    run: RunFolder,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory in which to create run directories.")
    ] = Path("runs"),
    allow_exec: AllowExec = False,
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
) -> None:
    """Rerun a trial with the same scenario, seed and target nodes."""
    from runner.cli.shared.trial_runner import perform
    from runner.cli.trials_over import Options, finish
    from runner.engine.replay import recorded_choices

    folder = source.run_folder(run)
    events = source.events_of(folder)
    scenario = source.scenario_of(folder, allow_exec=allow_exec)
    options = Options(
        out=out,
        seed=next((int(e["seed"]) for e in events if e["event"] == "run"), None),
        json=json,
        quiet=quiet,
        color=not no_color,
        choices=recorded_choices(events),
        allow_exec=allow_exec,
    )
    finish([perform(str(run), scenario, options)], options)

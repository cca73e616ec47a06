"""``seatrial replay``: reruns a stored trial with the same seed and targets."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from runner.cli.shared import inputs
from runner.cli.shared.options import AllowExec, JsonFlag, NoColor, Quiet, RunFolder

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
    params: Annotated[
        list[str] | None,
        typer.Option(
            "--param", metavar="NAME=VALUE", help="Give a secret again, which the run did not store."
        ),
    ] = None,
) -> None:
    """Rerun a trial with the same scenario, seed and target nodes. A 'where' selects its nodes again."""
    from runner.advised_commands import command
    from runner.api.loading import require_secrets
    from runner.cli.shared.trial_results import TrialOptions, finish
    from runner.cli.shared.trial_runner import run_trial
    from runner.engine.replay import recorded_choices

    folder = inputs.run_folder(run)
    events = inputs.read_events(folder)
    scenario = inputs.stored_scenario(folder, allow_exec=allow_exec, params=params or ())
    with inputs.exit_on_input_error():
        require_secrets(scenario, partial(command, "replay", run, out=out, allow_exec=allow_exec))
    options = TrialOptions(
        out=out,
        seed=next((int(e["seed"]) for e in events if e["event"] == "run"), None),
        json=json,
        quiet=quiet,
        color=not no_color,
        choices=recorded_choices(events, scenario),
        phase=next((float(e.get("phase", 0.0)) for e in events if e["event"] == "steady"), 0.0),
        allow_exec=allow_exec,
        watches_deadline=True,
    )
    finish([run_trial(str(run), scenario, options)], options)

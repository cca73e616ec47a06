"""``seatrial up``: starts a network and keeps it running, for interactive use."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Annotated, Any

import typer

from runner.advised_commands import command
from runner.cli.shared import console, inputs
from runner.cli.shared.options import AllowExec, NetworkFile, NoColor, Params, ScenarioOrNetwork, Seed, Sets
from runner.records import exit_codes
from runner.reports.formatting import clean

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial up network.yaml\n"
    "  seatrial up scenarios/devnet/halves.yaml\n"
    "  seatrial up my.yaml --set network.nodes.count=20\n\n"
    "\b\nThe network runs until Ctrl-C. From another terminal:\n"
    "  seatrial inject partition=halves for=10s\n"
    "  seatrial exec n1 -- ip address"
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Start a network and keep it running until Ctrl-C.")(up)


def up(
    file: ScenarioOrNetwork,
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory in which to create the run directory.")
    ] = Path("runs"),
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006 - typer copies it
    sets: Sets = [],  # noqa: B006
    allow_exec: AllowExec = False,
    no_color: NoColor = False,
) -> None:
    """Start a network, without any timeline, and keep it running until Ctrl-C."""
    from runner.cli.shared.progress_display import show_progress
    from runner.cli.shared.trial_results import TrialOptions
    from runner.cli.shared.trial_runner import directory_error, engine
    from runner.plan import edits
    from runner.records.journal import JournalError
    from runner.records.run_directory import DirectoryError

    scenario = inputs.load(
        [file], network=network, params=param, sets=sets, allow_exec=allow_exec, accepts_network=True
    )[0]
    bare = edits.without_timeline(scenario)
    options = TrialOptions(out=out, seed=seed, keep="always", color=not no_color, allow_exec=allow_exec)
    try:
        with show_progress(bare, color=not no_color, live=False) as listener:
            outcome = engine(bare, options, _AddressPrinter(listener, out))
    except (DirectoryError, JournalError) as error:
        console.fail(directory_error(error), exit_codes.ABORTED)
    for problem in outcome.problems:
        console.note(clean(problem))
    if outcome.message:
        console.note(f"seatrial: {clean(outcome.message)}")
    if not outcome.exit_code:
        console.note("the network was shut down")
    raise typer.Exit(outcome.exit_code)


class _AddressPrinter:
    """Forwards events, but prints the nodes and their addresses instead of a verdict."""

    def __init__(self, listener: Callable[[Mapping[str, Any]], None], out: Path) -> None:
        self._listener = listener
        self._out = out
        self._run = ""
        self._nodes: list[Mapping[str, Any]] = []

    def __call__(self, event: Mapping[str, Any]) -> None:
        """Print the nodes' addresses once the network is kept running, and forward other events.

        The trial's planned end is not forwarded, because the network stays up.
        """
        if event["event"] == "run":
            self._nodes = event.get("nodes", [])
            self._run = str(event.get("run", ""))
        is_planned_end = event["event"] == "end" and event.get("why") == "plan"
        if event["event"] == "kept":  # the network is now being kept running
            for node in self._nodes:
                console.out(f"{node['name']}  {node.get('address', '')}")
            down = command("down", run=self._out / self._run)
            console.note(
                f"the network is up for 'seatrial inject' and 'exec'; stop it with Ctrl-C, or: {down}\n"
                f"logs and journal: {clean(self._out / self._run)}"
            )
        elif not is_planned_end:
            self._listener(event)

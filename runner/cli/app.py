"""Registers all ``seatrial`` commands.

Each module holds one command and imports lazily, so that ``--help`` loads nothing heavy.
"""

from __future__ import annotations

import copy
from collections.abc import Sequence
from typing import Annotated

import typer
from typer.main import get_command_name

from runner.cli import (
    check,
    dashboard,
    doctor,
    down,
    explain,
    explore,
    export,
    gate,
    heal,
    import_,
    init,
    inject,
    judge,
    kube,
    plan,
    replay,
    report,
    run,
    schema,
    summary,
    sweep,
    up,
    verify,
    watch,
)
from runner.cli import (
    exec as exec_,
)
from runner.cli import (
    list as list_,
)
from runner.cli.shared import console

EXIT_CODES = (
    "\b\nExit codes: 0 held, 1 violated, 2 bad input (nothing was started), 3 inconclusive,\n"
    "4 aborted or could not run, 5 a fault could not be healed."
)
EXAMPLES = (
    "\b\nExamples:\n"
    "  seatrial doctor                                  check this machine's capabilities\n"
    "  seatrial init --from devnet                      copy the built-in examples\n"
    "  seatrial run scenarios/devnet/halves.yaml        test a network partition\n"
    "  seatrial explain partition                       show a fault's reference"
)

app = typer.Typer(
    name="seatrial",
    no_args_is_help=True,
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog=f"{EXAMPLES}\n\n{EXIT_CODES}",
)


def _version(wanted: bool) -> None:
    if wanted:
        from runner import __version__

        console.out(f"seatrial {__version__}")
        raise typer.Exit


@app.callback()
def seatrial(
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Print the version and exit.")
    ] = False,
) -> None:
    """Chaos engineering for peer-to-peer and blockchain networks.

    Seatrial injects faults, verifies that they took effect and were removed, and checks safety and recovery.
    """


for _command in (
    run,
    gate,
    watch,
    verify,
    sweep,
    summary,
    report,
    dashboard,
    check,
    plan,
    schema,
    init,
    list_,
    explain,
    judge,
    replay,
    up,
    inject,
    down,
    exec_,
    heal,
    doctor,
    export,
    import_,
    explore,
    kube,
):
    _command.register(app)


def app_with_commands(names: Sequence[str]) -> typer.Typer:
    """Return an app with only the named commands, or with all if none matches.

    Building every command takes longer than running most of them.
    """
    chosen = copy.copy(app)
    chosen.registered_commands = [
        c
        for c in app.registered_commands
        if (c.name or get_command_name(getattr(c.callback, "__name__", ""))) in names
    ]
    chosen.registered_groups = [g for g in app.registered_groups if g.name in names]
    return chosen if chosen.registered_commands or chosen.registered_groups else app

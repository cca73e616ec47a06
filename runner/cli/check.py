"""``seatrial check``: validates scenario, gate and network files."""

from __future__ import annotations

import typer

from runner.cli.shared.file_checks import check_files
from runner.cli.shared.options import AnyFiles, JsonFlag, NetworkFile, Params, Sets

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial check network.yaml\n"
    "  seatrial check scenarios/devnet/*.yaml\n"
    "  seatrial check halves.yaml --param lasting=60s\n\n"
    "\b\nErrors are printed as 'file:line:column: message' and give exit code 2.\n"
    "Warnings are printed as 'file: warning: message' and do not affect the exit code."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Validate scenario, gate and network files.")(check)


def check(
    files: AnyFiles,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006 - typer copies it
    sets: Sets = [],  # noqa: B006
    json: JsonFlag = False,
) -> None:
    """Validate files without running them, and report all errors and warnings.

    A network file is validated together with the standard gate. No cluster or container engine is contacted,
    so deployment files are not read, and checks that need node discovery are skipped.
    """
    raise typer.Exit(check_files(files, network, param, sets, json=json))

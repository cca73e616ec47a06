"""``seatrial down``: stops a live network."""

from __future__ import annotations

import typer

from runner.cli.shared import console, control_client
from runner.cli.shared.options import RunOption

EPILOG = "\b\nExamples:\n  seatrial down\n  seatrial down --run runs/20261124-101500-halves"


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Stop a live network.")(down)


def down(run: RunOption = None) -> None:
    """Stop a network started with 'up' or 'run --keep', like Ctrl-C in its terminal."""
    folder = control_client.live_run(run)
    control_client.send_request(folder, {"do": "down"})
    console.out(f"{folder} is shutting down")

"""``seatrial inject``: injects a fault into a live network."""

from __future__ import annotations

from typing import Annotated

import typer

from runner.cli.shared import control_client, inputs
from runner.cli.shared.options import JsonFlag, RunOption, Seed

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial inject partition=halves for=10s\n"
    "  seatrial inject kill=n1 for=5s\n"
    "  seatrial inject '{for: 10s, clock: {of: n2, offset: +30s}}'\n\n"
    "\b\nExit codes: 0 injected, 2 the step is invalid or was rejected, 4 the network is not running."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Inject a fault into a live network.")(inject)


def inject(
    words: Annotated[
        list[str],
        typer.Argument(metavar="KEY=VALUE...", help="A step in timeline syntax.", show_default=False),
    ],
    run: RunOption = None,
    seed: Seed = None,
    json: JsonFlag = False,
) -> None:
    """Inject a fault into a live network: now, or at a scheduled time ('at=end of split + 5s').

    The fault is healed after its 'for' duration, or when the network stops.
    """
    step = (
        words[0]
        if control_client.is_mapping(words)
        else control_client.format_step(inputs.parse_pairs("inject", words))
    )
    raise typer.Exit(control_client.inject(step, run, seed, json=json))

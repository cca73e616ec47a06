"""``seatrial facts``: prints a run's facts over time."""

from __future__ import annotations

from itertools import islice
from typing import Annotated

import typer

from runner.cli.shared import console, inputs
from runner.cli.shared.options import JsonFlag, RunFolder

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial facts runs/20261124-101500-halves\n"
    "  seatrial facts runs/20261124-101500-halves height finalized --node n3 --changes\n"
    "  seatrial facts runs/20261124-101500-halves cpu_time memory lag\n"
    "  seatrial facts runs/20261124-101500-halves --csv > facts.csv\n\n"
    "\b\nExit codes: 0 printed, 2 the run, a fact or a node does not exist."
)
LINES_PER_WRITE = 1000


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Print a run's facts over time as a table, CSV or JSON.")(facts)


def facts(
    run: RunFolder,
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[FACT]...",
            help="Facts to print, also built-in ones such as memory. Default: all reported facts.",
        ),
    ] = None,
    node: Annotated[
        list[str] | None, typer.Option("--node", metavar="NAME", help="Print only this node. Repeatable.")
    ] = None,
    changes: Annotated[
        bool, typer.Option("--changes", help="Omit rows that repeat the node's previous values.")
    ] = False,
    csv: Annotated[
        bool, typer.Option("--csv", help="Print CSV that is safe to open in a spreadsheet.")
    ] = False,
    json: JsonFlag = False,
) -> None:
    """Print one row per sample and node. Times count from the steady state. The run may be in progress."""
    from runner.api.stored_run import read_facts
    from runner.reports import fact_formats

    if csv and json:
        console.fail("--csv and --json cannot be combined: choose one format")
    with inputs.exit_on_input_error():
        table = read_facts(inputs.run_folder(run), names or (), node or ())
    if csv:
        lines = fact_formats.csv_lines(table, changes=changes)
    elif json:
        lines = fact_formats.json_lines(table, changes=changes)
    else:
        lines = fact_formats.text_lines(table, changes=changes)
    while text := "".join(islice(lines, LINES_PER_WRITE)):
        console.out(text, end="")

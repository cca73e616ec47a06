"""``seatrial list``: lists scenarios, runs and region sets."""

from __future__ import annotations

import json as jsonlib
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from runner.cli.shared import console
from runner.cli.shared.options import JsonFlag
from runner.reports.formatting import clean

if TYPE_CHECKING:
    pass

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial list           the built-in scenarios and region sets\n"
    "  seatrial list runs      the runs in a folder, with their verdicts"
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("list", epilog=EPILOG, short_help="List scenarios, or a folder of runs.")(list_)


def list_(
    folder: Annotated[
        Path | None,
        typer.Argument(metavar="[FOLDER]", help="A folder of scenarios or of runs.", show_default=False),
    ] = None,
    json: JsonFlag = False,
) -> None:
    """List scenarios with their descriptions, runs with their verdicts, and the built-in region sets."""
    from runner.records.run_directory import runs_in
    from runner.reports.listing import region_rows, run_row, scenario_rows
    from runner.scenario.files import bundled_examples

    try:
        root = folder or bundled_examples.root()
    except bundled_examples.ExampleError as error:
        console.fail(str(error))
    if not root.is_dir():
        console.fail(f"{folder}: no such folder")
    scenarios = scenario_rows(root)
    runs = [run_row(run) for run in runs_in(root)]
    regions = [] if folder else region_rows()
    if json:
        listed = {"scenarios": scenarios, "runs": runs, "regions": regions}
        console.out(jsonlib.dumps(listed, indent=2, ensure_ascii=False))
        return
    for row in scenarios:
        console.out(f"{row['file']}\n    {clean(row['about']) or '(no description)'}")
    for row in runs:
        seed = "" if row["seed"] is None else f", seed {row['seed']}"
        live = " (its network is up)" if row["live"] else ""
        console.out(f"{row['run']}: {row['verdict'] or 'no verdict'}{seed}{live}")
    for row in regions:
        console.out(f"regions '{row['name']}': {row['about']}\n    {row['source']}")
    if not folder:
        console.out(
            f"copy an example with 'seatrial init --from NAME': {', '.join(bundled_examples.names())}"
        )
    if not scenarios and not runs:
        console.out(f"{root}: no scenarios or runs found")

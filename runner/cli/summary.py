"""``seatrial summary``: aggregates runs as text, CSV, a plot or Markdown."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from runner.cli.shared.options import Csv, JsonFlag, Markdown, NoColor, Plot
from runner.cli.shared.summary_output import print_summary, write_summary_files
from runner.records import exit_codes

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial summary runs\n"
    "  seatrial summary runs/*-halves --csv halves.csv --plot halves.svg\n\n"
    "\b\nExit codes: 0 at least one run held or was violated, 2 no run can be read,\n"
    "3 every run was inconclusive. Damaged and unfinished runs are listed, and not counted."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Summarize the verdicts and recovery times of many runs.")(summary)


def summary(
    runs: Annotated[
        list[Path],
        typer.Argument(
            metavar="RUN...",
            help="Folders of runs, gates or sweeps, or their parent folders.",
            show_default=False,
        ),
    ],
    csv: Csv = None,
    plot: Plot = None,
    markdown: Markdown = None,
    json: JsonFlag = False,
    no_color: NoColor = False,
) -> None:
    """Summarize verdicts and recovery times, grouped by scenario, parameters, files and node programs."""
    from runner.campaigns.run_discovery import find
    from runner.campaigns.summary import summarize

    found = summarize(find(runs))
    write_summary_files(found, csv=csv, plot=plot, markdown=markdown)
    print_summary(found, json=json, color=not no_color)
    if not found["groups"]:
        raise typer.Exit(exit_codes.BAD_INPUT)
    conclusive = any(group["held"] or group["violated"] for group in found["groups"])
    raise typer.Exit(exit_codes.HELD if conclusive else exit_codes.INCONCLUSIVE)

"""``seatrial summary``: aggregates runs as text, CSV, a plot or Markdown."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from runner.cli.shared import console
from runner.cli.shared.options import Csv, JsonFlag, Markdown, NoColor, Plot, replacing
from runner.cli.shared.summary_output import print_summary, write_summary_files
from runner.records import exit_codes

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial summary runs\n"
    "  seatrial summary runs/*-halves --csv halves.csv --plot halves.svg\n"
    "  seatrial summary runs --quantity delivery --quantity latency_p99:after --plot loss.svg\n\n"
    "\b\nExit codes: 0 at least one run held or was violated, 2 no run can be read, or none measured\n"
    "a requested quantity, 3 every run was inconclusive.\n"
    "Damaged and unfinished runs are listed, and not counted."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Summarize the verdicts and measurements of many runs.")(summary)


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
    quantity: Annotated[
        list[str],
        typer.Option(
            "--quantity",
            metavar="NAME[:PHASE]",
            help="Show this quantity in the tables, plot and CSV file: recovery, delivery, propagation, "
            "propagation_50, propagation_100, outage, latency, latency_p95, latency_p99, lost_writes, "
            "or a measured fact such as cpu_time or memory. "
            "PHASE is before, during or after. Repeatable. Default: the main quantities that were measured.",
            show_default=False,
        ),
    ] = [],  # noqa: B006 - typer copies it
    cdf: Annotated[
        Path | None,
        typer.Option(
            "--cdf",
            metavar="FILE",
            help="Also plot the cumulative distributions to this SVG file.",
            callback=replacing("plot"),
        ),
    ] = None,
) -> None:
    """Summarize verdicts and measurements, grouped by scenario, parameters, files and node programs.

    Runs with different inputs are never pooled: they are labelled 'inputs=#1' and 'inputs=#2', and a warning
    states the difference. Another warning names trials that --brief ended early. Copies of a run count once.

    With --quantity, the CSV file has one row per trial and quantity. Text that a spreadsheet could evaluate
    as a formula is prefixed with an apostrophe. --json has all quantities: 'quantities' in each group, and
    'measurements' in each trial.
    """
    from runner.campaigns.sweeps.run_discovery import find
    from runner.campaigns.sweeps.summary import summarize
    from runner.reports.quantities import QuantityError

    result = summarize(find(runs))
    conclusive = any(group["held"] or group["violated"] for group in result["groups"])
    names = [name for text in quantity for name in text.split(",")] if conclusive else []
    try:
        write_summary_files(result, csv=csv, plot=plot, markdown=markdown, quantities=names, cdf=cdf)
    except QuantityError as error:
        console.fail(f"--quantity: {error}")
    print_summary(result, json=json, color=not no_color, quantities=names)
    if not result["groups"]:
        raise typer.Exit(exit_codes.BAD_INPUT)
    raise typer.Exit(exit_codes.HELD if conclusive else exit_codes.INCONCLUSIVE)

"""``seatrial summary``: aggregates runs as text, CSV, a plot or Markdown."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from runner.cli.shared import inputs
from runner.cli.shared.options import Csv, JsonFlag, Markdown, NoColor, Plot, Quantities, Statistic, replacing
from runner.cli.shared.summary_output import print_summary, write_summary_files
from runner.records import exit_codes

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial summary runs\n"
    "  seatrial summary runs/*-halves --csv halves.csv --plot halves.svg\n"
    "  seatrial summary runs --quantity delivery --quantity latency_p99:after --plot loss.svg\n"
    "  seatrial summary runs --quantity study.py:lag --statistic mean\n\n"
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
    quantity: Quantities = [],  # noqa: B006 - typer copies it
    statistic: Statistic = "median",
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
    from runner.api.study import Study
    from runner.campaigns.sweeps.run_discovery import find

    with inputs.exit_on_input_error():
        study = Study([name for text in quantity for name in text.split(",")], statistic)
        result = study.summarize(find(runs))
    conclusive = any(group["held"] or group["violated"] for group in result["groups"])
    write_summary_files(result, csv=csv, plot=plot, markdown=markdown, cdf=cdf)
    print_summary(result, json=json, color=not no_color)
    if not result["groups"]:
        raise typer.Exit(exit_codes.BAD_INPUT)
    raise typer.Exit(exit_codes.HELD if conclusive else exit_codes.INCONCLUSIVE)

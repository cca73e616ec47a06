"""``seatrial sweep``: runs a parameter sweep of one scenario, and writes a table and a plot."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from runner.api.arguments import Pairs
from runner.api.errors import CampaignInterrupt
from runner.api.export_targets import validate_targets
from runner.cli.shared import console, inputs
from runner.cli.shared.options import (
    AllowExec,
    Csv,
    Export,
    Jobs,
    JsonFlag,
    KeepFailed,
    Markdown,
    NetworkFile,
    NoColor,
    Params,
    Plot,
    Quantities,
    Quiet,
    Seed,
    Sets,
    Statistic,
    parse_jobs,
)
from runner.cli.shared.summary_output import print_summary, write_summary_files
from runner.limits import MAX_TRIALS
from runner.reports.formatting import clean

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial sweep halves.yaml --sweep lasting=10s,30s,2m\n"
    "  seatrial sweep halves.yaml --budget 40         a sample of the values, 40 trials in all\n"
    "  seatrial sweep runs/20261221-101500-halves-sweep   resume after an interruption\n\n"
    "\b\nExit codes: 0 every combination had a conclusive trial, 2 bad input (nothing was started),\n"
    "3 a combination had none, 4 interrupted or could not run, 5 a fault could not be healed."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Run a parameter sweep, and write a table and a plot.")(sweep)


def sweep(
    file: Annotated[
        Path,
        typer.Argument(
            metavar="SCENARIO", help="A scenario file, or a sweep's folder to resume.", show_default=False
        ),
    ],
    values: Annotated[
        list[str],
        typer.Option(
            "--sweep",
            metavar="NAME=VALUE,…",
            help="Parameter values to test, instead of the scenario's 'sweep'.",
            show_default=False,
        ),
    ] = [],  # noqa: B006 - typer copies it
    times: Annotated[
        int | None,
        typer.Option(
            "--times",
            metavar="N",
            min=1,
            max=MAX_TRIALS,
            help="Trials per combination of values. Default: 5.",
        ),
    ] = None,
    budget: Annotated[
        str | None,
        typer.Option(
            "--budget",
            metavar="N|DURATION",
            help="Limit the number of trials or the total time, and test a sample of the combinations.",
            show_default=False,
        ),
    ] = None,
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006
    sets: Sets = [],  # noqa: B006
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory in which to create the sweep's folder.")
    ] = Path("runs"),
    jobs: Jobs = None,
    brief: Annotated[
        bool, typer.Option("--brief", help="End each trial once all recovery expectations have held.")
    ] = False,
    quantity: Quantities = [],  # noqa: B006
    statistic: Statistic = "median",
    csv: Csv = None,
    plot: Plot = None,
    markdown: Markdown = None,
    export: Export = [],  # noqa: B006
    allow_exec: AllowExec = False,
    keep_failed: KeepFailed = False,
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
) -> None:
    """Run a scenario with every combination of the given parameter values.

    The sweep's folder also gets table.csv, plot.svg and cdf.svg. Progress goes to standard error, the
    summary to standard output.

    Each repetition has the same seed, and so the same targets and topology, at every combination. With --seed
    or the scenario's 'seed', all trials share that seed. In a sample, each value occurs about equally often.

    Inconclusive trials are replaced until they exceed half of the planned trials, or what a trial budget has
    to spare. A combination whose first three trials are inconclusive is abandoned. A sweep resumes only if
    the scenario, its files and the node programs are unchanged.
    """
    from runner.api import sweeps

    with inputs.exit_on_input_error():
        validate_targets(export, json=json)
        try:
            result = sweeps.sweep(
                file,
                inputs.parse_pairs("--sweep", values),
                times=times,
                budget=budget,
                seed=seed,
                params=Pairs(param),
                overrides=Pairs(sets),
                brief=brief,
                keep_failed=keep_failed,
                quantities=[name for text in quantity for name in text.split(",")],
                statistic=statistic,
                network=network,
                out=out,
                jobs=parse_jobs(jobs),
                export=export,
                allow_exec=allow_exec,
                progress=not quiet,
            )
        except CampaignInterrupt as interrupt:
            result = interrupt.result
    write_summary_files(result.summary, csv=csv, plot=plot, markdown=markdown)
    data = {**result.summary, "folder": str(result.folder), "ended_by": result.ended_by}
    print_summary(data, json=json, color=not no_color)
    if not json:
        console.out(clean(f"report.html, table.csv, plot.svg and cdf.svg are in {result.folder}"))
    raise typer.Exit(result.exit_code)

"""``seatrial report``: writes HTML reports for finished runs, gates, sweeps and searches."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from runner.api.html_reports import write_gate, write_run, write_summary
from runner.cli.shared import console, inputs
from runner.cli.shared.options import replacing
from runner.reports.formatting import clean
from runner.reports.html import FILE

if TYPE_CHECKING:
    pass

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial report runs/20261124-101500-halves          write report.html in that folder\n"
    "  seatrial report runs/20261124-110000-launch          a gate, sweep or search\n"
    "  seatrial report RUN --out /srv/www/halves.html\n\n"
    "\b\nRuns, gates and sweeps write a report automatically; this regenerates it. A report is one\n"
    "file that needs no server and no internet."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Write the HTML report of a run, gate or sweep.")(report)


def report(
    folder: Annotated[
        Path,
        typer.Argument(
            metavar="FOLDER",
            help="The folder of a run, gate, sweep or search.",
            show_default=False,
        ),
    ],
    out: Annotated[
        Path | None,
        typer.Option(
            "--out",
            metavar="FILE",
            help="Output file. Default: FOLDER/report.html.",
            show_default=False,
            callback=replacing("report"),
        ),
    ] = None,
) -> None:
    """Write an HTML report with the fault timeline, the affected nodes and the reasons for the verdict."""
    from runner.campaigns.attestation import manifest
    from runner.campaigns.gate import state
    from runner.campaigns.gate.folder import TRIALS, GateFolderError
    from runner.campaigns.sweeps.run_discovery import find
    from runner.campaigns.sweeps.summary import summarize
    from runner.campaigns.trials.trial_records import CAMPAIGN_FILES

    try:
        gate = state.load(folder) if state.is_gate(folder) else None
    except GateFolderError as error:
        console.fail(str(error))
    # ``cache`` is the stored gate.json, and ``decision`` is recomputed from the trials.
    is_stale = gate is not None and (gate.cache is None or gate.cache.answer != gate.decision.answer)
    if gate and is_stale:
        console.note(f"seatrial: gate.json is out of date: the trials give '{gate.decision.answer}'")
    if out is None and not is_stale and manifest.is_intact(folder / FILE):
        console.note("seatrial: evidence.json covers this report, so it is kept; --out writes a new one")
    elif gate:
        write_gate(folder, gate.to_json(), out)
    elif any((folder / name).is_file() for name in CAMPAIGN_FILES) or (folder / TRIALS).is_dir():
        write_summary(folder, summarize(find([folder])), out)
    else:
        write_run(inputs.run_folder(folder), out or folder / FILE)
    console.out(clean(str(out or folder / FILE)))

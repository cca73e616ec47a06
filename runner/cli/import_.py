"""``seatrial import``: converts a Chaos Toolkit experiment or Chaos Mesh manifests to a scenario."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Annotated

import typer

from runner.advised_commands import command
from runner.cli.shared import console
from runner.cli.shared.conversion_output import print_conversion, write_output
from runner.cli.shared.options import JsonFlag, Output
from runner.reports.formatting import clean

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial import experiment.json --network testnet.yaml --output scenario.yaml\n"
    "  seatrial import experiment.yaml       to standard output\n\n"
    "\b\nParts that cannot be converted are listed on standard error, and at the top of the scenario."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("import", epilog=EPILOG, short_help="Convert Chaos Toolkit or Chaos Mesh files.")(import_)


def import_(
    experiment: Annotated[
        Path,
        typer.Argument(
            metavar="EXPERIMENT", help="An experiment or manifests, JSON or YAML.", show_default=False
        ),
    ],
    output: Output = None,
    network: Annotated[
        Path | None,
        typer.Option("--network", metavar="FILE", help="Network file for the new scenario."),
    ] = None,
    json: JsonFlag = False,
) -> None:
    """Convert a Chaos Toolkit experiment or Chaos Mesh manifests to a scenario, without overwriting files.

    Chaos Toolkit's activities run in sequence, separated by their pauses, and the hypothesis must hold before
    and after them. The recovery deadline is the last pause plus the timeouts for which the probes may block;
    without a pause, it is at least 10 s. With a long deadline, run the scenario with --brief.

    Chaos Mesh's experiments and workflows become Seatrial's own faults, with the standard checks.
    """
    from runner.chaos_mesh.importer import manifests, namespace_of, translate
    from runner.chaostoolkit.translation.experiment_parser import ExperimentError, parse, read_limited
    from runner.chaostoolkit.translation.importer import import_ as imported

    folder = output.parent if output is not None else Path()
    network_path = os.path.relpath(network, folder) if network is not None else ""
    try:
        raw, file = read_limited(experiment), str(experiment)
        if resources := manifests(raw, file):
            namespace = namespace_of(read_limited(network), str(network)) if network is not None else ""
            translation = translate(resources, file, network_path, namespace)
        else:
            translation = imported(
                parse(raw, file), network=network_path, file=str(output or "scenario.yaml")
            )
    except ExperimentError as error:
        console.fail(str(error))
    if output is not None:
        write_output(output, translation.text)
    plan = command("plan", output, network=None if translation.complete else "FILE")
    hint = f"{output} written; to see what it would do: {plan}"
    notes_field = {"notes": list(translation.notes)} if translation.notes else {}
    print_conversion(
        {"scenario": translation.text, **notes_field},
        translation.text,
        translation.left_out,
        output,
        hint,
        json=json,
    )
    if not json:  # the JSON document already contains the notes
        for note in translation.notes:
            console.note(clean(f"note: {note}"))

"""``seatrial export``: converts a scenario to a Chaos Toolkit experiment."""

from __future__ import annotations

import json as jsonlib
from typing import TYPE_CHECKING

import typer

from runner.cli.shared import console, inputs
from runner.cli.shared.conversion_output import print_conversion, write_output
from runner.cli.shared.options import File, JsonFlag, NetworkFile, Output, Params, Seed, Sets
from runner.records import exit_codes
from runner.reports.formatting import clean

if TYPE_CHECKING:
    pass

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial export halves.yaml --output halves.json && chaos run halves.json\n\n"
    "\b\nParts that cannot be converted are listed on standard error, and in the experiment under\n"
    "'extensions'. --output writes YAML if the file name ends in .yaml or .yml."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Convert a scenario to a Chaos Toolkit experiment.")(export)


def export(
    file: File,
    output: Output = None,
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006 - typer copies it
    sets: Sets = [],  # noqa: B006
    json: JsonFlag = False,
) -> None:
    """Convert a scenario to a Chaos Toolkit experiment. To run it, 'chaos run' needs Seatrial installed.

    Expectations become the steady-state hypothesis, the timeline becomes the method, and rollbacks heal.
    """
    from runner.chaostoolkit.translation.exporter import export as exported
    from runner.scenario.steps import TIMELINE_ONLY

    sets = [*sets, *([] if seed is None else [f"seed={seed}"])]
    scenarios, problems = inputs.read([file], network=network, params=param, sets=sets)
    for problem in problems:
        console.note(clean(str(problem)))
    if problems:
        raise typer.Exit(exit_codes.BAD_INPUT)
    inputs.require_plannable(scenarios.items(), seed)
    for step in scenarios[file].timeline:
        if step.kind in TIMELINE_ONLY:
            console.fail(f"{file}:{step.line}: '{step.kind}' has no Chaos Toolkit action: use 'seatrial run'")
    made = exported(scenarios[file])
    if output is not None and output.suffix in (".yaml", ".yml"):
        import yaml

        text = yaml.safe_dump(made.experiment, sort_keys=False, allow_unicode=True, width=110)
    else:
        text = jsonlib.dumps(made.experiment, indent=2, ensure_ascii=False) + "\n"
    if output is not None:
        write_output(output, text, "w")
    then = f"{output} written: 'chaos run {output}' runs it"
    print_conversion({"experiment": made.experiment}, text, made.left_out, output, then, json=json)

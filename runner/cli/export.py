"""``seatrial export``: converts a scenario to a Chaos Toolkit experiment, or a run to a Jepsen history."""

from __future__ import annotations

import json as jsonlib
import shlex
from pathlib import Path
from typing import Annotated

import typer

from runner.cli.shared import console, inputs
from runner.cli.shared.conversion_output import print_conversion, write_output
from runner.cli.shared.options import JsonFlag, NetworkFile, Output, Params, Seed, Sets
from runner.records import exit_codes
from runner.reports.formatting import clean

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial export halves.yaml --output halves.json && chaos run halves.json\n"
    "  seatrial export runs/20261124-101500-etcd --output history.edn\n\n"
    "\b\nParts that cannot be converted are listed on standard error, and in the experiment under\n"
    "'extensions'. --output writes YAML if the file name ends in .yaml or .yml."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Convert a scenario for Chaos Toolkit, or a run for Jepsen.")(
        export
    )


def export(
    file: Annotated[
        Path, typer.Argument(metavar="FILE", help="A scenario file, or a run directory.", show_default=False)
    ],
    output: Output = None,
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006 - typer copies it
    sets: Sets = [],  # noqa: B006
    json: JsonFlag = False,
) -> None:
    """Convert a scenario to a Chaos Toolkit experiment. To run it, 'chaos run' needs Seatrial installed.

    Expectations become the steady-state hypothesis, the timeline becomes the method, and rollbacks heal.

    Definitions that name a step are written out where they are used, and 'abort' rules that name one are
    omitted. If commands use relative paths, their folder must exist where the experiment runs.

    For a run directory, export the operations of its register workloads as a Jepsen history (EDN).
    """
    if file.is_dir():
        if seed is not None or network or param or sets:
            console.fail(f"{file} is a directory: --seed, --network, --param and --set need a scenario file")
        _export_history(inputs.run_folder(file), output, json=json)
        return

    from runner.chaostoolkit.translation.exporter import export as to_experiment
    from runner.chaostoolkit.translation.exporter import refusal

    if seed is not None:
        sets = [*sets, f"seed={seed}"]
    scenarios, problems = inputs.read([file], network=network, params=param, sets=sets)
    for problem in problems:
        console.note(clean(str(problem)))
    if problems:
        raise typer.Exit(exit_codes.BAD_INPUT)
    inputs.require_plannable(scenarios.items(), seed)
    if refused := refusal(scenarios[file]):
        step, reason = refused
        console.fail(f"{file}:{step.line}: {reason}")
    translation = to_experiment(scenarios[file])
    text = _serialize(translation.experiment, output)
    if output is not None:
        write_output(output, text)
    hint = f"{output} written; to run it: chaos run {shlex.quote(str(output))}"
    print_conversion(
        {"experiment": translation.experiment}, text, translation.left_out, output, hint, json=json
    )


def _serialize(experiment: object, output: Path | None) -> str:
    """Return an experiment as YAML if the name of the ``output`` file asks for it, and otherwise as JSON."""
    if output is not None and output.suffix in (".yaml", ".yml"):
        import yaml

        return yaml.safe_dump(experiment, sort_keys=False, allow_unicode=True, width=110)
    return jsonlib.dumps(experiment, indent=2, ensure_ascii=False) + "\n"


def _export_history(run: Path, output: Path | None, *, json: bool) -> None:
    """Export the operations of a run's register workloads as a Jepsen history."""
    from runner.judge.judge import index_of
    from runner.records.journal import JournalError, Reader
    from runner.reports.jepsen_history import jepsen_history

    try:
        index, _ = index_of(Reader(run / "journal.jsonl"))
        workloads = index.loads.values()
    except JournalError as error:
        console.fail(clean(str(error)))
    operations = [
        operation for workload in workloads if workload.register for operation in workload.register.operations
    ]
    if not operations:
        console.fail(f"{run} has no operations of a register workload: see 'seatrial explain register'")
    text = "".join(jepsen_history(operations))
    if output is not None:
        write_output(output, text)
    hint = f"{output} written: {len(operations)} operations"
    print_conversion({"history": text}, text, left_out=(), output=output, then=hint, json=json)

"""``seatrial plan``: previews a scenario's fault schedule, or a gate's trials."""

from __future__ import annotations

import json as jsonlib
from pathlib import Path
from typing import Annotated

import typer

from runner.cli.shared import console, inputs
from runner.cli.shared.options import AnyFile, JsonFlag, NetworkFile, Params, Seed, Sets, replacing
from runner.cli.shared.plan_preview import format_plan, make_plan
from runner.records import exit_codes, own_files

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial plan halves.yaml --seed 7\n"
    "  seatrial plan halves.yaml --svg plan.svg\n"
    "  seatrial plan network.yaml               the standard gate on this network\n"
    "  seatrial plan gate.yaml --network network.yaml"
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Preview a scenario's faults, or a gate's trials.")(plan)


def plan(
    file: AnyFile,
    seed: Seed = None,
    network: NetworkFile = None,
    param: Params = [],  # noqa: B006
    sets: Sets = [],  # noqa: B006
    svg: Annotated[
        Path | None,
        typer.Option(
            "--svg",
            metavar="FILE",
            help="Also write an SVG diagram of the timeline.",
            callback=replacing("plan"),
        ),
    ] = None,
    json: JsonFlag = False,
) -> None:
    """Show each fault's time, targets and predicted effects, without running the scenario.

    The times of steps that start at run time are estimates, marked with '~' or 'estimated' (see 'seatrial
    explain moment').

    For a gate, show the trials that would run, those that would not and why, and the expected time. A network
    file stands for the standard gate on that network.
    """
    if gate := inputs.gate_of(file, network):
        if sets or svg:
            console.fail(f"{'--set' if sets else '--svg'} needs a scenario file, and {file} is not one")
        from runner.cli.shared.gate_preview import format_preview, preview

        params = inputs.parse_pairs("--param", param)
        loaded = inputs.load_gate(gate.file, gate.network, allow_exec=None, params=params, label=str(file))
        data = preview(loaded, seed)
        lines = format_preview(data, console.size()[0])
        console.out(jsonlib.dumps(data, indent=2, ensure_ascii=False) if json else "\n".join(lines))
        return
    scenario = inputs.load([file], network=network, params=param, sets=sets)[0]
    planned = make_plan(file, scenario, seed)
    from runner.plan.render import formats

    if svg is not None:
        try:
            own_files.write(svg, formats.svg(planned))
        except OSError as error:
            console.fail(f"{svg}: {error.strerror}", exit_codes.ABORTED)
    if json:
        console.out(jsonlib.dumps(formats.as_json(planned), indent=2, ensure_ascii=False))
    else:
        console.out(format_plan(planned, seed, network=network, params=param, sets=sets), end="")

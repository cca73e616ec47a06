"""``seatrial heal``: finds and cleans up the leftovers of earlier runs."""

from __future__ import annotations

import json as jsonlib
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from runner.advised_commands import command
from runner.api.arguments import Pairs
from runner.cli.shared import console, inputs
from runner.cli.shared.options import JsonFlag, Params

if TYPE_CHECKING:
    from runner.api.healing import HealReport
    from runner.networks.agents import state_directories

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial heal                stop orphaned agents and revert their faults\n"
    "  seatrial heal runs/20261124-101500-launch   heal only this gate's or trial's leftovers\n"
    "  seatrial heal --out ci-runs  list this directory's unfinished runs, and heal their SSH hosts\n"
    "  seatrial heal --network testnet.yaml   also heal that network's cluster or hosts"
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Clean up faults and agents left by earlier runs.")(heal)


def heal(
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Directory to search for unfinished runs.")
    ] = Path("runs"),
    network: Annotated[
        Path | None,
        typer.Option(
            "--network",
            metavar="FILE",
            help="Also heal this network in its cluster, or on its hosts.",
            show_default=False,
        ),
    ] = None,
    json: JsonFlag = False,
    param: Params = [],  # noqa: B006
    folder: Annotated[
        Path | None,
        typer.Argument(
            metavar="[FOLDER]",
            help="Heal only the runs in this trial's, gate's or output folder. Default: all on this machine.",
            show_default=False,
        ),
    ] = None,
) -> None:
    """Clean up the faults, agents, cgroups and deployments that earlier runs on this machine left.

    Running trials are not affected.
    """
    from runner.api import healing

    with inputs.exit_on_input_error():
        result = healing.heal(folder, out=out, network=network, params=Pairs(param))
    if json:
        console.out(jsonlib.dumps(asdict(result), indent=2, default=str))
    else:
        for line in _describe(result):
            console.out(line)
    raise typer.Exit(result.exit_code)


def _describe(result: HealReport) -> list[str]:
    """Return one line for each leftover that was healed, remains, or belongs to a running trial."""
    # ``ended`` and ``left`` are the orphaned agents that were stopped, and those that could not be.
    lines = [f"stopped orphaned agent {orphan.pid} and its network" for orphan in result.ended]
    lines += [f"orphaned agent {orphan.pid} could not be stopped" for orphan in result.left]
    for agent in result.running:
        lines.append(f"agent {agent.pid} belongs to a running trial (runner {agent.runner}): left alone")
    for run in result.unfinished:
        lines.append(f"{run}: ended without a verdict; to judge what was recorded: {command('judge', run)}")
    for group, error in result.groups.items():
        lines.append(error or f"removed cgroup {group}, left by an agent that has exited")
    for folder, folder_result in result.folders.items():
        lines += _describe_state_folder(folder, folder_result)
    nothing_remains = bool(result)  # a report is true if no leftover remains
    undid_changes = any(healed.undone for healed in result.folders.values())
    if nothing_remains and not (result.ended or result.groups or undid_changes):
        lines.append("nothing to heal: no orphaned agents or leftover faults found")
    return lines


def _describe_state_folder(folder: str, healed: state_directories.HealResult) -> list[str]:
    """Describe an existing network's lock holder, or its reverted and remaining faults."""
    from runner.networks.agents import state_directories

    if healed.holder is not None:
        agent = f" (agent {healed.holder['pid']})" if "pid" in healed.holder else ""
        return [f"{folder} is held by {state_directories.describe_owner(healed.holder)}{agent}: left alone"]
    # ``former`` names the runs that left changes behind, and ``left`` has the changes that remain.
    lines = [f"{owner} is dead; its leftover changes:" for owner in healed.former]
    return (
        lines
        + [f"undone: {text}" for text in healed.undone]
        + [f"{text}: not undone" for text in healed.left]
    )

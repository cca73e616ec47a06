"""``seatrial heal``: finds and cleans up the leftovers of earlier runs.

With the local driver, namespaces, nftables rules, clock offsets and processes all end with the agent.
Leftovers are therefore orphaned agents (which exit when their lease expires), their cgroups, and runs without
a verdict. On an existing network, the undo records in an agent's state directory allow every fault to be
reverted, even if no Seatrial process survives.
"""

from __future__ import annotations

import json as jsonlib
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from runner.cli.shared import console, inputs
from runner.cli.shared.options import JsonFlag, Params
from runner.records import exit_codes
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.networks.agents import state_directories
    from runner.networks.orphans import LocalAgent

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
    from runner.cli.shared.run_healing import heal_runs, runs_within
    from runner.networks.agents import state_directories
    from runner.networks.deploy import records as deployments
    from runner.networks.orphans import is_within, local_agents, remove_leftover_groups, stop_agent
    from runner.records.unfinished_runs import unfinished_runs

    if folder and (network or param):
        console.fail("the networks of the runs in FOLDER are known: omit --network and --param")
    within = folder and folder.resolve()
    found = [a for a in local_agents() if within is None or is_within(a, within)]
    left = [a for a in found if a.runner is None and not stop_agent(a)]
    ended = [a for a in found if a.runner is None and a not in left]
    running = [a for a in found if a.runner is not None]
    if folder is None:
        groups = remove_leftover_groups()
        folders = {str(state): healed for state, healed in state_directories.heal_all()}
        folders |= _heal_remote(out, network, param)
        folders |= dict(deployments.heal_all())
        dead = unfinished_runs(out)
    else:
        runs = runs_within(folder)
        groups, folders = {}, heal_runs(folder.resolve(), runs)
        parents = dict.fromkeys(run.parent for run in runs)
        dead = [run for parent in parents for run in unfinished_runs(parent) if run in runs]
        if not (folder.is_dir() or found or folders):
            console.fail(f"{folder}: there is no such folder; name a trial's, gate's or output folder")
    if json:
        console.out(
            jsonlib.dumps(
                {
                    "ended": [asdict(a) for a in ended],
                    "left": [asdict(a) for a in left],
                    "running": [asdict(a) for a in running],
                    "groups": groups,
                    "folders": {k: asdict(h) for k, h in folders.items()},
                    "unfinished": [str(d) for d in dead],
                },
                indent=2,
            )
        )
    else:
        lines = [
            *_describe_agents_and_runs(ended, left, running, dead),
            *map(_describe_cgroup, groups.items()),
        ]
        lines += [line for item in folders.items() for line in _describe_state_folder(*item)]
        if not (ended or left or groups or any(h.undone or h.left for h in folders.values())):
            lines.append("nothing to heal: no orphaned agents or leftover faults found")
        for line in lines:
            console.out(line)
    unhealed = left or any(groups.values()) or any(h.left for h in folders.values())
    raise typer.Exit(exit_codes.NOT_HEALED if unhealed else exit_codes.HELD)


def _heal_remote(runs: Path, file: Path | None, params: list[str]) -> dict[str, state_directories.HealResult]:
    """Heal the SSH hosts that dead runs recorded, and the network in ``file`` unless one of them used it."""
    from runner.networks import drivers, host_records, ssh
    from runner.networks.base import NetworkError

    records = dict(host_records.abandoned_records(runs, file))
    healed: dict[str, state_directories.HealResult] = {}
    for path, record in records.items():
        healed = ssh.heal_recorded(path, record) | healed
    if file is None or any(record.used(file) for record in records.values()):
        return healed
    if healed:  # report this now, because discovery may fail
        console.note(f"checked {len(healed)} recorded hosts of unfinished runs in {runs}")
    try:
        return dict(drivers.heal(inputs.load_network(file, params))) | healed
    except NetworkError as error:
        console.fail(clean(str(error)), exit_codes.ABORTED)


def _describe_agents_and_runs(
    ended: list[LocalAgent], left: list[LocalAgent], running: list[LocalAgent], dead: list[Path]
) -> list[str]:
    lines = [f"stopped orphaned agent {a.pid} and its network" for a in ended]
    lines += [f"orphaned agent {a.pid} could not be stopped" for a in left]
    lines += [f"agent {a.pid} belongs to a running trial (runner {a.runner}): left alone" for a in running]
    lines += [f"{d}: ended without a verdict ('seatrial judge {d}' judges what was recorded)" for d in dead]
    return lines


def _describe_cgroup(item: tuple[str, str | None]) -> str:
    group, why = item
    return why or f"removed cgroup {group}, left by an agent that has exited"


def _describe_state_folder(folder: str, healed: state_directories.HealResult) -> list[str]:
    """Describe an existing network's lock holder, or its reverted and remaining faults."""
    from runner.networks.agents import state_directories

    if healed.holder is not None:
        agent = f" (agent {healed.holder['pid']})" if "pid" in healed.holder else ""
        return [f"{folder} is held by {state_directories.describe_owner(healed.holder)}{agent}: left alone"]
    lines = [f"{who} is dead; its leftover changes:" for who in healed.former]
    return (
        lines
        + [f"undone: {text}" for text in healed.undone]
        + [f"{text}: not undone" for text in healed.left]
    )

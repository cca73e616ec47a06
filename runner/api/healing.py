"""Finds and cleans up the leftovers of earlier runs.

With the local driver, namespaces, nftables rules, clock offsets and processes all end with the agent.
Leftovers are therefore orphaned agents (which exit when their lease expires), their cgroups, and runs without
a verdict. On an existing network, the undo records in an agent's state directory allow every fault to be
reverted, even if no Seatrial process survives.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from runner.api import arguments, loading, output
from runner.api.errors import InputError
from runner.campaigns.trials.never_rule import stored_scenario
from runner.input_files import read_bytes, read_json
from runner.networks import drivers, host_records, orphans, ssh
from runner.networks.agents import state_directories
from runner.networks.agents.state_directories import HealResult
from runner.networks.base import NetworkError
from runner.networks.deploy import records as deployments
from runner.networks.kubernetes import healing
from runner.records.exit_codes import ABORTED, HELD, NOT_HEALED
from runner.records.run_directory import RunDirectory
from runner.records.unfinished_runs import unfinished_runs


@dataclass(frozen=True)
class HealReport:
    """The output of ``seatrial heal --json``. It is true if nothing is left."""

    ended: list[orphans.LocalAgent]
    left: list[orphans.LocalAgent]
    running: list[orphans.LocalAgent]
    groups: dict[str, str | None]
    """Leftover cgroup → why it could not be removed, or None."""
    folders: dict[str, HealResult]
    unfinished: list[Path]

    def __bool__(self) -> bool:
        has_leftovers = (
            self.left or any(self.groups.values()) or any(result.left for result in self.folders.values())
        )
        return not has_leftovers

    @property
    def exit_code(self) -> int:
        """The exit code of ``seatrial heal``."""
        return HELD if self else NOT_HEALED


def heal(
    folder: arguments.File | None = None,
    *,
    out: arguments.File = "runs",
    network: arguments.File | None = None,
    params: arguments.Assignments = None,
) -> HealReport:
    """Clean up after the runs in ``folder``, or after all on this machine. Running trials are not affected.

    Raises InputError, or RunError if ``network`` cannot be reached.
    """
    arguments.require_linux()
    path = None if folder is None else arguments.path(folder)
    if path and (network or params):
        raise InputError("the networks of the runs in FOLDER are known: omit --network and --param")

    agents = [
        agent for agent in orphans.local_agents() if path is None or orphans.is_within(agent, path.resolve())
    ]
    # Stop the agents whose runner has exited. The others belong to running trials.
    orphaned = [agent for agent in agents if agent.runner is None]
    failed_to_stop = [agent for agent in orphaned if not orphans.stop_agent(agent)]
    stopped = [agent for agent in orphaned if agent not in failed_to_stop]

    # ``folders`` maps each location (a state directory, SSH host or deployment) to its result.
    if path is None:
        cgroups = orphans.remove_leftover_groups()
        folders = _heal_all_locations(out, network, params)
        unfinished = unfinished_runs(arguments.path(out))
    else:
        runs = runs_within(path)
        cgroups, folders = {}, heal_runs(path.resolve(), runs)
        unfinished = _unfinished_among(runs)
        if not (path.is_dir() or agents or folders):
            raise InputError(f"{path}: there is no such folder; name a trial's, gate's or output folder")
    return HealReport(
        ended=stopped,
        left=failed_to_stop,
        running=[agent for agent in agents if agent.runner is not None],
        groups=cgroups,
        folders=folders,
        unfinished=unfinished,
    )


def _heal_all_locations(
    out: arguments.File, network: arguments.File | None, params: arguments.Assignments
) -> dict[str, HealResult]:
    """Heal all state directories and deployments, the SSH hosts of the runs in ``out``, and ``network``.

    ``params`` are the network file's parameters. Return the result for each location.
    """
    network_file = arguments.path(network) if network else None
    results = {str(state): healed for state, healed in state_directories.heal_all()}
    results |= _heal_remote(arguments.path(out), network_file, arguments.assignments("params", params))
    results |= dict(deployments.heal_all())
    return results


def _unfinished_among(runs: Sequence[Path]) -> list[Path]:
    """Return those of the run directories whose runs are unfinished."""
    # ``unfinished_runs`` searches a whole parent folder, so keep only the runs that were asked for.
    parents = dict.fromkeys(run.parent for run in runs)
    return [run for parent in parents for run in unfinished_runs(parent) if run in runs]


def _heal_remote(out_folder: Path, file: Path | None, params: list[str]) -> dict[str, HealResult]:
    """Heal the SSH hosts that dead runs recorded, and return the result for each location.

    The network in ``file`` is healed too, unless one of those runs used it.
    """
    records = dict(host_records.abandoned_records(out_folder, file))
    healed: dict[str, HealResult] = {}
    for path, record in records.items():
        healed = ssh.heal_recorded(path, record) | healed
    if file is None or any(record.used(file) for record in records.values()):
        return healed
    if healed:  # report this now, because discovery may fail
        output.note(f"checked {len(healed)} recorded hosts of unfinished runs in {out_folder}")
    with loading.campaign_errors():
        return dict(drivers.heal(loading.load_network(file, params))) | healed


def runs_within(folder: Path) -> list[Path]:
    """Return the run directories in a trial's, campaign's or output folder. They may lack a journal."""
    if RunDirectory(folder).plan.exists():
        # The folder is itself a run. Resolve "." and "..", so that it has a real name and parent.
        return [folder.resolve() if folder.name in ("", "..") else folder]
    patterns = ("*/plan.json", "trials/*/plan.json", "*/trials/*/plan.json")
    return sorted(plan.parent for pattern in patterns for plan in folder.glob(pattern))


def heal_runs(within: Path, runs: Sequence[Path]) -> dict[str, HealResult]:
    """Heal the leftovers of ``runs`` on this machine, on SSH hosts and in clusters.

    ``within`` is the absolute folder that contains the runs. Return the result for each location.
    """
    healed: dict[str, HealResult] = {}
    for location, result in _heal_each(within, [run.resolve() for run in runs]):
        # Several runs may have used one host. An empty result must not replace an earlier one.
        if location not in healed or result != HealResult():
            healed[location] = result
    return healed


def _heal_each(folder: Path, runs: Sequence[Path]) -> Iterator[tuple[str, HealResult]]:
    """Heal the runs' agent state, SSH hosts, clusters and deployments; yield each location's result."""
    yield from ((str(state), result) for state, result in state_directories.heal_within(folder, runs))
    for path, record in host_records.abandoned_records(folder, None):
        yield from ssh.heal_recorded(path, record, only_own=True).items()
    for run in runs:
        yield from _heal_cluster(RunDirectory(run))
    yield from deployments.heal_all(folder)


def _heal_cluster(run: RunDirectory) -> Iterator[tuple[str, HealResult]]:
    """Heal the existing Kubernetes network of a run that did not end cleanly, if it still has the lock."""
    # A run whose verdict is missing or unreadable did not end cleanly either.
    with suppress(OSError, ValueError, LookupError, TypeError):
        if read_json(run.verdict)["exit_code"] not in (ABORTED, NOT_HEALED):
            return
    try:
        network = stored_scenario(read_bytes(run.scenario)).network
        if network.driver == "kubernetes" and not network.deploy:
            yield from healing.heal(network, run.path)
    except (OSError, ValueError, NetworkError) as error:
        yield str(run.path), HealResult(left=(f"the network of {run.path} ({error})",))

"""Healing that is limited to the runs in one folder, for machines and networks that several jobs share."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from runner.campaigns.gate.never_rule import stored_scenario
from runner.input_files import read_bytes, read_json
from runner.networks import host_records, ssh
from runner.networks.agents.state_directories import HealResult, heal_within
from runner.networks.base import NetworkError
from runner.networks.deploy import records as deployments
from runner.networks.kubernetes import healing
from runner.records.exit_codes import ABORTED, NOT_HEALED
from runner.records.run_directory import RunDirectory


def runs_within(folder: Path) -> list[Path]:
    """Return the run directories in a trial's, campaign's or output folder. They may lack a journal."""
    if RunDirectory(folder).plan.exists():
        return [folder.resolve() if folder.name in ("", "..") else folder]
    patterns = ("*/plan.json", "trials/*/plan.json", "*/trials/*/plan.json")
    return sorted(plan.parent for pattern in patterns for plan in folder.glob(pattern))


def heal_runs(within: Path, runs: Sequence[Path]) -> dict[str, HealResult]:
    """Heal what the ``runs`` in an absolute folder left: on this machine, on SSH hosts and in clusters."""
    healed: dict[str, HealResult] = {}
    for place, result in _heal_each(within, [run.resolve() for run in runs]):
        if place not in healed or result != HealResult():  # several runs may have used one host
            healed[place] = result
    return healed


def _heal_each(within: Path, runs: Sequence[Path]) -> Iterator[tuple[str, HealResult]]:
    yield from ((str(state), result) for state, result in heal_within(within, runs))
    for path, record in host_records.abandoned_records(within, None):
        yield from ssh.heal_recorded(path, record, only_own=True).items()
    for run in runs:
        yield from _heal_cluster(RunDirectory(run))
    yield from deployments.heal_all(within)


def _heal_cluster(run: RunDirectory) -> Iterator[tuple[str, HealResult]]:
    """Heal the existing Kubernetes network of a run that did not end cleanly, if it still has the lock."""
    with suppress(OSError, ValueError, LookupError, TypeError):
        if read_json(run.verdict)["exit_code"] not in (ABORTED, NOT_HEALED):
            return
    try:
        network = stored_scenario(read_bytes(run.scenario)).network
        if network.driver == "kubernetes" and not network.deploy:
            yield from healing.heal(network, run.path)
    except (OSError, ValueError, NetworkError) as error:
        yield str(run.path), HealResult(left=(f"the network of {run.path} ({error})",))

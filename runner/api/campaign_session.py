"""What ``gate``, ``sweep`` and ``explore`` share: options, progress, exports and interruption."""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, TypedDict

from runner.api import arguments, output
from runner.api.errors import CampaignInterrupt, RunError
from runner.api.export_targets import event_callback, open_exports, validate_targets
from runner.api.loading import campaign_errors, wall_seconds
from runner.api.stored_campaign import Campaign
from runner.campaigns import scheduler
from runner.campaigns.gate.folder import GateFolderError, create_folder
from runner.campaigns.gate.gate_file import shared_network
from runner.campaigns.trials.auto_jobs import AutoJobs
from runner.campaigns.trials.disk_space import trials_that_fit
from runner.engine.run import RunOptions
from runner.limits import MAX_JOBS
from runner.networks.base import NetworkError
from runner.records.exit_codes import HELD
from runner.records.run_directory import DirectoryError
from runner.reports.formatting import count

if TYPE_CHECKING:
    from runner.exporters.dispatcher import Exports
    from runner.networks.description import Network
    from runner.scenario.model import Scenario


class CampaignOptions(TypedDict, total=False):
    """The options of ``sweep``, ``gate`` and ``explore``. Each matches a flag, except for the last two."""

    network: arguments.File | None
    out: arguments.File
    jobs: int | Literal["auto"] | None
    export: Sequence[str]
    allow_exec: bool
    progress: bool
    """Whether to print a line per trial to standard error. Default: True."""
    stop: threading.Event | None
    """Setting this event heals and ends the running trials; the call then returns with exit code 4.

    Use it outside the main thread, to which Python delivers no signals.
    """


class CampaignResult(Campaign):
    """A sweep, gate or search that has run. It is true only if ``exit_code``, the command's code, is 0.

    ``ended_by`` says why the campaign was stopped early. A sweep measures and does not judge: its code is 0
    if every combination had a conclusive trial, even a violated one, and 3 otherwise.
    """

    def __init__(self, folder: Path, exit_code: int, ended_by: str) -> None:
        self.folder, self.exit_code, self.ended_by = folder, exit_code, ended_by

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.folder.name}: exit code {self.exit_code}>"

    def __bool__(self) -> bool:
        return self.exit_code == HELD


class Session:
    """One call that runs a campaign. Raises InputError for an invalid option."""

    def __init__(self, options: CampaignOptions) -> None:
        if unknown := sorted(options.keys() - CampaignOptions.__optional_keys__):
            raise TypeError(f"unknown option '{unknown[0]}'")
        arguments.require_linux()
        self.network = arguments.path(network) if (network := options.get("network")) else None
        self.out = arguments.path(options.get("out", "runs"))
        jobs = options.get("jobs")
        self._is_auto = isinstance(jobs, str) and jobs == "auto"
        self.jobs = None if self._is_auto else arguments.integer("jobs", jobs, MAX_JOBS, ", or 'auto'")
        self._auto: AutoJobs | None = None
        self.allow_exec = options.get("allow_exec") is True
        self.quiet = not options.get("progress", True)
        export = options.get("export", ())
        self._export, self._stop = [export] if isinstance(export, str) else export, options.get("stop")
        validate_targets(self._export)
        self.exports: Exports | None = None
        self._processes: list[scheduler.TrialProcesses] = []

    def parallel(
        self,
        scenarios: Iterable[tuple[str, Scenario | None]],
        default: int = 1,
        *,
        in_cluster: bool = False,
        prefers_auto: bool = False,
    ) -> int:
        """Return the most trials that may run at once. ``scenarios`` has each series' name and scenario.

        Raises RunError if the output disk has no room for one.
        """
        loaded = ((name, scenario) for name, scenario in scenarios if scenario)
        first = list(islice(loaded, 1))  # a sweep loads its many scenarios only if they are needed
        try:
            fitting = trials_that_fit(first[0][1], self.out) if first and not in_cluster else None
        except (DirectoryError, NetworkError) as error:
            raise RunError(str(error)) from None
        jobs = self.jobs or default
        if self._is_auto or (prefers_auto and self.jobs is None):
            jobs = self._auto_jobs(
                dict([*first, *loaded]), default, in_cluster=in_cluster, prefers_auto=prefers_auto
            )
        # Leave the room of one trial for what the nodes write, and for a trial that takes no job's slot.
        if fitting is not None and (spared := max(fitting - 1, 1)) < jobs:
            self.note(f"{self.out}: the free space allows only {count(spared, 'trial')} at a time")
            return spared
        return jobs

    def _auto_jobs(
        self, by_series: dict[str, Scenario], default: int, *, in_cluster: bool, prefers_auto: bool
    ) -> int:
        networks = [scenario.network for scenario in by_series.values()]
        if in_cluster or not all(map(_runs_here, networks)):
            self.note(
                f"--jobs auto: {count(default, 'trial')} at a time, "
                "because the trials do not start their own nodes on this machine"
            )
            return default
        kinds = {name: repr((one.network, one.workload)) for name, one in by_series.items()}
        if prefers_auto:  # a candidate's scenarios differ at most in the recipients of their workloads
            kinds = {name: repr(one.network.groups) for name, one in by_series.items()}
        containers = any(network.driver == "docker" for network in networks)
        self._auto = AutoJobs(kinds, containers=containers, note=self.note)
        return self._auto.ceiling

    def trial_options(self, *, keep_failed: bool = False, seed: int | None = None) -> RunOptions:
        """Return the options that all trials share."""
        return RunOptions(allow_exec=self.allow_exec, keep_failed=keep_failed, seed=seed)

    def note(self, text: str) -> None:
        """Print a progress line."""
        if not self.quiet:
            output.note(text)

    def create_folder(self, name: str) -> Path:
        """Create the campaign's folder. Raises RunError."""
        try:
            return create_folder(self.out, name)
        except GateFolderError as error:
            raise RunError(f"{error}; choose another folder with --out") from None

    @contextmanager
    def running(self) -> Iterator[None]:
        """Keep the export targets open while trials run."""
        with open_exports(self._export) as self.exports, campaign_errors():
            yield

    def processes(self, parallel: int, remote: scheduler.TrialProcesses | None = None) -> Any:
        """Return the manager of the trial processes: ``remote`` if given, otherwise a new local one.

        The caller's ``stop`` event cancels its trials, and ``finish`` checks whether it got a signal.
        """
        if remote is None:
            remote = scheduler.TrialProcesses(event_callback(self.exports), side_by_side=parallel > 1)
        remote.cancel, remote.auto = self._stop, self._auto
        self._processes.append(remote)
        return remote

    def finish[Outcome](self, outcome: Outcome) -> Outcome:
        """Return the outcome, or raise it in a CampaignInterrupt if a signal stopped the trials."""
        if any(processes.is_signalled for processes in self._processes):
            raise CampaignInterrupt(outcome)
        return outcome


def _runs_here(network: Network) -> bool:
    """Return whether each trial has its own nodes, on this machine, where they can be measured."""
    is_local_docker = network.driver == "docker" and not network.place.get("agent")
    return (network.driver == "local" or is_local_docker) and not shared_network(network)


def parse_budget(budget: int | str | None) -> tuple[int | None, float | None]:
    """Parse a budget into (count, None) or (None, seconds); (None, None) if absent. Raises InputError."""
    if budget is None:
        return None, None
    if str(budget).isdecimal():
        return int(budget), None
    return None, wall_seconds("--budget", str(budget))

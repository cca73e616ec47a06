"""Preconditions for resuming a campaign: exclusive access to its folder and unchanged inputs.

Only the waivers of a gate's network files may change.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from pathlib import Path

from faults.agent.processes.executables import is_program
from runner.campaigns import trial_identity
from runner.campaigns.attestation import manifest, resume_check
from runner.campaigns.gate import folder, state
from runner.campaigns.gate.candidate.search_scenario import search_scenario
from runner.campaigns.gate.commands import GateCommands
from runner.campaigns.gate.extra_trials import SEARCH, own_trials
from runner.campaigns.gate.folder import GateFolderError
from runner.campaigns.gate.gate_file import network_file_of, scenario_of
from runner.campaigns.gate.tally import identity_of, short_list
from runner.campaigns.model import Baseline, Gate
from runner.campaigns.trials import trial_records, waiver_changes
from runner.campaigns.trials.history import History, read_history, unrecorded
from runner.campaigns.trials.sources import Sources, first_sources
from runner.campaigns.trials.waiver_changes import DeclaredWaiver, WaiverRecord, WaiverSections
from runner.records.run_directory import DirectoryError
from runner.scenario.model import Scenario

ORPHAN_TIMEOUT_S = 180.0
"""How long trials may take to heal and end after their campaign was killed."""
_Scenarios = Callable[[str], Scenario | None]
"""Loads the scenario of a series, as its files are now."""


def sources_of(gate: Gate) -> Sources:
    """Return a gate's scenario files, network files and reset programs, and the image that runs it."""
    file_pairs = {(series.file, series.network) for series in gate.series}
    # A scenario that names no network file has the network in it.
    networks = {network or network_file_of(file) or file for file, network in file_pairs}
    files = {file for file, _ in file_pairs} - networks
    # Any argument of the reset command may name a program, relative to the gate file.
    reset_arguments = gate.reset.run if gate.reset else ()
    reset_paths = (os.path.join(gate.folder, argument) for argument in reset_arguments)
    return Sources([*files, *filter(is_program, reset_paths)], gate.image, networks=networks)


def changes(gate: Gate, campaign: Path) -> list[str]:
    """Describe the gate's inputs that have changed since the trials in the folder ``campaign`` ran."""
    return _changes(gate, read_history(campaign, as_run=True), _scenarios_of(gate))


def _scenarios_of(gate: Gate) -> _Scenarios:
    by_name = {series.name: series for series in gate.series}

    @cache
    def scenario_for(name: str) -> Scenario | None:
        if name in by_name:
            return scenario_of(by_name[name])
        scenarios = [*filter(None, map(scenario_for, by_name))] if name == SEARCH.name else []
        return search_scenario(scenarios) if scenarios else None

    return scenario_for


def _changes(
    gate: Gate, history: History, scenario_for: _Scenarios, *, ignore_waivers: bool = False
) -> list[str]:
    # First compare the gate's own sources, such as the scenario files, with their hashes at its start.
    sources = sources_of(gate)
    original_hashes = first_sources(entry.attempt for entry in history.entries.values())
    changed = sources.changed(original_hashes)
    # Then compare the settings, files and programs with which each series ran.
    results = own_trials(history.results)
    local_series = () if gate.image else gate.series  # trials in pods read the image's files
    for series in local_series:
        recorded = identity_of([r for r in results if r.trial.series == series.name])
        if recorded.settings and (scenario := scenario_for(series.name)):
            changed += trial_identity.changes_since(recorded, scenario, ignore_waivers=ignore_waivers)
    return list(dict.fromkeys(changed))


def prepare_gate(gate: Gate, path: Path, baseline: Baseline | None, again: str = "") -> None:
    """Check that the trials in the folder ``path`` are still valid, then store the gate and its waivers.

    Raises GateFolderError if results or inputs have changed, advising the command ``again``, and
    DirectoryError.
    """
    again = again or GateCommands(gate, path).start_again()
    altered = resume_check.alterations(path) or unrecorded(path)
    if altered:
        raise GateFolderError(
            f"{path}: cannot resume, because its results cannot be verified: {short_list(altered)}; "
            f"restore them, or start again: {again}"
        )
    history, sources = read_history(path, as_run=True), sources_of(gate)
    attempts, scenario_for = [entry.attempt for entry in history.entries.values()], _scenarios_of(gate)
    has_changed = waiver_changes.declared_in(history.waivers) != sources.waivers
    # Earlier releases recorded no waivers, and hashed the whole file, which then cannot have changed.
    is_amended = has_changed and first_sources(attempts) == sources.hashes()
    was_amended = any(record.after for record in history.waivers)
    if changed := _changes(gate, history, scenario_for, ignore_waivers=is_amended or was_amended):
        raise GateFolderError(
            f"{path}: cannot resume, because inputs have changed: {short_list(changed)}; "
            f"restore them, or start again: {again}"
        )
    if has_changed:
        record = (
            _amendment(path, history, sources.waivers, scenario_for)
            if is_amended
            else WaiverRecord(0, sources.waivers)
        )
        trial_records.create(path, attempts)
        waiver_changes.append(path, record)
    state.define(path, gate, baseline)


def _amendment(
    path: Path, history: History, declared: tuple[DeclaredWaiver, ...], scenario_for: _Scenarios
) -> WaiverRecord:
    """Return the record of changed waivers, with those that each earlier trial would now be given."""
    series = {}
    for name in dict.fromkeys(entry.attempt.trial.series for entry in history.entries.values()):
        if not (scenario := scenario_for(name)):
            raise GateFolderError(
                f"{path}: cannot resume, because the new waivers leave out {name}; start a new gate"
            )
        series[name] = WaiverSections.of(scenario.resolved)
    answer = evidence = ""
    with suppress(GateFolderError, manifest.ManifestError):
        answer = folder.read(path).answer
        evidence = hashlib.sha256(manifest.read(path)[1]).hexdigest()
    return WaiverRecord(len(history.entries), declared, series, answer, evidence)


def has_other_waivers(gate: Gate, path: Path) -> bool:
    """Return whether the network files now have other waivers than the gate in the folder applies."""
    return waiver_changes.declared_in(waiver_changes.read(path)[0]) != sources_of(gate).waivers


@contextmanager
def locked(campaign: Path, note: Callable[[str], None]) -> Iterator[int]:
    """Lock a campaign's folder, and yield a descriptor for its trials to inherit. Raises DirectoryError.

    Trials that outlive a killed campaign keep that descriptor locked, so a resume waits for their verdicts.
    """
    with ExitStack() as stack:
        descriptors = []
        for path in (campaign, campaign / trial_records.TRIALS):
            try:
                path.mkdir(exist_ok=True)
                descriptors.append(os.open(path, os.O_RDONLY))
            except OSError as error:
                raise DirectoryError(f"{path}: cannot be opened: {error.strerror}") from None
            stack.callback(os.close, descriptors[-1])
        campaign_fd, trials_fd = descriptors
        if not _try_lock(campaign_fd):
            raise DirectoryError(f"{campaign}: another process is running this campaign; wait for it to end")
        deadline = time.monotonic() + ORPHAN_TIMEOUT_S
        if not _try_lock(trials_fd):
            note("waiting for earlier trials to heal and end")
        while not _try_lock(trials_fd):
            if time.monotonic() > deadline:
                raise DirectoryError(f"{campaign}: earlier trials are still running; wait for them to end")
            time.sleep(0.2)
        yield trials_fd


def _try_lock(descriptor: int) -> bool:
    """Lock a file without blocking. Return False only if another process holds the lock."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        return not isinstance(error, BlockingIOError)  # some network file systems cannot lock folders
    return True

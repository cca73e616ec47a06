"""Preconditions for resuming a campaign: exclusive access to its folder and unchanged inputs."""

from __future__ import annotations

import fcntl
import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from faults.agent.processes.executables import is_program
from runner.campaigns import trial_identity
from runner.campaigns.attestation import resume_check
from runner.campaigns.gate import state
from runner.campaigns.gate.commands import GateCommands
from runner.campaigns.gate.folder import GateFolderError
from runner.campaigns.gate.gate_file import network_file_of, scenario_of
from runner.campaigns.gate.tally import identity_of, short_list
from runner.campaigns.model import Baseline, Gate
from runner.campaigns.trials import trial_records
from runner.campaigns.trials.history import read_history, unrecorded
from runner.campaigns.trials.sources import Sources, first_sources
from runner.records.run_directory import DirectoryError

ORPHAN_TIMEOUT_S = 180.0
"""How long trials may take to heal and end after their campaign was killed."""


def sources_of(gate: Gate) -> Sources:
    """Return a gate's scenario files, network files and reset programs, and the image that runs it."""
    file_pairs = {(series.file, series.network) for series in gate.series}
    files = {
        path
        for scenario_file, network_file in file_pairs
        for path in (scenario_file, network_file or network_file_of(scenario_file))
        if path
    }
    # Any argument of the reset command may name a program, relative to the gate file.
    reset_arguments = gate.reset.run if gate.reset else ()
    reset_paths = (os.path.join(gate.folder, argument) for argument in reset_arguments)
    return Sources([*files, *filter(is_program, reset_paths)], gate.image)


def changes(gate: Gate, campaign: Path) -> list[str]:
    """Describe the gate's inputs that have changed since the trials in the folder ``campaign`` ran."""
    history = read_history(campaign)
    # First compare the gate's own sources, such as the scenario files, with their hashes at its start.
    sources = sources_of(gate)
    original_hashes = first_sources(entry.attempt for entry in history.entries.values())
    changed = sources.changed(original_hashes)
    # Then compare the settings, files and programs with which each series ran.
    results = history.results
    local_series = () if gate.image else gate.series  # trials in pods read the image's files
    for series in local_series:
        recorded = identity_of([r for r in results if r.trial.series == series.name])
        if recorded.settings and (scenario := scenario_of(series)):
            changed += trial_identity.changes_since(recorded, scenario)
    return list(dict.fromkeys(changed))


def prepare_gate(gate: Gate, path: Path, baseline: Baseline | None, again: str = "") -> None:
    """Check that the trials in the folder ``path`` are still valid, then store the gate's definition there.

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
    if changed := changes(gate, path):
        raise GateFolderError(
            f"{path}: cannot resume, because inputs have changed: {short_list(changed)}; "
            f"restore them, or start again: {again}"
        )
    state.define(path, gate, baseline)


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

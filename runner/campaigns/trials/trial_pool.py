"""The pool that runs the trials of every campaign. Its users only choose the next trial.

The pool limits parallel trials, lets trials on one existing network take turns, resets that network between
them, waits for the lease of a killed trial, and records each trial before it starts.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from faults.name_lists import abbreviate
from runner.advised_commands import command
from runner.campaigns.model import GateTrial, Reset
from runner.campaigns.trials import network_reset, trial_records
from runner.campaigns.trials.disk_space import remove_data
from runner.campaigns.trials.history import Entry, History, read_entry, read_history
from runner.campaigns.trials.rollbacks import has_failed_rollback
from runner.campaigns.trials.sources import WAIVERS_CHANGED, Sources, first_sources
from runner.campaigns.trials.trial_processes import POLL_INTERVAL_S, Processes, ProcessExit
from runner.campaigns.trials.trial_records import TRIALS, Attempt, TrialExit
from runner.campaigns.trials.trial_results import read_result
from runner.engine.trial_request import TrialRequest
from runner.networks.existing_base import FoundDriver
from runner.records.exit_codes import ABORTED, BAD_INPUT, NOT_HEALED
from runner.records.run_directory import DirectoryError, require_space

LOCK_EXPIRY_S = FoundDriver.lease_s + 10
"""How long a killed trial may keep an existing network locked: its lease plus the time to heal."""


@dataclass
class TrialPool:
    """Runs trials in ``processes``, which the user enters.

    With ``folder``, each trial has a record there, and a result in ``history``. ``reset`` runs in
    ``reset_folder``. ``arguments`` are further flags of ``seatrial run``.
    """

    processes: Processes[Any]
    parallel: int = 1
    folder: Path | None = None
    never: Sequence[str] = ()
    sources: Sources | None = None
    reset: Reset | None = None
    reset_folder: str | None = None
    blames: bool = True
    """Whether records name the network, so that an unhealthy start counts against the trial before it."""
    arguments: Sequence[str] = ()
    note: Callable[[str], None] = lambda text: None
    on_result: Callable[[Entry], None] = lambda entry: None
    history: History = field(default_factory=History)
    failure: str = ""
    """Why no further trial may start."""
    left_fault: bool = False
    running: dict[GateTrial, tuple[Attempt, str]] = field(default_factory=dict)
    """The running trials, each with its record and its network."""
    _started: list[Attempt] = field(default_factory=list)
    _resetting: dict[str, tuple[GateTrial, str]] = field(default_factory=dict)
    """Networks that are being reset, each with the trial that waits for it and the name of its folder."""
    _used_networks: set[str | None] = field(default_factory=set)
    """The networks that trials have used. None is an unknown one, and so may be any."""
    _freshly_reset: set[str] = field(default_factory=set)
    """Networks that no trial has used since they were reset."""
    _locked_until: dict[str, float] = field(default_factory=dict)
    _keeps_failed: bool = True
    """Whether a failed trial's network may still be running on its data. Assumed until a trial starts."""
    _emptied: set[str] = field(default_factory=set)

    @property
    def is_busy(self) -> bool:
        """Whether a trial or a reset is running."""
        return bool(self.running or self._resetting)

    def recover(self) -> None:
        """Read the trials of earlier sessions, and block each network that a killed trial may still hold."""
        assert self.folder is not None
        # ``never`` names the predicates that no trial may violate.
        self.history = read_history(self.folder, never=self.never)
        self._started = [entry.attempt for entry in self.history.entries.values()]
        self._used_networks = {attempt.network for attempt in self._started}
        trial_records.create(self.folder, self._started)
        self._remove_spent_data()
        for attempt in self._started:
            if self.processes.auto and attempt.ending and attempt.ending.starved_among:
                self.processes.auto.back_off(attempt.ending.starved_among)
        last_by_network = {entry.attempt.network: entry for entry in self.history.entries.values()}
        for entry in last_by_network.values():
            # A trial without a recorded end may still hold the lease.
            if entry.attempt.ending is None and not entry.result.ended:
                self._mark_network_locked(entry.attempt.trial, entry.attempt.network)

    def has_room(self, network: str = "", series: str = "") -> bool:
        """Return whether a trial of ``series`` may start now. ``network`` is its existing network, if any."""
        busy_networks = [*self._resetting, *(trial_network for _, trial_network in self.running.values())]
        if len(busy_networks) >= self.parallel or self.failure or self.processes.stopped:
            return False
        if self.processes.auto and not self.processes.auto.admits(series):
            return False
        return not network or (
            network not in busy_networks and time.monotonic() >= self._locked_until.get(network, 0)
        )

    def offer(self, trial: GateTrial, request: TrialRequest, network: str = "") -> bool:
        """Start a trial if it can start now, and return whether it did. Raises DirectoryError.

        ``network`` identifies the existing network on which the trial runs, if any. If that network needs a
        reset, start the reset instead; the trial must be offered again. If the campaign's input files
        (``sources``) have changed, set ``failure``, which stops the pool.
        """
        if not self.has_room(network, trial.series):
            return False
        is_used = network and {network, None} & self._used_networks
        if self.sources and (changed := self.sources.changed(first_sources(self._started))):
            self.failure = f"{abbreviate(changed, 3)} changed after the first trial; restore it to resume"
        elif self.sources and self.sources.has_other_waivers():
            self.failure = WAIVERS_CHANGED
        elif self.reset and is_used and network not in self._freshly_reset:  # not reset since its last trial
            self._begin_reset(self.reset, network, trial, request)
        else:
            self._begin(trial, request, network)
        return trial in self.running

    def wait(self, within_s: float = POLL_INTERVAL_S) -> list[ProcessExit[GateTrial]]:
        """Return the trials that have exited, waiting up to ``within_s``. Raises DirectoryError."""
        trials = []
        if self.processes.auto:
            self.processes.auto.measure()
        for ended in self.processes.wait(within_s):
            if isinstance(ended.key, str):  # a reset is keyed by its network
                self._end_reset(ended, cancelled=bool(self.processes.stopped))
            else:
                self._end_trial(ended, cancelled=bool(self.processes.stopped))
                trials.append(ended)
        return trials

    def cancel(self, why: str) -> None:
        """Heal and end the running trials, and wait for them. Raises DirectoryError.

        If trials are running and the pool is not yet stopped, ``why`` becomes the reason for its stop.
        """
        if self.is_busy and not self.processes.stopped:
            self.processes.stop(why)
        while self.is_busy:
            self.wait()

    def _begin_reset(self, reset: Reset, network: str, trial: GateTrial, request: TrialRequest) -> None:
        """Start the reset of a network for which ``trial`` waits. Set ``failure`` if it cannot start."""
        self.note(f"resetting: {' '.join(reset.run)}")
        try:
            self.processes.start(network, network_reset.command(reset), folder=self.reset_folder)
            self._resetting[network] = trial, request.options.name
        except OSError as error:
            self.failure = f"the network could not be reset: {error.strerror}: {error.filename}"

    def _begin(self, trial: GateTrial, request: TrialRequest, network: str) -> None:
        """Record a trial, then start its process. Raises DirectoryError."""
        if self.folder:  # the campaign then stops, and can be resumed without having spent a trial
            require_space(self.folder)
        self._keeps_failed = request.options.keep_failed
        attempt = self._record(trial, request.options.name, network)
        self.running[trial] = attempt, network
        try:
            options = replace(request.options, name=attempt.run)
            self.processes.submit(trial, replace(request, options=options), self.arguments)
        except OSError as error:
            self._end_trial(ProcessExit(trial, ABORTED, out="", err=str(error)), cancelled=True)
            raise DirectoryError(f"{trial} cannot be started: {error}") from None
        if self.processes.auto and self.folder:
            self.processes.auto.begin(trial, self.processes.pid(trial), self.folder / TRIALS / attempt.run)

    def _record(self, trial: GateTrial, name: str, network: str) -> Attempt:
        """Create the record of a trial that is about to start, and mark its network as used.

        If the pool has a ``folder``, the record is written there, so that the campaign can be resumed. It
        then includes the hashes of the campaign's input files (``sources``), and a unique folder name for the
        trial: ``name``, or ``name-2`` and so on if that is taken.
        """
        attempt = Attempt(len(self._started) + 1, trial, name)
        if self.folder:
            taken = {earlier.run for earlier in self._started}
            free_name, number = name, 1
            while free_name in taken:
                number += 1
                free_name = f"{name}-{number}"
            attempt = replace(attempt, run=free_name, sources=self.sources.hashes() if self.sources else {})
            # With ``blames``, this trial is held responsible if the next one finds the network unhealthy.
            # That requires the network's name in the record.
            if self.blames:
                attempt = replace(attempt, network=network, after_reset=network in self._freshly_reset)
            trial_records.write(self.folder / trial_records.FOLDER, attempt)
            self._started.append(attempt)
        self._used_networks.add(network)
        self._freshly_reset.discard(network)
        return attempt

    def _end_reset(self, ended: ProcessExit[str], *, cancelled: bool) -> None:
        """Mark a network as reset. If the reset failed, stop the pool and record an inconclusive trial."""
        network = ended.key
        trial, name = self._resetting.pop(network)
        if not ended.code:
            self._freshly_reset.add(network)
        elif self.reset and not cancelled:
            # The release under test may be the cause, if it does not start. Record a trial, so that the
            # failure still counts when the campaign is resumed.
            reason = network_reset.describe_failure(self.reset, ended.code, ended.last_error_line)
            self.failure = f"the network could not be reset: {reason}"
            attempt = self._record(trial, name, network)
            self._close(attempt, TrialExit(ABORTED, "inconclusive", self.failure))

    def _end_trial(self, ended: ProcessExit[GateTrial], *, cancelled: bool) -> None:
        """Record how a trial ended, and handle a lease or fault that it left behind.

        ``cancelled`` is whether the pool had told its trials to stop. A fault left behind stops the pool.
        """
        attempt, network = self.running.pop(ended.key)
        code = ended.code
        killed_by_signal = code < 0
        if self.folder:
            result = read_result(attempt.trial, self.folder / TRIALS / attempt.run, never=self.never)
            if killed_by_signal:
                code = result.exit_code  # use the code that its run directory implies
            # The campaign's input files that have changed since the trial started.
            edited = tuple(self.sources.changed(attempt.sources)) if self.sources else ()
            # If a scenario that ran before is rejected after a reset, although no file was edited, the reset
            # must have left nodes missing.
            is_rejected_after_reset = code == BAD_INPUT and attempt.after_reset
            nodes_missing = is_rejected_after_reset and not edited and self._has_run(attempt.trial.series)
            blames_previous = result.has_previous_failed or has_failed_rollback(result)
            outcome = "violated" if ended.is_violated and not blames_previous else result.outcome
            starved_among = 0
            if auto := self.processes.auto:
                exited = replace(result, outcome=outcome, exit_code=code)
                starved_among = auto.end(exited, cancelled=cancelled)
            ending = TrialExit(
                exit_code=code,
                outcome=outcome,
                message="" if result.counts else ended.error_message,
                cancelled=cancelled,
                broken=result.broken,  # the violated predicates of ``never``
                edited=edited,
                nodes_missing=nodes_missing,
                starved_among=starved_among,
                damage=result.damage,
                unsupported=next(iter(ended.unsupported.values()), "") if code == BAD_INPUT else "",
            )
            self._close(attempt, ending)
        if killed_by_signal and not cancelled:  # the trial could not release its lease
            self._mark_network_locked(attempt.trial, network)
        if code == NOT_HEALED:
            self.left_fault = True
            heal = command("heal", self.folder) if self.folder else command("heal")
            self.failure = f"{attempt.trial} left a fault behind; to remove it: {heal}"

    def _has_run(self, series: str) -> bool:
        """Return whether the history has a run of a trial of this series."""
        return any(result.run and result.trial.series == series for result in self.history.results)

    def _close(self, attempt: Attempt, ending: TrialExit) -> None:
        """Write a trial's ending to its record, add its result to ``history``, and call ``on_result``.

        The result is read back from the folder, so that it is the same as when the campaign is resumed. A
        pool without a ``folder`` keeps no records.
        """
        if self.folder:
            attempt = replace(attempt, ending=ending)
            trial_records.write(self.folder / trial_records.FOLDER, attempt)
            self.history.entries[attempt.sequence] = entry = read_entry(self.folder, attempt, self.never)
            self._remove_spent_data()
            self.on_result(entry)

    def _remove_spent_data(self) -> None:
        """In a gate, delete the data of the trials that held, were cancelled, or that a held one replaces."""
        if not (self.folder and (self.folder / trial_records.CAMPAIGN_FILES[0]).exists()):
            return
        entries = [one for one in self.history.entries.values() if one.attempt.trial not in self.running]
        held = {one.attempt.trial.series for one in entries if one.result.outcome == "held"}
        for attempt, result in ((one.attempt, one.result) for one in entries):
            is_spent = attempt.trial.series in held or (attempt.ending and attempt.ending.cancelled)
            may_be_kept = self._keeps_failed and result.outcome != "held"
            is_needed = result.outcome == "violated" or result.damage or may_be_kept
            if is_spent and not is_needed and attempt.run not in self._emptied:
                remove_data(self.folder / TRIALS / attempt.run)
                self._emptied.add(attempt.run)

    def _mark_network_locked(self, trial: GateTrial, network: str | None) -> None:
        """Mark an existing network as unavailable until the lease of its killed trial has expired."""
        if network:
            self._locked_until[network] = time.monotonic() + LOCK_EXPIRY_S
            self.note(f"{trial} was lost: its lease on the network expires within {LOCK_EXPIRY_S:g} s")

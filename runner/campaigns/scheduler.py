"""Run the trials of a gate or sweep until the decision is certain.

Each trial is recorded before it starts, and all results are read back from the campaign's folder. Trials on
one existing network take turns, with the gate's reset command in between.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from runner.campaigns import network_reset, resume, trial_records
from runner.campaigns.gate.decision import Decision
from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.gate.state import decision_of
from runner.campaigns.gate.tally import short_list
from runner.campaigns.history import Entry, History, read_entry, read_history
from runner.campaigns.model import Baseline, Gate, GateTrial, Reset, Result, Series
from runner.campaigns.trial_order import remaining_trials
from runner.campaigns.trial_processes import Processes, ProcessExit, seatrial
from runner.campaigns.trial_records import Attempt, TrialExit
from runner.campaigns.trial_results import read_result
from runner.engine.clock import RunClock
from runner.networks.existing_base import FoundDriver
from runner.records.exit_codes import ABORTED, BAD_INPUT, NOT_HEALED
from runner.records.run_directory import DirectoryError, folder_name

TIME_LIMIT_REACHED = "the time limit was reached"
DECISION_FINAL = "the decision is final"
LOCK_EXPIRY_S = FoundDriver.lease_s + 10
"""How long a killed trial may keep an existing network locked: its lease plus the time to heal."""

Key = GateTrial | str
"""Identifies a subprocess: a trial, or the reset of the existing network with this key."""


class TrialProcesses(Processes[Key]):
    """Runs a gate's trials as local subprocesses."""

    def begin(
        self, trial: GateTrial, series: Series, *, out: Path, words: Sequence[str], run: str = ""
    ) -> None:
        """Start a trial with the options ``words``. Its folder is made in ``out``, named ``run`` if given."""
        argv = ["run", series.file, "--json", "--quiet", "--out", str(out), *words]
        argv += ["--run-name", run] if run else []
        argv += ["--network", series.network] if series.network else []
        argv += [w for name, value in series.params.items() for w in ("--param", f"{name}={value}")]
        argv += [w for path, value in series.sets.items() for w in ("--set", f"{path}={value}")]
        self.start_trial(trial, seatrial(*argv))


def result_of(
    trial: GateTrial, ended: ProcessExit[Key], trials: Path, *, never: Sequence[str] = ()
) -> Result:
    """Read the result of an exited trial from its run folder under ``trials``."""
    result = read_result(trial, ended.folder(trials), never=never, message=ended.error_message)
    return replace(result, exit_code=ended.code if ended.code >= 0 else result.exit_code)


def early_end_options(gate: Gate, series: Series, trial: GateTrial) -> list[str]:
    """Return the option that lets a trial end early, unless a rule needs the rest of the trial."""
    watches = bool(set(gate.rules.never) - set(series.ignores))
    if gate.brief and not watches:
        return ["--brief"]
    may_fail = gate.rules.allowed_failures(series.times) and not trial.undisturbed
    return [] if may_fail and (watches or gate.rules.slower is not None) else ["--fail-early"]


class CampaignScheduler:
    """One session of a campaign. ``results`` are the listed trials of an old folder without records.

    ``prepare`` is called once the folder is locked and earlier trials have ended. With ``first_seed``, trials
    with the same number have the same seed in every series.
    """

    def __init__(
        self,
        gate: Gate,
        folder: GateFolder,
        *,
        parallel: int,
        baseline: Baseline | None = None,
        results: Sequence[Result] = (),
        words: Sequence[str] = (),
        whole: bool = False,
        told: Callable[[Result], None] = lambda result: None,
        note: Callable[[str], None] = lambda text: None,
        trials: Callable[[], TrialProcesses] = TrialProcesses,
        prepare: Callable[[], None] = lambda: None,
        first_seed: int | None = None,
    ) -> None:
        self._gate, self._folder, self._parallel, self._baseline = gate, folder, parallel, baseline
        self._words, self._whole, self._told, self._note = list(words), whole, told, note
        self._trials, self._listed, self._prepare = trials, results, prepare
        self._first_seed = first_seed
        self._series = {s.name: s for s in gate.series}
        self._clock = RunClock()
        self._sources = resume.Sources(gate)
        self._history = History()
        self._decision = decision_of(gate, self._history, baseline)
        self.ended_by = ""
        """Why the session ended before all required trials had run."""
        self._started: list[Attempt] = []
        self._running: dict[GateTrial, Attempt] = {}
        self._resetting: dict[str, GateTrial] = {}
        """Networks that are being reset, each with the trial that waits for it."""
        self._fresh: set[str] = set()
        """Networks that no trial has used since they were reset."""
        self._held: dict[str, float] = {}
        """Network → until when a killed trial may still lock it."""

    @property
    def results(self) -> list[Result]:
        """The results so far, including those of earlier sessions."""
        return self._history.results

    def decision(self) -> Decision:
        """Return the decision on the trials that have ended."""
        return self._decision

    def run(self) -> Decision:
        """Run the remaining trials. Raises DirectoryError if the folder is in use or cannot be written."""
        with resume.locked(self._folder.path, self._note) as lock:
            self._prepare()
            self._recover()
            with self._trials() as processes:
                processes.inherited = (lock,)
                while self._step(processes):
                    for ended in processes.wait():
                        self._handle_exit(ended, cancelled=bool(processes.stopped))
        return self._decision

    def _recover(self) -> None:
        self._history = read_history(self._folder.path, never=self._gate.rules.never, listed=self._listed)
        self._started = [entry.attempt for entry in self._history.entries.values()]
        trial_records.create(self._folder.path, self._started)
        for entry in {e.attempt.network: e for e in self._history.entries.values()}.values():
            if entry.attempt.ending is None and not entry.result.ended:
                self._await_lease(entry.attempt)
        self._update()

    def _update(self) -> None:
        self._decision = decision_of(self._gate, self._history, self._baseline)
        self.ended_by = self.ended_by or self._decision.invalid
        self._folder.write(self._gate, self._decision, self.results, is_over=False)

    def _step(self, processes: TrialProcesses) -> bool:
        """Start or stop trials as the decision requires. Return whether there is anything to wait for."""
        is_settled, waiting = self._decision.is_settled, self._pending_trials()
        if processes.stopped and processes.stopped != DECISION_FINAL:
            # A cancelled trial waits again. If none does, the signal has cut nothing short.
            if waiting and not self._running:
                self.ended_by = self.ended_by or f"interrupted ({processes.stopped})"
        elif not self.ended_by and not processes.stopped:
            self._start(waiting, processes)
        if not (self._running or self._resetting) and (self.ended_by or processes.stopped or not waiting):
            return False
        if (is_settled or self.ended_by) and not self._whole and not processes.stopped:
            processes.stop(DECISION_FINAL if is_settled else self.ended_by)
        return True

    def _pending_trials(self) -> list[GateTrial]:
        if self.ended_by or (self._decision.is_settled and not self._whole):
            return []
        waiting = remaining_trials(
            self._gate, self._decision.tallies, self.results, self._running, whole=self._whole
        )
        limit = self._gate.time_s
        if limit is not None and self._clock.now() > limit and (waiting or self._running):
            self.ended_by = f"{TIME_LIMIT_REACHED} ({limit:g} s)"
        return waiting

    def _start(self, waiting: Sequence[GateTrial], processes: TrialProcesses) -> None:
        for trial in waiting:
            busy = [*self._resetting, *(attempt.network for attempt in self._running.values())]
            if len(busy) >= self._parallel or self.ended_by:
                return
            network = self._series[trial.series].network_key
            if network and (network in busy or self._clock.now() < self._held.get(network, 0.0)):
                continue
            is_used = network and any(a.network == network or a.imported for a in self._started)
            if changed := self._sources.changed(resume.first_sources(self._started)):
                self.ended_by = f"{short_list(changed)} changed after the first trial; restore it to resume"
            elif self._gate.reset and is_used and network not in self._fresh:
                self._reset(network, trial, self._gate.reset, processes)
            else:
                self._begin(trial, processes)

    def _begin(self, trial: GateTrial, processes: TrialProcesses) -> None:
        series, attempt = self._series[trial.series], self._record(trial)
        words = [*self._words, *early_end_options(self._gate, series, trial)]
        if self._first_seed is not None:
            words += ["--seed", str(self._first_seed + trial.number - 1)]
        if trial.undisturbed:
            words.append("--undisturbed")
        elif self._gate.rules.covers:
            words.append("--blind-spots")
        self._running[trial] = attempt
        try:
            processes.begin(trial, series, out=self._folder.trials, words=words, run=attempt.run)
        except OSError as error:
            self._handle_exit(ProcessExit(trial, ABORTED, "", str(error)), cancelled=True)
            raise DirectoryError(f"{trial} cannot be started: {error}") from None

    def _record(self, trial: GateTrial) -> Attempt:
        """Record a trial that is about to start, and choose the name of its folder."""
        series, taken = self._series[trial.series], {attempt.run for attempt in self._started}
        base = folder_name(series.name.partition(" ")[0] if series.values else series.name)
        names = (base if number == 1 else f"{base}-{number}" for number in itertools.count(1))
        run, network = next(name for name in names if name not in taken), series.network_key
        sequence = len(self._started) + 1
        attempt = Attempt(sequence, trial, run, network, network in self._fresh, self._sources.hashes())
        trial_records.write(self._folder.path / trial_records.FOLDER, attempt)
        self._started.append(attempt)
        self._fresh.discard(network)
        return attempt

    def _reset(self, network: str, trial: GateTrial, reset: Reset, processes: TrialProcesses) -> None:
        self._note(f"resetting: {' '.join(reset.run)}")
        try:
            processes.start(network, network_reset.command(reset), folder=self._gate.folder)
            self._resetting[network] = trial
        except OSError as error:
            self.ended_by = f"the network could not be reset: {error.strerror}: {error.filename}"

    def _handle_reset_exit(self, network: str, ended: ProcessExit[Key], *, cancelled: bool) -> None:
        trial = self._resetting.pop(network)
        if not ended.code:
            self._fresh.add(network)
        elif self._gate.reset and not cancelled:
            # A rollout also fails when the release does not start, so resuming must not be a free retry.
            reason = network_reset.describe_failure(self._gate.reset, ended.code, ended.last_error_line)
            self.ended_by = f"the network could not be reset: {reason}"
            self._close(self._record(trial), TrialExit(ABORTED, "inconclusive", self.ended_by))

    def _handle_exit(self, ended: ProcessExit[Key], *, cancelled: bool) -> None:
        if isinstance(ended.key, str):
            self._handle_reset_exit(ended.key, ended, cancelled=cancelled)
            return
        attempt = self._running.pop(ended.key)
        found = read_result(attempt.trial, self._folder.trials / attempt.run, never=self._gate.rules.never)
        ending = TrialExit(
            ended.code if ended.code >= 0 else found.exit_code,
            "violated" if ended.is_violated else found.outcome,
            "" if found.counts else ended.error_message,
            cancelled,
            found.broken,
            tuple(self._sources.changed(attempt.sources)),
        )
        if ended.code == BAD_INPUT and attempt.after_reset and not ending.edited:
            ran = any(r.run and r.trial.series == attempt.trial.series for r in self.results)
            ending = replace(ending, nodes_missing=ran)
        result = self._close(attempt, ending).result
        if ended.code < 0 and not cancelled:
            self._await_lease(attempt)
        if result.exit_code == NOT_HEALED:
            self.ended_by = f"{result.trial} left a fault behind; run 'seatrial heal' to remove it"
        elif result.exit_code == BAD_INPUT and not result.counts:
            self.ended_by = f"{result.trial} cannot be run: {result.reasons[0]}"
        elif result.unwell:
            self._stop_if_still_unhealthy(attempt.network, result)

    def _close(self, attempt: Attempt, ending: TrialExit) -> Entry:
        """Complete a trial's record, and read its result as any later session would."""
        attempt = replace(attempt, ending=ending)
        trial_records.write(self._folder.path / trial_records.FOLDER, attempt)
        entry = read_entry(self._folder.path, attempt, self._gate.rules.never)
        self._history.entries[attempt.sequence] = entry
        if not entry.is_interrupted:
            self._told(entry.result)
        self._update()
        return entry

    def _await_lease(self, attempt: Attempt) -> None:
        if attempt.network:
            self._held[attempt.network] = self._clock.now() + LOCK_EXPIRY_S
            self._note(
                f"{attempt.trial} was lost: its lease on the network expires within {LOCK_EXPIRY_S:g} s"
            )

    def _stop_if_still_unhealthy(self, network: str, result: Result) -> None:
        """End the session if a network is unhealthy from the start, or twice in a row."""
        own = [e.result for e in self._history.entries.values() if e.attempt.network == network]
        if all(r.unwell for r in own[-2:]):
            remedy = "" if self._gate.reset else ", or add a reset command: {reset: {run: […]}}"
            self.ended_by = f"the network remains unhealthy: {result.reasons[0]}; repair it{remedy}"

"""Runs trials serially against a long-lived testnet until a stop condition is met.

Each trial is a subprocess, as in a gate, and waits for the steady state itself. If the network is unhealthy,
the trial injects nothing and the next one checks again.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from runner.advised_commands import command
from runner.campaigns import trial_identity
from runner.campaigns.model import GateTrial, Result, Series
from runner.campaigns.resume import locked
from runner.campaigns.scheduler import TrialProcesses, request_for, result_of
from runner.campaigns.trials.history import LOST
from runner.campaigns.trials.trial_pool import TrialPool
from runner.campaigns.trials.trial_processes import ProcessExit
from runner.campaigns.trials.trial_results import read_result
from runner.campaigns.watch.error_budget import ErrorBudget
from runner.campaigns.watch.history import History, HistoryEntry, HistoryError
from runner.campaigns.watch.pacing import HEAL_S, HEALTH_CHECK_INTERVAL_S, Pace, next_trial
from runner.campaigns.watch.quiet_hours import TrialWindow
from runner.campaigns.watch.retention import KEEP_ALL, Retention, apply_retention, is_full
from runner.engine.run import RunOptions
from runner.exporters.exporter import UNHEALTHY_NETWORK
from runner.plan.descriptions import format_time
from runner.records.exit_codes import BAD_INPUT, NOT_HEALED
from runner.records.run_directory import RunDirectory

SIGNAL_POLL_S = 1.0
"""Maximum delay in reacting to a signal between trials."""


def wall_clock() -> datetime:
    """Return the UTC time. A monotonic clock will not do: pauses span restarts and reboots."""
    return datetime.now(UTC)


class WatchScheduler:
    """Runs ``series`` round-robin. ``limits`` holds each scenario's own time limit in seconds."""

    def __init__(
        self,
        series: Sequence[Series],
        history: History,
        pace: Pace,
        *,
        budgets: Sequence[ErrorBudget] = (),
        kept: Retention = KEEP_ALL,
        limits: Mapping[str, float] | None = None,
        words: Sequence[str] = (),
        on_trial: Callable[[HistoryEntry], None] = lambda past: None,
        note: Callable[[str], None] = lambda text: None,
        waits: Callable[[datetime, str, str], None] = lambda until, why, detail: None,
        now: Callable[[], datetime] = wall_clock,
        trials: Callable[[], TrialProcesses] = TrialProcesses,
        options: RunOptions | None = None,
    ) -> None:
        """Prepare a watch; ``run`` starts it.

        ``kept`` is the retention policy, ``words`` are arguments for the trial pool, and ``trials`` creates
        the manager of trial processes. ``waits`` is called before each wait between trials, with its end,
        reason and details.
        """
        self._series = {s.name: s for s in series}
        self._history = history
        self._pace = pace
        self._budgets = budgets
        self._retention = kept
        self._limits = limits or {}
        self._arguments = list(words)
        self._on_trial = on_trial
        self._note = note
        self._on_wait = waits
        self._now = now
        self._open_processes = trials
        self._options = options or RunOptions()
        self._inputs: dict[str, trial_identity.Identity] = {}
        self.spent = ""
        """Why the error budget is exhausted; empty if it is not."""
        self.ended_by = ""
        """Any other reason for stopping."""
        self.left_fault = False
        """Whether a trial could not heal."""

    def run(self) -> None:
        """Resume from the history, and run until a budget is exhausted or another stop condition is met."""
        with locked(self._history.path, self._note) as lock, self._open_processes() as processes:
            # Trial processes inherit the lock, so it stays held if a trial outlives this process.
            processes.inherited = (lock,)
            pool = TrialPool(processes, arguments=self._arguments, note=self._note)
            self._recover()
            while not (processes.stopped or self.ended_by):
                self._apply_retention()
                self._advance(pool, processes)
                if self.spent:
                    return
            if processes.stopped:
                self.ended_by = self.ended_by or f"interrupted ({processes.stopped})"

    def _advance(self, pool: TrialPool, processes: TrialProcesses) -> None:
        """Take one step of the watch: run the next trial if it is due, or else wait for it.

        To stop the watch, this sets ``spent`` if an error budget is exhausted, or ``ended_by`` if the trial
        can never run.
        """
        now, past = self._now(), self._history.past_trials
        self.spent = ""
        for budget in self._budgets:
            self.spent = budget.spent(past, now)  # why the budget is exhausted, or empty
            if self.spent:
                return
        trial = next_trial(list(self._series.values()), past)
        # The next period in which the trial may run, given the pace and the quiet hours.
        window = self._pace.next(past, trial.series, now)
        if window is None:
            self.ended_by = f"{trial.series} takes too long to fit between quiet hours"
        elif window.begins > now:
            reason = self._pace.wait_reason(past, window.begins, now)
            detail = _first_reason(past[-1].result) if reason == UNHEALTHY_NETWORK else ""
            self._on_wait(window.begins, reason, detail)
            self._wait(window.begins, processes)
        elif pool.has_room(self._series[trial.series].network_key):
            self._run_trial(trial, window, pool)
        else:
            pool.wait(SIGNAL_POLL_S)

    def _recover(self) -> None:
        """Add to the history the trials that ran, but that an earlier watch was killed too soon to record.

        Such a trial has a folder but no history entry. It is added if it was conclusive, or if it has a
        journal and was not interrupted. The other trials are left out, so they run again.
        """
        for folder in self._history.unlisted():
            run = RunDirectory(folder)
            trial = next_trial(list(self._series.values()), self._history.past_trials)
            result = read_result(trial, folder, message=LOST)
            is_conclusive = result.counts
            if is_conclusive or (run.has_journal and result.ended != "interrupt"):
                # Estimate the trial's end from the modification time of what it wrote last.
                last = next(path for path in (run.verdict, run.journal, folder) if path.exists())
                ended = min(self._now(), datetime.fromtimestamp(last.stat().st_mtime, UTC))
                self._note(f"{folder.name} was missing from the history, and is counted now")
                self._record_trial(HistoryEntry(ended - timedelta(seconds=result.took_s), ended, result))

    def _result(self, trial: GateTrial, ended: ProcessExit[Any], earlier_folders: Sequence[Path]) -> Result:
        """Read a trial's result, also if its process died before it named its folder."""
        result = result_of(trial, ended, self._history.trials)
        # If the process named no folder, use the latest one that has appeared since it started.
        unlisted_folders = [] if result.run else self._history.unlisted()
        new_folders = [path for path in unlisted_folders if path not in earlier_folders]
        if new_folders:
            self._refuse_full_disk()  # a full disk may be why the process died
            result = read_result(trial, new_folders[-1], message=ended.error_message)
            if ended.code >= 0:  # a negative code is a signal
                result = replace(result, exit_code=ended.code)
        return replace(result, outcome="violated") if ended.is_violated else result

    def _changes(self, result: Result) -> tuple[str, ...]:
        """Describe which inputs have changed since the same scenario's previous conclusive trial.

        The inputs identify what a trial tested. This trial's inputs are remembered for the next comparison.
        An inconclusive trial is neither compared nor remembered.
        """
        if not result.counts:  # inconclusive
            return ()
        series = result.trial.series
        current = trial_identity.of_run(self._history.trials / result.run)
        if series not in self._inputs:
            # Nothing is remembered yet, so use the history. The very first trial is compared with itself.
            runs = [
                entry.result.run
                for entry in self._history.past_trials
                if entry.result.counts and entry.result.trial.series == series
            ]
            self._inputs[series] = trial_identity.of_run(self._history.trials / runs[-1]) if runs else current
        before = self._inputs[series]
        self._inputs[series] = current
        return tuple(trial_identity.differences(before, current))

    def _wait(self, until: datetime, processes: TrialProcesses) -> None:
        """Sleep until a wall-clock time, or until a signal arrives."""
        local_time = until.astimezone(self._pace.quiet.zone)
        if (until - self._now()).total_seconds() > HEALTH_CHECK_INTERVAL_S:
            self._note(f"the next trial begins at {local_time:%a %H:%M %Z}")
        while not processes.stopped and (remaining_s := (until - self._now()).total_seconds()) > 0:
            processes.wait(min(remaining_s, SIGNAL_POLL_S))

    def _run_trial(self, trial: GateTrial, window: TrialWindow, pool: TrialPool) -> None:
        """Run one trial, wait for it, and add its result to the history. Raises HistoryError.

        ``window`` is the time until the next quiet hours, in which no trial may run. If the trial could
        outlast the window, it gets a shorter timeout. A trial that leaves a fault behind ends the watch. A
        trial that a signal cancels before it is conclusive is not recorded.
        """
        self._refuse_full_disk()
        began = self._now()
        series = self._series[trial.series]
        # Reserve time for healing before the quiet hours begin.
        available_s = window.left_s(began) - HEAL_S
        is_shortened = available_s < self._limits.get(trial.series, float("inf"))
        options = replace(self._options, timeout_s=available_s if is_shortened else None)
        # If the trial dies before it names its folder, that folder is recognized as the new one.
        earlier_folders = self._history.unlisted()
        pool.offer(trial, request_for(series, self._history.trials, options), series.network_key)
        trial_exit = _await_exit(pool)
        if trial_exit is None:
            return  # a signal came first
        ended = self._now()
        result = self._result(trial, trial_exit, earlier_folders)
        self.left_fault = result.exit_code == NOT_HEALED
        if self.left_fault:
            self.ended_by = (
                f"{trial} left a fault behind; to remove it: {command('heal', self._history.trials)}"
            )
        elif pool.processes.stopped and not result.counts:
            return  # a signal cancelled the trial before it was conclusive, so it runs again on resume
        # A trial that quiet hours cut short says nothing about the network's health.
        if is_shortened and result.outcome == "inconclusive" and result.took_s >= available_s:
            result = replace(result, unhealthy=False)
            self._note(f"{trial} was stopped because quiet hours are about to begin")
        elif trial_exit.code == BAD_INPUT or (trial_exit.code > 0 and not result.run):
            # The trial rejected its input, or failed before it had a run folder.
            self._refuse_full_disk()  # do not blame the network for a full disk
            result = _failed_start(result, stderr=trial_exit.err)
        self._record_trial(HistoryEntry(began, ended, result))

    def _record_trial(self, entry: HistoryEntry) -> None:
        """Add a trial to the history, and report when the network becomes unhealthy or recovers."""
        was_unhealthy = bool(self._history.past_trials) and self._history.past_trials[-1].result.unhealthy
        entry = replace(entry, changes=self._changes(entry.result))
        self._history.add(entry)
        self._on_trial(entry)
        if entry.result.unhealthy and not was_unhealthy:
            consequence = ", so no fault was injected" if entry.result.run else ""
            self._note(f"the network failed its health check{consequence}: {_first_reason(entry.result)}")
            self._note(
                f"repeating the health check every "
                f"{format_time(min(self._pace.every_s, HEALTH_CHECK_INTERVAL_S))}"
            )
        elif was_unhealthy and not entry.result.unhealthy:
            self._note("the network is healthy again; resuming trials")

    def _refuse_full_disk(self) -> None:
        """Raise HistoryError if the disk is full, so that the network is not blamed for it."""
        if is_full(self._history.trials, self._history.past_trials):
            raise HistoryError(f"{self._history.trials}: not enough disk space for another trial")

    def _apply_retention(self) -> None:
        """Apply the retention policy to old trials."""
        try:
            apply_retention(self._history.trials, self._history.past_trials, self._retention, self._now())
        except OSError as error:
            self._note(f"{error.filename}: old trials could not be compressed or deleted: {error.strerror}")


def _first_reason(result: Result) -> str:
    return result.reasons[0] if result.reasons else "no reason was reported"


def _await_exit(pool: TrialPool) -> ProcessExit[GateTrial] | None:
    """Wait until the pool is idle. Return the exit of its only trial, or None if no trial ran."""
    exits: list[ProcessExit[GateTrial]] = []
    while pool.is_busy:
        exits = pool.wait()
    return exits[0] if exits else None


def _failed_start(result: Result, *, stderr: str) -> Result:
    """Count a trial that could not start as an unhealthy network, with the end of its stderr as the reason.

    The files were valid when the watch began, so the set of nodes must have changed.
    """
    last_lines = stderr.strip().splitlines()[-2:]
    reasons = ("; ".join(last_lines),) if last_lines else result.reasons
    return replace(result, unhealthy=True, reasons=reasons)

"""Chooses the trials of a gate or sweep until the decision is certain."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from functools import partial
from math import inf
from pathlib import Path
from typing import Any

from runner.campaigns import resume
from runner.campaigns.gate.candidate import repeats
from runner.campaigns.gate.candidate.regressions import Repeats, failures_of
from runner.campaigns.gate.candidate.rules import is_futile
from runner.campaigns.gate.decision import Decision
from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.gate.state import decision_of
from runner.campaigns.gate.tally import short_list
from runner.campaigns.gate.trial_order import remaining_trials
from runner.campaigns.model import Baseline, Gate, GateTrial, Result, Series, TrialRole
from runner.campaigns.trials.history import Entry, History
from runner.campaigns.trials.long_trial import LongTrial
from runner.campaigns.trials.trial_pool import TrialPool
from runner.campaigns.trials.trial_processes import Processes, ProcessExit
from runner.campaigns.trials.trial_progress import Position, TrialProgress
from runner.campaigns.trials.trial_results import read_result
from runner.engine.clock import RunClock
from runner.engine.early_end import EarlyEndMode
from runner.engine.gate_check import GateNeeds
from runner.engine.run import RunOptions
from runner.engine.trial_request import TrialRequest
from runner.records.exit_codes import BAD_INPUT
from runner.records.run_directory import folder_name
from runner.reports.digest import comparisons
from runner.reports.digest.model import Item, Mark
from runner.reports.digest.text import LOG_WIDTH, item_lines

TIME_LIMIT_REACHED = "the time limit was reached"
DECISION_FINAL = "the decision is final"

Key = GateTrial | str
"""Identifies a subprocess: a trial, or the reset of the existing network with this key."""


class TrialProcesses(Processes[Key]):
    """Runs a campaign's trials and resets as local subprocesses."""

    def remote_position(self, trial: GateTrial) -> Position | None:
        """Return how far a trial on another machine has come. A local trial has its journal instead."""
        return None


def request_for(
    series: Series, out: Path, options: RunOptions, role: TrialRole | None = None
) -> TrialRequest:
    """Return the request for a trial of a series in a role, by default the series' own."""
    return TrialRequest(series.file, str(out), options, series.network, series.params, series.overrides(role))


def result_of(
    trial: GateTrial, ended: ProcessExit[Key], trials: Path, *, never: Sequence[str] = ()
) -> Result:
    """Read the result of an exited trial from its run folder under ``trials``."""
    result = read_result(trial, ended.folder(trials), never=never, message=ended.error_message)
    # A negative code is the signal that killed the process, not one of Seatrial's exit codes.
    return replace(result, exit_code=ended.code if ended.code >= 0 else result.exit_code)


def early_end(gate: Gate, series: Series, trial: GateTrial, *, whole: bool = False) -> EarlyEndMode:
    """Choose when a trial may end early. With ``whole``, the campaign goes on after any violation."""
    # ``ignores`` has the predicates of the ``never`` rule that this scenario does not check.
    checks_never_rule = bool(set(gate.rules.never) - set(series.ignores))
    if gate.brief and not checks_never_rule and not gate.rules.covers:
        return "decided"
    # Other rules need the rest of the trial. So do its times, or only the fast ones would be measured.
    is_measured = whole and not gate.candidate
    goes_on = is_measured or (gate.rules.allowed_failures(series.times) and not trial.undisturbed)
    return "" if goes_on else "violated"


class CampaignScheduler:
    """One session of a campaign.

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
        words: Sequence[str] = (),
        whole: bool = False,
        on_trial: Callable[[Result], None] = lambda result: None,
        note: Callable[[str], None] = lambda text: None,
        trials: Callable[[], TrialProcesses] = TrialProcesses,
        prepare: Callable[[], None] = lambda: None,
        first_seed: int | None = None,
        options: RunOptions | None = None,
        on_refusal: Callable[[Decision, Sequence[Result]], None] = lambda decision, results: None,
        shows_steps: bool = False,
    ) -> None:
        """Set up a session that runs up to ``parallel`` trials at once.

        ``whole`` runs all trials even after the decision is certain. ``words`` are further flags for each
        trial. ``trials`` creates the manager of the trial processes, and ``note`` receives progress lines.

        ``prepare`` is called once the folder is locked. With ``first_seed``, trial 1 gets that seed, trial 2
        the next one, and so on. ``on_refusal`` is called before the repeats of failed trials.
        """
        self._gate = gate
        self._folder = folder
        self._baseline = baseline
        self._run_all = whole
        self._on_trial = on_trial
        self._on_refusal = on_refusal
        self._progress = TrialProgress() if shows_steps else None
        self._open_processes = trials
        self._prepare = prepare
        self._first_seed = first_seed
        self._options = options or RunOptions()
        self._series = {s.name: s for s in gate.series}
        self._clock = RunClock()
        self._pool = TrialPool(
            processes=Processes(),
            parallel=parallel,
            folder=folder.path,
            never=gate.rules.never,
            sources=resume.sources_of(gate),
            reset=gate.reset,
            reset_folder=gate.folder,
            arguments=words,
            note=note,
            on_result=self._on_result,
        )
        self._long_trial = LongTrial(gate, self._pool, goes_on=lambda: False)
        self._decision = decision_of(gate, History(), baseline)
        self._announced: set[tuple[str, ...]] = set()
        self.ended_by = ""
        """Why the session ended before all required trials had run."""

    @property
    def results(self) -> list[Result]:
        """The results so far, including those of earlier sessions."""
        return self._pool.history.results

    def decision(self) -> Decision:
        """Return the decision on the trials that have ended."""
        return self._decision

    def run(self) -> Decision:
        """Run the remaining trials. Raises DirectoryError if the folder is in use or cannot be written."""
        pool = self._pool
        with resume.locked(self._folder.path, pool.note) as lock:
            self._prepare()
            pool.processes = self._open_processes()
            pool.recover()
            self._update_decision()
            self._new_differences()  # an earlier session has printed them
            # Trials inherit the lock, so that a resume waits for any that outlive this process.
            pool.processes.inherited = (lock,)
            with self._long_trial.shared(), pool.processes:
                while self._step(pool.processes):
                    self._wait()
                    self.ended_by = pool.failure or self.ended_by
            if not (self.ended_by or pool.processes.is_signalled):
                self._repeat_failures(lock)
        return self._decision

    def _wait(self) -> list[ProcessExit[GateTrial]]:
        pool = self._pool
        exits = pool.wait()
        runs = {trial: self._folder.trials / attempt.run for trial, (attempt, _) in pool.running.items()}
        if self._progress and (line := self._progress.line(self._clock.now(), runs, self._remote_position)):
            pool.note(line)
        return exits

    def _remote_position(self, trial: GateTrial) -> Position | None:
        processes = self._pool.processes
        return processes.remote_position(trial) if isinstance(processes, TrialProcesses) else None

    def _failures(self) -> list[Repeats]:
        """Return the failures that a repeat can explain. A tolerated one needs no explanation."""
        decision = self._decision
        is_blocked = decision.is_refused_by_trials or any(gap.cause == "total_stop" for gap in decision.gaps)
        return [
            one
            for one in failures_of(self._gate, [*self.results, *decision.interrupted], decision.on_previous)
            if (series := self._series.get(one.failure.trial.series)) and "previous" in series.timelines
            if decision.is_refused_by_trials or (is_blocked and one.shared) or one.failure.has_previous_failed
        ]

    def _repeat_failures(self, lock: int) -> None:
        """Repeat each series' first failed trial on both versions, unless an earlier session has begun to."""
        pool, ends_s = self._pool, self._clock.now() + repeats.MAX_S
        repeated = {
            one.failure.trial.series for one in self._failures() if one.previous or one.with_more_time
        }
        started = defaultdict[str, list[GateTrial]](list)

        def due() -> list[tuple[GateTrial, Result]]:
            left_s = ends_s - self._clock.now()
            return [
                (replace(trial, number=self._next_number(name)), one.failure)
                for one in self._failures()
                if (name := one.failure.trial.series) not in repeated
                and (trial := repeats.next_repeat(self._gate, one, started[name], left_s))
            ]

        if not due():
            return
        pool.processes = self._open_processes()
        with pool.processes:  # which handles the Ctrl-C that the announcement invites
            self._on_refusal(self._decision, self.results)
            pool.processes.inherited = (lock,)
            while pool.is_busy or (due() and not (pool.failure or pool.processes.stopped)):
                if self._clock.now() > (self._gate.time_s or inf) and not pool.processes.stopped:
                    pool.processes.stop(TIME_LIMIT_REACHED)
                for trial, failure in due():
                    if self._long_trial.offer(trial, partial(self._repeat_request, trial, failure)):
                        started[trial.series].append(trial)
                self._wait()

    def _next_number(self, series: str) -> int:
        trials = [
            *(entry.attempt.trial for entry in self._pool.history.entries.values()),
            *self._pool.running,
        ]
        return 1 + max(trial.number for trial in trials if trial.series == series)

    def _repeat_request(self, trial: GateTrial, failure: Result) -> TrialRequest:
        """A long trial is repeated for as long as it took to fail."""
        request = self._request(replace(failure.trial, role=trial.role, is_extra=False))
        name = request.options.name + "-previous" * (trial.role == "previous")
        deadline = {"network.recovery": f"{trial.recovery_s}s"} if trial.recovery_s else {}
        options = replace(request.options, seed=failure.seed, name=name, watch_s=failure.took_s)
        return replace(request, options=options, sets={**request.sets, **deadline})

    def _update_decision(self) -> None:
        """Recompute the decision, and write it to the campaign's folder."""
        self._decision = decision_of(self._gate, self._pool.history, self._baseline)
        self.ended_by = self.ended_by or self._decision.invalid
        self._folder.write(self._gate, self._decision, self.results, is_over=False)

    def _step(self, processes: TrialProcesses) -> bool:
        """Take one step of the session: start pending trials, or cancel those that can no longer matter.

        Return False once the session is over, because no trial is running and none will start.

        Two texts are empty until something ends the session early. ``processes.stopped`` is why the running
        trials were cancelled. ``ended_by`` is why the remaining trials will not start.
        """
        pool = self._pool
        is_settled = self._decision.is_settled
        waiting = self._pending_trials()
        stopped = processes.stopped  # read once: a signal that arrives later is left to the next step
        # A final decision also cancels trials, but that is no interruption.
        was_interrupted = stopped and stopped != DECISION_FINAL
        if was_interrupted:
            # Once the cancelled trials have exited, they are pending again. If none is pending, the
            # interruption came too late to matter.
            if waiting and not pool.running:
                self.ended_by = self.ended_by or f"interrupted ({stopped})"
        elif not self.ended_by:
            self._offer_trials(waiting, processes)
        has_trials_to_start = waiting and not self.ended_by and not stopped
        self._long_trial.update(
            waiting if has_trials_to_start else (), may_go_on=not (self.ended_by or stopped or is_settled)
        )
        if not pool.is_busy and not has_trials_to_start:
            return False
        # Running trials are cancelled once they cannot matter, unless all trials were requested.
        is_over = is_settled or self.ended_by
        if is_over and not self._run_all and not processes.stopped:
            processes.stop(DECISION_FINAL if is_settled else self.ended_by)
        return True

    def _offer_trials(self, waiting: Sequence[GateTrial], processes: TrialProcesses) -> None:
        """Offer the pending trials to the pool, and prestart a process if some must still wait."""
        pool = self._pool
        if self._gate.gaps:  # one trial is enough to find the other gaps
            waiting = waiting[: not pool.running]
        urgent = {tally.series.name for tally in self._decision.tallies if tally.needs_further_trial}
        for trial in self._long_trial.in_order(waiting):
            if self._long_trial.must_wait(trial, waiting):
                continue
            series = self._series[trial.series]
            is_urgent = trial.series in urgent and not series.is_long
            if self._long_trial.offer(trial, partial(self._request, trial)):
                if is_urgent:
                    self._pool.note(f"starting {trial}, {self._purpose(trial)}")
            elif is_urgent or series.overloads_host:  # smaller trials must not keep taking its place
                break
        self.ended_by = pool.failure  # empty unless the pool cannot continue, as after a failed reset
        if any(trial not in pool.running for trial in waiting):
            processes.prestart()

    def _comparisons(self) -> list[dict[str, Any]]:
        return self._decision.differences.to_json()["comparisons"] if self._decision.differences else []

    def _purpose(self, trial: GateTrial) -> str:
        """Say why a series that compares the versions gets a further trial."""
        assert self._decision.differences is not None
        if trial.series not in self._decision.differences.confirming:
            return "because its last trial missed an undisturbed period"
        design = self._series[trial.series].compares
        suspicions = (comparisons.label(one) for one in self._comparisons() if one["repeat"] == design)
        return f"to confirm a suspected difference: {short_list(list(dict.fromkeys(suspicions)))}"

    def _new_differences(self) -> list[Item]:
        """Return the differences that have been confirmed since the last call."""
        new = []
        for one in (one for one in self._comparisons() if one["status"] == "different"):
            if (key := (one["measure"], one["of"], *one["fields"])) not in self._announced:
                self._announced.add(key)
                new.append(Item(Mark.FAILED, comparisons.statement(one)))
        return new

    def _pending_trials(self) -> list[GateTrial]:
        """Return the trials that have yet to start, and set ``ended_by`` if the time limit has passed."""
        goes_on = self._run_all and not is_futile(self._gate, self.results)
        if self.ended_by or (self._decision.is_settled and not goes_on):
            return []
        running = self._pool.running
        results = [result for result in self.results if result.trial.series not in self._decision.left_out]
        waiting = remaining_trials(self._gate, self._decision.tallies, results, running, whole=self._run_all)
        limit_s = self._gate.time_s
        if limit_s is not None and self._clock.now() > limit_s and (waiting or running):
            self.ended_by = f"{TIME_LIMIT_REACHED} ({limit_s:g} s)"
        return waiting

    @property
    def _has_judged(self) -> bool:
        """Whether a trial was conclusive. A later one that lacks a check may yet show why."""
        return any(result.counts for result in self.results)

    def _needs(self) -> GateNeeds | None:
        """Return what a candidate's gate needs for its remaining trials."""
        if self._gate.candidate is None:
            return None
        remaining = (
            self._series[tally.series.name] for tally in self._decision.tallies if not tally.is_complete
        )
        return GateNeeds(
            hosts=[needs for series in remaining for needs in series.host_needs],
            gaps=[asdict(gap) for gap in self._gate.gaps],
            allows_same=self._gate.candidate.allows_same,
        )

    def _request(self, trial: GateTrial) -> TrialRequest:
        """Build a trial's request, with its folder name, seed and early-end mode."""
        series = self._series[trial.series]
        options = replace(
            self._options,
            name=folder_name(series.short_name),
            early=early_end(self._gate, series, trial, whole=self._run_all),
            seed=self._options.seed if self._first_seed is None else self._first_seed + trial.number - 1,
            undisturbed=trial.undisturbed,
            phase=None,
            needs_all_checks=bool(self._gate.candidate)
            and not (trial.role == "previous" or self._has_judged),
            gate_needs=None if trial.role == "previous" else self._needs(),
            blind_spots=bool(self._gate.rules.covers) and not trial.undisturbed,
        )
        return request_for(series, self._folder.trials, options, trial.role)

    def _on_result(self, entry: Entry) -> None:
        """Report a result and update the decision. End the session if more trials cannot help."""
        result = entry.result
        self._update_decision()
        if reason := self._decision.left_out.get(result.trial.series):
            self._pool.note(f"left out {result.trial.series}: {reason}")
            return
        if not (entry.is_interrupted or result.gaps):  # the decision follows, and gives the gaps
            self._on_trial(result)
        for line in item_lines(self._new_differences(), LOG_WIDTH):
            self._pool.note(line)
        if result.trial.is_repeat:
            return
        if result.exit_code == BAD_INPUT and not result.counts:
            self.ended_by = f"{result.trial} cannot be run: {result.reasons[0]}"
        elif result.unhealthy and self._remains_unhealthy(entry):
            remedy = "" if self._gate.reset else ", or add a reset command: {reset: {run: […]}}"
            self.ended_by = f"the network remains unhealthy: {result.reasons[0]}; repair it{remedy}"

    def _remains_unhealthy(self, entry: Entry) -> bool:
        """Return whether a trial's network was unhealthy in its last two trials, or in its only one."""
        entries = self._pool.history.entries.values()
        results = [other.result for other in entries if other.attempt.network == entry.attempt.network]
        return all(result.unhealthy for result in results[-2:])

"""Runs a search's schedules as recorded trials."""

from __future__ import annotations

import math
import shutil
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from runner.campaigns.explore.documents import trial_text, with_aged_volumes
from runner.campaigns.explore.hazards import cuts_power
from runner.campaigns.explore.search_space import Schedule, SearchSpace, rounds_of
from runner.campaigns.explore.symptoms import Symptom, symptoms_of, untyped_symptom
from runner.campaigns.gate.folder import TRIALS
from runner.campaigns.gate.gate_file import shared_network
from runner.campaigns.gate.tally import short_list
from runner.campaigns.model import GateTrial, Reset, Result
from runner.campaigns.trial_identity import Identity, conflicts
from runner.campaigns.trials.trial_pool import TrialPool
from runner.campaigns.trials.trial_processes import POLL_INTERVAL_S, Processes, ProcessExit
from runner.engine.early_end import EarlyEndMode
from runner.engine.run import RunOptions
from runner.engine.trial_request import TrialRequest
from runner.input_files import read_json
from runner.judge.excuses.host_stalls import REMEDY as MORE_RESOURCES
from runner.judge.verdict.outcome import UNVERIFIED
from runner.records.exit_codes import ABORTED, BAD_INPUT, NOT_HEALED
from runner.records.journal import JournalError, Reader
from runner.records.run_directory import RunDirectory, folder_name
from runner.records.verdict import ExpectationVerdict, FaultVerdict, Verdict
from runner.scenario.model import Scenario
from runner.state.occurrences import Event

UNREPLICATED_S = 0.5
"""A fault may also lose the writes that were acknowledged this long before it."""
AWAIT_SYNC = ("crash_point", "fsync")
OPTIONAL_KINDS = (*AWAIT_SYNC, "link", "clock", "starve")
"""The default faults that a trial can do without, as another fault or a busy host may hide their effect."""
COMPLETED = ("plan", "decided")
"""How a trial ends if its timeline was finished, or its result was known early."""


class Interrupted(Exception):
    """The search was interrupted; the message names the signal."""


class SearchError(Exception):
    """The search cannot continue. The message is user-facing.

    ``exit_code`` is the failing trial's, or the code for bad input.
    """

    def __init__(self, message: str, exit_code: int = BAD_INPUT) -> None:
        super().__init__(message)
        self.exit_code = exit_code


@dataclass(frozen=True)
class Trial:
    """A finished trial. ``executed_schedule`` has the rounds that it reached, with their victims."""

    schedule: Schedule
    executed_schedule: Schedule
    result: Result
    verdict: Verdict | None = None
    unsupported: Mapping[int, str] = field(default_factory=dict)
    """Default template → why a host refused the trial because of it."""

    @property
    def failed(self) -> bool:
        """Whether an expectation was violated."""
        return self.result.outcome == "violated"

    @property
    def is_complete(self) -> bool:
        """Whether it ran and judged everything, so that the absence of a symptom means something."""
        if self.result.outcome == "held":
            return True
        results = {e.verdict for e in self.verdict.expectations} if self.verdict else set()
        is_judged = self.failed or (results == {"held"} and not self.result.starved)
        return is_judged and self.result.ended in ("", *COMPLETED)

    @property
    def faults(self) -> list[FaultVerdict]:
        """The faults that were injected."""
        return _started_faults(self.verdict)

    @property
    def violation(self) -> ExpectationVerdict | None:
        """The most important violated expectation: an invariant, if there is one."""
        violated = (e for e in self.verdict.expectations if e.verdict == "violated") if self.verdict else ()
        return min(violated, key=lambda e: e.phase != "always", default=None)

    @property
    def reason(self) -> str:
        """The violated expectation's name and reason or, without one, the result's first reason.

        The violation is preferred, because the first reason may only say that later steps were not started.
        """
        violation = self.violation
        return f"{violation.name}: {violation.reason}" if violation else self.result.reasons[0]

    @property
    def uncounted_failure(self) -> str:
        """A failed recovery that is not a violation only because some fault was unverified, or ""."""
        expectations = self.verdict.expectations if self.verdict else ()
        return next((f"{e.name}: {e.reason}" for e in expectations if e.remedy == UNVERIFIED), "")

    @property
    def unexplained_outage(self) -> str:
        """Describe an outage that may be due to an overloaded host, as "NAME: REASON"; "" if there is none.

        The judge does not count such an outage as a violation. It can be recognized by its remedy,
        that of a host stall, on an ``always`` expectation.
        """
        expectations = self.verdict.expectations if self.verdict else ()
        outages = (e for e in expectations if (e.phase, e.remedy) == ("always", MORE_RESOURCES))
        return next((f"{e.name}: {e.reason}" for e in outages), "")

    @property
    def recovered(self) -> bool | None:
        """Whether the ``after`` expectations were met; None if unknown."""
        expectations = self.verdict.expectations if self.verdict else ()
        results = {expectation.verdict for expectation in expectations if expectation.phase == "after"}
        # If a fault was unverified, the judge does not call a failed recovery violated. It still failed.
        if self.uncounted_failure or "violated" in results:
            return False
        return True if results == {"held"} else None

    @property
    def suspect(self) -> str:
        """The name of the fault that probably made the network lose or duplicate writes, or ""."""
        loads = self.verdict.workload.values() if self.verdict else ()
        lost_writes = [write for load in loads for write in load.anomalies]
        return self.fault_before(min((write.acknowledged_s for write in lost_writes), default=-math.inf))

    def fault_before(self, at_s: float) -> str:
        """Return the last fault that began by ``UNREPLICATED_S`` after a time and may have acted, or ""."""
        started = _started_faults(self.verdict, until_s=at_s + UNREPLICATED_S)
        earlier = [fault for fault in started if fault.effective or fault.ended_by != "plan"]
        return max(earlier, key=lambda fault: fault.intervals[0].started_s or 0.0).name if earlier else ""


@dataclass
class TrialRunner:
    """Runs schedules on the trial pool.

    ``reset`` restores an existing network before each trial but the first. ``note`` receives progress lines.
    """

    scenario: Scenario
    space: SearchSpace
    folder: Path
    seed: int
    parallel: int = 1
    arguments: Sequence[str] = ()
    reset: Reset | None = None
    note: Callable[[str], None] = lambda text: None
    processes: Callable[[], Processes[Any]] = Processes
    trials: int = 0
    _is_stopped: Callable[[], bool] = lambda: False
    _running: dict[GateTrial, Schedule] = field(default_factory=dict)
    _symptoms_with_data: set[str] = field(default_factory=set)
    _inputs: Identity | None = None
    """The inputs of the conclusive trials; None until there is one."""
    allow_exec: bool = field(default=False, kw_only=True)
    prelude: Sequence[Mapping[str, Any]] = field(default=(), kw_only=True)
    """The steps with which every trial begins."""
    _symptoms_by_run: dict[str, list[Symptom]] = field(default_factory=dict, kw_only=True)

    @cached_property
    def _pool(self) -> TrialPool:
        pool = TrialPool(Processes(), folder=self.folder, blames=False)
        pool.recover()
        return pool

    def _run_schedules(self, schedules: Iterator[Schedule | None]) -> Generator[Trial]:
        """Run each schedule as a trial, and yield the trials as they finish.

        Running trials are cancelled if the caller closes the generator, or on a SearchError. Two problems
        take precedence over either: a signal, which raises Interrupted, and a fault that a trial left behind,
        which raises a SearchError of its own.
        """
        pool = self._pool
        pool.parallel = self.parallel
        pool.reset = self.reset
        pool.arguments = self.arguments
        pool.note = self.note
        with self.processes() as pool.processes:
            self._is_stopped = lambda: bool(pool.processes.stopped)
            try:
                yield from self._feed(schedules, pool)
            except GeneratorExit, SearchError:
                if pool.processes.stopped:  # a signal came while the last result was examined
                    self._end(pool)  # raises Interrupted or SearchError
                pool.cancel("cancelled")
                # The cancellation may have left a fault or met a signal. ``_end`` below raises for those.
                has_worse_problem = pool.left_fault or pool.processes.is_signalled
                if not has_worse_problem:
                    raise
            self._end(pool)

    def _feed(self, schedules: Iterator[Schedule | None], pool: TrialPool) -> Iterator[Trial]:
        """Start a trial for each schedule and yield the finished ones, until all have run or the pool stops.

        Each pass of the loop starts at most one trial, and then collects those that have ended. A None among
        ``schedules`` means that the search has no schedule ready yet.
        """
        # Trials with the same non-empty network key share that network, so the pool runs them serially.
        network = "existing" if self.reset or shared_network(self.scenario.network) else ""
        schedule: Schedule | None = None  # kept until the pool accepts it, as it may first reset the network
        has_more = True

        def has_stopped() -> bool:
            return bool(pool.failure or pool.processes.stopped)

        while (has_more or pool.is_busy) and not has_stopped():
            if has_more and pool.has_room(network):
                try:
                    schedule = schedule or next(schedules)
                except StopIteration:
                    has_more = False
                trial = GateTrial("explore", self.trials + 1)
                if schedule and pool.offer(trial, self._request(trial.number, schedule), network):
                    self.trials = trial.number
                    self._running[trial] = schedule
                    schedule = None
            # Block only if there is nothing to do but wait for the running trials.
            can_start_another = has_more and pool.has_room(network)
            is_finished = not has_more and not pool.is_busy
            timeout_s = 0 if can_start_another or is_finished else POLL_INTERVAL_S
            for ended in pool.wait(timeout_s):
                if not has_stopped():
                    result = _result_of(ended.key, pool)
                    yield self._accept(self._running.pop(ended.key), result, ended)

    def _end(self, pool: TrialPool) -> None:
        """Cancel and await the running trials. Raises SearchError or Interrupted if the pool was stopped."""
        stopped = pool.processes.stopped  # read first, because cancelling also stops the processes
        pool.cancel(pool.failure)
        if pool.failure:
            raise SearchError(pool.failure, NOT_HEALED if pool.left_fault else ABORTED)
        if stopped:
            raise Interrupted(stopped)

    def _scenario_for(self, schedule: Schedule) -> Scenario:
        needs_flush = any(step.aged and cuts_power(self.space.written(step)) for step in schedule)
        return with_aged_volumes(self.scenario) if needs_flush else self.scenario

    def _schedule_file(self, number: int) -> Path:
        return self.folder / "schedules" / f"{number}.yaml"

    def _request(self, number: int, schedule: Schedule) -> TrialRequest:
        """Write a schedule's scenario file, and return the request to run it as trial ``number``."""
        file = self._schedule_file(number)
        file.parent.mkdir(exist_ok=True)
        scenario = self._scenario_for(schedule)
        optional = OPTIONAL_KINDS if self.space.defaults else ()
        timeline = self.space.timeline(schedule, after=self.prelude)
        file.write_text(trial_text(scenario, timeline, self.seed, optional), encoding="utf-8")
        name = f"{folder_name(f'{self.scenario.name}-explored')}-{number}"
        early: EarlyEndMode = "unsafe" if any(load.find for load in scenario.workload) else "decided"
        options = RunOptions(
            seed=self.seed, early=early, name=name, allow_exec=self.allow_exec, skip_blind_spots=True
        )
        return TrialRequest(str(file), str(self.folder / TRIALS), options)

    def _check_inputs(self, result: Result) -> None:
        """Raise SearchError if a trial's inputs conflict with those of the earlier trials.

        The first trial that recorded its programs becomes the reference.
        """
        # Only the steps that age the volumes differ between the trials' set-ups, and they build nothing.
        if self._inputs and (changed := conflicts(self._inputs, result.identity, same_build=True)):
            raise SearchError(f"inputs changed during the search: {short_list(changed)}", ABORTED)
        if not self._inputs or not self._inputs.programs:
            self._inputs = result.identity

    def _accept(self, schedule: Schedule, result: Result, ended: ProcessExit[Any]) -> Trial:
        """Build the ``Trial`` record for a schedule whose process has ended, and print its progress line.

        The record has the steps that really ran, with their targets. If a host lacks support for a generated
        fault, the record says that instead. The nodes' data is deleted unless the trial failed in a new way.

        Raises SearchError if the inputs have changed, or if the network has never been able to start.
        """
        trial = self._trial_of(schedule, result, ended)
        if trial.unsupported:
            return trial
        # An inconclusive trial that ran to its end can count towards a pass too.
        if result.counts or result.ended in COMPLETED:
            self._check_inputs(result)
        # ``_inputs`` is None until a trial has finished, so the network may be unable to start at all.
        elif (
            ended.code in (BAD_INPUT, ABORTED) and not (trial.faults or result.began) and self._inputs is None
        ):
            raise SearchError(result.reasons[0], ended.code)
        fault_summary = "; ".join(
            " + ".join(map(self.space.kind, round_steps))
            for round_steps in rounds_of(trial.executed_schedule)
        )
        self.note(f"{result.trial.number:>4}  {result.outcome}: {fault_summary}")
        if result.outcome == "inconclusive" and result.reasons:
            self.note(f"      {result.reasons[0]}")
        self._discard_node_data(trial)
        return trial

    def _trial_of(self, schedule: Schedule, result: Result, ended: ProcessExit[Any]) -> Trial:
        verdict = stored_verdict(self.folder / TRIALS / result.run)
        faults = _started_faults(verdict)
        gave_up = ended.code in (BAD_INPUT, ABORTED) and not (faults or result.counts)
        if gave_up and (unsupported := self._unsupported(schedule, ended.unsupported)):
            return Trial(schedule, executed_schedule=(), result=result, unsupported=unsupported)
        return Trial(
            schedule, self._executed_steps(schedule, faults, is_conclusive=result.counts), result, verdict
        )

    def _executed_steps(
        self, schedule: Schedule, faults: Sequence[FaultVerdict], *, is_conclusive: bool
    ) -> Schedule:
        """Return the part of a schedule that a trial really ran, with each step's targets filled in.

        A schedule consists of rounds of steps, and a trial may end before its last round. ``faults`` are the
        faults that started. The rounds after the last of them are dropped.
        """
        # Step name → targets. An occurrence of a repeated step is named STEP.NUMBER.
        victims = {fault.name.partition(".")[0]: fault.targets for fault in faults}
        steps = [replace(step, victims=victims.get(self.space.name(step), step.victims)) for step in schedule]
        started_rounds = [step.round for step in steps if self.space.name(step) in victims]
        # If no fault started, assume that a conclusive trial ran all rounds, and any other only the first.
        fallback_round = schedule[-1].round if is_conclusive else schedule[0].round
        last_round = max(started_rounds, default=fallback_round)
        return tuple(step for step in steps if step.round <= last_round)

    def _cancelled_failures(self) -> Iterator[Trial]:
        """Yield the trials that were violated although nobody waited for their result."""
        running, self._running = self._running, {}
        for entry in self._pool.history.entries.values() if running else ():
            result = entry.result
            if (schedule := running.get(entry.attempt.trial)) and result.outcome == "violated":
                verdict = stored_verdict(self.folder / TRIALS / result.run)
                executed = self._executed_steps(schedule, _started_faults(verdict), is_conclusive=True)
                yield Trial(schedule, executed, result, verdict)

    def _stored_trial(self, schedule: Schedule, run: Path | None) -> Trial | None:
        """Return a trial of an earlier search, if its folder still exists."""
        verdict = stored_verdict(run) if run else None
        results = self._pool.history.results if verdict else ()
        return next(
            (Trial(schedule, schedule, r, verdict) for r in results if run and r.run == run.name), None
        )

    def _journal(self, trial: Trial) -> Iterator[Event]:
        """Yield a trial's events. Its result already reports a damaged journal."""
        if trial.result.run:
            with suppress(OSError, JournalError):
                yield from Reader(RunDirectory(self.folder / TRIALS / trial.result.run).journal)

    def _symptoms(self, trial: Trial) -> list[Symptom]:
        """Return the ways in which a trial was violated, the worst first."""
        if not trial.failed:
            return []
        run = trial.result.run
        if not run or run not in self._symptoms_by_run:
            typed = symptoms_of(self.scenario, trial.verdict, self._journal(trial)) if trial.verdict else []
            self._symptoms_by_run[run] = typed or [untyped_symptom(self.scenario, trial.reason)]
        return self._symptoms_by_run[run]

    def _discard_node_data(self, trial: Trial) -> None:
        """Keep the nodes' data only for the first failure of each symptom, or a search fills the disk."""
        keys = {symptom.key for symptom in self._symptoms(trial)}
        keys |= {"uncounted"} if trial.uncounted_failure else set()
        if keys - self._symptoms_with_data:
            self._symptoms_with_data |= keys
        elif trial.result.run:
            shutil.rmtree(self.folder / TRIALS / trial.result.run / "data", ignore_errors=True)

    def _unsupported(self, schedule: Schedule, refusals: Mapping[str, str]) -> dict[int, str]:
        """Return the default faults in a schedule that a host cannot inject, as template index → reason.

        The search generates each step from a template. Default templates are those that Seatrial chose,
        rather than the user. ``refusals`` maps the name of each step that a host refused to the reason.
        """
        reasons: dict[int, str] = {}
        for step in schedule:
            if step.template in self.space.defaults:
                name = self.space.name(step)
                if name in refusals:
                    reasons[step.template] = refusals[name]
        return reasons


def stored_verdict(run: Path) -> Verdict | None:
    """Return a trial's verdict, or None if it is missing or damaged."""
    try:
        return Verdict.from_json(read_json(RunDirectory(run).verdict))
    except OSError, ValueError:
        return None


def _result_of(trial: GateTrial, pool: TrialPool) -> Result:
    """Return the result of a trial that the pool has finished."""
    return next(entry.result for entry in pool.history.entries.values() if entry.attempt.trial == trial)


def _started_faults(verdict: Verdict | None, until_s: float = math.inf) -> list[FaultVerdict]:
    """Return the verdict's faults that had started by ``until_s``."""
    faults = verdict.faults if verdict else ()
    return [
        fault
        for fault in faults
        if any(
            interval.started_s is not None and interval.started_s <= until_s for interval in fault.intervals
        )
    ]

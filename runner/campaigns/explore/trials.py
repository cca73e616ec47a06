"""Runs a search's schedules as recorded trials."""

from __future__ import annotations

import math
import shutil
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from runner.campaigns import network_reset, trial_records
from runner.campaigns.explore.documents import trial_text
from runner.campaigns.explore.findings import symptom_of
from runner.campaigns.explore.search_space import Schedule, SearchSpace, rounds_of
from runner.campaigns.gate.folder import TRIALS
from runner.campaigns.gate.tally import short_list
from runner.campaigns.history import read_entry
from runner.campaigns.model import GateTrial, Reset, Result
from runner.campaigns.trial_identity import Identity, conflicts
from runner.campaigns.trial_processes import POLL_INTERVAL_S, Processes, ProcessExit, seatrial
from runner.campaigns.trial_records import Attempt, TrialExit
from runner.campaigns.trial_results import read_result
from runner.input_files import read_json
from runner.judge.outcome import UNVERIFIED
from runner.networks.drivers import nodes_of
from runner.records.exit_codes import ABORTED, BAD_INPUT, NOT_HEALED
from runner.records.migration.verdicts import symptom
from runner.records.run_directory import RunDirectory, folder_name
from runner.records.verdict import ExpectationVerdict, FaultVerdict, Verdict
from runner.scenario.model import Scenario

UNREPLICATED_S = 0.5
"""A fault may also lose the writes that were acknowledged this long before it."""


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
    """A finished trial. ``ran`` has the rounds of ``schedule`` that it reached, with their victims."""

    schedule: Schedule
    ran: Schedule
    result: Result
    verdict: Verdict | None = None
    unsupported: Mapping[int, str] = field(default_factory=dict)
    """Default template → why a host refused the trial because of it."""

    @property
    def failed(self) -> bool:
        """Whether an expectation was violated."""
        return self.result.outcome == "violated"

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
        """The violation. The verdict's first reason may only say that later steps were not started."""
        found = self.violation
        return f"{found.name}: {found.reason}" if found else self.result.reasons[0]

    @property
    def uncounted_failure(self) -> str:
        """A failed recovery that is not a violation only because some fault was unverified, or ""."""
        expectations = self.verdict.expectations if self.verdict else ()
        return next((f"{e.name}: {e.reason}" for e in expectations if e.remedy == UNVERIFIED), "")

    @property
    def recovered(self) -> bool | None:
        """Whether the ``after`` expectations were met; None if unknown."""
        results = (
            {e.verdict for e in self.verdict.expectations if e.phase == "after"} if self.verdict else set()
        )
        if self.uncounted_failure or "violated" in results:
            return False
        return True if results == {"held"} else None

    @property
    def suspect(self) -> str:
        """The last step that began before the first lost write was acknowledged, or ""."""
        loads = self.verdict.workload.values() if self.verdict else ()
        lost_s = min((write.acknowledged_s for load in loads for write in load.astray), default=-math.inf)
        before = _started_faults(self.verdict, lost_s + UNREPLICATED_S)
        return max(before, key=lambda f: f.intervals[0].started_s or 0.0).name if before else ""


@dataclass
class TrialRunner:
    """Starts, records and awaits trials.

    ``reset`` restores an existing network before each trial but the first. ``note`` receives progress lines.
    """

    scenario: Scenario
    space: SearchSpace
    folder: Path
    seed: int
    parallel: int = 1
    words: Sequence[str] = ()
    reset: Reset | None = None
    note: Callable[[str], None] = lambda text: None
    processes: Callable[[], Processes[int]] = Processes
    trials: int = 0
    _is_stopped: Callable[[], bool] = lambda: False
    _running: dict[int, Attempt] = field(default_factory=dict)
    _symptoms_with_data: set[str] = field(default_factory=set)
    _inputs: Identity | None = None
    """The inputs of the conclusive trials; None until there is one."""

    def _run_schedules(self, schedules: Iterator[Schedule | None]) -> Generator[Trial, None, None]:
        """Run schedules and yield results as they finish. A None input means that none is ready yet."""
        busy: dict[int, Schedule] = {}
        left = True
        with self.processes() as processes:
            self._is_stopped = lambda: bool(processes.stopped)
            while left or busy:
                waits_s = POLL_INTERVAL_S
                while left and len(busy) < self.parallel and not processes.stopped:
                    try:
                        schedule = next(schedules)
                    except StopIteration:
                        left = False
                        break
                    if schedule is None:
                        waits_s = 0.0
                        break
                    if self.reset is not None and self.trials:
                        self._reset_network(self.reset, processes)
                        if processes.stopped:
                            break
                    busy[self._start(schedule, processes)] = schedule
                for ended in processes.wait(waits_s):
                    schedule = busy.pop(ended.key)
                    result = self._result(ended, cancelled=bool(processes.stopped))
                    if ended.code == NOT_HEALED:
                        text = f"trial {ended.key} left a fault behind: run 'seatrial heal'"
                        raise SearchError(text, NOT_HEALED)
                    if not processes.stopped:
                        yield self._accept(schedule, result, ended)
                if processes.stopped and not busy:
                    raise Interrupted(processes.stopped)

    def _reset_network(self, reset: Reset, processes: Processes[int]) -> None:
        """Run the reset command and wait for it. No trial is running, since they share the network."""
        self.note(f"resetting: {' '.join(reset.run)}")
        try:
            processes.start(0, network_reset.command(reset))
        except OSError as error:
            raise SearchError(f"the network could not be reset: {error.strerror}: {error.filename}") from None
        ended: list[ProcessExit[int]] = []
        while not ended:
            ended = processes.wait()
        if ended[0].code and not processes.stopped:
            why = network_reset.describe_failure(reset, ended[0].code, ended[0].last_error_line)
            raise SearchError(f"the network could not be reset: {why}", ABORTED)

    def _command(self, number: int, schedule: Schedule) -> list[str]:
        file = self.folder / "schedules" / f"{number}.yaml"
        file.parent.mkdir(exist_ok=True)
        file.write_text(trial_text(self.scenario, self.space.timeline(schedule), self.seed), encoding="utf-8")
        out = ["--out", str(self.folder / TRIALS), "--seed", str(self.seed)]
        return seatrial("run", str(file), "--json", "--quiet", "--brief", *out, *self.words)

    def _start(self, schedule: Schedule, processes: Processes[int]) -> int:
        """Record a trial, start it, and return its number."""
        number = self.trials = self.trials + 1
        run = f"{folder_name(f'{self.scenario.name}-explored')}-{number}"
        self._running[number] = Attempt(number, GateTrial("explore", number), run)
        trial_records.create(self.folder, ())
        trial_records.write(self.folder / trial_records.FOLDER, self._running[number])
        processes.start_trial(number, [*self._command(number, schedule), "--run-name", run])
        return number

    def _result(self, ended: ProcessExit[int], *, cancelled: bool) -> Result:
        """Complete a trial's record, and read its result from its folder."""
        attempt = self._running.pop(ended.key)
        found = read_result(attempt.trial, self.folder / TRIALS / attempt.run)
        code = ended.code if ended.code >= 0 else found.exit_code
        outcome = "violated" if ended.is_violated else found.outcome
        ending = TrialExit(code, outcome, "" if found.counts else ended.error_message, cancelled)
        attempt = replace(attempt, ending=ending)
        trial_records.write(self.folder / trial_records.FOLDER, attempt)
        return read_entry(self.folder, attempt, ()).result

    def _accept(self, schedule: Schedule, result: Result, ended: ProcessExit[int]) -> Trial:
        """Take a result into the search. Raises SearchError if the search cannot continue after it."""
        verdict = stored_verdict(self.folder / TRIALS / result.run)
        faults = _started_faults(verdict)
        if result.counts:
            if self._inputs and (changed := conflicts(self._inputs, result.identity)):
                raise SearchError(f"inputs changed during the search: {short_list(changed)}", ABORTED)
            if not (self._inputs and self._inputs.programs):
                self._inputs = result.identity
        elif ended.code in (BAD_INPUT, ABORTED) and not faults:
            if unsupported := self._unsupported(schedule, ended.unsupported):
                return Trial(schedule, (), result, unsupported=unsupported)
            if self._inputs is None and not result.began:
                raise SearchError(result.reasons[0], ended.code)
        victims = {fault.name.partition(".")[0]: fault.targets for fault in faults}
        steps = [replace(step, victims=victims.get(self.space.name(step), ())) for step in schedule]
        unknown = schedule[-1 if result.counts else 0].round
        last = max((s.round for s in steps if self.space.name(s) in victims), default=unknown)
        ran = tuple(step for step in steps if step.round <= last)
        shown = "; ".join(" + ".join(map(self.space.kind, steps)) for steps in rounds_of(ran))
        self.note(f"{result.trial.number:>4}  {result.outcome}: {shown}")
        trial = Trial(schedule, ran, result, verdict)
        self._discard_node_data(trial)
        return trial

    def _symptom(self, trial: Trial) -> str:
        """Identify a trial's failure, so that equal failures are recognised; "" if it has none."""
        if not trial.failed:
            return "uncounted" if trial.uncounted_failure else ""
        if (found := trial.violation) and found.causes:
            return symptom_of(found)
        return symptom(trial.reason, {node.name for node in nodes_of(self.scenario.network)})

    def _discard_node_data(self, trial: Trial) -> None:
        """Keep the nodes' data only for the first failure of each symptom, or a search fills the disk."""
        failure = self._symptom(trial)
        if failure and failure not in self._symptoms_with_data:
            self._symptoms_with_data.add(failure)
        elif trial.result.run:
            shutil.rmtree(self.folder / TRIALS / trial.result.run / "data", ignore_errors=True)

    def _unsupported(self, schedule: Schedule, refusals: Mapping[str, str]) -> dict[int, str]:
        """Return the default templates for which a host lacks a capability, each with the reason."""
        return {
            step.template: refusals[name]
            for step in schedule
            if step.template in self.space.defaults and (name := self.space.name(step)) in refusals
        }


def stored_verdict(run: Path) -> Verdict | None:
    """Return a trial's verdict, or None if it is missing or damaged."""
    try:
        return Verdict.from_json(read_json(RunDirectory(run).verdict))
    except (OSError, ValueError):
        return None


def _started_faults(verdict: Verdict | None, until_s: float = math.inf) -> list[FaultVerdict]:
    faults = verdict.faults if verdict else ()
    return [f for f in faults if any(i.started_s is not None and i.started_s <= until_s for i in f.intervals)]

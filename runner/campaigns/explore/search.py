"""Runs random schedules on live networks until one fails, then shrinks and confirms it."""

from __future__ import annotations

import json
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from runner.campaigns import network_reset, trial_records
from runner.campaigns.explore.search_space import Schedule, SearchSpace
from runner.campaigns.explore.shrink import shrink_schedule
from runner.campaigns.explore.simulate import can_simulate, fails_in_simulation
from runner.campaigns.gate.folder import TRIALS
from runner.campaigns.gate.tally import short_list
from runner.campaigns.history import read_entry
from runner.campaigns.model import GateTrial, Reset, Result
from runner.campaigns.trial_identity import Identity, conflicts
from runner.campaigns.trial_processes import POLL_INTERVAL_S, Processes, ProcessExit, seatrial
from runner.campaigns.trial_records import Attempt, TrialExit
from runner.campaigns.trial_results import read_result
from runner.chaostoolkit.translation.yaml_writer import comment, items, lines
from runner.engine.clock import RunClock
from runner.networks.drivers import nodes_of
from runner.plan.model import Plan, PlanError
from runner.plan.planner import make
from runner.records.exit_codes import ABORTED, BAD_INPUT, NOT_HEALED
from runner.records.run_directory import RunDirectory, folder_name
from runner.scenario import load
from runner.scenario.model import Scenario
from runner.scenario.validation import RESOLVED

FOUND = "found.yaml"
CONFIRMATION_RUNS = 3
SIMULATION_BUDGET_S = 180.0
"""Time limit for simulations, which matters on a busy machine."""
MAX_GENERATION_ATTEMPTS = 200
"""The search gives up after this many consecutive duplicate or unplannable schedules."""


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
class Counterexample:
    """The smallest schedule that was seen to break the network."""

    file: Path
    timeline: Sequence[Mapping[str, Any]]
    reason: str
    broke: int
    tried: int
    """The number of confirmation runs; ``broke`` counts those that reproduced the failure."""


@dataclass
class Search:
    """One search for a failing schedule.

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
    _clock: RunClock = field(default_factory=RunClock)
    _reasons: dict[Schedule, str] = field(default_factory=dict)
    _is_stopped: Callable[[], bool] = lambda: False
    _running: dict[int, Attempt] = field(default_factory=dict)
    _inputs: Identity | None = None
    """The inputs of the conclusive trials; None until there is one."""

    def run(self, *, most: int | None, within_s: float | None, rehearsals: int = 0) -> Counterexample | None:
        """Return a schedule that breaks the network, or None. Raises Interrupted and SearchError.

        If the network can be simulated, up to ``rehearsals`` schedules are simulated first.
        """
        hints = self._simulated_failures(rehearsals) if can_simulate(self.scenario.network) else iter(())
        seen_once = None
        for schedules in (hints, self._random_schedules(most, within_s)):
            while broken := self._first_failure(schedules):
                found = self._shrink_and_confirm(broken)
                if found.broke:
                    return found
                seen_once = seen_once or found
                self.note("the failure did not reproduce; continuing the search")
        return seen_once

    def _shrink_and_confirm(self, broken: Schedule) -> Counterexample:
        """Shrink a failing schedule and rerun it to confirm the failure.

        If only the original schedule reproduces the failure, return the original.
        """
        self.note(f"found a failure after {self.trials} trials; shrinking the fault schedule")
        least = shrink_schedule(broken, lambda schedules: self._first_failure(iter(schedules)))
        again = self._run_all([least] * CONFIRMATION_RUNS)
        if least != broken and not any(map(_is_broken, again)):
            self.note("the shrunk schedule did not reproduce the failure; retrying the original schedule")
            before = self._run_all([broken] * CONFIRMATION_RUNS)
            if any(map(_is_broken, before)):
                least, again = broken, before
        broke = sum(map(_is_broken, again))
        text = f"{self._reasons[least]} (reproduced in {broke} of {len(again)} reruns)"
        file = self._write_found(least, text)
        return Counterexample(file, self.space.timeline(least), self._reasons[least], broke, len(again))

    def _random_schedules(self, most: int | None, within_s: float | None) -> Iterator[Schedule]:
        """Yield distinct, plannable random schedules until the budget is spent."""
        rng, seen = random.Random(self.seed), set[Schedule]()
        while (most is None or len(seen) < most) and (within_s is None or self._clock.now() < within_s):
            for _ in range(MAX_GENERATION_ATTEMPTS):
                schedule = self.space.generate(rng)
                if schedule not in seen and not (why := self._plan(schedule)[1]):
                    break
            else:
                if not seen:
                    raise SearchError(
                        f"none of {MAX_GENERATION_ATTEMPTS} random fault schedules can be planned: {why}"
                    )
                return
            seen.add(schedule)
            yield schedule

    def _simulated_failures(self, most: int) -> Iterator[Schedule | None]:
        """Yield shrunk schedules that break the simulation, as candidates for live trials.

        Yield None after every other simulation, so that the caller can attend to running trials.
        """
        rng, told, spent_s = random.Random(self.seed), set[Schedule](), 0.0
        for number in range(1, most + 1):
            if spent_s > SIMULATION_BUDGET_S:
                return
            began_s = self._clock.now()
            schedule: Schedule | None = self.space.generate(rng)
            if schedule and self._breaks_simulation(schedule):
                schedule = shrink_schedule(
                    schedule, lambda some: next(filter(self._breaks_simulation, some), None)
                )
            else:
                schedule = None
            spent_s += self._clock.now() - began_s
            if schedule is None or schedule in told:
                yield None
                continue
            told.add(schedule)
            self.note(f"simulated {number} fault schedules and found a failing one; trying it on live nodes")
            yield schedule

    def _breaks_simulation(self, schedule: Schedule) -> bool:
        """Return whether a schedule breaks the simulation; False once interrupted, to stop quickly."""
        plan, _ = self._plan(schedule)
        return plan is not None and not self._is_stopped() and bool(fails_in_simulation(plan))

    def _plan(self, schedule: Schedule) -> tuple[Plan | None, str]:
        """Return a schedule's plan, or None and the reason why it cannot be planned."""
        loaded = load(self._document(schedule))
        if loaded.scenario is None:
            return None, str(loaded.problems[0])
        try:
            return make(loaded.scenario, nodes_of(loaded.scenario.network), self.seed), ""
        except PlanError as error:
            return None, str(error)

    # -- trials

    def _first_failure(self, schedules: Iterator[Schedule | None]) -> Schedule | None:
        """Return the first schedule that breaks the network, and stop the other trials."""
        return next((s for s, result in self._run_schedules(schedules) if _is_broken(result)), None)

    def _run_all(self, schedules: Sequence[Schedule]) -> list[Result]:
        return [result for _, result in self._run_schedules(iter(schedules))]

    def _run_schedules(self, schedules: Iterator[Schedule | None]) -> Iterator[tuple[Schedule, Result]]:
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
                        self._accept(schedule, result, ended.code)
                        yield schedule, result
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
        file.write_text(self._text(schedule, ""), encoding="utf-8")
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

    def _accept(self, schedule: Schedule, result: Result, code: int) -> None:
        """Take a result into the search. Raises SearchError if the search cannot continue after it."""
        if result.counts:
            if self._inputs and (changed := conflicts(self._inputs, result.identity)):
                raise SearchError(f"inputs changed during the search: {short_list(changed)}", ABORTED)
            if not (self._inputs and self._inputs.programs):
                self._inputs = result.identity
        elif code in (BAD_INPUT, ABORTED) and self._inputs is None:
            raise SearchError(result.reasons[0], code)
        steps = "; ".join(_short(step) for step in self.space.timeline(schedule))
        self.note(f"{result.trial.number:>4}  {result.outcome}: {steps}")
        if _is_broken(result):
            if not self._reasons:  # an interrupted search must not lose its finding
                self._write_found(schedule, f"{result.reasons[0]} (not yet shrunk or confirmed)")
            self._reasons[schedule] = result.reasons[0]

    def _write_found(self, schedule: Schedule, about: str) -> Path:
        RunDirectory(self.folder).write(self.folder / FOUND, self._text(schedule, about))
        return self.folder / FOUND

    # -- scenarios

    def _document(self, schedule: Schedule) -> dict[str, Any]:
        """Build a scenario with this timeline, and with expectations that apply to any faults."""
        document = dict(self.scenario.resolved)
        expect = {
            json.dumps(e): e
            for e in map(_generalize_expectation, document.get("expect") or ())
            if e is not None
        }
        if not any("after" in e for e in expect.values()):
            raise SearchError(
                "the scenario has no 'after' expectation; add one so that recovery can be checked"
            )
        origin = {k: v for k, v in document.get(RESOLVED, {}).items() if k != "lines"}
        limits = {**(document.get("limits") or {}), "lose_quorum": True}
        return {
            **{k: v for k, v in document.items() if k not in ("timeline", "expect", "abort", RESOLVED)},
            "limits": limits,
            "timeline": self.space.timeline(schedule),
            "expect": list(expect.values()),
            RESOLVED: origin,
        }

    def _text(self, schedule: Schedule, about: str) -> str:
        """Format the schedule's scenario as readable YAML."""
        document = {**self._document(schedule), "name": f"{self.scenario.name}-explored", "seed": self.seed}
        document.pop("about", None)
        first = ("seatrial", "name", "seed", "network", "limits")
        out = comment(f"Found by 'seatrial explore': {about}") if about else []
        for key in (*first, *(k for k in document if k not in (*first, "timeline", "expect", RESOLVED))):
            out += lines(key, document[key]) if key in document else []
        out += [*items("timeline", document["timeline"]), *items("expect", document["expect"])]
        return "\n".join([*out, *lines(RESOLVED, document[RESOLVED])]) + "\n"


def _is_broken(result: Result) -> bool:
    return result.outcome == "violated"


def _generalize_expectation(expectation: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Generalize an ``after`` expectation to all faults; return None for a ``during`` expectation."""
    if "during" in expectation:
        return None
    return {**expectation, "after": "faults"} if "after" in expectation else expectation


def _short(step: Mapping[str, Any]) -> str:
    kind = next(k for k in step if k not in ("at", "for"))
    return f"{step['at']} {kind}"

"""Runs random schedules on warm networks, and shrinks and confirms failures on fresh ones."""

from __future__ import annotations

import json
import random
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, field, replace
from itertools import chain, islice
from pathlib import Path
from typing import Any

from runner.campaigns.explore.documents import finding_text, plan_timeline, with_aged_volumes
from runner.campaigns.explore.findings import FILE, Counterexample, Coverage
from runner.campaigns.explore.hazards import (
    cuts_power,
    hazardous_defaults,
    hazards,
    power_loss_defaults,
    twin_hazards,
)
from runner.campaigns.explore.laggards import first_laggard
from runner.campaigns.explore.pace import Pace, measure
from runner.campaigns.explore.progress_timer import repeating
from runner.campaigns.explore.schedule_queue import (
    HAZARDS_FROM,
    MAX_GENERATION_ATTEMPTS,
    Budget,
    ScheduleQueue,
)
from runner.campaigns.explore.search_space import Schedule, in_rounds, is_aged, kind_of, rounds_of
from runner.campaigns.explore.shrink import shrink_schedule
from runner.campaigns.explore.simulate import can_simulate, fails_in_simulation
from runner.campaigns.explore.trials import Interrupted, SearchError, Trial, TrialRunner
from runner.campaigns.explore.upstream_report import error_lines, upstream_report
from runner.campaigns.gate.folder import TRIALS
from runner.engine.clock import RunClock
from runner.judge.early_result import is_proved
from runner.judge.host_stalls import REMEDY as MORE_RESOURCES
from runner.plan.model import Plan
from runner.records.journal import JournalError, Reader
from runner.records.run_directory import RunDirectory
from runner.records.verdict import FaultVerdict

__all__ = ["FOUND", "MAX_GENERATION_ATTEMPTS", "Counterexample", "Interrupted", "Search", "SearchError"]

FOUND = "found.yaml"
CONFIRMATION_RUNS = 3
PROGRESS_EVERY_S = 25.0
MAX_SHRINKING_TRIALS = 20
NEED_DISK_USE = ("crash_point", "fsync", "power_loss")
SIMULATION_BUDGET_S = 180.0
"""Time limit for simulations, which matters on a busy machine."""


@dataclass
class Search(TrialRunner):
    """One search. Each trial runs up to ``per_network`` schedules; ``keep_going`` spends the whole budget."""

    per_network: int = 1
    keep_going: bool = False
    findings: list[Counterexample] = field(default_factory=list)
    """One finding per symptom, the most convincing first."""
    coverage: Coverage = field(default_factory=Coverage)
    unresolved: list[str] = field(default_factory=list)
    """Failures that are no violation, because of unverified faults or host stalls."""
    pace: Pace = field(default_factory=Pace, kw_only=True)
    _clock: RunClock = field(default_factory=RunClock)
    _failures: dict[Schedule, Trial] = field(default_factory=dict)
    """The latest violated trial of each schedule that failed."""
    _must_not_recover: bool = False
    """Whether the current failure is a failed recovery, which shrinking must not trade for another bug."""
    _shrink_attempts: dict[str, Schedule | None] = field(default_factory=dict)
    """Timeline tried while shrinking the current failure → its failing part, or None if it did not fail."""
    _reruns: list[Schedule] = field(default_factory=list)
    """The beginnings of trials, up to a schedule after which a node lagged."""

    def run(self, *, most: int | None, within_s: float | None, rehearsals: int = 0) -> Counterexample | None:
        """Return a schedule that breaks the network, or None. Raises Interrupted and SearchError.

        The budget is ``most`` schedules or ``within_s`` seconds. If the network can be simulated, up to
        ``rehearsals`` schedules are simulated first.
        """
        if not any(e.phase == "after" for e in self.scenario.expect):
            raise SearchError(
                "the scenario has no 'after' expectation; add one so that recovery can be checked"
            )
        budget = Budget(most, within_s, self._clock.now)
        queue = ScheduleQueue(self.scenario, self.space, self.seed, budget, self.pace)
        simulated_failures = self._simulated_failures(
            rehearsals if can_simulate(self.scenario.network) else 0
        )
        with repeating(self._note_progress, PROGRESS_EVERY_S):
            while self.keep_going or not any(map(self._ends_search, self.findings)):
                trials_before = self.trials
                failure = self._next_failure(simulated_failures, queue)
                if failure and not failure.failed:  # not a violation, because a fault was unverified
                    failure = self._retry_with_verified_faults(failure)
                if failure:
                    self._investigate(failure, queue)
                elif self.trials == trials_before:  # the budget or the search space is exhausted
                    break
        self._save()
        return next(iter(self.findings), None)

    def to_json(self) -> dict[str, Any]:
        """Serialize the findings and the coverage."""
        return {
            "findings": [finding.to_json() for finding in self.findings],
            "coverage": asdict(self.coverage),
            "pace": self.pace.to_json(),
            "unresolved": self.unresolved,
            "took_s": round(self._clock.now(), 1),
        }

    def evidence_gap(self) -> str:
        """Return why the search cannot pass even if most trials held, or ""."""
        if self.unresolved:
            return self.unresolved[0]
        if self.space.defaults:  # the user requested no particular fault
            return ""
        if never_verified := [kind for kind, row in self.coverage.faults.items() if not row.verified]:
            return f"requested faults were never verified: {', '.join(never_verified)}"
        if never_injected := sorted(self.space.kinds() - self.coverage.faults.keys()):
            return (
                f"requested faults were never injected: {', '.join(never_injected)}; "
                "raise --budget, or remove them from --faults"
            )
        return ""

    def speculative_kinds(self) -> tuple[str, ...]:
        """Return the default faults that take effect only if the nodes use their disks."""
        return NEED_DISK_USE if self.space.defaults else ()

    def _note_progress(self) -> None:
        counts = f"schedules finished: {self.coverage.schedules}, findings: {len(self.findings)}"
        self.note(f"after {self._clock.now():.0f} s, at trial {self.trials}; {counts}")

    def _ends_search(self, finding: Counterexample) -> bool:
        """Return whether a finding is confirmed and needs no default fault beyond the fault model."""
        is_reproduced = bool(finding.reproductions)
        return is_reproduced and not (finding.hazards and self.space.defaults)

    def _next_failure(
        self, simulated_failures: Iterator[Schedule | None], queue: ScheduleQueue
    ) -> Trial | None:
        """Run trials until one fails, and return it. Return None if the schedules run out first.

        Schedules that failed in the simulation are tried first, then random ones from ``queue``. One trial
        runs several schedules, its *rounds*, in sequence on one network. Trials may end early or run in
        parallel, so the rounds without a result are put back into the queue.
        """
        unfinished: list[Schedule] = []  # taken from the queue, but without a result so far

        def schedules() -> Iterator[Schedule]:
            """Yield the queue's schedules, each after any reruns that earlier trials have requested."""
            yield from self._take_reruns()
            for schedule in queue.trials(self.per_network, self.parallel):
                unfinished.append(schedule)
                yield from self._take_reruns()
                yield schedule

        with closing(self._run_schedules(chain(simulated_failures, schedules()))) as trials:
            for trial in trials:
                rounds_reached = len(rounds_of(trial.executed_schedule))
                if trial.schedule in unfinished:
                    unfinished.remove(trial.schedule)
                    unreached_rounds = rounds_of(trial.schedule)[rounds_reached:]
                    queue.put_back(unreached_rounds)
                self._learn_from(trial, rounds_reached, queue)
                # A failure is "uncounted" if it is not a violation, because a fault was unverified.
                if trial.failed or trial.uncounted_failure:
                    unfinished_rounds = [steps for schedule in unfinished for steps in rounds_of(schedule)]
                    queue.put_back(unfinished_rounds)
                    return trial
        return None

    def _learn_from(self, trial: Trial, rounds_reached: int, queue: ScheduleQueue) -> None:
        """Update the search's coverage and plans from a finished trial, and save the search.

        ``rounds_reached`` is the number of schedules that the trial ran.
        """
        self.coverage.add(rounds_reached, trial.faults)
        self._skip_useless_faults(trial, queue)
        self._measure_pace(trial)
        self._rerun_if_a_node_lagged(trial)
        if trial.unexplained_outage:
            self.unresolved.append(f"trial {trial.result.trial.number}: {trial.unexplained_outage}")
            self.note(f"possible finding in {self.unresolved[-1]}; {MORE_RESOURCES}")
        self._save()

    def _retry_with_verified_faults(self, trial: Trial) -> Trial | None:
        """Try to reproduce a failed recovery as a violation; return the violated rerun, or None.

        The ``trial`` itself does not count as violated, because some of its faults were unverified. So up to
        three variants of it are run. If none is violated, the failure is recorded as unresolved. A *round* is
        one of the schedules that a trial runs in sequence.
        """
        self.note("the network did not recover, but some faults were unverified; retrying without them")
        last_round = rounds_of(trial.executed_schedule)[-1]
        variants = (
            self._verified_steps(trial, last_round),  # the last round, without the unverified faults
            self._verified_steps(trial, trial.executed_schedule),  # all rounds, without them
            in_rounds([last_round]),  # the whole last round, whose faults may be verified this time
        )
        candidates = (variant for variant in dict.fromkeys(variants) if variant and self._can_plan(variant))
        with closing(self._run_schedules(candidates)) as reruns:
            failure = next((rerun for rerun in reruns if rerun.failed), None)
        if failure is None:
            self.unresolved.append(f"trial {trial.result.trial.number}: {trial.uncounted_failure}")
        return failure

    def _verified_steps(self, trial: Trial, steps: Schedule) -> Schedule:
        """Return the steps without those that had an unverified fault in the trial."""
        unverified = {fault.name.partition(".")[0] for fault in trial.faults if not is_proved(fault)}
        return in_rounds(rounds_of(tuple(step for step in steps if self.space.name(step) not in unverified)))

    def _skip_useless_faults(self, trial: Trial, queue: ScheduleQueue) -> None:
        """Stop generating the faults on which further trials would be wasted, and report each reason once.

        These are the default faults that a host refused in this trial, and the kinds of fault that repeatedly
        had no effect. Schedules are generated from step templates, so a fault is skipped by excluding the
        index of its template.
        """
        skip_reasons = dict(trial.unsupported)
        for index, template in enumerate(self.space.templates):
            is_requested = index not in self.space.defaults
            if reason := self.coverage.why_useless(kind_of(template), is_requested=is_requested):
                skip_reasons[index] = reason
        for index in sorted(skip_reasons.keys() - queue.excluded):
            queue.excluded.add(index)
            reason = skip_reasons[index]
            if reason not in self.coverage.skipped:
                self.coverage.skipped.append(reason)
                self.note(f"skipping a fault: {reason}")

    def _measure_pace(self, trial: Trial) -> None:
        """Learn from a trial how slow the network is, so that later faults last long enough for it.

        ``pace`` collects recovery and election times, and derives a factor for the fault durations. Only
        trials that injected faults and did not fail are measured, and only if the search uses default faults,
        which the user did not request.
        """
        has_enough_measurements = self.pace.is_final(has_leader=self.space.election_s is not None)
        if has_enough_measurements or trial.failed:
            return
        if not self.space.defaults or not trial.faults or not trial.result.run:
            return
        previous_scale = self.pace.scale()
        with suppress(OSError, JournalError):  # the trial's result already reports a damaged journal
            journal = Reader(RunDirectory(self.folder / TRIALS / trial.result.run).journal)
            self.pace.add(measure(self.scenario, journal, self._faults_by_round(trial)))
        if self.pace.scale() != previous_scale:
            self.note(
                f"multiplying durations by {self.pace.scale()} to suit the network's recoveries and elections"
            )

    def _faults_by_round(self, trial: Trial) -> list[list[FaultVerdict]]:
        """Return the faults of each schedule that a trial ran."""
        names_by_round = [set(map(self.space.name, steps)) for steps in rounds_of(trial.executed_schedule)]
        # An occurrence of a repeated step is named ``STEP.NUMBER``.
        return [
            [fault for fault in trial.faults if fault.name.partition(".")[0] in names]
            for names in names_by_round
        ]

    def _rerun_if_a_node_lagged(self, trial: Trial) -> None:
        """If a node had not caught up after one of a trial's rounds, queue a rerun that ends with that round.

        Writes are read back only at the end of a trial, by when a later round may have repaired the node.
        """
        reads_back = any(workload.find for workload in self.scenario.workload)
        if trial.failed or not reads_back or not trial.faults or not trial.result.run:
            return
        with suppress(OSError, JournalError):  # the trial's result already reports a damaged journal
            journal = Reader(RunDirectory(self.folder / TRIALS / trial.result.run).journal)
            if laggard := first_laggard(self.scenario, journal, self._faults_by_round(trial)):
                index, node = laggard
                self.note(
                    f"{node} had not caught up after schedule {index + 1}; rerunning up to that schedule"
                )
                self._reruns.append(in_rounds(rounds_of(trial.executed_schedule)[: index + 1]))

    def _take_reruns(self) -> Iterator[Schedule]:
        """Yield and remove the queued reruns."""
        while self._reruns:
            yield self._reruns.pop(0)

    def _investigate(self, failure: Trial, queue: ScheduleQueue) -> None:
        """Record a failure as a finding, then shrink its schedule and rerun it to confirm the failure.

        Two kinds of failure are only recorded. The first repeats an earlier finding. The second occurs only
        with a *hazard*, a fault that a system need not survive, such as a disk wipe. That second rule applies
        only if the search uses default faults (``space.defaults``), which the user did not request.
        """
        self._failures[failure.executed_schedule] = failure
        counterexample = self._finding(
            failure.executed_schedule, reproductions=0, reruns=0, after_s=self._clock.now()
        )
        earlier_findings = self.findings
        self._record(earlier_findings, counterexample)  # an interrupted search must not lose its finding
        if self._is_known(counterexample, earlier_findings):
            self.note("the failure has the symptom of an earlier finding; continuing the search")
            return
        if counterexample.hazards and self.space.defaults:
            failure_without_hazards = self._without_hazards(failure)
            if failure_without_hazards is None:
                self._set_aside(counterexample, queue)
                return
            failure = failure_without_hazards
        self.note(f"found a failure in trial {failure.result.trial.number}; shrinking the fault schedule")
        smallest, reproductions = self._shrink_and_confirm(failure)
        counterexample = self._finding(
            smallest, reproductions=reproductions, reruns=CONFIRMATION_RUNS, after_s=counterexample.after_s
        )
        self._record(earlier_findings, counterexample)  # replaces the unshrunk finding recorded above
        if not reproductions:
            self.note("the failure did not reproduce; continuing the search")
        elif self.space.defaults and any(map(cuts_power, counterexample.timeline)):
            # Nodes that sync lazily fail after most power losses, which would use up the budget.
            queue.rare |= power_loss_defaults(self.space)

    def _is_known(self, counterexample: Counterexample, earlier_findings: Sequence[Counterexample]) -> bool:
        """Return whether a counterexample duplicates an earlier finding.

        A finding that was rerun and never reproduced does not count.
        """
        for finding in earlier_findings:
            failed_to_reproduce = finding.confirmation_runs and not finding.reproductions
            if not failed_to_reproduce and self._is_duplicate(finding, counterexample):
                return True
        return False

    def _without_hazards(self, failure: Trial) -> Trial | None:
        """Check whether a failure also occurs without its hazards; return the rerun if it fails, else None.

        A hazard is a step that a system need not survive, such as a disk wipe. A round is one of the
        schedules that a trial runs in sequence.
        """
        # If the failure ended the trial, the earlier rounds had passed, so only the last one is rerun. But a
        # violation in the workload's data (a cause with a request's ``key``) may stem from any round.
        is_data_violation = failure.violation and any(cause.key for cause in failure.violation.causes)
        failure_ended_trial = failure.result.ended in ("violated", "abort")
        suspects = failure.executed_schedule
        if failure_ended_trial and not is_data_violation:
            suspects = rounds_of(failure.executed_schedule)[-1]
        steps = tuple(step for step in suspects if not hazards([self.space.written(step)]))
        # Forget the attempts to shrink an earlier failure, and accept any kind of violation.
        self._shrink_attempts.clear()
        self._must_not_recover = False
        failing_schedule = self._first_failure([in_rounds(rounds_of(steps))] if steps else [])
        return self._failures[failing_schedule] if failing_schedule else None

    def _set_aside(self, counterexample: Counterexample, queue: ScheduleQueue) -> None:
        """Report a finding that needs a hazard, and make later trials use those hazards only rarely.

        A hazard is a fault that a system need not survive, such as a disk wipe.
        """
        queue.rare |= hazardous_defaults(self.space, counterexample.hazards)
        self.note(
            f"saved a finding beyond the usual fault model ({', '.join(counterexample.hazards)}); continuing"
        )

    def _shrink_and_confirm(self, failure: Trial) -> tuple[Schedule, int]:
        """Shrink a failing schedule, and return it with the number of reruns that reproduced the failure.

        Shrinking removes steps and simplifies their values, and it can go too far. If only one rerun fails,
        the same number of steps is tried with the original values. If no rerun fails, the whole original
        schedule is tried. That alternative is returned if it fails more often.
        """
        self._shrink_attempts.clear()  # the attempts to shrink an earlier failure
        # If the network failed to recover, only trials that also fail to recover show the same bug.
        self._must_not_recover = failure.recovered is False
        original = failure.executed_schedule
        failing_round = self._retry_suspect_round(failure)
        smallest = shrink_schedule(failing_round or original, self._first_failure, self.parallel)
        reproductions = self._confirm(smallest)
        unsimplified = self._before_simplification(original, smallest)
        if reproductions == 1 and self.space.timeline(unsimplified) != self.space.timeline(smallest):
            self.note("the shrunk schedule rarely fails; retrying it with its original values")
            if (unsimplified_reproductions := self._confirm(unsimplified)) > reproductions:
                return unsimplified, unsimplified_reproductions
        if not reproductions and self.space.timeline(smallest) != self.space.timeline(original):
            self.note("the shrunk schedule did not reproduce the failure; retrying the original schedule")
            if reproductions := self._confirm(original):
                return original, reproductions
        return smallest, reproductions

    def _before_simplification(self, original: Schedule, smallest: Schedule) -> Schedule:
        """Return the failing schedule that shrinking had reached before it simplified any values.

        Shrinking first removes steps, and then simplifies the values of the remaining ones. So the wanted
        schedule is the earliest failing one that has as few steps as the end result, ``smallest``.
        """
        attempts = (original, *self._shrink_attempts.values())  # in order; None if the attempt did not fail
        return next(schedule for schedule in attempts if schedule and len(schedule) == len(smallest))

    def _retry_suspect_round(self, failure: Trial) -> Schedule | None:
        """Rerun only the round of a trial that probably caused its failure; return it if it fails again.

        A round is one of the schedules that a trial runs in sequence on the same network.
        """
        original = failure.executed_schedule
        rounds = [in_rounds([steps]) for steps in rounds_of(original)]
        # A failure to recover always belongs to the last round. Otherwise, prefer the round with the step
        # during which a write was lost (``failure.suspect``).
        suspect = rounds[-1]
        if not self._must_not_recover:
            for steps in rounds:
                if any(self.space.name(step) == failure.suspect for step in steps):
                    suspect = steps
                    break
        # A fresh network may elect another leader, so first target the leader by role instead of by name.
        variants = (self.space.aimed_at_leader(suspect), suspect)
        return self._first_failure([variant for variant in variants if variant != original])

    def _confirm(self, schedule: Schedule) -> int:
        """Rerun a schedule ``CONFIRMATION_RUNS`` times, and return the number of violated runs."""
        return sum(trial.failed for trial in self._run_schedules(iter([schedule] * CONFIRMATION_RUNS)))

    def _first_failure(self, schedules: Sequence[Schedule]) -> Schedule | None:
        """Run candidate schedules until one breaks the network; return its executed part, or None.

        Trials are slow, so each result is cached under the text of the schedule's timeline, and no timeline
        runs twice. At most ``MAX_SHRINKING_TRIALS`` timelines are tried for one failure.
        """
        by_timeline = {repr(self.space.timeline(schedule)): schedule for schedule in schedules}
        for timeline in by_timeline:
            if cached_failure := self._shrink_attempts.get(timeline):
                return cached_failure
        untried = (
            schedule
            for key, schedule in by_timeline.items()
            if key not in self._shrink_attempts and self._can_plan(schedule)
        )
        trials_left = max(0, MAX_SHRINKING_TRIALS - len(self._shrink_attempts))
        with closing(self._run_schedules(islice(untried, trials_left))) as trials:
            for trial in trials:
                # When shrinking a failed recovery, a violated trial that recovered shows a different bug.
                is_other_bug = self._must_not_recover and trial.recovered
                failed = trial.failed and not is_other_bug
                timeline = repr(self.space.timeline(trial.schedule))
                self._shrink_attempts[timeline] = trial.executed_schedule if failed else None
                if failed:
                    self._failures[trial.executed_schedule] = trial
                    return trial.executed_schedule
        return None

    def _plan(self, schedule: Schedule) -> tuple[Plan | None, str]:
        return plan_timeline(self.scenario, self.space.timeline(schedule), self.seed)

    def _can_plan(self, schedule: Schedule) -> bool:
        plan, _ = self._plan(schedule)
        return bool(plan)

    # -- findings

    def _finding(self, schedule: Schedule, reproductions: int, reruns: int, after_s: float) -> Counterexample:
        """Build the finding for a schedule that failed, from its latest violated trial.

        The schedule was rerun ``reruns`` times, and failed again in ``reproductions`` of them. ``after_s`` is
        the time from the start of the search to the violation.
        """
        timeline = self.space.timeline(schedule)
        plan, _ = self._plan(schedule)
        labels = hazards(timeline) + twin_hazards(plan)
        trial = self._failures[schedule]
        # The empty path is a placeholder: ``_record`` names the file after the finding's rank.
        counterexample = Counterexample(
            file=Path(),
            timeline=timeline,
            reason=trial.reason,
            reproductions=reproductions,
            confirmation_runs=reruns,
            hazards=labels,
            after_s=after_s,
        )
        run = self.folder / TRIALS / trial.result.run if trial.result.run else None
        errors = [f"{node}: {lines[0]}" for node, lines in error_lines(run).items()] if run else []
        return replace(
            counterexample,
            symptom=self._symptom(trial),
            run=run,
            error_line=errors[0] if errors else "",
            is_aged=is_aged(trial.schedule),
        )

    def _is_duplicate(self, earlier: Counterexample, counterexample: Counterexample) -> bool:
        """Return whether a counterexample only repeats an earlier finding.

        The same symptom is still a new finding if it occurs under milder faults. For example, the earlier
        finding lost a write after a power loss, and this one loses a write without any. The same applies to
        hazards: faults that a system need not survive, such as a disk wipe.
        """
        if any(map(cuts_power, earlier.timeline)) and not any(map(cuts_power, counterexample.timeline)):
            return False
        has_all_earlier_hazards = set(earlier.hazards) <= set(counterexample.hazards)
        return earlier.symptom == counterexample.symptom and has_all_earlier_hazards

    def _record(self, earlier: Sequence[Counterexample], counterexample: Counterexample) -> None:
        """Set the findings to ``earlier`` and ``counterexample``, and write a scenario for each."""
        ranked = self._ranked_findings(earlier, counterexample)
        for stale in self.findings[len(ranked) :]:
            stale.file.unlink(missing_ok=True)
            stale.report.unlink(missing_ok=True)
        self.findings = [
            replace(finding, file=self.folder / (FOUND if number == 1 else f"found-{number}.yaml"))
            for number, finding in enumerate(ranked, 1)
        ]
        for finding in self.findings:
            self._write_finding(finding)
        self._save()

    def _ranked_findings(
        self, earlier: Sequence[Counterexample], new: Counterexample
    ) -> list[Counterexample]:
        """Return the ``earlier`` findings and the ``new`` one, the most convincing first.

        If the new finding duplicates an earlier one, only the one that was reproduced more often is kept.
        """
        duplicate = next((finding for finding in earlier if self._is_duplicate(finding, new)), None)
        if duplicate:
            better = new if new.reproductions > duplicate.reproductions else duplicate
            new = replace(better, duplicates=duplicate.duplicates + 1)
        others = [finding for finding in earlier if finding is not duplicate]
        # Rank reproduced findings first, then those within the fault model, then the earliest.
        return sorted(
            [*others, new],
            key=lambda finding: (not finding.reproductions, bool(finding.hazards), finding.after_s),
        )

    def _write_finding(self, finding: Counterexample) -> None:
        """Write the scenario that reproduces a finding, and its bug report."""
        summary = f"{finding.reason} ({finding.status})"
        scenario = with_aged_volumes(self.scenario) if finding.is_aged else self.scenario
        text = finding_text(scenario, finding.timeline, self.seed, summary, self.folder)
        RunDirectory(self.folder).write(finding.file, text)
        RunDirectory(self.folder).write(finding.report, upstream_report(finding, text, finding.run))

    def _save(self) -> None:
        data = {"schema": 0, "seed": self.seed, **self.to_json()}
        RunDirectory(self.folder).write(self.folder / FILE, json.dumps(data, indent=2) + "\n")

    # -- simulation

    def _simulated_failures(self, limit: int) -> Iterator[Schedule | None]:
        """Yield shrunk schedules that break the simulation, as candidates for live trials.

        At most ``limit`` random schedules are simulated. Yield None after each one without a new failure, so
        that the caller can attend to its trials.
        """
        rng, yielded, spent_s = random.Random(self.seed), set[Schedule](), 0.0
        # Leave out the default faults that a system need not survive, such as a disk wipe.
        excluded_templates = hazardous_defaults(self.space, HAZARDS_FROM)
        for number in range(1, limit + 1):
            if spent_s > SIMULATION_BUDGET_S:
                return
            began_s = self._clock.now()
            schedule = self._shrink_in_simulation(self.space.generate(rng, without=excluded_templates))
            spent_s += self._clock.now() - began_s
            if schedule is None or schedule in yielded:
                yield None
                continue
            yielded.add(schedule)
            self.note(f"simulated {number} fault schedules and found a failing one; trying it on live nodes")
            yield schedule

    def _shrink_in_simulation(self, schedule: Schedule | None) -> Schedule | None:
        """Return a shrunk version of a schedule that breaks the simulation, or None if it does not."""
        if not schedule or not self._breaks_simulation(schedule):
            return None
        return shrink_schedule(
            schedule, lambda candidates: next(filter(self._breaks_simulation, candidates), None)
        )

    def _breaks_simulation(self, schedule: Schedule) -> bool:
        """Return whether a schedule breaks the simulation; False once interrupted, to stop quickly."""
        plan, _ = self._plan(schedule)
        return plan is not None and not self._is_stopped() and bool(fails_in_simulation(plan))

"""Runs random schedules on warm networks, and shrinks and confirms failures on fresh ones."""

from __future__ import annotations

import json
import random
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from dataclasses import asdict, dataclass, field, replace
from itertools import chain
from math import ceil, inf
from typing import Any

from runner.campaigns.explore.continuation import (
    UNCHECKED,
    Earlier,
    PendingRerun,
    archive_unknown,
    can_rerun,
    last_trial,
    stored_work,
)
from runner.campaigns.explore.findings import FILE, Counterexample, Coverage
from runner.campaigns.explore.hazards import (
    cuts_power,
    hazardous_defaults,
    labels_of,
    power_loss_defaults,
)
from runner.campaigns.explore.inputs import outage_s, with_waits
from runner.campaigns.explore.investigation import Case
from runner.campaigns.explore.laggards import first_laggard
from runner.campaigns.explore.orderings import CLASSES, possible_orderings, verified_orderings
from runner.campaigns.explore.pace import MAX_SCALE, Pace, measure
from runner.campaigns.explore.progress_timer import repeating
from runner.campaigns.explore.rechecks import Rechecker
from runner.campaigns.explore.schedule_queue import (
    HAZARDS_FROM,
    Budget,
    ScheduleQueue,
)
from runner.campaigns.explore.search_space import Schedule, in_rounds, kind_of, rounds_of
from runner.campaigns.explore.shrink import shrink_schedule
from runner.campaigns.explore.simulate import can_simulate, fails_in_simulation
from runner.campaigns.explore.trials import AWAIT_SYNC, SearchError, Trial
from runner.campaigns.gate.gate_file import shared_network
from runner.judge.excuses.host_stalls import REMEDY as MORE_RESOURCES
from runner.judge.live.early_result import is_proved
from runner.records.run_directory import RunDirectory
from runner.records.standard_checks import Derived
from runner.records.verdict import FaultVerdict
from runner.scenario.checks.standard_checks import bind
from runner.scenario.model import Scenario

MAX_STEPS = 4
"""The default limit on the steps of a schedule."""
PER_NETWORK = 10
PROGRESS_EVERY_S = 25.0
SHRINKING_SHARE = 0.1
"""The part of a time budget after which ``keep_going`` stops shrinking one finding, ..."""
MIN_SHRINKING_S = 180.0
"""... unless that is less than this."""
ALL_SHRINKING_SHARE = 1 / 3
"""With ``keep_going``, findings wait while shrinking has taken more of the time so far."""
NEED_DISK_USE = ("crash_point", "fsync", "power_loss")
SIMULATION_BUDGET_S = 180.0
"""Time limit for simulations, which matters on a busy machine."""


def default_per_network(scenario: Scenario) -> int:
    """Return how many schedules run on one network, unless the user sets that."""
    return 1 if shared_network(scenario.network) or scenario.limits.time else PER_NETWORK


@dataclass
class Search(Rechecker):
    """One search. Each trial runs up to ``per_network`` schedules; ``keep_going`` spends the whole budget."""

    per_network: int = 1
    keep_going: bool = False
    coverage: Coverage = field(default_factory=Coverage)
    """Includes the earlier searches in the folder."""
    unresolved: list[str] = field(default_factory=list)
    """Failures that are no violation, because of unverified faults or host stalls."""
    pace: Pace = field(default_factory=Pace, kw_only=True)
    earlier_trials: int = field(default=0, kw_only=True)
    _recent: Coverage = field(default_factory=Coverage)
    """The coverage without the earlier searches, which may have tested another program."""
    _searching_s: float = 0.0
    """The time spent on new schedules."""
    _reruns: list[Schedule] = field(default_factory=list)
    """The beginnings of trials, whose writes have still to be read back."""
    _impossible_reruns: list[PendingRerun] = field(default_factory=list)
    """Those of earlier searches with other faults, which stay pending."""
    _unfinished: list[Schedule] = field(default_factory=list, kw_only=True)
    """The schedules that were taken from the queue, and have no result so far."""
    _latest_s: float = field(default=0.0, kw_only=True)
    """The time up to which ``_searching_s`` counts."""
    _derived: Derived | None = None
    """What the first steady state showed, to which the schedules of the standard checks are adapted."""

    def continue_from(self, earlier: Earlier) -> None:
        """Take over the coverage, findings and pending reruns of the earlier searches in the folder."""
        self.trials = self.earlier_trials = last_trial(self.folder)
        self.coverage = replace(earlier.coverage, skipped=[])
        self.seed = self.seed if earlier.seed is None else earlier.seed  # the findings' targets depend on it
        self._cases = [Case(finding, is_earlier=True) for finding in earlier.cases]
        if earlier.derived and self.scenario.has_standard_recovery:
            self._adopt(earlier.derived)
        self._reruns = [one.schedule for one in earlier.reruns if can_rerun(one, self.space)]
        self._impossible_reruns = [one for one in earlier.reruns if not can_rerun(one, self.space)]
        if self._impossible_reruns:
            self.unresolved.append(
                "the faults have changed, so a possible loss of writes was not rerun; "
                "restore the faults, or choose another --out"
            )

    def _record(self, trial: Trial, *, is_new: bool) -> None:
        self._adopt_steady_state(trial)
        super()._record(trial, is_new=is_new)

    def _adopt_steady_state(self, trial: Trial) -> None:
        if self.scenario.has_standard_recovery and self._derived is None:
            steady = next((event for event in self._journal(trial) if event["event"] == "steady"), None)
            if steady:
                self._adopt(Derived.from_json(steady.get("derived") or {}))

    def _adopt(self, derived: Derived) -> None:
        """Adapt the waits and the long outages. This changes the timelines, so it precedes any finding."""
        unmeasured_s = outage_s(self.scenario)
        self._derived, self.scenario = derived, bind(self.scenario, derived)
        self.space = with_waits(self.space, self.scenario)
        self.pace.outage_scale = max(1, ceil(outage_s(self.scenario) / (unmeasured_s or 1)))

    def run(self, *, most: int | None, within_s: float | None, rehearsals: int = 0) -> Counterexample | None:
        """Return a schedule that breaks the network, or None. Raises Interrupted and SearchError.

        The budget is ``most`` schedules or ``within_s`` seconds. If the network can be simulated, up to
        ``rehearsals`` schedules are simulated first.
        """
        if not any(e.phase == "after" for e in self.scenario.expect):
            raise SearchError(
                "the scenario has no 'after' expectation; add one so that recovery can be checked"
                + ("" if self.scenario.has_standard_recovery else ", or write seatrial: 2")
            )
        budget = Budget(most, within_s, self._clock.now)
        queue = ScheduleQueue(self.scenario, self.space, self.seed, budget, self.pace)
        shrinking_share, self._deadline_s = 1.0, inf if within_s is None else within_s
        if self.keep_going and within_s:
            self._allowance_s = max(MIN_SHRINKING_S, SHRINKING_SHARE * within_s)
            shrinking_share = ALL_SHRINKING_SHARE
        simulated_failures = self._simulated_failures(
            rehearsals if can_simulate(self.scenario.network) else 0
        )
        with repeating(self._note_progress, PROGRESS_EVERY_S):
            if self.earlier_trials:
                self._resume(queue)
            while self.keep_going or not any(map(self._ends_search, self._cases)):
                trials_before = self.trials
                failure = self._next_failure(simulated_failures, queue)
                if failure and not failure.failed:
                    self._retry_with_verified_faults(failure)
                elif failure and failure.uncounted_failure:
                    self._leave_unresolved(failure)
                self._investigate(shrinking_share)
                self._avoid_repetitions(queue)
                if self.trials == trials_before:  # the budget or the search space is exhausted
                    break
            self._allowance_s /= max(1, len(self._open_cases()))
            self._investigate()
        if self._reruns and not self._is_in_time():
            self.unresolved.append("time ran out before a possible loss of writes was rerun; raise --budget")
        self._save()
        return next(iter(self.findings), None)

    def _resume(self, queue: ScheduleQueue) -> None:
        queue.continue_from(self.coverage, self.earlier_trials)
        if not self._cases:
            archive_unknown(self.folder)
        self._publish()
        self._recheck_earlier()
        self._investigate()
        self._avoid_repetitions(queue)
        self.unresolved += [
            f"{file.name}, an earlier finding that this search could not check; run it, then remove it"
            for file in sorted(self.folder.glob(f"{UNCHECKED}-*.yaml"))
        ]

    def gaps(self) -> dict[str, Any]:
        """Return the kinds of fault that never ran, and the orderings that were never verified."""
        possible = possible_orderings(self.space)
        return {
            "never_ran": sorted(labels_of(self.space) - {*self.coverage.ran, *self.coverage.faults}),
            "possible_orderings": len(possible),
            "untried_orderings": [name for name in possible if name not in self.coverage.orderings],
        }

    def to_json(self) -> dict[str, Any]:
        """Serialize the findings and the coverage."""
        return {
            "findings": [finding.to_json() for finding in self.findings],
            "coverage": {**asdict(self.coverage), **self.gaps()},
            "earlier_trials": self.earlier_trials,
            "resolved": [finding.to_json() for finding in self.resolved],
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
        if never_verified := [kind for kind, row in self._recent.faults.items() if not row.verified]:
            return f"requested faults were never verified: {', '.join(never_verified)}"
        if never_injected := sorted(self.space.kinds() - self._recent.faults.keys()):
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

    def _ends_search(self, case: Case) -> bool:
        """Return whether a finding is new, confirmed, and due to no fault or limit that is too harsh."""
        finding = case.finding
        is_doubtful = self._is_beyond_model(finding) or finding.limit
        return bool(finding.reproductions) and not case.is_earlier and not is_doubtful

    def _avoid_repetitions(self, queue: ScheduleQueue) -> None:
        queue.rare = {
            template for case in self._cases for template in self._repeating_templates(case.finding)
        }

    def _repeating_templates(self, finding: Counterexample) -> set[int]:
        """Return the default faults that would use up the budget by repeating a finding."""
        templates = hazardous_defaults(self.space, finding.hazards)
        is_refuted = finding.confirmation_runs and not finding.reproductions
        if not is_refuted and any(map(cuts_power, finding.timeline)):
            templates |= power_loss_defaults(self.space)
        if finding.reproductions and len(finding.schedule) == 1:
            templates |= self.space.outages & {finding.schedule[0].template}
        return templates

    def _next_failure(
        self, simulated_failures: Iterator[Schedule | None], queue: ScheduleQueue
    ) -> Trial | None:
        """Run trials until one fails, and return it. Return None if the schedules run out first.

        Schedules that failed in the simulation are tried first, then random ones from ``queue``. One trial
        runs several schedules, its *rounds*, in sequence on one network. Trials may end early or run in
        parallel, so the rounds without a result are put back into the queue.
        """
        self._latest_s, self._unfinished = self._clock.now(), []
        with closing(self._trials(chain(simulated_failures, self._schedules(queue)), is_new=True)) as trials:
            for trial in trials:
                self._account_for(trial, queue)
                # A failure is "uncounted" if it is not a violation, because a fault was unverified.
                if trial.failed or trial.uncounted_failure:
                    queue.put_back([steps for schedule in self._unfinished for steps in rounds_of(schedule)])
                    return trial
        return None

    def _schedules(self, queue: ScheduleQueue) -> Iterator[Schedule]:
        """Yield the queue's schedules, each after any reruns that earlier trials have requested."""
        yield from self._take_reruns()
        for schedule in queue.trials(self.per_network, self.parallel):
            self._unfinished.append(schedule)
            yield from self._take_reruns()
            yield schedule

    def _account_for(self, trial: Trial, queue: ScheduleQueue) -> None:
        """Learn from a trial of a new schedule, and put back the rounds that it did not reach."""
        is_wasted = trial.result.starved and not trial.uncounted_failure  # so its rounds run again
        rounds_reached = 0 if is_wasted else len(rounds_of(trial.executed_schedule))
        if trial.schedule in self._unfinished:
            self._unfinished.remove(trial.schedule)
            queue.put_back(rounds_of(trial.schedule)[rounds_reached:])
        self._learn_from(trial, rounds_reached, queue)
        self._searching_s += self._clock.now() - self._latest_s
        self._latest_s = self._clock.now()
        queue.schedule_s = self._searching_s * self.parallel / max(1, self._recent.schedules)

    def _learn_from(self, trial: Trial, rounds_reached: int, queue: ScheduleQueue) -> None:
        """Update the coverage and the plans from a trial that ran ``rounds_reached`` schedules, and save."""
        self.coverage.add(rounds_reached, trial.faults)
        self._recent.add(rounds_reached, trial.faults)
        started = {fault.name.partition(".")[0] for fault in trial.faults}
        steps = tuple(step for step in trial.executed_schedule if self.space.name(step) in started)
        self.coverage.ran = sorted({*self.coverage.ran, *labels_of(self.space, steps)})
        orderings = verified_orderings(
            self.scenario, self.space, self._journal(trial), self._faults_by_round(trial)
        )
        self.coverage.orderings = dict(Counter(self.coverage.orderings) + Counter(orderings))
        queue.uses.update(orderings)
        self._skip_useless_faults(trial, queue)
        self._measure_pace(trial)
        self._rerun_unread_rounds(trial)
        if trial.unexplained_outage:
            self.unresolved.append(f"trial {trial.result.trial.number}: {trial.unexplained_outage}")
            self.note(f"possible finding in {self.unresolved[-1]}; {MORE_RESOURCES}")
        self._save()

    def _retry_with_verified_faults(self, trial: Trial) -> None:
        """Try to turn a failed recovery with unverified faults into a violation, or leave it unresolved."""
        self.note("the network did not recover, but some faults were unverified; retrying without them")
        with closing(self._trials(self._verified_variants(trial), is_new=True)) as reruns:
            if not any(rerun.failed and rerun.recovered is False for rerun in reruns):
                self._leave_unresolved(trial)

    def _verified_variants(self, trial: Trial) -> Iterator[Schedule]:
        """Return the schedules that may turn a failed recovery into a violation, the shortest first."""
        last_round = rounds_of(trial.executed_schedule)[-1]
        variants = (
            self._verified_steps(trial, last_round),  # the last round, without the unverified faults
            self._verified_steps(trial, trial.executed_schedule),  # all rounds, without them
            in_rounds([last_round]),  # the whole last round, whose faults may be verified this time
        )
        return (variant for variant in dict.fromkeys(variants) if variant and self._plan(variant)[0])

    def _leave_unresolved(self, trial: Trial) -> None:
        self.unresolved.append(f"trial {trial.result.trial.number}: {trial.uncounted_failure}")

    def _verified_steps(self, trial: Trial, steps: Schedule) -> Schedule:
        """Return the steps without those that had an unverified fault in the trial."""
        unverified = {fault.name.partition(".")[0] for fault in trial.faults if not is_proved(fault)}
        return in_rounds(rounds_of(tuple(step for step in steps if self.space.name(step) not in unverified)))

    def _skip_useless_faults(self, trial: Trial, queue: ScheduleQueue) -> None:
        """Stop generating the default faults that a host refused, and the kinds that have no effect."""
        skip_reasons = dict(trial.unsupported)
        for index, template in enumerate(self.space.templates):
            kind, is_requested = kind_of(template), index not in self.space.defaults
            # Only the host or another fault can spoil a kind that has once stopped or cut off a node.
            is_essential = is_requested or CLASSES.get(kind) in ("crash", "cut", "freeze")
            reason = self._recent.why_useless(kind, is_requested=is_essential)
            if reason and (is_requested or self._is_long_enough(kind, trial)):
                skip_reasons[index] = reason
        for index in sorted(skip_reasons.keys() - queue.excluded):
            queue.excluded.add(index)
            reason = skip_reasons[index]
            if reason not in self.coverage.skipped:
                self.coverage.skipped.append(reason)
                self.note(f"skipping a fault: {reason}")

    def _is_long_enough(self, kind: str, trial: Trial) -> bool:
        """Return whether a fault without effect may be dropped. One that awaits a sync is first longer."""
        if kind not in AWAIT_SYNC or self.pace.scale() == MAX_SCALE:
            return True
        if kind not in self.space.stretches:
            self.space.stretches[kind] = MAX_SCALE // self.pace.scale()
            self.note(f"lengthening {kind} faults, as the nodes rarely sync their files")
        stretched = {self.space.name(step) for step in trial.executed_schedule if step.stretch > 1}
        effects = [
            f.effective
            for f in trial.faults
            if f.kind == kind and f.name in stretched and f.ended_by == "plan"
        ]
        if any(effects):
            self._recent.no_effect[kind] = 0
        return bool(effects) and not any(effects)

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
        self.pace.add(measure(self.scenario, self._journal(trial), self._faults_by_round(trial)))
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

    def _rerun_unread_rounds(self, trial: Trial) -> None:
        """Queue a rerun of a trial's first rounds, if their writes may be lost without the trial showing it.

        Writes are read back only at the end of a trial, by when a later round may have repaired a node that
        lagged. A trial that ends at a violation does not read them back at all.
        """
        if not any(workload.find for workload in self.scenario.workload) or not trial.faults:
            return
        rounds = rounds_of(trial.executed_schedule)
        # A new finding beyond the fault model is rerun anyway, without its hazards.
        is_retried = any(case.trial is trial and self._is_beyond_model(case.finding) for case in self._cases)
        if trial.result.ended == "violated" and rounds[:-1] and not is_retried:
            self.note("the trial ended before its writes were read back; rerunning its earlier schedules")
            self._reruns.append(in_rounds(rounds[:-1]))
        if trial.failed or not trial.result.run:
            return
        if laggard := first_laggard(self.scenario, self._journal(trial), self._faults_by_round(trial)):
            index, node = laggard
            self.note(f"{node} had not caught up after schedule {index + 1}; rerunning up to that schedule")
            self._reruns.append(in_rounds(rounds[: index + 1]))

    def _take_reruns(self) -> Iterator[Schedule]:
        """Yield and remove the queued reruns."""
        while self._reruns:
            yield self._reruns.pop(0)

    def _save(self) -> None:
        data = {"schema": 0, "seed": self.seed, "scenario": self.scenario.name, **self.to_json()}
        data["derived"] = self._derived and asdict(self._derived)
        reruns = [PendingRerun(schedule, self.space.timeline(schedule)) for schedule in self._reruns]
        data |= stored_work([case.finding for case in self._cases], reruns + self._impossible_reruns)
        RunDirectory(self.folder).write(self.folder / FILE, json.dumps(data, indent=2) + "\n")

    # -- simulation

    def _simulated_failures(self, limit: int) -> Iterator[Schedule | None]:
        """Yield shrunk schedules that break the simulation, as candidates for live trials.

        At most ``limit`` random schedules are simulated. Yield None after each one without a new failure, so
        that the caller can attend to its trials.
        """
        rng, yielded, spent_s = random.Random(self.seed + self.earlier_trials), set[Schedule](), 0.0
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

"""Records every symptom of every trial as a finding, and shrinks and confirms each on fresh networks."""

from __future__ import annotations

import math
from collections.abc import Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from itertools import islice, takewhile
from pathlib import Path

from runner.campaigns.explore.continuation import (
    RESOLVED,
    UNCHECKED,
    can_rerun,
    inputs_differ,
    is_relaxed,
    unused_file,
)
from runner.campaigns.explore.documents import chosen_limit, finding_text, plan_timeline, with_aged_volumes
from runner.campaigns.explore.findings import Counterexample
from runner.campaigns.explore.hazards import hazards, twin_hazards
from runner.campaigns.explore.search_space import Schedule, in_rounds, is_aged, rounds_of
from runner.campaigns.explore.shrink import shrink_schedule
from runner.campaigns.explore.symptoms import RECOVERY, Symptom
from runner.campaigns.explore.trials import Trial, TrialRunner
from runner.campaigns.explore.upstream_report import error_lines, upstream_report
from runner.campaigns.gate.folder import TRIALS
from runner.engine.clock import RunClock
from runner.plan.model import Plan
from runner.records.run_directory import RunDirectory

FOUND = "found.yaml"
CONFIRMATION_RUNS = 3
MAX_SHRINKING_TRIALS = 20
MAX_INVESTIGATIONS = 10
"""The most findings that are shrunk in a row. Each shrinking trial might add another."""


@dataclass(eq=False)
class Case:
    """A finding and, until it has been investigated, the smallest trial that showed it."""

    finding: Counterexample
    trial: Trial | None = None
    is_earlier: bool = False
    """Whether an earlier search in the same folder found it."""


@dataclass(kw_only=True)
class Investigator(TrialRunner):
    """Runs trials, and keeps one case for each symptom that they show."""

    findings: list[Counterexample] = field(default_factory=list)
    """The worst finding is first."""
    resolved: list[Counterexample] = field(default_factory=list)
    """The earlier findings that no longer occur with the changed inputs."""
    _cases: list[Case] = field(default_factory=list)
    _clock: RunClock = field(default_factory=RunClock)
    _tried: dict[str, list[Trial]] = field(default_factory=dict)
    """The trials of the current investigations, by timeline. A trial is evidence for all of them."""
    _confirmations: dict[str, list[Trial]] = field(default_factory=dict)
    _allowance_s: float = math.inf
    """The time after which a finding is shrunk no further. Its reruns end after twice that time."""
    _began_s: float = 0.0
    _investigating_s: float = 0.0
    _trials_left: int = MAX_SHRINKING_TRIALS

    def _save(self) -> None:
        """Store the findings' summary."""

    def _plan(self, schedule: Schedule) -> tuple[Plan | None, str]:
        return plan_timeline(self.scenario, self.space.timeline(schedule), self.seed)

    def _key(self, schedule: Schedule) -> str:
        return repr(self.space.timeline(schedule))

    # -- recording

    def _trials(
        self, schedules: Iterator[Schedule | None], *, is_new: bool = False
    ) -> Generator[Trial, None, None]:
        """Run schedules, and record their symptoms. ``is_new``: they are no variants of a known failure."""
        try:
            with closing(self._run_schedules(schedules)) as trials:
                for trial in trials:
                    self._record(trial, is_new=is_new)
                    yield trial
        finally:
            for trial in self._cancelled_failures():
                self._record(trial, is_new=is_new)

    def _record(self, trial: Trial, *, is_new: bool) -> None:
        """Open a case for each new symptom of a trial, and give the open cases any smaller schedule."""
        if trial.failed or not is_new:
            for key in {self._key(trial.schedule), self._key(trial.executed_schedule)}:
                self._tried.setdefault(key, []).append(trial)
        for symptom in self._symptoms(trial):
            new = self._finding(trial.executed_schedule, trial, symptom)
            narrowed = [case for case in self._cases if case.trial and new.explains(case.finding)]
            known = next((case for case in self._cases if case.finding.explains(new)), None)
            for case in narrowed:
                if case.trial and len(trial.executed_schedule) <= len(case.trial.executed_schedule):
                    case.finding, case.trial = new.succeeding(case.finding), trial
            if not narrowed and not known:
                self._cases.append(Case(new, trial))
            elif known and is_new:
                known.finding = replace(known.finding, duplicates=known.finding.duplicates + 1)
                if known.trial or known.finding.reproductions or self._is_beyond_model(known.finding):
                    self.note("the failure has the symptom of an earlier finding")
                else:  # this schedule may reproduce it better
                    known.finding, known.trial = new.succeeding(known.finding), trial
        if trial.failed:
            self._publish()

    def _is_beyond_model(self, finding: Counterexample) -> bool:
        """Return whether a finding needs a default fault that a system need not survive."""
        return bool(finding.hazards and self.space.defaults)

    def _finding(self, schedule: Schedule, trial: Trial, symptom: Symptom) -> Counterexample:
        """Build an unconfirmed finding. ``_publish`` names its file."""
        timeline = self.space.timeline(schedule)
        plan, _ = self._plan(schedule)
        run = self.folder / TRIALS / trial.result.run if trial.result.run else None
        errors = [f"{node}: {lines[0]}" for node, lines in error_lines(run).items()] if run else []
        scenario = with_aged_volumes(self.scenario) if is_aged(schedule) else self.scenario
        return Counterexample(
            Path(),
            timeline,
            symptom.reason,
            reproductions=0,
            confirmation_runs=0,
            hazards=hazards(timeline) + twin_hazards(plan),
            after_s=self._clock.now(),
            symptom=symptom,
            run=run,
            error_line=errors[0] if errors else "",
            violations=tuple(dict.fromkeys(other.reason for other in self._symptoms(trial))),
            limit=chosen_limit(self.scenario) if symptom.outage_under else "",
            needs_exec=bool((plan.scenario if plan else self.scenario).programs),
            scenario_text=finding_text(scenario, timeline, self.seed, "", self.folder),
            schedule=schedule,
        )

    def _publish(self) -> None:
        """Rank the cases, and write the scenario and the report of each finding that has changed."""
        distinct: dict[tuple[str, str], Counterexample] = {}
        for finding in sorted((case.finding for case in self._cases), key=Counterexample.order):
            distinct.setdefault(
                (finding.symptom.group or finding.symptom.key, repr(finding.timeline)), finding
            )
        previous = self.findings
        self.findings = [
            replace(finding, file=self.folder / (FOUND if number == 1 else f"found-{number}.yaml"))
            for number, finding in enumerate(distinct.values(), 1)
        ]
        for finding in self.findings:
            if finding not in previous:
                self._write(finding)
        for stale in previous[len(self.findings) :]:
            stale.file.unlink(missing_ok=True)
            stale.report.unlink(missing_ok=True)
        self._save()

    def _write(self, finding: Counterexample) -> None:
        RunDirectory(self.folder).write(finding.file, finding.text)
        RunDirectory(self.folder).write(finding.report, upstream_report(finding))

    # -- the findings of earlier searches

    def _recheck(self, case: Case) -> str:
        """Rerun an earlier finding. Return "" if it stands, or else the prefix for its archived files."""
        finding = case.finding
        if finding.limit and is_relaxed(finding.limit, self.scenario):
            return RESOLVED
        if not can_rerun(finding, self.space):
            return UNCHECKED
        reruns = self._tried.setdefault(self._key(finding.schedule), [])
        while not self._count(reruns, finding.symptom) and len(reruns) < CONFIRMATION_RUNS:
            list(self._trials(iter([finding.schedule])))
        has_changed = finding.run and inputs_differ(finding.run, self.folder / TRIALS / reruns[-1].result.run)
        if trial := next((one for one in reruns if self._shown(one, finding.symptom)), None):
            if has_changed:  # the old rate is that of another program
                while len(reruns) < CONFIRMATION_RUNS:
                    list(self._trials(iter([finding.schedule])))
                reproductions = self._count(reruns, finding.symptom)
                finding = replace(finding, reproductions=reproductions, confirmation_runs=len(reruns))
            shown = self._shown(trial, finding.symptom) or finding.symptom
            current = self._finding(finding.schedule, trial, shown).succeeding(finding)
            case.finding = replace(
                current, reproductions=finding.reproductions, confirmation_runs=finding.confirmation_runs
            )
            case.trial = None if finding.reproductions or self._is_beyond_model(finding) else trial
            return ""
        if not has_changed:
            return ""
        # A rare failure is often absent from three runs.
        is_refuted = finding.reproductions > 1 and all(trial.result.outcome == "held" for trial in reruns)
        return RESOLVED if is_refuted else UNCHECKED

    def _recheck_earlier(self) -> None:
        """Rerun the earlier findings, and archive those that no longer stand."""
        for case in list(self._cases):
            self.note(f"rerunning an earlier finding: {case.finding.reason}")
            if prefix := self._recheck(case):
                self._cases.remove(case)
                archived = replace(case.finding, file=unused_file(self.folder, prefix))
                self._write(archived)
                if prefix == RESOLVED:
                    self.resolved.append(archived)
            self._publish()

    # -- shrinking

    def _investigate(self, share: float = 1.0) -> list[Counterexample]:
        """Shrink and confirm the open cases, the worst first, and return their findings.

        The cases stay open while investigations have taken more than ``share`` of the time.
        """
        investigated: list[Counterexample] = []
        while len(investigated) < MAX_INVESTIGATIONS and (cases := self._open_cases()):
            if self._investigating_s > share * self._clock.now():
                return investigated
            case = min(cases, key=lambda case: case.finding.symptom.rank)
            self._began_s, self._trials_left = self._clock.now(), MAX_SHRINKING_TRIALS
            self._close(case)
            self._investigating_s += self._clock.now() - self._began_s
            investigated.append(case.finding)
            self._publish()
        self._tried.clear()
        self._confirmations.clear()
        for case in self._cases:
            case.trial = None
        return investigated

    def _open_cases(self) -> list[Case]:
        return [case for case in self._cases if case.trial]

    def _close(self, case: Case) -> None:
        """Give a case its final finding. One that needs a default hazard is not shrunk."""
        assert case.trial
        symptom = case.finding.symptom
        if self._is_beyond_model(case.finding):
            self._retry_without_hazards(case.trial, symptom)
        if self._is_beyond_model(case.finding):
            labels = ", ".join(case.finding.hazards)
            self.note(f"saved a finding beyond the usual fault model ({labels}); continuing")
            case.trial = None
            return
        self.note(f"found a failure in trial {case.trial.result.trial.number}; shrinking the fault schedule")
        smallest, reruns = self._shrink_and_confirm(case.trial, symptom)
        trial = next(one for one in reversed(self._tried[self._key(smallest)]) if self._shown(one, symptom))
        finding = self._finding(smallest, trial, self._shown(trial, symptom) or symptom).succeeding(
            case.finding
        )
        finding = replace(finding, reproductions=self._count(reruns, symptom), confirmation_runs=len(reruns))
        case.finding, case.trial = finding, None
        if not finding.reproductions:
            self.note("the failure did not reproduce; continuing the search")
        # Without the faults that shrinking removed, it may be a known finding.
        for other in self._cases:
            if other is not case and other.finding.reproductions and other.finding.explains(finding):
                other.finding = replace(other.finding, duplicates=other.finding.duplicates + 1)
                self._cases.remove(case)
                break

    def _shown(self, trial: Trial, wanted: Symptom) -> Symptom | None:
        """Return a symptom as it appeared in a trial. An outage may have fewer or more faults."""
        kinds = set(wanted.outage_under)
        alike = (symptom for symptom in self._symptoms(trial) if symptom.key == wanted.key)
        return next((s for s in alike if kinds >= set(s.outage_under) or kinds <= set(s.outage_under)), None)

    def _count(self, trials: Sequence[Trial], symptom: Symptom) -> int:
        return sum(bool(self._shown(trial, symptom)) for trial in trials)

    def _retry_without_hazards(self, failure: Trial, symptom: Symptom) -> None:
        """Rerun a failure without the steps that a system need not survive. That may narrow its case."""
        suspects = failure.executed_schedule
        if symptom.group and failure.result.ended in ("violated", "abort"):  # the earlier rounds had passed
            suspects = rounds_of(suspects)[-1]
        if steps := tuple(step for step in suspects if not hazards([self.space.written(step)])):
            self._first_failure([in_rounds(rounds_of(steps))], symptom)

    def _shrink_and_confirm(self, failure: Trial, symptom: Symptom) -> tuple[Schedule, list[Trial]]:
        """Return the smallest schedule that shows a symptom, and its reruns.

        Shrinking can go too far. If only one rerun fails, the steps get their original values back. If none
        fails, the original schedule is tried. Either is returned if it fails more often.
        """
        original = failure.executed_schedule
        if len(rounds_of(failure.schedule)) == 1 and self._key(failure.schedule) in self._confirmations:
            return failure.schedule, self._confirm(failure.schedule)  # it was shrunk for another symptom
        failing = [original]

        def breaks(schedules: Sequence[Schedule]) -> Schedule | None:
            if schedule := self._first_failure(schedules, symptom):
                failing.append(schedule)
            return schedule

        suspect = breaks(self._suspects(failure, symptom))
        smallest = shrink_schedule(suspect or original, breaks, self.parallel, each_choice=False)
        reproductions = self._count(self._confirm(smallest), symptom)
        unsimplified = next(schedule for schedule in failing if len(schedule) == len(smallest))
        fallback = {0: original, 1: unsimplified}.get(reproductions, smallest)
        if self._key(fallback) != self._key(smallest) and self._has_time(2):
            self.note("the shrunk schedule rarely fails; retrying an earlier version of it")
            if self._count(self._confirm(fallback), symptom) > reproductions:
                smallest = fallback
        return smallest, self._confirm(smallest)

    def _suspects(self, failure: Trial, symptom: Symptom) -> list[Schedule]:
        """Return the variants of the round that probably caused a symptom."""
        original = failure.executed_schedule
        name = ""  # a failed recovery belongs to the last round
        if symptom.rank < RECOVERY:
            name = failure.suspect if symptom.at_s is None else failure.fault_before(symptom.at_s)
        name = name.partition(".")[0]  # an occurrence of a repeated step is named STEP.NUMBER
        rounds = rounds_of(original)
        index = next((n for n, r in enumerate(rounds) if name in map(self.space.name, r)), len(rounds) - 1)
        alone, with_earlier = in_rounds([rounds[index]]), in_rounds(rounds[: index + 1])
        # A fresh network may elect another leader, so first target the leader by role instead of by name.
        variants = (self.space.aimed_at_leader(alone), alone, with_earlier)
        return [variant for variant in variants if variant != original]

    def _has_time(self, allowances: int) -> bool:
        return self._clock.now() < self._began_s + allowances * self._allowance_s

    def _confirm(self, schedule: Schedule) -> list[Trial]:
        """Return the reruns of a schedule, which run only once for all its symptoms."""
        key = self._key(schedule)
        if key not in self._confirmations:
            reruns = (schedule for n in range(CONFIRMATION_RUNS) if not n or self._has_time(2))
            self._confirmations[key] = list(self._trials(reruns))
        return self._confirmations[key]

    def _first_failure(self, schedules: Sequence[Schedule], symptom: Symptom) -> Schedule | None:
        """Run schedules until one shows the symptom, and return its executed part. None runs twice."""
        by_key = {self._key(schedule): schedule for schedule in schedules}
        for key in by_key:
            for trial in self._tried.get(key, ()):
                if self._shown(trial, symptom):
                    return trial.executed_schedule
        untried = (s for key, s in by_key.items() if key not in self._tried and self._plan(s)[0])
        affordable = takewhile(lambda _: self._has_time(1), islice(untried, max(0, self._trials_left)))
        with closing(self._trials(affordable)) as trials:
            for trial in trials:
                self._trials_left -= 1
                if self._shown(trial, symptom):
                    return trial.executed_schedule
        return None

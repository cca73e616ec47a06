"""Records every symptom of every trial as a finding, and shrinks and confirms each on fresh networks."""

from __future__ import annotations

import math
from collections.abc import Generator, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from itertools import islice, takewhile
from pathlib import Path

from runner.campaigns.explore.documents import chosen_limit, finding_text, plan_timeline
from runner.campaigns.explore.findings import Counterexample
from runner.campaigns.explore.hazards import hazards, twin_hazards
from runner.campaigns.explore.orderings import victims_and_leaders
from runner.campaigns.explore.search_space import Schedule, in_rounds, keeping, rounds_of
from runner.campaigns.explore.shrink import shrink_schedule
from runner.campaigns.explore.suspects import suspects, without_causes
from runner.campaigns.explore.symptoms import Symptom
from runner.campaigns.explore.trials import Trial, TrialRunner
from runner.campaigns.explore.upstream_report import error_lines, upstream_report
from runner.campaigns.gate.folder import TRIALS
from runner.engine.clock import RunClock
from runner.plan.model import Plan
from runner.records.run_directory import RunDirectory
from runner.records.seriousness import LIVENESS

FOUND = "found.yaml"
CONFIRMATION_RUNS = 3
RATE_RUNS = 10
"""The reruns of a finding that fails only sometimes."""
MAX_SHRINKING_TRIALS = 20
"""In one pass."""
MAX_PASSES = 4
SHORT = 4
"""A schedule with so few steps gets no further pass."""
MAX_INVESTIGATIONS = 10
"""The most findings that are shrunk in a row. Each shrinking trial might add another."""


@dataclass(eq=False)
class Case:
    """A finding and, until it has been investigated, the smallest trial that showed it."""

    finding: Counterexample
    trial: Trial | None = None
    is_earlier: bool = False
    """Whether an earlier search in the same folder found it."""
    was_investigated: bool = False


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
    _deadline_s: float = math.inf
    """No trial starts after this time."""
    _pass: int = 1
    """The pass of shrinking, which is also how often each variant may have run."""
    _was_cut_short: bool = False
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

    def _trials(self, schedules: Iterator[Schedule | None], *, is_new: bool = False) -> Generator[Trial]:
        """Run schedules, and record their symptoms. ``is_new``: they are no variants of a known failure."""
        in_time = (schedule for _, schedule in zip(iter(self._is_in_time, False), schedules, strict=False))
        try:
            with closing(self._run_schedules(in_time)) as trials:
                for trial in trials:
                    self._record(trial, is_new=is_new)
                    yield trial
        finally:
            for trial in self._cancelled_failures():
                self._record(trial, is_new=is_new)

    def _is_in_time(self) -> bool:
        return self._clock.now() < self._deadline_s

    def _record(self, trial: Trial, *, is_new: bool) -> None:
        """Open a case for each new symptom of a trial, and give the open cases any smaller schedule."""
        if trial.failed or not is_new:
            for key in {self._key(trial.schedule), self._key(trial.executed_schedule)}:
                self._tried.setdefault(key, []).append(trial)
        for symptom in self._symptoms(trial):
            new = self._finding(self._begun_steps(trial), trial, symptom)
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

    def _begun_steps(self, trial: Trial) -> Schedule:
        """Return a trial's steps without those that it never began, if they can run by themselves."""
        names = {fault.name.partition(".")[0] for fault in trial.faults}
        begun = keeping(trial.executed_schedule, lambda step: self.space.name(step) in names)
        is_shorter = 0 < len(begun) < len(trial.executed_schedule)
        return begun if is_shorter and self._plan(begun)[0] else trial.executed_schedule

    def _is_beyond_model(self, finding: Counterexample) -> bool:
        """Return whether a finding needs a default fault that a system need not survive."""
        return bool(finding.hazards and self.space.defaults)

    def _finding(self, schedule: Schedule, trial: Trial, symptom: Symptom) -> Counterexample:
        """Build an unconfirmed finding. ``_publish`` names its file."""
        timeline = self.space.timeline(schedule)
        plan, _ = self._plan(schedule)
        run = self.folder / TRIALS / trial.result.run if trial.result.run else None
        errors = [f"{node}: {lines[0]}" for node, lines in error_lines(run).items()] if run else []
        scenario = self._scenario_for(schedule)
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

    # -- shrinking

    def _investigate(self, share: float = 1.0) -> list[Counterexample]:
        """Shrink and confirm the open cases, the worst first, and return their findings.

        The cases stay open while investigations have taken more than ``share`` of the time.
        """
        investigated: list[Counterexample] = []
        while len(investigated) < MAX_INVESTIGATIONS and (cases := self._open_cases()):
            needed_s = sum(2 * self._allowance_s for case in cases if not case.was_investigated)
            can_wait = self._deadline_s - self._clock.now() > needed_s
            if can_wait and self._investigating_s > share * self._clock.now():
                return investigated
            case = min(cases, key=lambda case: case.finding.symptom.rank)
            self._work_on(case)
            investigated.append(case.finding)
            self._publish()
        self._tried.clear()
        self._confirmations.clear()
        for case in self._cases:
            case.trial = None
        return investigated

    def _work_on(self, case: Case) -> None:
        self._began_s, self._was_cut_short = self._clock.now(), False
        self._pass, self._trials_left = 1, MAX_SHRINKING_TRIALS
        self._close(case)
        case.was_investigated = True
        self._investigating_s += self._clock.now() - self._began_s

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
            self.note(f"saved a finding beyond the usual fault model ({labels})")
            case.trial = None
            return
        self.note(f"found a failure in trial {case.trial.result.trial.number}; shrinking the fault schedule")
        smallest, reruns = self._shrink_and_confirm(case.trial, symptom)
        trial = self._latest_failure(smallest, symptom)
        if not reruns:  # otherwise the rate is that of the whole schedule
            smallest = self._begun_steps(trial)
        finding = self._finding(smallest, trial, self._shown(trial, symptom) or symptom).succeeding(
            case.finding
        )
        finding = replace(finding, reproductions=self._count(reruns, symptom), confirmation_runs=len(reruns))
        case.finding, case.trial = replace(finding, is_cut_short=self._was_cut_short), None
        if reruns and not finding.reproductions:
            self.note("the failure did not reproduce")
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

    def _latest_failure(self, schedule: Schedule, symptom: Symptom) -> Trial:
        return next(one for one in reversed(self._tried[self._key(schedule)]) if self._shown(one, symptom))

    def _count(self, trials: Sequence[Trial], symptom: Symptom) -> int:
        return sum(bool(self._shown(trial, symptom)) for trial in trials)

    def _retry_without_hazards(self, failure: Trial, symptom: Symptom) -> None:
        """Rerun a failure without the steps that a system need not survive. That may narrow its case."""
        ran = failure.executed_schedule
        if symptom.group and failure.result.ended in ("violated", "abort"):  # the earlier rounds had passed
            ran = rounds_of(ran)[-1]
        if steps := tuple(step for step in ran if not hazards([self.space.written(step)])):
            self._first_failure([in_rounds(rounds_of(steps))], symptom)

    def _shrink_and_confirm(self, failure: Trial, symptom: Symptom) -> tuple[Schedule, list[Trial]]:
        """Return the smallest schedule that shows a symptom, and its reruns.

        Shrinking can go too far. If at most one rerun fails, earlier versions are tried: the steps with their
        original values, and if none fails, longer schedules. The version that fails most often is returned.
        """
        original = failure.executed_schedule
        if len(rounds_of(failure.schedule)) == 1 and self._key(failure.schedule) in self._confirmations:
            return failure.schedule, self._measure(failure.schedule, symptom)  # shrunk for another symptom
        failing = [original, *self._shrink(failure, symptom)]
        smallest = failing[-1]
        reproductions = self._count(self._confirm(smallest, symptom), symptom)
        unsimplified = next(schedule for schedule in failing if len(schedule) == len(smallest))
        longer = [schedule for schedule in failing if len(schedule) > len(smallest)]
        for fallback in dict.fromkeys([unsimplified, *longer[-1:], *longer[1:2], original]):
            if reproductions > (1 if fallback == unsimplified else 0):
                break
            if len(rounds_of(fallback)) > 1 and self._count(self._measure(smallest, symptom), symptom):
                break  # one rerun of several rounds costs as much as many short ones
            if self._key(fallback) != self._key(smallest) and self._has_time(2):
                self.note("the shrunk schedule rarely fails; retrying an earlier version of it")
                if (count := self._count(self._confirm(fallback, symptom), symptom)) > reproductions:
                    smallest, reproductions = fallback, count
        return smallest, self._measure(smallest, symptom)

    def _shrink(self, failure: Trial, symptom: Symptom) -> list[Schedule]:
        """Return ever smaller schedules that showed a symptom.

        A variant may hold by chance, so a long schedule that damages data gets further passes.
        """
        failing: list[Schedule] = []

        def breaks(schedules: Sequence[Schedule]) -> Schedule | None:
            if schedule := self._first_failure(schedules, symptom):
                failing.append(schedule)
            return schedule

        smallest = failure.executed_schedule
        for number in range(1, MAX_PASSES + 1):
            self._pass, self._trials_left = number, MAX_SHRINKING_TRIALS
            # A missing write dates its cause, so its round gets a second chance before longer trials.
            trusts_date = bool(symptom.nodes) and number == 1
            while True:
                latest = self._latest_failure(smallest, symptom) if failing else failure
                likeliest = self._suspects(latest, self._shown(latest, symptom) or symptom)
                shorter = (s for s in likeliest if not failing or len(s) < len(smallest))
                if not breaks([s for s in shorter if not trusts_date or len(rounds_of(s)) <= 2]):
                    break
                smallest = failing[-1]
            if trusts_date and len(rounds_of(smallest)) > 2:
                continue
            smallest = shrink_schedule(smallest, breaks, self.parallel, each_choice=False)
            is_hopeless = not failing and number > 1 and self._deadline_s == math.inf
            if len(smallest) <= SHORT or symptom.rank >= LIVENESS or is_hopeless or not self._has_time(1):
                break
        self._was_cut_short |= not self._has_time(1)
        if self._confirm(smallest, symptom) != self._confirmations[self._key(smallest)]:
            self._trials_left = MAX_SHRINKING_TRIALS
            breaks(self._without_other_findings([self._key(smallest)], symptom))
        return failing

    def _suspects(self, failure: Trial, symptom: Symptom) -> list[Schedule]:
        _, leaders = victims_and_leaders(self.scenario, self.space, self._journal(failure), failure.faults)
        return suspects(self.space, failure, symptom, leaders)

    def _has_time(self, allowances: int) -> bool:
        """Return whether to go on shrinking (one allowance) or rerunning (two)."""
        reserved = 1 / 3 if allowances == 1 else 0
        allowed_s = min(allowances * self._allowance_s, (1 - reserved) * (self._deadline_s - self._began_s))
        return self._clock.now() < self._began_s + allowed_s

    def _could_show(self, trial: Trial, symptom: Symptom) -> bool:
        return trial.is_complete or bool(self._shown(trial, symptom))

    def _confirm(self, schedule: Schedule, symptom: Symptom, runs: int = CONFIRMATION_RUNS) -> list[Trial]:
        """Return the reruns of a schedule that could show a symptom. All its symptoms share them."""
        reruns = self._confirmations.setdefault(self._key(schedule), [])
        while True:
            counted = [trial for trial in reruns if self._could_show(trial, symptom)]
            needed = range(len(reruns), min(len(reruns) + runs - len(counted), 2 * runs))
            more = (
                list(self._trials(schedule for n in needed if self._has_time(2) or not n)) if needed else []
            )
            if not more:
                self._was_cut_short |= bool(needed)
                return counted
            reruns += more

    def _measure(self, schedule: Schedule, symptom: Symptom) -> list[Trial]:
        """Return enough reruns to tell a rate. A liveness failure that never recurs gets only the first."""
        reruns = self._confirm(schedule, symptom)
        shown = self._count(reruns, symptom)
        is_intermittent = shown < len(reruns) and (shown or symptom.rank < LIVENESS)
        return self._confirm(schedule, symptom, RATE_RUNS) if is_intermittent else reruns

    def _first_failure(self, schedules: Sequence[Schedule], symptom: Symptom) -> Schedule | None:
        """Run schedules until one shows the symptom, and return its executed part.

        Those that another finding cuts short run again without its causes.
        """
        by_key = {self._key(schedule): schedule for schedule in schedules}
        for key in by_key:
            for trial in self._tried.get(key, ()):
                if self._shown(trial, symptom):
                    return trial.executed_schedule
        due = (
            s for key, s in by_key.items() if len(self._tried.get(key, ())) < self._pass and self._plan(s)[0]
        )
        affordable = takewhile(lambda _: self._has_time(1), islice(due, max(0, self._trials_left)))
        with closing(self._trials(affordable)) as trials:
            for trial in trials:
                self._trials_left -= 1
                if self._shown(trial, symptom):
                    return trial.executed_schedule
        cleared = self._without_other_findings(by_key, symptom)
        return self._first_failure(cleared, symptom) if cleared else None

    def _without_other_findings(self, keys: Iterable[str], symptom: Symptom) -> list[Schedule]:
        """Return the schedules that another symptom has cut short, without its causes."""
        trials = (one for key in keys for one in self._tried.get(key, ()) if self._key(one.schedule) == key)
        cut_short = (one for one in trials if one.failed and not self._could_show(one, symptom))
        pairs = ((one, without_causes(self.space, one, self._symptoms(one))) for one in cut_short)
        return [cleared for trial, cleared in pairs if 0 < len(cleared) < len(trial.schedule)]

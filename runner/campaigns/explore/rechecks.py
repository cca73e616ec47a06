"""Finishes or reruns the findings of the earlier searches in a folder."""

from __future__ import annotations

from dataclasses import replace

from runner.campaigns.explore.continuation import (
    RESOLVED,
    UNCHECKED,
    can_rerun,
    inputs_differ,
    is_relaxed,
    unused_file,
)
from runner.campaigns.explore.findings import Counterexample
from runner.campaigns.explore.investigation import CONFIRMATION_RUNS, Case, Investigator
from runner.campaigns.explore.trials import Trial
from runner.campaigns.gate.folder import TRIALS


class Rechecker(Investigator):
    """An investigator whose cases may come from an earlier search, which may have tested another program."""

    def _recheck(self, case: Case) -> str:
        """Rerun an earlier finding. Return "" if it stands, or else the prefix for its archived files."""
        finding = case.finding
        if finding.limit and is_relaxed(finding.limit, self.scenario):
            return RESOLVED
        if not can_rerun(finding, self.space):
            self.note(f"the faults have changed, so an earlier finding cannot be rerun: {finding.reason}")
            return UNCHECKED
        if self._is_in_time():
            self.note(f"rerunning an earlier finding: {finding.reason}")
        if finding.is_unfinished and not self._is_beyond_model(finding) and self._is_in_time():
            stored = self._stored_trial(finding.schedule, finding.run)
            if stored and self._shown(stored, finding.symptom):
                return self._take_up(case, stored)
        reruns = self._rerun_until_shown(finding)
        attempts = self._confirmations[self._key(finding.schedule)]
        has_changed = any(self._has_changed(finding, trial) for trial in (reruns or attempts)[-1:])
        if trial := next((one for one in reruns if self._shown(one, finding.symptom)), None):
            if has_changed:  # the old rate is that of another program
                reruns = self._confirm(finding.schedule, finding.symptom)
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
        is_frequent = finding.reproductions > max(1, finding.confirmation_runs / 2)
        held = sum(trial.result.outcome == "held" for trial in reruns)
        return RESOLVED if is_frequent and held == len(reruns) >= CONFIRMATION_RUNS else UNCHECKED

    def _rerun_until_shown(self, finding: Counterexample) -> list[Trial]:
        self._began_s = self._clock.now()
        for runs in range(1, CONFIRMATION_RUNS + 1):
            reruns = self._confirm(finding.schedule, finding.symptom, runs)
            if self._count(reruns, finding.symptom):
                break
        return reruns

    def _has_changed(self, finding: Counterexample, rerun: Trial) -> bool:
        return bool(finding.run and inputs_differ(finding.run, self.folder / TRIALS / rerun.result.run))

    def _take_up(self, case: Case, stored: Trial) -> str:
        """Go on with an unfinished finding from its stored trial. Return the same as ``_recheck``."""
        earlier, case.trial = case.finding, stored
        evidence = self._tried.setdefault(self._key(earlier.schedule), [])
        evidence.insert(0, stored)
        self._work_on(case)
        del evidence[0]  # it may be a trial of another program, so it must not confirm another finding
        reruns = [one for trials in self._tried.values() for one in trials]
        if reruns and self._has_changed(earlier, max(reruns, key=lambda one: one.result.trial.number)):
            if case.finding.run != earlier.run or case not in self._cases:
                return ""
            case.finding = earlier  # the new rate is that of another program
            return UNCHECKED
        if case.finding.timeline == earlier.timeline:
            case.finding = replace(
                case.finding,
                reproductions=case.finding.reproductions + earlier.reproductions,
                confirmation_runs=case.finding.confirmation_runs + earlier.confirmation_runs,
            )
        return ""

    def _recheck_earlier(self) -> None:
        """Rerun the earlier findings, unfinished ones first, and archive those that no longer stand."""
        for case in sorted(self._cases, key=lambda c: (not c.finding.is_unfinished, c.finding.order())):
            if prefix := self._recheck(case):
                self._cases.remove(case)
                archived = replace(case.finding, file=unused_file(self.folder, prefix))
                self._write(archived)
                if prefix == RESOLVED:
                    self.resolved.append(archived)
            self._publish()

"""Fills a gate's time budget once its own trials, other than the long one, have ended.

Repeats get ``REPEAT_SHARE`` of the time that is left then, and the search the rest. The long trial keeps
watching meanwhile. When the budget is spent, the extra trials are stopped, but never the gate's own.
"""

from __future__ import annotations

import os
import signal
from dataclasses import dataclass, replace
from functools import cached_property
from random import SystemRandom
from typing import Any

from runner.campaigns.budget.repeats import fresh_seed, next_repeat
from runner.campaigns.budget.search import GateSearch
from runner.campaigns.budget.time_spent import time_spent_s
from runner.campaigns.gate.extra_trials import SEARCH, own_trials
from runner.campaigns.gate.folder import GateFolder
from runner.campaigns.gate.gate_file import LoadedGate
from runner.campaigns.model import Gate, GateTrial, Series
from runner.campaigns.scheduler import CampaignScheduler
from runner.campaigns.trials import trial_records
from runner.campaigns.trials.disk_space import remove_data
from runner.campaigns.trials.history import Entry, read_entry
from runner.campaigns.trials.long_trial import LongTrial
from runner.campaigns.trials.trial_processes import ProcessExit
from runner.campaigns.trials.trial_progress import TrialProgress, minutes
from runner.engine.trial_request import TrialRequest
from runner.records.exit_codes import BAD_INPUT
from runner.records.run_directory import folder_name

REPEAT_SHARE = 0.4
LONG_SHARE = 1 / 3
"""The part of the remaining time that the long trial gets first, if all trials share one network."""
FINAL_CHECKS_S = 30.0
"""Extra trials end this long before the budget if a long trial runs, which must then read its writes back."""
MAX_MISFIRES = 3
"""A series gets no further extra trial after this many in a row have ended before their first fault."""
_AWAIT_LONG_TRIAL = ("held", "never", "covers", "slower")
"""The rules that have a gap for as long as any of the gate's own trials runs."""


@dataclass(frozen=True)
class _Phases:
    """The times on the session's clock at which the repeats and the search begin."""

    repeats_s: float
    search_s: float


class BudgetScheduler(CampaignScheduler):
    """A session of a gate that may take ``budget_s`` together with the earlier sessions."""

    def __init__(
        self, gate: Gate, folder: GateFolder, *, budget_s: float, loaded: LoadedGate, **options: Any
    ) -> None:
        super().__init__(gate, folder, **options)
        self._budget_s, self._loaded, self._slots = budget_s, loaded, self._pool.parallel
        self._series[SEARCH.name] = replace(SEARCH, shares=gate.series[0].shares if gate.series else "")
        everything = replace(gate, series=tuple(self._series.values()))
        self._long_trial = LongTrial(everything, self._pool, self._may_go_on)
        self._progress = self._progress and TrialProgress(self._left_s)
        self._rng = SystemRandom()
        self._phases: _Phases | None = None
        self._next: tuple[GateTrial, TrialRequest] | None = None
        """The extra trial that waits for a slot."""
        self._is_searching = self._has_had_long_trial = False
        self._is_search_over = gate.candidate is None
        self._misfires: dict[str, int] = {}
        self._cut_off: set[GateTrial] = set()
        self._lengthened: set[GateTrial] = set()
        """The gate's own long trials that have outlasted its other trials."""

    @cached_property
    def _end_s(self) -> float:
        """The end of the budget on the session's clock. It is first read before any trial starts."""
        end_s = self._budget_s - time_spent_s(self._folder.path, self._pool.history)
        return min(end_s, self._gate.time_s - FINAL_CHECKS_S) if self._gate.time_s else end_s

    def _left_s(self) -> float:
        return max(0.0, self._end_s - self._clock.now())

    def _usable_s(self) -> float:
        """Return the time that is left for extra trials."""
        has_long_trial = any(self._series[trial.series].is_long for trial in self._pool.running)
        return max(0.0, self._left_s() - FINAL_CHECKS_S * has_long_trial)

    @cached_property
    def _search(self) -> GateSearch:
        failed = [one.series.name for one in self._decision.tallies if one.passes is False]
        search = GateSearch.of(
            self._loaded, self._decision.left_out, failed, folder=self._folder.path, parallel=self._slots,
            seed=self._rng.randrange(2**31), note=self._pool.note, allow_exec=self._options.allow_exec,
        )  # fmt: skip
        self._series[SEARCH.name] = replace(self._series[SEARCH.name], timelines=search.series.timelines)
        return search

    def _may_go_on(self) -> bool:
        """Return whether time is left, and more of it can change the decision or ``--all`` asks for it."""
        if self.ended_by or not self._usable_s():
            return False
        if self._run_all:
            return any(result.counts for result in self.results) and not self._decision.gaps
        if not all(one.passes or one.series.is_long for one in self._decision.tallies):
            return False
        rules = (rule for rule in self._decision.rules if rule.applies)
        return not any(
            one.failures or (one.gaps and not one.name.startswith(_AWAIT_LONG_TRIAL)) for one in rules
        )

    def _update_decision(self) -> None:
        super()._update_decision()
        if self._left_s() and self._decision.answer == "launch":  # an extra trial may still refuse
            self._decision = replace(self._decision, is_settled=False)

    def _pending_trials(self) -> list[GateTrial]:
        own, running = super()._pending_trials(), self._pool.running
        self._has_had_long_trial |= any(self._series[trial.series].is_long for trial in running)
        is_busy = any(not (trial.is_extra or self._series[trial.series].is_long) for trial in running)
        if own or is_busy or not self._may_go_on():
            return own
        self._lengthened.update(trial for trial in running if not trial.is_extra)
        # A later choice knows more results, so none is made before a slot is free.
        if self._next is None and (self._pool.has_room() or not any(trial.is_extra for trial in running)):
            self._next = self._choose()
        return [self._next[0]] if self._next else []

    def _choose(self) -> tuple[GateTrial, TrialRequest] | None:
        if not self._has_had_long_trial and (long := self._further_long_trial()):
            return self._repeat(long)
        phases, now = self._phases or self._plan_phases(), self._clock.now()
        if now < phases.repeats_s and self._pool.running:
            return None
        repeatable = (
            one.series
            for one in self._decision.tallies
            if one.held and not (one.series.compares or one.series.is_long or one.series.overloads_host)
            if self._misfires.get(one.series.name, 0) < MAX_MISFIRES
        )
        series = next_repeat(repeatable, self.results, self._pool.running, self._usable_s())
        if (now >= phases.search_s or not series) and (chosen := self._search_trial()):
            return chosen
        return self._repeat(series) if series else None

    def _further_long_trial(self) -> Series | None:
        """Return the long series if a resumed gate has the time to run it again."""
        self._has_had_long_trial = True
        for series in (one.series for one in self._decision.tallies if one.series.is_long and one.held):
            watch = self._loaded.scenarios[series.name].watch
            if watch and watch.seconds() + self._overhead_s() < self._left_s():
                return series
        return None

    def _plan_phases(self) -> _Phases:
        left_s = self._left_s()
        is_taken = any(self._series[trial.series].shares for trial in self._pool.running)
        long_s = LONG_SHARE * left_s * is_taken
        repeats_s = self._clock.now() + long_s
        self._phases = _Phases(repeats_s, repeats_s + REPEAT_SHARE * (left_s - long_s))
        self._pool.note(f"{minutes(left_s)} of the budget is left for extra trials")
        return self._phases

    def _overhead_s(self) -> float:
        """Estimate a trial's time for its start, upgrade and end. The shortest trial did little else."""
        return min((result.took_s for result in own_trials(self.results) if result.held), default=0.0)

    def _repeat(self, series: Series) -> tuple[GateTrial, TrialRequest]:
        entries = [
            one for one in self._pool.history.entries.values() if one.attempt.trial.series == series.name
        ]
        trials = [*(one.attempt.trial for one in entries), *self._pool.running]
        number = max((one.number for one in trials if one.series == series.name), default=0) + 1
        trial = replace(self._gate.trial(series, number), is_extra=True)
        used = {one.result.seed for one in entries if one.result.seed is not None}
        seed = fresh_seed(self._loaded.scenarios[series.name], sorted(used), self._rng)
        request = super()._request(trial)
        return trial, replace(request, options=replace(request.options, seed=seed))

    def _search_trial(self) -> tuple[GateTrial, TrialRequest] | None:
        within_s = self._usable_s() - self._overhead_s()
        if self._is_search_over or within_s <= 0 or self._misfires.get(SEARCH.name, 0) >= MAX_MISFIRES:
            return None
        if not self._is_searching:
            self._is_searching = True
            self._pool.note(f"searching random fault schedules; {minutes(self._left_s())} left")
            self._search.begin(within_s)
        trial = replace(self._gate.trial(SEARCH, self._search.trials + 1), is_extra=True)
        if not (request := self._search.next_request(trial)):
            self._is_search_over = True
            return None
        options = replace(
            request.options, name=folder_name(SEARCH.name), keep_failed=self._options.keep_failed
        )
        return trial, replace(request, options=options)

    def _request(self, trial: GateTrial) -> TrialRequest:
        if trial.is_extra and self._next:
            return self._next[1]
        if trial.series == SEARCH.name:
            return self._search.request_on_previous(
                trial.number, replace(self._options, name=folder_name(SEARCH.name))
            )
        return super()._request(trial)

    def _wait(self) -> list[ProcessExit[GateTrial]]:
        pool = self._pool
        if self._next and self._next[0] in pool.running:
            self._next = None
        for trial in pool.running.keys() - self._cut_off if not self._usable_s() else ():
            if (
                trial.is_extra
                and not self._series[trial.series].is_long
                and (pid := pool.processes.pid(trial))
            ):
                self._cut_off.add(trial)
                os.kill(pid, signal.SIGTERM)
        exits = super()._wait()
        for ended in (one for one in exits if one.key.is_extra and one.key.series == SEARCH.name):
            entries = reversed(pool.history.entries.values())
            self._search.learn(next(one.result for one in entries if one.attempt.trial == ended.key), ended)
        return exits

    def _on_result(self, entry: Entry) -> None:
        """An extra trial that cannot run ends no session: the gate does not need it."""
        if entry.attempt.trial in self._lengthened and not (entry.result.counts or entry.is_interrupted):
            entry = self._as_extra(entry)
        result, series = entry.result, entry.attempt.trial.series
        if not result.trial.is_extra:
            super()._on_result(entry)
            return
        self._update_decision()
        if not (result.outcome == "violated" or result.damage):
            remove_data(self._folder.trials / entry.attempt.run)
        if not entry.is_interrupted:
            self._on_trial(result)
        has_run = result.began and not (result.obstacle or result.gaps or result.exit_code == BAD_INPUT)
        is_unsupported = series == SEARCH.name and result.unsupported  # the search then drops that fault
        self._misfires[series] = 0 if has_run else self._misfires.get(series, 0) + (not is_unsupported)
        if result.unhealthy and self._remains_unhealthy(entry):
            self._end_s = 0.0

    def _as_extra(self, entry: Entry) -> Entry:
        """Keep a long trial that its length may have made inconclusive from using the gate's allowance."""
        attempt = replace(entry.attempt, trial=replace(entry.attempt.trial, is_extra=True))
        trial_records.write(self._folder.path / trial_records.FOLDER, attempt)
        entry = read_entry(self._folder.path, attempt, self._gate.rules.never)
        self._pool.history.entries[attempt.sequence] = entry
        return entry

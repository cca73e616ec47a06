"""The search of ``explore``, as a source of a gate's trials.

Each trial upgrades first, as the gate's own do. Any violation refuses the release, so nothing is shrunk, and
the faults that a correct system need not survive are left out.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import Any

from faults.upgrade import LAST_VERSION
from runner.campaigns.budget.skipped_faults import includes, skipped_faults
from runner.campaigns.explore.continuation import last_trial, read_earlier
from runner.campaigns.explore.documents import with_aged_volumes
from runner.campaigns.explore.hazards import cuts_power, hazards, label_of
from runner.campaigns.explore.inputs import load_space, why_no_disk_faults
from runner.campaigns.explore.operations import needing_exec
from runner.campaigns.explore.schedule_queue import Budget, ScheduleQueue
from runner.campaigns.explore.search import MAX_STEPS, Search, default_per_network
from runner.campaigns.explore.search_space import Schedule, kind_of
from runner.campaigns.explore.trials import SearchError
from runner.campaigns.gate.candidate.installation import on_candidate
from runner.campaigns.gate.candidate.search_scenario import search_scenario, with_power_loss_terms
from runner.campaigns.gate.extra_trials import SEARCH
from runner.campaigns.gate.gate_file import LoadedGate
from runner.campaigns.model import GateTrial, Result, Series
from runner.campaigns.trials.trial_processes import ProcessExit
from runner.campaigns.trials.trial_records import TRIALS
from runner.engine.run import RunOptions
from runner.engine.trial_request import TrialRequest
from runner.scenario.document import yaml_parser
from runner.scenario.model import Scenario
from runner.scenario.portable.raw_steps import UPGRADE
from runner.scenario.portable.traits import Traits


class _Queue(ScheduleQueue):
    """Postpones no power loss to protect other findings, because one finding decides a gate."""

    def _postponed(self, position: int) -> set[int]:
        return set()

    def _aged(self, schedule: Schedule) -> Schedule:
        return schedule


@dataclass(kw_only=True)
class GateSearch(Search):
    """Its owner runs each ``next_request``, and reports the result to ``learn``."""

    gate_scenarios: Collection[Scenario]
    series: Series
    """Has the steps that precede a schedule in each role."""
    _queue: ScheduleQueue | None = None
    _upcoming: Iterator[Schedule] = field(default_factory=lambda: iter(()))

    @classmethod
    def of(
        cls, loaded: LoadedGate, left_out: Collection[str], failed: Collection[str] = (), **fields: Any
    ) -> GateSearch:
        """Set up the search of a candidate's gate, or continue the one in its ``folder``.

        ``left_out`` has the scenarios that did not run. The faults of the ``failed`` ones are left out too,
        because they would hide further defects from ``--all``. Raises SetupError.
        """
        scenarios = loaded.scenarios.values()
        base, allow_exec = search_scenario(scenarios), fields["allow_exec"]
        forbidden, skipped = skipped_faults(loaded, base, [*left_out, *failed]), dict[str, set[str]]()

        def is_allowed(template: Mapping[str, Any]) -> bool:
            causes = [
                f"{name} has failed" if name in failed else f"the gate skips {name}"
                for label, name in forbidden.items()
                if includes(label, template)
            ]
            if hazards([template]):
                causes = ["a correct system need not survive that"]
            for cause in causes[:1]:
                skipped.setdefault(cause, set()).add(label_of(template))
            return not causes and kind_of(template) != UPGRADE

        space = load_space(None, MAX_STEPS, base, allow_exec=allow_exec, is_allowed=is_allowed)
        series = SEARCH
        if Traits(base).versioned:
            upgrade = {UPGRADE: {"to": LAST_VERSION}, "name": UPGRADE}
            series = replace(
                SEARCH, timelines=on_candidate(SEARCH, {"timeline": [upgrade]}, Traits(base)).timelines
            )
        search = cls(
            base, space, gate_scenarios=scenarios, series=series, per_network=default_per_network(base),
            prelude=series.timelines.get("candidate", ()), **fields,
        )  # fmt: skip
        if last_trial(search.folder):  # the gate's own history has the earlier violations
            search.continue_from(replace(read_earlier(search.folder, base.name), cases=[]))
        notes = search.coverage.skipped
        notes += (f"{', '.join(sorted(labels))}: {cause}" for cause, labels in skipped.items())
        if reason := why_no_disk_faults(base.network):
            notes.append(f"disk faults: {reason}")
        if not allow_exec and (commands := needing_exec(base)):
            notes.append(f"{', '.join(commands)}: these operations need --allow-exec")
        return search

    def begin(self, within_s: float) -> None:
        """Plan the faults of the next ``within_s`` seconds. Raises DirectoryError."""
        budget = Budget(None, self._clock.now() + within_s, self._clock.now)
        self._queue = _Queue(self.scenario, self.space, self.seed, budget, self.pace)
        if self.earlier_trials:
            self._queue.continue_from(self.coverage, self.earlier_trials)
        self._upcoming = self._schedules(self._queue) if self.space.templates else iter(())
        self._save()

    def next_request(self, trial: GateTrial) -> TrialRequest | None:
        """Return the request for trial ``trials + 1``; None if the time or the schedules have run out."""
        try:
            schedule = next(self._upcoming, None)
        except SearchError as error:
            self.coverage.skipped.append(f"all faults: {error}")
            self._save()
            return None
        if schedule is None:
            return None
        self.trials, self._running[trial] = trial.number, schedule
        return self._request(trial.number, schedule)

    def learn(self, result: Result, ended: ProcessExit[Any]) -> None:
        """Update the coverage and the plans from a trial that has ended. Raises DirectoryError."""
        assert self._queue is not None
        trial = self._trial_of(self._running.pop(result.trial), result, ended)
        if trial.verdict:
            own = tuple(fault for fault in trial.verdict.faults if fault.kind != UPGRADE)
            trial = replace(trial, verdict=replace(trial.verdict, faults=own))
        self._adopt_steady_state(trial)
        self._account_for(trial, self._queue)
        if trial.uncounted_failure and not trial.failed:
            self._reruns += islice(self._verified_variants(trial), 1)

    def request_on_previous(self, number: int, options: RunOptions) -> TrialRequest:
        """Return the request that repeats a trial with a restart in place of the upgrade."""
        file = self._schedule_file(number)
        steps = yaml_parser.read(file.read_bytes(), str(file)).data["timeline"][len(self.prelude) :]
        timeline = json.dumps([*self.series.timelines["previous"], *steps])
        options = replace(options, early="violated", skip_blind_spots=True)
        return TrialRequest(str(file), str(self.folder / TRIALS), options, sets={"timeline": timeline})

    def _scenario_for(self, schedule: Schedule) -> Scenario:
        """As in the gate's own power loss, the files of a node's first start have long been flushed."""
        if not any(cuts_power(self.space.written(step)) for step in schedule):
            return self.scenario
        return with_aged_volumes(with_power_loss_terms(self.scenario, self.gate_scenarios))

"""Schedules the measurements that verify faults, phase by phase.

Slow measurements run in the background. Those that do not fit in a phase are journalled as missed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Any

from faults.model import NetworkModel
from runner.engine.background_requests import BackgroundRequests
from runner.engine.clock import RunClock
from runner.measurements.measurement import BEFORE_END_S, SETTLE_S, Job, Phase, Probe
from runner.measurements.registry import MEASUREMENTS
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError
from runner.plan.changes import change_times
from runner.plan.model import Plan, PlannedChange, PlannedOccurrence
from runner.records.events.observations import MissedEvent
from runner.records.events.writing import Write, emit

FINAL_TIMEOUT_S = 2.5
"""Time limit for measurements after the run ends."""

Jobs = list[tuple[float, Job]]


class Measurements:
    """Implements ``Schedule`` for all measurements. Times are timeline seconds."""

    def __init__(
        self, fleet: Fleet, clock: RunClock, names: tuple[str, ...], seed: int, write: Write
    ) -> None:
        """Create empty job queues, and one measurer for each kind of measurement that verifies a claim."""
        self.fleet, self.names, self.seed, self.write = fleet, names, seed, write
        self._clock = clock
        self._background = BackgroundRequests(fleet, lambda error: self.missed(str(error)))
        self._phase_jobs: Jobs = []
        """Jobs that are dropped when the active faults change, which begins the next phase."""
        self._quick_jobs: Jobs = []
        """Jobs that still run if the next phase has only just begun."""
        self._persistent_jobs: Jobs = []
        """Jobs that run regardless of phase changes."""
        self._baseline_scheduled: set[str] = set()
        self._ending = False
        self._kinds = [kind(self) for kind in MEASUREMENTS]

    @property
    def busy(self) -> bool:
        """Whether there is a measurement to wait for: one that is running, or scheduled for this phase.

        A job that is not tied to a phase (a period between fault changes) counts only once the run is ending.
        """
        return (
            bool(self._phase_jobs) or self._background.busy or (self._ending and bool(self._persistent_jobs))
        )

    def end(self) -> None:
        """Drop scheduled jobs at the end of the run; the next phase is the last one measured."""
        self._ending = True
        self._phase_jobs, self._quick_jobs, self._persistent_jobs = [], [], []

    def run_due(self) -> None:
        """Run the jobs that are due, and deliver background results."""
        now = self.timeline()
        queues = (self._quick_jobs, self._persistent_jobs, self._phase_jobs)
        due_jobs = [job for queue in queues for due_s, job in queue if due_s <= now]
        self._quick_jobs, self._persistent_jobs, self._phase_jobs = (
            [(due_s, job) for due_s, job in queue if due_s > now] for queue in queues
        )
        for job in due_jobs:
            try:
                job()
            except LinkError as error:
                self.missed(str(error))
        self._background.deliver_results()

    def unchecked_heals(self) -> set[str]:
        """Return the fault occurrences that must stay in the plan, for a later phase to verify their heal."""
        return {name for kind in self._kinds for name in kind.unchecked_heals()}

    def forget(self, occurrences: Collection[str]) -> None:
        """Discard the measurement state of these fault occurrences."""
        self._baseline_scheduled -= set(occurrences)
        for kind in self._kinds:
            kind.forget(occurrences)

    def schedule_baselines(self, plan: Plan) -> None:
        """Schedule the measurements that must precede the planned faults. Call this when the plan changes.

        Some faults are verified by comparison with a baseline: the same measurement without the fault. Each
        occurrence of such a fault gets one baseline, as soon as the timeline has begun.
        """
        claims_with_baseline = {kind.baseline_claim for kind in self._kinds}
        new_occurrences = [
            occurrence
            for occurrence in plan.occurrences
            if occurrence.fault.claims() & claims_with_baseline
            and occurrence.name not in self._baseline_scheduled
        ]
        self._baseline_scheduled |= {occurrence.name for occurrence in new_occurrences}
        # A kind of measurement may need other preparation, such as listing connections just before a reset.
        for occurrence in plan.occurrences:
            for kind in self._kinds:
                kind.foresee(occurrence)
        if new_occurrences:
            due_s = max(0.0, self.timeline())
            self.ahead(due_s, lambda: self._measure_baselines(plan, new_occurrences))

    def probes(self, plan: Plan, models: Sequence[NetworkModel]) -> list[Probe]:
        """Return the ports that need their own heartbeats under any of these models."""
        return [probe for kind in self._kinds for probe in kind.probes(plan, models)]

    def _measure_baselines(self, plan: Plan, occurrences: list[PlannedOccurrence]) -> None:
        """Take the pre-fault measurements of these occurrences, in the time left until the next change."""
        now = self.timeline()
        next_change_s = min(
            (change_s for change_s in change_times(plan) if change_s > now), default=float("inf")
        )
        available_s = next_change_s - now - BEFORE_END_S
        for kind in self._kinds:
            if matching := [
                occurrence for occurrence in occurrences if kind.baseline_claim in occurrence.fault.claims()
            ]:
                kind.before(plan, matching, available_s)

    def on_change(self, change: PlannedChange, plan: Plan, next_s: float | None) -> None:
        """Schedule the measurements that verify the faults that are active after ``change``.

        A phase is the period between two changes of the active faults. ``next_s`` is the time of the next
        change, if any. The previous phase's pending jobs are dropped, because they would measure the wrong
        faults.
        """
        now = self.timeline()
        # No change follows the run's last phase, so a fixed time limit ends its measurements.
        until = now + SETTLE_S + FINAL_TIMEOUT_S if self._ending else next_s
        is_final_heal = self._ending and not change.model.describe()  # no fault is left in the model
        self._phase_jobs = []
        # Quick jobs may still run just after their phase has ended, so keep those that are almost due.
        self._quick_jobs = [(due_s, job) for due_s, job in self._quick_jobs if due_s <= now + BEFORE_END_S]
        phase = Phase(plan, change, now_s=now, next_s=next_s, until_s=until, healed=is_final_heal)
        # Each kind of measurement schedules its own jobs for the phase.
        for kind in self._kinds:
            kind.begun(phase)

    # -- the Schedule interface

    def timeline(self) -> float:
        """Return the seconds since the steady state."""
        return self._clock.timeline()

    def now(self) -> float:
        """Return the run-clock time."""
        return self._clock.now()

    def journalled(self, at: float) -> float:
        """Convert an agent's timestamp to the run clock."""
        return self._clock.from_monotonic(at)

    def at(self, at_s: float, job: Job) -> None:
        """Schedule a job that is dropped if the phase ends first."""
        self._phase_jobs.append((at_s, job))

    def look(self, at_s: float, job: Job) -> None:
        """Schedule a quick job that still runs if the next phase has just begun."""
        self._quick_jobs.append((at_s, job))

    def ahead(self, at_s: float, job: Job) -> None:
        """Schedule a job that runs regardless of phase changes."""
        self._persistent_jobs.append((at_s, job))

    def ask(
        self, do: str, then: Callable[[Any], None], *, otherwise: Job = lambda: None, **fields: Any
    ) -> None:
        """Send the request named ``do`` to the agents in the background.

        ``then`` receives the response. If there is none, ``otherwise`` is called.
        """
        self._background.ask(do, then, otherwise=otherwise, **fields)

    def missed(self, why: str) -> None:
        """Journal that something could not be measured."""
        emit(self.write, MissedEvent, what="measurement", why=why)

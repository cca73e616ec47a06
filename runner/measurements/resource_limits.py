"""The usage samples and test writes that verify resource limits."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from faults.model import ResourceLimits
from runner.measurements.link_sampling import own_effect
from runner.measurements.measurement import (
    OPEN_PHASE_SAMPLE_S,
    SETTLE_S,
    Measurement,
    Phase,
    Schedule,
    future_activations,
)
from runner.plan.model import Plan, PlannedOccurrence
from runner.records.events.evidence import UsageCheckEvent
from runner.records.events.writing import emit

USE_BEFORE_END_S = 0.4
"""Lead time of the last sample before a phase ends. Responses are slow on a busy host."""
SECOND_SAMPLE_S = 1.0
USAGE_WITHIN_S = 15.0
SPEED_S = 1.3
"""The time needed to measure the throughput of a throttled disk."""


class UsageMeasurement(Measurement):
    """Measurement of resource usage and disk throughput before, during and after a fault."""

    baseline_claim = "starved"

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._limits_by_occurrence: dict[str, Mapping[str, ResourceLimits]] = {}
        """Limits by node, for each occurrence that is active or awaits its heal check."""

    def unchecked_heals(self) -> Iterable[str]:
        """Return the fault occurrences whose heal has not been measured."""
        return self._limits_by_occurrence

    def forget(self, occurrences: Collection[str]) -> None:
        """Discard the state of these fault occurrences."""
        for occurrence in occurrences:
            self._limits_by_occurrence.pop(occurrence, None)

    def before(self, plan: Plan, occurrences: Sequence[PlannedOccurrence], room_s: float) -> None:
        """Sample the baseline usage of the nodes that these fault occurrences will limit.

        ``room_s``, the time until the next fault change, is not needed here.
        """
        limits: dict[str, ResourceLimits] = {}
        for occurrence in occurrences:
            for t in future_activations(occurrence, self._run.timeline()):
                limits |= own_effect(occurrence, self._run.names, t).on_nodes(ResourceLimits)
        if limits:
            self._sample(limits)

    def begun(self, phase: Phase) -> None:
        """Schedule the usage samples of a new phase, which is a period with one set of active faults.

        An active resource limit (claim ``starved``) is sampled at both ends of the phase. A limit that has
        just ended is sampled twice, to verify its heal.
        """
        for occurrence in phase.plan.occurrences:
            if "starved" not in occurrence.fault.claims():
                continue
            if phase.has(occurrence):  # the fault is active
                effect = own_effect(occurrence, self._run.names, phase.change.at_s)
                self._limits_by_occurrence[occurrence.name] = effect.on_nodes(ResourceLimits)
                self._schedule_during(occurrence.name, phase)
            elif occurrence.name in self._limits_by_occurrence:  # it was active, and its heal is unchecked
                self._schedule_after_heal(occurrence.name, phase)

    def _schedule_during(self, occurrence: str, phase: Phase) -> None:
        """Schedule the usage samples that verify a fault occurrence's limits while they are active.

        Take one sample near the start of the phase, and one near its end. A disk throughput limit also needs
        a speed test, which takes ``SPEED_S``. Run one with the first sample and, if there is time, another
        just before the last.
        """
        limits = self._limits_by_occurrence[occurrence]
        first_sample_s = phase.now_s + SETTLE_S
        last_sample_s = (
            phase.now_s + OPEN_PHASE_SAMPLE_S if phase.until_s is None else phase.until_s - USE_BEFORE_END_S
        )
        limits_disk_rate = any(node_limits.disk_bytes_s for node_limits in limits.values())
        tests_disk_speed = limits_disk_rate and last_sample_s - first_sample_s >= SPEED_S
        if limits_disk_rate and not tests_disk_speed:
            self._run.missed(f"the phase is too short to measure disk throughput for '{occurrence}'")
        self._run.at(first_sample_s, partial(self._sample, limits, test_speed=tests_disk_speed))
        if tests_disk_speed and last_sample_s - first_sample_s >= 2 * SPEED_S:
            self._run.at(last_sample_s - SPEED_S, partial(self._sample, limits, test_speed=True))
        if last_sample_s >= first_sample_s:
            self._run.at(last_sample_s, partial(self._sample, limits, test_speed=False))

    def _schedule_after_heal(self, occurrence: str, phase: Phase) -> None:
        """Schedule the usage samples that verify that a fault occurrence's limits are gone.

        Take two samples once the nodes have settled, since CPU usage is the difference between two. If the
        phase is short, also take one immediately.
        """
        limits = self._limits_by_occurrence[occurrence]
        if phase.length_s < 2 * SETTLE_S:  # the limit may return before the regular samples
            self._run.at(phase.now_s, partial(self._sample, limits))
        first_sample_s = phase.now_s + SETTLE_S
        for sample_s in (first_sample_s, first_sample_s + SECOND_SAMPLE_S):
            self._run.at(sample_s, partial(self._sample, limits, ended=occurrence))

    def _sample(self, limits: Mapping[str, ResourceLimits], ended: str = "", test_speed: bool = True) -> None:
        """Sample the usage of the nodes in ``limits`` and, if ``test_speed``, their disk throughput.

        ``ended`` names the occurrence whose heal this verifies, if any. That occurrence is then no longer
        tracked, so later phases do not sample it again.
        """
        self._limits_by_occurrence.pop(ended, None)
        disk_limits = {
            node: node_limits.disk_bytes_s
            for node, node_limits in limits.items()
            if test_speed and node_limits.disk_bytes_s
        }
        self._run.ask("usage", self._record, nodes=list(limits), speeds=disk_limits, within_s=USAGE_WITHIN_S)

    def _record(self, reply: Mapping[str, Any]) -> None:
        """Journal the usage samples, with their times converted to the run clock."""
        samples = {node: {**usage, "at": self._run.journalled(usage["at"])} for node, usage in reply.items()}
        emit(self._run.write, UsageCheckEvent, nodes=samples)

"""The clock readings that verify clock skew."""

from __future__ import annotations

from functools import partial

from faults.model import ClockCondition
from runner.measurements.measurement import BEFORE_END_S, SETTLE_S, Measurement, Phase, Schedule
from runner.records.events.evidence import ClockCheckEvent
from runner.records.events.writing import emit


class ClockMeasurement(Measurement):
    """Measurement of per-process clock offsets during and after clock skew."""

    def __init__(self, schedule: Schedule) -> None:
        super().__init__(schedule)
        self._skewed: frozenset[str] = frozenset()
        """The nodes whose clocks are currently skewed."""

    def begun(self, phase: Phase) -> None:
        """Schedule clock measurements near the start and the end of a phase that has just begun.

        A phase is the time between two changes of the faults, and ``phase.present`` holds its fault
        occurrences. Measuring is necessary because a node that starts during the phase does not report its
        clock offset. ``look(time, job)`` schedules a job.
        """
        skewed = frozenset(phase.change.model.on_nodes(ClockCondition))
        restored = self._skewed - skewed
        self._skewed = skewed
        # Also measure the clocks whose skew has just ended, to verify the heal.
        if restored:
            self._run.look(phase.now_s + SETTLE_S, partial(self._measure, sorted(restored)))
        for occurrence in phase.present:
            nodes = list(phase.state_of(occurrence).get(ClockCondition.key, ()))
            if not nodes:
                continue
            measure = partial(self._measure, nodes)
            # Measure ``SETTLE_S`` after the start and ``BEFORE_END_S`` before the end, if there is time.
            if phase.length_s > SETTLE_S + BEFORE_END_S:
                self._run.look(phase.now_s + SETTLE_S, measure)
            if phase.next_s is not None and phase.length_s > 2 * SETTLE_S + BEFORE_END_S:
                self._run.look(phase.next_s - BEFORE_END_S, measure)

    def _measure(self, nodes: list[str]) -> None:
        """Request the clock offsets of the nodes' processes, and journal them."""
        requested_at = round(self._run.now(), 6)
        response = self._run.fleet.request("clock", nodes=nodes, within_s=20)
        emit(self._run.write, ClockCheckEvent, nodes=response, asked=requested_at)

"""The extra process samples that verify short kills and pauses."""

from __future__ import annotations

from functools import partial

from faults.model import NodeStatus
from runner.measurements.measurement import Measurement, Phase
from runner.records.events.evidence import ProcessesEvent
from runner.records.events.writing import emit
from runner.verification.process_status import SAMPLE_DELAY_S
from runner.verification.result import TOLERANCE_S


class ProcessMeasurement(Measurement):
    """Measurement of process states. Regular samples include them but may miss a short phase."""

    def begun(self, phase: Phase) -> None:
        """Schedule a sample of the process states of the nodes that are down or paused in this phase.

        The sample is taken shortly after the phase starts, and no later than halfway through it. If
        the end is unknown, a client may heal at any time, so a further sample is taken as soon as it counts.
        """
        for occurrence in phase.present:
            stopped_nodes = list(phase.state_of(occurrence).get(NodeStatus.key, ()))
            if stopped_nodes:
                sample_at_s = phase.now_s + min(SAMPLE_DELAY_S, phase.length_s / 2)
                self._run.look(sample_at_s, partial(self._sample, stopped_nodes))  # schedules a quick job
                if phase.next_s is None:
                    self._run.look(phase.now_s + TOLERANCE_S, partial(self._sample, stopped_nodes))

    def _sample(self, nodes: list[str]) -> None:
        """Request the nodes' process states from the monitor process, and journal them."""
        response = self._run.fleet.request("processes", monitor=True, nodes=nodes)
        emit(
            self._run.write, ProcessesEvent, nodes=response["nodes"], at=self._run.journalled(response["at"])
        )

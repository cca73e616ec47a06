"""All kinds of measurement. A claim needs none if the agents' unprompted reports are sufficient."""

from __future__ import annotations

from runner.measurements.blocked_ports import PortMeasurement
from runner.measurements.clocks import ClockMeasurement
from runner.measurements.connection_resets import ResetMeasurement
from runner.measurements.dns import DnsMeasurement
from runner.measurements.link_faults import LinkMeasurement
from runner.measurements.measurement import Measurement
from runner.measurements.node_traffic import TrafficMeasurement
from runner.measurements.process_status import ProcessMeasurement
from runner.measurements.rejections import RejectionMeasurement
from runner.measurements.resource_limits import UsageMeasurement
from runner.measurements.streams import StreamMeasurement

MEASUREMENTS: tuple[type[Measurement], ...] = (
    PortMeasurement,
    ClockMeasurement,
    ResetMeasurement,
    DnsMeasurement,
    LinkMeasurement,
    StreamMeasurement,
    ProcessMeasurement,
    RejectionMeasurement,
    UsageMeasurement,
    TrafficMeasurement,
)

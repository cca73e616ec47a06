"""The times at which nodes need not serve a workload, before there was a timeline of node states."""

from __future__ import annotations

from runner.judge.findings.spans import Span
from runner.judge.observed.node_states import Duty
from runner.judge.state.desired_state import ModelTimeline
from runner.judge.state.node_timeline import NodeTimeline
from runner.records.events.run import RunEvent
from runner.workload.history import WorkloadHistories


def excused_intervals(line: ModelTimeline, header: RunEvent) -> dict[str, list[Span]]:
    """Return, for each node, the sorted intervals in which it need not serve a workload."""
    states, membership = NodeTimeline(line), line.membership
    states.record_header(header)
    line.membership = membership
    exempt = {node["name"]: states.exempt(node["name"], Duty.SERVE) for node in header.get("nodes", ())}
    return {node: list(spans) for node, spans in exempt.items() if spans}


def excuse(loads: WorkloadHistories, line: ModelTimeline, header: RunEvent) -> None:
    """Store those intervals in ``loads.excused``."""
    loads.excused = excused_intervals(line, header)

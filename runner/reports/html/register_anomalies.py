"""The operations of a register workload that cannot be ordered, as steps of the report's history."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Any

from faults.agent.workload.register_operations import OK
from runner.judge.state.index import JournalIndex
from runner.predicates.linearizable import PROBLEMS
from runner.records.cause import Cause
from runner.reports.workload_summary import format_latency
from runner.workload.operations import Operation

MAX_STEPS = 40


def unordered_operations(index: JournalIndex, causes: Sequence[Cause]) -> dict[str, Any] | None:
    """Return the anomaly that a violation of ``linearizable`` names, in the format of a request's history."""
    keys = {cause.key for cause in causes}
    histories = (load.register for load in index.loads.values() if load.register)
    for anomaly in (one for history in histories for one in history.anomalies if one.key in keys):
        steps = [(one.start - index.start, _step(one)) for one in anomaly.operations if one.start > -inf]
        if (hidden := len(steps) - MAX_STEPS) > 1:
            steps[MAX_STEPS // 2 : -MAX_STEPS // 2] = [
                (steps[MAX_STEPS // 2][0], f"{hidden} more operations")
            ]
        steps.append((anomaly.t - index.start, PROBLEMS[anomaly.kind]))
        return {"key": anomaly.key, "kind": "non-linearizable", "subject": "key", "steps": steps}
    return None


def _step(one: Operation) -> str:
    return one.describe() + (
        f", in {format_latency(1000 * (one.end - one.start))}" if one.outcome == OK else ""
    )

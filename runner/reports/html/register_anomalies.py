"""The operations of a register workload that cannot be ordered, as steps of the report's history."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Any

from faults.agent.workload.register_operations import OK
from runner.predicates.service.linearizable import PROBLEMS
from runner.records.cause import Cause
from runner.reports.workload_summary import format_latency
from runner.state.index import JournalIndex
from runner.workload.operations import Operation

MAX_STEPS = 40


def unordered_operations(index: JournalIndex, causes: Sequence[Cause]) -> dict[str, Any] | None:
    """Return the operations that show why ``linearizable`` was violated, for display in the report.

    An anomaly is a set of reads and writes of one key that cannot be put in a valid order. Take the first
    anomaly on a key that the violation's ``causes`` name, or return None if there is none. The result's
    ``steps`` list its operations as (seconds since the steady state, text), and end with the problem.
    """
    keys = {cause.key for cause in causes}
    histories = (load.register for load in index.loads.values() if load.register)
    anomalies = (anomaly for history in histories for anomaly in history.anomalies if anomaly.key in keys)
    anomaly = next(anomalies, None)
    if anomaly is None:
        return None
    steps = [
        (operation.start - index.start, _describe_operation(operation))
        for operation in anomaly.operations
        if operation.start > -inf  # only an operation with a start time can be shown
    ]
    # Replace the middle of a long history with one step that counts the omitted operations.
    omitted_count = len(steps) - MAX_STEPS
    if omitted_count > 1:
        kept_at_each_end = MAX_STEPS // 2
        first_omitted_at, _ = steps[kept_at_each_end]
        steps[kept_at_each_end:-kept_at_each_end] = [(first_omitted_at, f"{omitted_count} more operations")]
    steps.append((anomaly.t - index.start, PROBLEMS[anomaly.kind]))
    return {"key": anomaly.key, "kind": "non-linearizable", "subject": "key", "steps": steps}


def _describe_operation(operation: Operation) -> str:
    """Describe an operation, with its latency if it succeeded."""
    return operation.describe() + (
        f", in {format_latency(1000 * (operation.end - operation.start))}" if operation.outcome == OK else ""
    )

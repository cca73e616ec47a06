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
    """Return the first register anomaly on a key that the causes of a ``linearizable`` violation name.

    The result has the format of a request's history, with steps of (seconds since the steady state, text).
    Return None if there is no such anomaly.
    """
    keys = {cause.key for cause in causes}
    histories = (load.register for load in index.loads.values() if load.register)
    for anomaly in (anomaly for history in histories for anomaly in history.anomalies if anomaly.key in keys):
        steps = [
            (operation.start - index.start, _describe_operation(operation))
            for operation in anomaly.operations
            if operation.start > -inf  # only an operation with a start time can be shown
        ]
        # Replace the middle of a long history with one step that counts the omitted operations.
        if (hidden := len(steps) - MAX_STEPS) > 1:
            first_hidden_at, _ = steps[MAX_STEPS // 2]
            steps[MAX_STEPS // 2 : -MAX_STEPS // 2] = [(first_hidden_at, f"{hidden} more operations")]
        steps.append((anomaly.t - index.start, PROBLEMS[anomaly.kind]))
        return {"key": anomaly.key, "kind": "non-linearizable", "subject": "key", "steps": steps}
    return None


def _describe_operation(operation: Operation) -> str:
    """Describe an operation, with its latency if it succeeded."""
    return operation.describe() + (
        f", in {format_latency(1000 * (operation.end - operation.start))}" if operation.outcome == OK else ""
    )

"""The files and threads that a node may hold only for the workloads' connections.

A bound allows one more for each additional request in flight. A window that ends while a node needs this
allowance is unknown.
"""

from __future__ import annotations

from itertools import accumulate

from runner.evidence.decision.view import View
from runner.workload.history import ACKNOWLEDGED, UNKNOWN, UNRECORDED, Stream

PER_CONNECTION = ("open_files", "threads")
LINGER_S = 3.5
"""How long after its last response a connection can show: its idle timeout, plus the age of a reading."""


def extra_connections(view: View, node: str) -> int:
    """Return how many more connections the workloads may have to a node than before the first fault."""
    now, extra = view.now.t, 0
    for load in view.memory.loads.values():
        if stream := load.streams.get(node):
            before = _most_in_flight(stream, load.timeout, min(now, view.memory.first_fault))
            extra += max(0, _most_in_flight(stream, load.timeout, now) - before)
    return extra


def _most_in_flight(stream: Stream, timeout_s: float, until: float) -> int:
    since, changes = until - LINGER_S, []
    for number in range(stream.from_(since - timeout_s), min(stream.from_(until), len(stream.outcomes))):
        outcome, due = stream.outcomes[number], stream.due(number)
        waited_s = timeout_s if outcome in (UNKNOWN, UNRECORDED) else 0.0
        end = stream.acknowledged_at(number) if outcome >= ACKNOWLEDGED else due + waited_s
        if end >= since:
            changes += [(due, 1), (end, -1)]
    return max(accumulate(change for _, change in sorted(changes)), default=0)

"""When a node owes reads: not during its faults, and not while it recovers from them."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence

from runner.evidence.decision.view import View
from runner.evidence.findings.share import names
from runner.evidence.findings.spans import Span, Spans
from runner.evidence.observed.node_states import State
from runner.evidence.observed.visibility import RESOLUTION_S, STARTUP_GRACE_S
from runner.workload.history import WorkloadHistories


def owed(view: View, node: str, period: Span, excused: Iterable[Span]) -> Spans:
    """Return the parts of a period, outside the ``excused`` times, in which a node had to serve reads."""
    states = view.memory.states
    behind = states.spans(node, State.CATCHING_UP) | states.spans(node, State.ABSENT)
    return Spans([period]) - Spans([*view.memory.loads.excused.get(node, ()), *behind, *excused])


def elections(loads: WorkloadHistories) -> list[Span]:
    """Return the times after each start and end of a fault, in which a store may have no leader."""
    return [(t, t + STARTUP_GRACE_S) for edges in loads.faults.values() for t in edges]


def recoveries(loads: WorkloadHistories, node: str, served: Iterable[float]) -> list[Span]:
    """Return the periods in which a node served no reads, but is excused because it was still recovering.

    A node is always excused during a fault, and for a start-up grace after it (``loads.excused``). A slow
    node may need longer. That extra time is excused too, if it ends by the recovery deadline and the node
    does serve again. ``served`` has the times of the reads that the node served.

    For example, if the grace ends at 20 s and the next read is at 26 s, the period is (20, 26). If the
    deadline was at 25 s, there is no such period.
    """
    intervals: list[Span] = []
    excused = loads.excused.get(node, ())
    reads = sorted(served) if excused and loads.recovery_s > STARTUP_GRACE_S else []
    for grace_end in sorted({end for _, end in excused}):
        next_read = bisect_left(reads, grace_end)
        if next_read == len(reads):  # the node never served again
            continue
        if any(start <= grace_end < end for start, end in excused):  # another excused period continues
            continue
        # The deadline counts from the end of the fault, which is where the grace began.
        deadline = grace_end - STARTUP_GRACE_S + loads.recovery_s
        # The recovery ends at the next read, or when the next excused period begins.
        until = min([reads[next_read], *(start for start, _ in excused if start > grace_end)])
        # A silence within the time resolution needs no excuse.
        if grace_end + RESOLUTION_S < until <= deadline:
            intervals.append((grace_end, until))
    return intervals


def recovery_caveats(spans: Mapping[str, Sequence[Span]]) -> list[str]:
    """Return a caveat that names the nodes that were slow to serve reads after a fault, if any were.

    After a fault, every node has ``STARTUP_GRACE_S`` seconds in which it need not serve reads. ``spans`` maps
    each node to the extra periods that it was allowed after such a grace.
    """
    slow = [node for node, node_spans in spans.items() if node_spans]
    if not slow:
        return []
    longest_s = STARTUP_GRACE_S + max(end - start for node in slow for start, end in spans[node])
    return [
        f"the recovery deadline excused {names(slow)} from reads for up to {longest_s:.0f} s after a fault"
    ]

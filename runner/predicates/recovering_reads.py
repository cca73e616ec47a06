"""The time in which a node that is recovering from a fault need not serve reads."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping, Sequence

from runner.predicates.share import names
from runner.predicates.visibility import RESOLUTION_S, STARTUP_GRACE_S, Span
from runner.workload.history import WorkloadHistories


def recoveries(loads: WorkloadHistories, node: str, reads: Sequence[float]) -> list[Span]:
    """Return the intervals from the end of a node's grace to its next read, if that met the deadline.

    ``reads`` has the sorted times of the reads that it served. A node that never serves again is not excused.
    If another fault hits it before the deadline, the later deadline applies.

    ``loads.excused`` has the periods in which a node need not serve, each including the start-up grace.
    """
    intervals: list[Span] = []
    excused = loads.excused.get(node, ())
    for end in sorted({end for _, end in excused}):
        next_read, deadline = bisect_left(reads, end), end - STARTUP_GRACE_S + loads.recovery_s
        if next_read == len(reads) or any(
            other_start <= end < other_end for other_start, other_end in excused
        ):
            continue
        until = min([reads[next_read], *(start for start, _ in excused if start > end)])
        if end + RESOLUTION_S < until <= deadline:
            intervals.append((end, until))
    return intervals


def recovery_caveats(spans: Mapping[str, Sequence[Span]]) -> list[str]:
    """Describe the excused recoveries of each node, if there are any."""
    slow = [node for node, node_spans in spans.items() if node_spans]
    if not slow:
        return []
    longest_s = STARTUP_GRACE_S + max(end - start for node in slow for start, end in spans[node])
    return [
        f"the recovery deadline excused {names(slow)} from reads for up to {longest_s:.0f} s after a fault"
    ]

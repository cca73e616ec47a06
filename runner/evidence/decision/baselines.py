"""Which earlier moment a predicate compares the present with. Times are seconds on the run clock."""

from __future__ import annotations

from runner.evidence.decision.instant import Instant
from runner.evidence.decision.time_alignment import polled_at
from runner.evidence.observed.snapshot import GraphBaseline


def graph_baseline(view: Instant) -> GraphBaseline | None:
    """Return the peer graphs from before the window's fault, for comparison; None if none were recorded.

    Normally these are the last graphs recorded before that fault began. But an earlier fault may have
    distorted them. For example, if a partition ended 1 s before this fault began, the nodes may not have
    reconnected yet. A ``during`` or ``after`` window then uses the graphs from before that partition.

    An earlier fault that was still active when the window opened is not skipped in this way. Its effect
    belongs in the baseline.
    """
    fault_start, window_start, settling_s = view.begun, view.since, view.lately_s
    baseline_time = fault_start
    if view.phase in ("during", "after"):
        for start, end in reversed(view.memory.faults):
            # Step back over a fault that overlaps the baseline time, or that ended shortly before it.
            if start < baseline_time and baseline_time - settling_s < end <= window_start:
                baseline_time = start
    baselines = view.memory.graph_baselines
    for baseline in reversed(baselines):
        if baseline.t <= baseline_time:
            return baseline
    return baselines[0] if baselines else None  # nothing was recorded that early


def fault_starts(view: Instant, until: float) -> list[float]:
    """Return the start of the window's own fault, and those of later faults up to ``until``, in order."""
    return [view.begun, *(start for start, _ in view.memory.faults if view.begun < start <= until)]


def belongs_to_baseline(view: Instant, node: str, fact: str) -> bool:
    """Return whether the first fault has begun, but a node's value was requested before it."""
    return polled_at(view.memory, node, fact, view.now.t) < view.memory.first_fault <= view.now.t

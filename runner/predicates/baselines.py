"""Which earlier moment a predicate compares the present with. Times are seconds on the run clock."""

from __future__ import annotations

from runner.predicates.instant import Instant
from runner.predicates.snapshot import GraphBaseline


def graph_baseline(view: Instant) -> GraphBaseline | None:
    """Return the peer graphs with which the window's graphs are compared, or None if none were recorded.

    These are the last graphs recorded before the window's fault began, or else the first ones recorded. A
    ``during`` or ``after`` window goes further back, to before earlier faults whose effects may still have
    shown then. An earlier fault that was still active when the window opened is part of the baseline.
    """
    fault_start, window_start, settling_s = view.begun, view.since, view.lately_s
    baseline_time = fault_start
    if view.phase in ("during", "after"):
        for start, end in reversed(view.memory.faults):
            # Step back over a fault that overlaps the baseline time, or that ended shortly before it.
            if start < baseline_time and baseline_time - settling_s < end <= window_start:
                baseline_time = start
    baselines = view.memory.graph_baselines
    return next(
        (baseline for baseline in reversed(baselines) if baseline.t <= baseline_time),
        baselines[0] if baselines else None,
    )


def fault_starts(view: Instant, until: float) -> list[float]:
    """Return the start of the window's own fault, and those of later faults up to ``until``, in order."""
    return [view.begun, *(start for start, _ in view.memory.faults if view.begun < start <= until)]

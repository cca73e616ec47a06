"""Which earlier moment a predicate compares the present with. Times are seconds on the run clock."""

from __future__ import annotations

from runner.predicates.instant import Instant
from runner.predicates.snapshot import GraphBaseline


def graph_baseline(view: Instant) -> GraphBaseline | None:
    """Return the graphs from before the judged fault, and before earlier faults that still affected them.

    A fault that outlasts the opening of the window is part of the baseline.

    ``view.begun`` is the start of the fault, and ``view.since`` the start of the window. Only ``during`` and
    ``after`` windows take earlier faults into account.
    """
    baseline_time = view.begun
    # Step back to the start of each earlier fault that overlaps this one or ended shortly before it.
    for start, end in reversed(view.memory.faults) if view.phase in ("during", "after") else ():
        if start < baseline_time and baseline_time - view.lately_s < end <= view.since:
            baseline_time = start
    baselines = view.memory.graph_baselines
    return next(
        (baseline for baseline in reversed(baselines) if baseline.t <= baseline_time),
        baselines[0] if baselines else None,
    )


def fault_starts(view: Instant, until: float) -> list[float]:
    """Return the start of the window's own fault, and those of later faults up to ``until``, in order."""
    return [view.begun, *(start for start, _ in view.memory.faults if view.begun < start <= until)]

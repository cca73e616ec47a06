"""Quiet periods: times far from any fault, in which a run uses less CPU.

Samples keep their rate. Only the probes that verify faults and the runner's own timers slow down.
"""

from __future__ import annotations

from math import inf

from runner.plan.model import Plan

AFTER_S = 10.0
"""The time after a fault in which its heal is verified."""
BEFORE_S = 3.0
"""The time before a fault or the end of the run in which timers must be exact."""
QUIET_TICK_S = 0.5


class QuietPeriods:
    """Says whether a time is in one of a plan's quiet periods."""

    def __init__(self) -> None:
        self._plan: Plan | None = None
        self._cached_result, self._valid_until_s = False, 0.0

    def includes(self, plan: Plan, at_s: float, closes_s: float | None) -> bool:
        """Return whether the time ``at_s`` is quiet: far from every fault, and from the run's start and end.

        ``closes_s`` is when the last window closes, if known. Times are on the timeline. ``at_s`` must not
        decrease between calls, because the result is cached.
        """
        # The result is cached until the plan changes, or until the next busy period starts or ends.
        if plan is not self._plan or at_s >= self._valid_until_s:
            self._plan = plan
            busy_periods = [(0.0, AFTER_S)]
            for occurrence in plan.occurrences:
                # ``awaited`` marks an activity whose end is not known yet.
                ends_s = inf if occurrence.awaited else occurrence.last_s + AFTER_S
                busy_periods.append((occurrence.start_s - BEFORE_S, ends_s))
            self._cached_result = not any(start <= at_s < end for start, end in busy_periods)
            later_edges = [edge_s for period in busy_periods for edge_s in period if edge_s > at_s]
            self._valid_until_s = min(later_edges, default=inf)
        is_far_from_end = closes_s is None or at_s < closes_s - BEFORE_S
        return self._cached_result and is_far_from_end

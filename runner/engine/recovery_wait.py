"""Delays a step with ``after_recovery`` until the network has recovered from the steps above it."""

from __future__ import annotations

from itertools import takewhile

from runner.judge.hold import Hold
from runner.judge.live import SLACK_S, LiveJudge
from runner.plan.model import Plan
from runner.scenario.windows import window_times

LATE_WINDOW_S = 5.0
"""Observation after a missed deadline. The judge opens the window later if nodes are slow to restart."""


def earlier_faults(plan: Plan, step: str) -> tuple[float, float] | None:
    """Return the first start and last end of the steps listed before ``step``; None if not all known."""
    above = set(takewhile(lambda name: name != step, plan.steps))
    trials = [t for t in plan.trials if t.step in above]
    if above.intersection(plan.open_steps) or any(t.pending or t.awaited for t in trials):
        return None
    ends = (t.start_s if t.end_s is None else t.end_s for t in trials)
    return min((t.start_s for t in trials), default=0.0), max(ends, default=0.0)


class RecoveryWait:
    """Follows the ``after: faults`` expectations from ``ended_s`` on. Times are timeline seconds."""

    def __init__(self, plan: Plan, watch: LiveJudge, began_s: float, ended_s: float) -> None:
        self._watch, self._began_s, self._ended_s = watch, began_s, ended_s
        self.unmet = ""
        """Why a condition did not hold at the latest sample; empty if all did."""
        self._holds = []
        for expectation in plan.scenario.expect:
            if (expectation.phase, expectation.of) == ("after", "faults"):
                times = window_times(expectation, plan.scenario.network.units, began_s, ended_s)
                self._holds.append((expectation, Hold(times.hold_s - SLACK_S, times.limit)))

    def check(self, now: float) -> tuple[bool, str]:
        """Take the latest sample. Return whether the network has recovered, and why it no longer can."""
        self.unmet = ""
        for expectation, hold in self._holds:
            found = self._watch.evaluate_recovery(expectation.that, self._began_s, self._ended_s)
            hold.feed(now, found)
            if hold.start is None:
                self.unmet = self.unmet or found.reason
            # A hold that waits for a block gets as long again as the deadline allowed.
            extra_s = hold.limit - self._ended_s if hold.is_open else 0.0
            if not hold.complete and now > hold.limit + hold.length_s + LATE_WINDOW_S + extra_s:
                return False, f"'{expectation.name}' was not met in time ({found.reason})"
        return all(hold.complete for _, hold in self._holds), ""

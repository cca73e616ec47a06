"""Decides when the standard recovery at the end of a run has a result."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from math import inf

from runner.judge.judge import judge
from runner.judge.live.live_judge import LiveJudge
from runner.predicates.standard.recovery import RECOVERY_HOLD_S
from runner.state.occurrences import Event

MAX_JUDGED_NODES = 100
"""Judging a larger network during its run takes too long, so it is watched for one more hold."""
LATE_EVIDENCE_S = 15.0


class FinalRecovery:
    """The judge may date a fault's end later than the live run does, and then needs more samples."""

    def __init__(self, watch: LiveJudge, events: Iterable[Event], *, watches_deadline: bool = False) -> None:
        self._watch, self._events, self._watches_deadline = watch, events, watches_deadline
        self.watch_left_s = 0.0
        """For how much longer a recovered network was to be watched for a relapse, at the last call."""
        self._settled_at = inf
        self._next_check_at = 0.0
        self._is_decided = False

    def settled_for_s(self, now: float) -> float:
        """Return for how long the last recovery has been met or missed; negative while it has no result."""
        if not self.is_decided(now):
            return -inf
        return inf if self._settled_at == inf else now - self._settled_at

    def is_decided(self, now: float) -> bool:
        """Return whether watching for longer cannot give the last recovery a result. Format 1 has none."""
        status, history = self._watch.recoveries.standard_recovery(now), self._watch.history
        is_watched = self._watches_deadline and status.has_recovered and not self._watch.scenario.duration
        self.watch_left_s = max(0.0, status.relapse_shows_by - now) if is_watched else 0.0
        if not status.is_due:
            return status.has_recovered
        if self.watch_left_s or not (status.has_recovered or status.is_missed):
            self._is_decided = False
            return False
        self._settled_at = min(self._settled_at, now)
        waited_s = now - self._settled_at
        if len(history.roster.nodes) > MAX_JUDGED_NODES:
            return waited_s >= max(RECOVERY_HOLD_S, history.hold_s())
        if waited_s > max(LATE_EVIDENCE_S, 3 * history.hold_s()):
            return True
        if not self._is_decided and now >= self._next_check_at:
            self._next_check_at = now + max(1.0, waited_s / 2)
            scenario = replace(self._watch.scenario, expect=(), abort=())
            results = judge(scenario, self._events, stages=False, only_recovery=True).expectations
            self._is_decided = all(result.verdict != "unknown" for result in results)
            return False  # the samples that arrived meanwhile may show a relapse
        return self._is_decided

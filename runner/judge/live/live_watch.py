"""Follows the check ``stays healthy`` in a run in progress, in constant time and memory for each sample."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf

from runner.evidence.findings.finding import Answer
from runner.judge.excuses.host_stalls import MAX_AFTERMATH_S, NEIGHBOUR
from runner.judge.live.live_recovery import NOTHING_SEEN
from runner.judge.live.run_so_far import RunSoFar
from runner.judge.standard.standard_frames import FaultGroup, owed_recovery
from runner.scenario.model import Expectation
from runner.scenario.standard.deadline import deadline_of
from runner.scenario.standard.watch import is_watch, watch_opens
from runner.state.occurrences import Event


class LiveWatch:
    """Times are on the run clock."""

    def __init__(self, run: RunSoFar) -> None:
        self._run = run
        self.opens = inf
        """When the check begins, or resumes after another trial's overload; inf until that is known."""
        self.last = NOTHING_SEEN
        self._owed: Expectation | None = None
        self._sampled_at = self._met_at = self._unfailed_at = -inf

    def begin(self, groups: Sequence[FaultGroup]) -> None:
        """Take note of all the run's faults. Call this again until ``opens`` is known."""
        history, scenario = self._run.history, self._run.scenario
        self.opens = watch_opens(scenario, groups[-1].end) if groups else history.zero or 0.0
        self._owed = next(filter(is_watch, scenario.expect), None)
        if self._owed and self.opens < inf:
            self._owed = owed_recovery(self._owed, groups, history.quorums, scenario.network)

    def follow(self, event: Event) -> None:
        """Process one journaled event."""
        if event["event"] == "host_stall" and event.get("cause") == NEIGHBOUR:
            self.opens = max(self.opens, event["to"] + MAX_AFTERMATH_S)

    def feed(self, t: float) -> None:
        """Evaluate the conditions on the latest sample, which was taken at ``t``."""
        self._sampled_at = t
        if self._owed and t >= self.opens:
            self.last = self._run.evaluate(self._owed.that, "always", self.opens, self.opens)
            self._met_at = t if self.last.answer is Answer.HELD else self._met_at
            self._unfailed_at = self._unfailed_at if self.last.answer is Answer.VIOLATED else t

    @property
    def has_failed(self) -> bool:
        """Whether a failure has outlasted the tolerance. The judge may yet excuse it."""
        failing_s = self._sampled_at - max(self.opens, self._unfailed_at)
        return self.last.answer is Answer.VIOLATED and failing_s > deadline_of(self._run.scenario).outage_s

    @property
    def is_decided(self) -> bool:
        """Whether the conditions are met now, or have been unmet for so long that waiting is of no use."""
        if self._sampled_at < self.opens + self._run.history.hold_s():
            return False
        if self._owed is None or self._met_at == self._sampled_at:
            return True
        deadline = deadline_of(self._run.scenario)
        return self._sampled_at - max(self.opens, self._met_at) > 2 * deadline.seconds + deadline.outage_s

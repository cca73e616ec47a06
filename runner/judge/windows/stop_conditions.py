"""Checks that a run's ``abort`` and ``until`` conditions could be evaluated.

A condition with an unknown result has no effect: the run continues for lack of data, not because the network
is healthy.

A run is inconclusive if such a condition was unknown for more than half of the time, unless it is an
``until`` that was eventually met. Nodes that a fault has stopped count neither way.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Answer, Finding
from runner.judge.signals.expressions import evaluate
from runner.scenario.model import Scenario, That
from runner.state.index import JournalIndex


@dataclass
class WatchedCondition:
    """A condition monitored from ``start`` to ``end`` (run clock). ``what`` names its action."""

    what: str
    that: That
    start: float
    end: float
    known: int = 0
    unknown: int = 0
    last: Finding | None = None
    """The latest unknown result."""
    held: bool = False

    def feed(self, view: View) -> None:
        """Evaluate the stop condition on one sample, and count the result as known or unknown.

        A sample in which no target is running is not counted. The latest unknown result is kept in ``last``.
        """
        finding = evaluate(self.that, view)
        self.held = finding.answer is Answer.HELD
        # A result is ``neutral`` if no target is running, or if it is too ``early`` for a result.
        has_no_running_target = finding.neutral and not finding.early
        if finding.answer is not Answer.UNKNOWN:
            self.known += 1
        elif not has_no_running_target:
            self.unknown += 1
            self.last = finding

    @property
    def why_unknown(self) -> str:
        """The reason why this stop condition may have been missed; empty if it was monitored well enough.

        It was monitored well enough if at least half of the samples had a known result, or if the condition
        was met in the last sample.
        """
        last_unknown = self.last
        if last_unknown is None or self.held or self.known >= self.unknown:
            return ""
        return f"the condition {self.what} could not be evaluated: {last_unknown.reason}"


def conditions(scenario: Scenario, index: JournalIndex) -> Iterator[WatchedCondition]:
    """Yield a run's ``abort`` and ``until`` conditions.

    ``when`` needs no check, because an unmet ``when`` ends the run.
    """
    observation_start = index.begun
    if observation_start is None:
        return
    # No condition is monitored after the final heal starts (``healing``).
    for abort in scenario.abort:
        yield WatchedCondition("to abort the run", abort.when, observation_start, index.healing)
    for step in scenario.timeline:
        for occurrence in index.occurrences.values():
            if step.until is not None and occurrence.step == step.name:
                end = index.healing if occurrence.end is None else min(occurrence.end, index.healing)
                yield WatchedCondition(f"to end '{step.name}' early", step.until, occurrence.start, end)

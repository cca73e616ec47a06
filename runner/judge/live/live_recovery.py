"""Whether the network has recovered, while a run is in progress. Times are seconds on the run's clock."""

from __future__ import annotations

from math import inf

from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.spans import Spans
from runner.judge.excuses.other_faults import OtherFaults
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.frame import Frame
from runner.judge.windows.leaks import LeakSignal
from runner.judge.windows.window_rules import Recovery
from runner.scenario.checks.windows import WindowTimes
from runner.scenario.model import Expectation

NOTHING_SEEN = Finding(Answer.UNKNOWN, "nothing was observed yet")
SLACK_S = 0.05


class LiveRecovery:
    """One ``after`` window, followed sample by sample by the judge's evaluator.

    The live view, the end of the run, ``--brief`` and ``after_recovery`` all read it.
    """

    def __init__(self, expectation: Expectation, times: WindowTimes, begun: float, late_s: float) -> None:
        """``late_s`` extends the window, because the verdict may date the fault's end a little later."""
        self.expectation = expectation
        self.opens, self.closes = times.opens, times.closes or times.opens
        self.deadline = times.limit + late_s
        self.fault_began_at = begun
        self.last = NOTHING_SEEN
        self.recovered_at = inf
        """The first of the latest samples after which ``has_recovered`` was true."""
        self._hold_s = times.hold_s
        self._watched_until = self.closes + late_s
        self._signal = LeakSignal(0.5, self._hold_s - SLACK_S)
        self._evaluation: Evaluation | None = None

    @property
    def state(self) -> Recovery:
        """The recovery up to the latest sample."""
        return self._evaluation.recovery if self._evaluation else Recovery()

    def wants(self, t: float) -> bool:
        """Return whether a sample taken at ``t`` can change the result."""
        is_holding = self.state.start is not None and not self.state.has_lasted
        return self.opens <= t <= self._watched_until or is_holding or self.is_undecided(t)

    def feed(self, t: float, finding: Finding, sample_s: float, others: OtherFaults) -> None:
        """Add the condition's result in the sample taken at ``t``."""
        self.last, self._signal.sample_s = finding, sample_s
        self._signal.feed(t, finding)
        spans = ((self.opens, t),)
        # The verdict allows a quarter of a sample for jitter; the run must not stop that early.
        hold_s = self._hold_s + sample_s / 4 - min(SLACK_S, sample_s / 8)
        frame = Frame(
            "", self.opens, self.deadline, self.closes, hold_s, self.fault_began_at, spans, sample_s=sample_s
        )
        self._evaluation = self._signal.evaluation(frame.among(others), Spans(spans))
        self.recovered_at = min(self.recovered_at, t) if self.has_recovered else inf

    @property
    def has_recovered(self) -> bool:
        """Whether the condition was met in time, has lasted, and is not failing now without an excuse."""
        return self.state.has_lasted and self.state.failing_since is None

    def is_undecided(self, t: float) -> bool:
        """Return whether the window must stay open at ``t``: for more blocks, or a possible failure."""
        evaluation = self._evaluation
        if evaluation is None or (self.last.neutral and not self.last.is_average):
            return False
        return evaluation.is_undecided(t) or (
            t < evaluation.frame.excused_from and evaluation.awaits_recurrence(self.state)
        )

    def is_closed(self, t: float) -> bool:
        """Return whether no later sample can change the result."""
        return t > self.opens and not self.wants(t)

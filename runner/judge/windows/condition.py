"""One condition of a finished window, with the evaluator's answer."""

from __future__ import annotations

from typing import Literal, NamedTuple

from runner.evidence.findings.finding import Answer
from runner.evidence.findings.spans import Span
from runner.judge.windows import invariant_wording, recovery_wording
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.window import Track, Window
from runner.judge.windows.wording import Wording


class Condition(NamedTuple):
    """``failures`` are those that broke the rule ``throughout``, or may have."""

    window: Window
    track: Track
    evaluation: Evaluation
    answer: Answer
    failures: list[Span]

    @classmethod
    def of(cls, window: Window, track: Track, evaluation: Evaluation) -> Condition:
        """Apply the window's rule."""
        if window.phase == "after":
            return cls(window, track, evaluation, evaluation.recovers(), [])
        return cls(window, track, evaluation, *evaluation.throughout(is_open_ended=window.phase == "always"))

    @property
    def rule(self) -> Literal["throughout", "history", "recovers"]:
        """``history`` is ``throughout`` for a condition whose last result covers the whole window."""
        if self.window.phase == "after":
            return "recovers"
        return "history" if self.track.cumulative else "throughout"

    def held(self) -> Wording:
        """Describe its pass."""
        if self.rule == "recovers":
            return recovery_wording.held(self.window, self.track, self.evaluation)
        return invariant_wording.held(self.window, self.track)

    def violation(self) -> Wording:
        """Describe its failure."""
        if self.failures:
            return invariant_wording.violation(self.window, self.track, self.failures)
        if refutation := self.evaluation.refutation:
            refuted = recovery_wording.refuted if self.rule == "recovers" else invariant_wording.refuted
            return refuted(self.window, refutation.sample)
        return recovery_wording.violation(self.window, self.track, self.evaluation)

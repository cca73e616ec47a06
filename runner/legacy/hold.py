"""The hold of a recovery: an uninterrupted time in which the condition is met."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from runner.judge.signals.sample_results import EPSILON, SampleResult
from runner.predicates.predicate import Answer, Finding


@dataclass
class Hold:
    """Follows results in time until the condition has been met for ``length_s``, starting by ``limit``."""

    length_s: float
    limit: float
    start: float | None = None
    complete: bool = False
    _needs_rise: bool = False

    def feed(self, t: float, found: Finding) -> None:
        """Process the condition's result at the next sample."""
        if self.complete or found.neutral:
            return
        if found.answer is not Answer.HELD:
            self.start = None
            return
        self._needs_rise = found.confirmed is not None
        if self.start is None and t <= self.limit + EPSILON:
            self.start = t
        if self.start is not None:
            self.complete = t - self.start >= self.length_s - EPSILON and is_confirmed(found, self.start)

    @property
    def is_open(self) -> bool:
        """Whether the condition was met by the deadline but has not yet lasted for the required time."""
        return self.start is not None and not self.complete

    @property
    def awaits_progress(self) -> bool:
        """Whether an unconfirmed recovery requires progress, so that it may outlast its window."""
        return self.is_open and self._needs_rise


def is_confirmed(found: Finding, start: float) -> bool:
    """Return whether the required progress, if any, occurred while the condition was being met."""
    return found.confirmed is None or found.confirmed >= start - EPSILON


def first_hold(marks: Iterable[SampleResult], length_s: float, limit: float) -> Hold:
    """Find the first period in which the condition was met continuously for the required time."""
    hold = Hold(length_s, limit)
    for mark in marks:
        hold.feed(mark.t, mark.finding)
    return hold

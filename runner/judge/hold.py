"""The definition of a recovery: the start of the last unbroken period in which a condition is met.

The verdict, the per-node and per-stage figures and the live run all use ``Hold``.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from math import inf
from typing import NamedTuple

from runner.judge.sample_results import EPSILON, SampleResult
from runner.predicates.predicate import Answer, Finding
from runner.predicates.visibility import exceeds_resolution


class Relapse(NamedTuple):
    """A condition that was met from ``met_at`` on, and lost at ``lost_at`` for longer than the resolution."""

    met_at: float
    lost_at: float


@dataclass
class Hold:
    """Follows results in time until the condition has been met for ``length_s``, starting by ``limit``.

    Any failure restarts an incomplete hold. A failure that is longer than the resolution also restarts a
    complete one, unless it comes after ``excused_from``.
    """

    length_s: float
    limit: float
    start: float | None = None
    complete: bool = False
    _needs_rise: bool = False
    sample_s: float = 0.5
    excused_from: float = inf
    relapse: Relapse | None = None
    """The latest relapse."""
    failing_since: float | None = None
    """When the present failure of a complete hold began, while it may still be a transient."""
    last_met: float = -inf
    _measuring_since: float | None = None
    _extension_s: float = 0.0
    """How much longer than ``length_s`` the present hold must last, because an average was backdated."""

    def feed(self, t: float, found: Finding) -> None:
        """Update the hold with the condition's result (``found``) at the next sample, taken at ``t``.

        A hold is an unbroken period in which the condition is met. A passing result starts one, unless the
        deadline ``limit`` has passed. The hold is complete once it has lasted ``length_s``, and the nodes
        have made any progress that the condition requires. A failing or unknown result interrupts it.
        """
        # A neutral result neither starts nor breaks a hold: no target is running, or it is too ``early`` for
        # a result. The time of the first early result is kept, so that ``met_from`` can backdate the hold.
        if found.neutral:
            if found.early and self._measuring_since is None:
                self._measuring_since = t
            return
        measuring_since, self._measuring_since = self._measuring_since, None
        if found.answer is not Answer.HELD:
            self._interrupt(t, found)
            return
        self.failing_since, self.last_met = None, t
        if self.complete:
            return
        # ``confirmed`` is set only by conditions that require progress.
        self._needs_rise = found.confirmed is not None
        if self.start is None:
            start = met_from(t, found, measuring_since)
            if start <= self.limit + EPSILON:  # a hold must start by the deadline
                self.start = start
                # The start may be backdated to before ``t``. An average shows a new failure only later, so
                # its hold must last longer by the backdated time.
                self._extension_s = t - start if found.is_average else 0.0
        if self.start is not None:
            is_long_enough = t - self.start >= self.length_s + self._extension_s - EPSILON
            self.complete = is_long_enough and is_confirmed(found, self.start)

    def _interrupt(self, t: float, finding: Finding) -> None:
        """Process a sample at ``t`` in which the condition is violated or unknown.

        A hold is an unbroken period in which the condition is met. If it has not yet lasted long enough, it
        must start again. A complete hold survives unknown results and brief violations. It is lost only by a
        relapse: a violation that lasts longer than the resolution.
        """
        if not self.complete or self.start is None:
            self.start = None
        elif finding.answer is Answer.VIOLATED:
            failure_start = t if self.failing_since is None else self.failing_since
            # From ``excused_from`` on, another fault explains the failure, so only the earlier part counts.
            is_unexcused = t < self.excused_from
            self.failing_since = failure_start if is_unexcused else None
            unexcused_s = min(t, self.excused_from) - failure_start
            if exceeds_resolution(unexcused_s, self.sample_s):
                self.relapse = Relapse(self.start, failure_start)
                self.start, self.complete, self.failing_since = None, False, None

    @property
    def is_open(self) -> bool:
        """Whether the condition was met by the deadline but has not yet lasted for the required time."""
        return self.start is not None and not self.complete

    @property
    def awaits_progress(self) -> bool:
        """Whether an unconfirmed recovery needs more blocks or requests, and so may outlast its window."""
        return self.is_open and (self._needs_rise or self._extension_s > 0)

    def outlasts(self, closes: float, t: float) -> bool:
        """Return whether the recovery is still undecided at ``t``, so that its window must stay open.

        The window normally closes at ``closes``. It stays open in two cases. First, the condition began to
        fail by then, and it is not yet known whether that is a brief failure or a relapse. Second, the
        recovery still needs more blocks or requests to be confirmed.
        """
        if self.failing_since is not None and self.failing_since <= closes:
            failing_s = t - self.failing_since
            # Wait for at most about twice the resolution.
            return not exceeds_resolution(failing_s / 2, self.sample_s)
        return self.awaits_progress


def met_from(t: float, finding: Finding, measuring_since: float | None) -> float:
    """Return the time from which a condition that holds at ``t`` counts as met.

    That is normally ``t``. A rate takes time to measure, however, and that wait must not count as recovery
    time. For example, if the samples from 10 s on were too early for a result, and at 13 s the rate since 10
    s passes, the condition counts as met from 10 s.

    ``measuring_since`` is the first of those early samples, or None if there were none. The result is never
    earlier than ``finding.measured_from``, the start of the measured period.
    """
    if finding.measured_from is None or measuring_since is None:
        return t
    return min(t, max(finding.measured_from, measuring_since))


def is_confirmed(found: Finding, start: float) -> bool:
    """Return whether the nodes have made the progress that a condition requires since the time ``start``.

    For example, a recovery that began at ``start`` may require the height to rise afterwards. A condition
    that requires no progress is always confirmed.
    """
    latest_confirmed_start = found.confirmed  # None if no progress is required
    return latest_confirmed_start is None or latest_confirmed_start >= start - EPSILON


def follow(hold: Hold, marks: Iterable[SampleResult]) -> Hold:
    """Feed sample results to a hold, and return it."""
    for sample in marks:
        hold.feed(sample.t, sample.finding)
    return hold


def first_hold(marks: Iterable[SampleResult], length_s: float, limit: float) -> Hold:
    """Find the first period in which the condition was met continuously for the required time."""
    return follow(Hold(length_s, limit, excused_from=-inf), marks)

"""Whether the network has recovered, while a run is in progress. Times are seconds on the run's clock."""

from __future__ import annotations

from math import inf

from runner.judge.hold import Hold
from runner.predicates.predicate import Answer, Finding
from runner.predicates.visibility import exceeds_resolution
from runner.scenario.model import Expectation
from runner.scenario.windows import WindowTimes

NOTHING_SEEN = Finding(Answer.UNKNOWN, "nothing was observed yet")
SLACK_S = 0.05


class LiveRecovery:
    """One ``after`` window, followed sample by sample with the judge's definition of a recovery.

    The live view, the end of the run, ``--brief`` and ``after_recovery`` all read it.
    """

    def __init__(self, expectation: Expectation, times: WindowTimes, begun: float, late_s: float) -> None:
        """Start tracking the recovery window ``times`` of a fault that began at ``begun``.

        ``late_s`` extends the deadline and the window, because the final verdict may date the fault's end
        later than the live run does.
        """
        self.expectation = expectation
        self.opens = times.opens
        self.fault_began_at = begun
        self.closes = times.closes or times.opens
        # The condition must be met without interruption for ``length_s``, beginning by the time ``limit``.
        self.hold = Hold(length_s=times.hold_s - SLACK_S, limit=times.limit + late_s)
        self.last = NOTHING_SEEN
        self._watched_until = self.closes + late_s
        self._last_observed_at = times.opens

    def wants(self, t: float) -> bool:
        """Return whether a sample taken at ``t`` can change the result."""
        return self.opens <= t <= self._watched_until or self.hold.is_open or self.is_undecided(t)

    def feed(self, t: float, finding: Finding, sample_s: float, excused_from: float = inf) -> None:
        """Update the recovery with the condition's result (``finding``) in the sample taken at ``t``.

        ``sample_s`` is the sampling interval. If the recovered condition fails again at ``excused_from`` or
        later, another fault is to blame, and the recovery still counts.
        """
        self.last = finding
        self.hold.sample_s = sample_s
        self.hold.excused_from = excused_from
        # An unknown result means a gap in the observations, unless it is marked as ``neutral``.
        is_gap = finding.answer is Answer.UNKNOWN and not finding.neutral
        if not is_gap:
            self._last_observed_at = t
        # A gap shorter than the resolution does not interrupt the recovery.
        if not is_gap or exceeds_resolution(t - self._last_observed_at, sample_s):
            self.hold.feed(t, finding)

    @property
    def has_recovered(self) -> bool:
        """Whether the condition was met in time, has lasted, and is not failing now without an excuse."""
        return self.hold.complete and self.hold.failing_since is None

    def is_undecided(self, t: float) -> bool:
        """Return whether the window must stay open at ``t``, for more blocks or a possible relapse."""
        return self.hold.outlasts(self.closes, t) and not self.last.neutral

    def is_closed(self, t: float) -> bool:
        """Return whether no later sample can change the result."""
        return t > self.opens and not self.wants(t)

"""The times of an expectation's window."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from math import inf

from runner.judge.hold import Hold
from runner.judge.other_faults import OtherFaults
from runner.judge.sample_results import EPSILON
from runner.predicates.visibility import Span


@dataclass(frozen=True)
class Frame:
    """The times of a window, in seconds on the run's clock."""

    occurrence: str
    opens: float
    limit: float
    """The deadline of a recovery: the latest time at which its hold may start."""
    closes: float
    hold_s: float
    fault_began_at: float
    spans: tuple[Span, ...]
    """The times in which samples count."""
    why_unknown: str = ""
    """Why there is no window, such as a fault that never started."""
    remedy: str = ""
    onsets: tuple[float, ...] = ()
    """When the fault took effect, for each span."""
    disturbed: float = inf
    """The time from which another fault excuses a relapse."""
    origin: str = ""
    """What a deadline counts from, if not from the end of the fault."""
    tolerate_s: float = 0.0
    zero: float = 0.0
    sample_s: float = 0.5
    run_end: float = inf
    cut_short: str = ""
    """Why the run ended before the window closed, if it did."""
    ran_to_plan: bool = True
    """Whether the run lasted as long as planned, so that ``always`` awaits no further event."""

    claimed: Span | None = None
    """The period in which forbidden events count, if it is wider than ``spans``."""
    caveats: tuple[str, ...] = ()
    """How the window is narrower than the expectation reads."""
    stall_s: float = 3.0
    """Three block intervals, and at least 3 s: the time after which a check on progress has a result."""
    others: OtherFaults = field(default_factory=OtherFaults)

    def among(self, others: OtherFaults) -> Frame:
        """Return a copy of this window that knows the other faults, and from when they excuse a relapse."""
        return replace(self, others=others, disturbed=others.excused_from)

    def new_hold(self) -> Hold:
        """Return the state of a recovery in this window before its first sample."""
        return Hold(self.least_hold_s, self.limit, sample_s=self.sample_s, excused_from=self.disturbed)

    def covers(self, t: float) -> bool:
        """Return whether a sample taken at ``t`` lies in one of the spans."""
        return any(start - EPSILON <= t <= end + EPSILON for start, end in self.spans)

    @property
    def least_hold_s(self) -> float:
        """The shortest time a recovery must last, allowing for sampling jitter in its last sample."""
        return self.hold_s - self.sample_s / 4

    def onset(self, t: float) -> float | None:
        """Return when the fault last took effect by ``t``, or its first onset if ``t`` precedes them all.

        Only ``during`` windows have onsets; return None for the others.
        """
        if not self.onsets:
            return None
        past_onsets = [onset for onset in self.onsets if onset <= t]
        return max(past_onsets, default=self.onsets[0])

    def reopened(self, t: float) -> float | None:
        """Return when the window last reopened, as of ``t``; None if it has not reopened yet.

        The window of a flapping fault has several spans. For example, with spans from 10 to 15 s and from 20
        to 25 s, the result is None before 20 s, and 20 from then on.
        """
        return max((start for start, _ in self.spans[1:] if start <= t + EPSILON), default=None)

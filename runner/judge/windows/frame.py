"""The times of an expectation's window."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from math import inf

from runner.evidence.findings.spans import Span
from runner.judge.excuses.host_stalls import HostStalls
from runner.judge.excuses.other_faults import OtherFaults
from runner.judge.excuses.table import Excuse, times_of
from runner.judge.signals.sample_results import EPSILON
from runner.judge.windows.window_rules import Recovers


@dataclass(frozen=True)
class Frame:
    """The times of a window, in seconds on the run's clock."""

    occurrence: str
    opens: float
    deadline: float
    """The latest time at which the hold of a recovery may start."""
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
    heals: tuple[float, ...] = field(default=(), kw_only=True)
    """When the fault's removal began, for each flap."""
    is_from_until: bool = field(default=False, kw_only=True)
    """Whether the window begins where ``until`` was met, because that ended the fault before ``within``."""
    faults: tuple[str, ...] = field(default=(), kw_only=True)
    """For a standard recovery: all the overlapping faults that share it."""
    excused_from: float = inf
    """The first time at which another fault excuses a relapse."""
    origin: str = ""
    """What a deadline counts from, if not from the end of the fault."""
    tolerate_s: float = 0.0
    zero: float = 0.0
    sample_s: float = 0.5
    run_end: float = inf
    cut_short: str = ""
    """Why the run ended before the window closed, if it did."""
    cut_short_remedy: str = field(default="repeat the run and let it finish", kw_only=True)
    unfinished: str = field(default="", kw_only=True)
    """Why a pass does not count: the window's rolling fault did not reach all its targets."""
    ran_to_plan: bool = True
    """Whether the run lasted as long as planned, so that ``always`` awaits no further event."""

    split_at: float = field(default=inf, kw_only=True)
    """When a standard invariant's window closes before the run's end, because its waivers change."""
    is_watch: bool = field(default=False, kw_only=True)
    """Whether it is the window of ``stays healthy``, which may last for hours."""
    event_period: Span | None = None
    """The period in which forbidden events count, if it is wider than ``spans``."""
    caveats: tuple[str, ...] = ()
    """How the window is narrower than the expectation reads."""
    stall_s: float = 3.0
    """Three block intervals, and at least 3 s: the time after which a check on progress has a result."""
    others: OtherFaults = field(default_factory=OtherFaults)
    excuses: tuple[Excuse, ...] = ()
    stalls: HostStalls = field(default_factory=HostStalls, compare=False)

    def among(self, others: OtherFaults) -> Frame:
        """Return a copy of this recovery window with the other faults, and the excuses that they give."""
        excuses = others.excuses(max(self.hold_s, 2 * self.stall_s), self.deadline - self.opens)
        excused_from = min((row.start for row in excuses if row.effect == "exempt"), default=inf)
        return replace(self, others=others, excuses=excuses, excused_from=excused_from)

    @property
    def recovers(self) -> Recovers:
        """The rule of a recovery window, without the benefit of any doubt."""
        exempt = times_of(self.excuses, "exempt", "relapse")
        return Recovers(self.deadline, self.least_hold_s, self.closes, self.sample_s, exempt)

    def covers(self, t: float) -> bool:
        """Return whether a sample taken at ``t`` lies in one of the spans."""
        return any(start - EPSILON <= t <= end + EPSILON for start, end in self.spans)

    @property
    def least_hold_s(self) -> float:
        """The shortest time a recovery must last, allowing for sampling jitter in its last sample."""
        return self.hold_s - self.sample_s / 4

    def onset(self, t: float) -> float | None:
        """Return when the fault of a ``during`` window last took effect by ``t``, or else first does."""
        return max(
            (onset for onset in self.onsets if onset <= t), default=self.onsets[0] if self.onsets else None
        )

    def reopened(self, t: float) -> float | None:
        """Return when the window of a flapping fault last reopened, as of ``t``; None in its first span."""
        return max((start for start, _ in self.spans[1:] if start <= t + EPSILON), default=None)

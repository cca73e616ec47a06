"""The two rules that decide a window. Both are monotone: more time in which a condition is met never hurts.

The evaluator applies a rule twice, to the worst and to the best reading of what was observed.

**Throughout.** No failure may last longer than ``tolerate``, from its first sample to its last. That is the
time for which the predicate fails: for ``progress`` it begins one stall time after the halt, and for
``serves`` it follows an average. A failure that goes on from flap to flap adds up, and gives unknown beyond
the limit. A failure in progress at the end of ``always`` is unknown.

**Recovers.** The recovery is the start of the last unbroken period in which the condition is met.

- Any failure or long gap restarts an unfinished hold. A gap that outlasts the deadline gives unknown, unless
  the remaining observations prove a violation.
- If it is a later fault that restarts the hold, the recovery is still dated before that fault.
- A failure in progress when the window closes is followed until it ends or is a relapse, and an overdue block
  is awaited. If the run is cut short first, the result is unknown.
- The result is also unknown if the deadline falls between the last failing poll and the first passing one.
- A Chaos Toolkit probe, like ``--brief``, stops watching once the hold is complete.

**Short failures add up.** ``RECURRENCES`` brief failures after a recovery violate it if, at their own pace,
the next is not overdue when the window closes or another fault begins. After two, the run continues until a
third is overdue. If it ends first, and the second came after the deadline, the result is unknown. The same
rule makes recurring brief silences violate ``up`` in ``during`` and ``always``, unless it has ``tolerate``.

Two kinds of polling noise do not count: a single sample in which a node is one block too far behind or has
a rival head, and failures at up to twice the rate that the condition had from the steady state's hold to the
first fault.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from math import inf
from typing import NamedTuple

from runner.evidence.findings.spans import NEVER, Span, Spans
from runner.evidence.observed.visibility import exceeds_resolution, resolution_s
from runner.judge.excuses.other_faults import EDGE_S
from runner.judge.signals.sample_results import EPSILON


def _elapsed_s(start: float, end: float) -> float:
    return end - start


@dataclass(frozen=True)
class Reading:
    """One way to fill the unknown times. Time that is in neither set continues whatever surrounds it."""

    met: Spans
    failed: Spans
    proofs: Spans = NEVER
    """A recovery counts only if it includes one of these times."""
    silences: Spans = NEVER
    """Silences that are too brief to be failures by themselves."""
    unseen: Spans = NEVER
    """The failures that are only assumed."""
    counted_s: Callable[[float, float], float] = _elapsed_s
    """Returns how much of a period counts towards the length of a failure."""

    def failures(self) -> list[Span]:
        """Return the start and end of each unbroken failure."""
        return [(episode[0][0], episode[-1][1]) for episode in self.failed.split_by(self.met)]

    def episodes(self) -> list[tuple[float, float, bool]]:
        """Return (start, end, is met) for each unbroken period, in order."""
        passes = ((episode[0][0], episode[-1][1], True) for episode in self.met.split_by(self.failed))
        return sorted([*passes, *((start, end, False) for start, end in self.failures())])


@dataclass(frozen=True)
class Throughout:
    """No failure may last longer than ``tolerate_s``; if that is 0, there may be none."""

    tolerate_s: float = 0.0
    notice_s: float = 0.0
    """How long before its first sample a failure began, as a halt does. That time may be excused too."""

    def violations(self, reading: Reading) -> Iterator[Span]:
        """Yield the failures that break the rule."""
        for start, end in reading.failures():
            length_s = reading.counted_s(start - self.notice_s, end) - self.notice_s
            if length_s > (self.tolerate_s + EPSILON if self.tolerate_s else -EPSILON):
                yield start, end


class Relapse(NamedTuple):
    """A condition that was met from ``met_at`` on, and lost at ``lost_at`` for longer than the resolution."""

    met_at: float
    lost_at: float


@dataclass
class Recovery:
    """The last unbroken period in which a condition is met, if it began by the deadline."""

    start: float | None = None
    has_lasted: bool = False
    last_met: float = -inf
    relapse: Relapse | None = None
    """The latest relapse."""
    failing_since: float | None = None
    """The start of a failure that is still in progress, and so far too short to be a relapse."""
    lapses: list[Span] = field(default_factory=list)
    """The brief failures since ``start`` that nothing excuses."""
    outlasts_excuse: bool = False
    """Whether a failure that another fault excused is still in progress, well after that excuse ended."""
    interrupted: float | None = None
    """The start of an earlier such period, which a later fault ended before its hold was complete."""

    @property
    def date(self) -> float | None:
        """The time to report. It leaves out the recovery from a later fault, which ``start`` includes."""
        return self.start if self.interrupted is None or self.start is None else self.interrupted


@dataclass(frozen=True)
class Recovers:
    """The condition is met by ``deadline`` and for ``hold_s``. Any failure restarts an unfinished hold.

    A later failure does so only as a relapse, which begins by ``closes`` and outlasts the resolution.
    """

    deadline: float
    hold_s: float
    closes: float
    sample_s: float
    exempt: Spans = NEVER
    """The times at which another fault explains a failure that begins then."""
    doubted: Spans = NEVER
    """The times that do not count towards a relapse."""
    followed_until: float = -inf
    """Until when an exempt failure can outlast its excuse, if that is after ``closes``."""

    def recovery(self, reading: Reading) -> Recovery:
        """Return the recovery. This is its one definition, for windows, nodes, stages and live runs."""
        state, is_excused = Recovery(), False
        for start, end, is_met in reading.episodes():
            if is_met:
                state.failing_since, state.last_met, state.outlasts_excuse = None, end, False
                is_long = end - start >= self.hold_s - EPSILON
                is_excused &= not is_long  # until then, the network is recovering from the other fault
                if not state.has_lasted and start <= self.deadline + EPSILON:
                    state.start = start
                    state.has_lasted = is_long and bool(reading.proofs.overlapping(start, end))
            elif not state.has_lasted or state.start is None:
                state.interrupted, state.start = self._interrupted(state, start, reading), None
            elif is_excused or self._is_exempt(start, reading):
                is_excused, inside = True, min(end, max(self.closes, self.followed_until))
                excuse_end = max((until for _, until in self.exempt.overlapping(-inf, inside)), default=inf)
                state.outlasts_excuse = exceeds_resolution(inside - excuse_end, self.sample_s)
                if not any(start in spans for spans in (self.exempt, self.doubted, reading.unseen)):
                    state.lapses.append((start, end))
            elif start <= self.closes and exceeds_resolution(
                self._length_s(start, end, reading), self.sample_s
            ):
                state = Recovery(last_met=state.last_met, relapse=Relapse(state.start, start))
            elif start not in self.doubted and start not in reading.unseen:
                state.failing_since = start
                state.lapses.append((start, end))
        if state.start is not None:
            silences = reading.silences.clip(state.start) - self.exempt - self.doubted
            state.lapses = sorted([*state.lapses, *silences])
        return state

    def _interrupted(self, state: Recovery, failed_at: float, reading: Reading) -> float | None:
        """Return since when the condition had been met, if it is a later fault that breaks the hold."""
        exempt = self.exempt.overlapping(failed_at, failed_at)
        if not exempt:
            return None
        if state.start is None or state.start >= exempt[0][0] + EDGE_S:  # when that fault began
            return state.interrupted
        was_shown = state.last_met > state.start and reading.proofs.overlapping(state.start, state.last_met)
        return state.start if was_shown else None

    def _is_exempt(self, start: float, reading: Reading) -> bool:
        # A gap that is brief until another fault begins is excused by the resolution.
        slack_s = resolution_s(self.sample_s) + self.sample_s / 2 if start in reading.unseen else 0.0
        return bool(self.exempt.overlapping(start, start + slack_s))

    def _length_s(self, start: float, end: float, reading: Reading) -> float:
        return sum(reading.counted_s(a, b) for a, b in Spans([(start, end)]) - self.doubted)


RECURRENCES = 3
"""The number of brief failures that shows a pattern."""
LAPSE_SHARE = 0.02
"""The fraction of a watch that failures within its tolerance may take together."""


def recurs_until(lapses: Sequence[Span], sample_s: float) -> float:
    """Return the time by which brief failures would recur at their pace; -inf if they have none.

    The pace is the second longest interval, so that one straggler does not extend a cluster of failures.
    """
    intervals = [later[0] - earlier[1] for earlier, later in pairwise(lapses)]
    if not intervals:
        return -inf
    pace_s = sorted(intervals)[-2:][0]
    if intervals[-1] > 3 * pace_s:
        return -inf
    return lapses[-1][1] + 1.25 * pace_s + sample_s


def keeps_recurring(lapses: Sequence[Span], closes: float, sample_s: float) -> bool:
    """Return whether brief failures recur until a window closes. Later ones can confirm two inside it."""
    inside = sum(start <= closes for start, _ in lapses)
    pattern = lapses[: max(inside, RECURRENCES)]
    return inside > 1 and len(pattern) >= RECURRENCES and recurs_until(pattern, sample_s) >= closes

"""A condition's results as sets of times: when it was met, when it failed, and when that is unknown."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import Enum
from math import inf
from typing import Self

from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.spans import NEVER, Span, Spans
from runner.evidence.observed.visibility import exceeds_resolution
from runner.judge.signals.sample_results import EPSILON, SampleResult


class Seen(Enum):
    """What a sample shows."""

    MET = "met"
    FAILED = "failed"
    SILENT = "a node that the condition needs is silent, so far only briefly"
    GAP = "a result was due, but is unknown"
    EARLY = "too early for a result"
    IDLE = "no target owes anything"

    @classmethod
    def of(cls, finding: Finding) -> Seen:
        """Classify a result."""
        if finding.answer is not Answer.UNKNOWN:
            return cls.MET if finding.answer is Answer.HELD else cls.FAILED
        if finding.neutral:
            return cls.EARLY if finding.early else cls.IDLE
        return cls.GAP if finding.silent_since is None else cls.SILENT


@dataclass(slots=True)
class Period:
    """Consecutive samples that show the same. A failure is dated by its polls, if they are older."""

    seen: Seen
    start: float
    end: float
    finding: Finding
    """The latest result."""


class Signal:
    """The periods of one condition, or of one node's part in it. It grows only when the result changes."""

    def __init__(self, sample_s: float, hold_s: float | None = None) -> None:
        """``hold_s`` is given for a recovery: the time for which the condition must stay met."""
        self.sample_s, self._hold_s = sample_s, hold_s
        self.periods: list[Period] = []
        self.last_sample = -inf
        self._proofs: list[float] = []
        self._streak: tuple[float, float] | None = None
        """Since when the condition has been met without a break, and the first sample that showed it."""
        self._last_known = -inf
        self.awaits_proof = False
        """Whether the latest pass needs more than time to count: a further rise, or a fuller average."""
        self.doubted_outages: list[Span] = []
        """The gaps in which an outage seemed to exceed its limit. The resolution does not excuse them."""

    def extend(self, samples: Iterable[SampleResult]) -> Self:
        """Add results in order, and return the signal."""
        for t, finding in samples:
            self.feed(t, finding)
        return self

    def feed(self, t: float, finding: Finding, *, continues: bool = False) -> float:
        """Add the result at ``t``, and return from when it counts.

        With ``continues``, it has been seen ever since the previous result.
        """
        seen, periods = Seen.of(finding), self.periods
        start = end = t
        if seen in (Seen.MET, Seen.FAILED):
            start = self._backdate(t, seen, finding)
            if seen is Seen.FAILED and finding.polled is not None and start == t:
                start = end = min(t, max(finding.polled, periods[-1].end + EPSILON if periods else -inf))
        is_adjacent = continues or not exceeds_resolution(t - self.last_sample, self.sample_s)
        follows_gap = not continues and exceeds_resolution(start - self._last_known, self.sample_s)
        if periods and periods[-1].seen is seen and (is_adjacent or start < t):
            periods[-1].end, periods[-1].finding = max(end, periods[-1].end), finding
        else:
            periods.append(Period(seen, start, end, finding))
        if seen is Seen.FAILED or follows_gap:
            self._streak = None
        if seen is Seen.MET:
            self._note_proof(t, finding)
        if seen is Seen.GAP and finding.outages:
            outages = self.doubted_outages
            outages.append((outages.pop()[0] if outages and outages[-1][1] == self.last_sample else t, t))
        if seen not in (Seen.GAP, Seen.SILENT):
            self._last_known = t
        self.last_sample = t
        return start

    def _backdate(self, t: float, seen: Seen, finding: Finding) -> float:
        """Return from when a result counts, and drop the undecided periods that it settles."""
        periods, start = self.periods, t
        if finding.silent_since is not None:  # the silence has become long enough to decide
            while (
                periods
                and periods[-1].seen in (Seen.GAP, Seen.SILENT)
                and periods[-1].end > finding.silent_since
            ):
                start = max(periods[-1].start, finding.silent_since + EPSILON)
                if start > periods[-1].start:
                    periods[-1].end = finding.silent_since
                    break
                periods.pop()
        if seen is Seen.FAILED and finding.excess:  # it has lasted, so the passes since its start were none
            since = finding.excess.since
            while (
                periods and periods[-1].seen in (Seen.MET, Seen.EARLY, Seen.GAP) and periods[-1].end >= since
            ):
                start = max(periods[-1].start, since)
                if start > periods[-1].start:
                    periods[-1].end = max(periods[-1].start, start - self.sample_s)
                    break
                periods.pop()
        # The time that a recovery takes to measure is no recovery time.
        measured_from = -inf if seen is Seen.FAILED else finding.measured_from
        if (
            self._hold_s is not None
            and measured_from is not None
            and periods
            and periods[-1].seen is Seen.EARLY
        ):
            start = min(t, max(measured_from, periods[-1].start))
            periods[-1].end = min(periods[-1].end, start - EPSILON)
            if periods[-1].end < periods[-1].start:
                periods.pop()
        return start

    def _note_proof(self, t: float, finding: Finding) -> None:
        if self._streak is None:
            self._streak = self.periods[-1].start, t
        since, first_pass = self._streak
        # An average may show a new failure late, and its hold then counts from its first pass.
        is_backdated_average = finding.may_lag and since < first_pass
        self.awaits_proof = finding.confirmed is not None or is_backdated_average
        is_confirmed = finding.confirmed is None or finding.confirmed >= since - EPSILON
        is_aged = not is_backdated_average or t - first_pass >= (self._hold_s or 0.0) - EPSILON
        if is_confirmed and is_aged and not (self._proofs and self._proofs[-1] >= self.periods[-1].start):
            self._proofs.append(t)

    def spans(self, *kinds: Seen) -> Spans:
        """Return the times of some kinds of period."""
        return Spans((period.start, period.end) for period in self.periods if period.seen in kinds)

    @property
    def proofs(self) -> Spans:
        """The instants at which a pass had all that its recovery needs, apart from lasting long enough."""
        return Spans((t, t) for t in self._proofs)

    @property
    def known(self) -> Spans:
        """The times at which there was a result, or none was due."""
        return self.spans(Seen.MET, Seen.FAILED, Seen.EARLY, Seen.IDLE)

    def gaps(self, window: Spans) -> Spans:
        """Return the times of a window without a due result for longer than the resolution.

        A gap at the end of one flap of a fault goes on in the next. A flap that had several samples, but no
        result, is a gap however short it is.
        """
        known = self.known
        gaps: list[list[Span]] = [[]]
        unknown = self.spans(Seen.GAP) if len(window) > 1 else NEVER
        blind = {span for span in window if unknown.clip(*span).total and not known.overlapping(*span)}
        for span in window:
            first, *others = _between(known, [span])
            gaps[-1].append(first)
            gaps += ([other] for other in others)
        return Spans(
            (start + EPSILON, end - EPSILON)
            for parts in gaps
            if exceeds_resolution(sum(end - start for start, end in parts), self.sample_s)
            or blind.intersection(parts)
            for start, end in parts
            if end - start > 2 * EPSILON
        )

    def interrupted_silences(self) -> Spans:
        """Return the parts of each long silence that times without a duty, such as pauses, have cut up."""
        parts: dict[float | None, list[Span]] = {}
        for period in self.periods:
            if period.seen is Seen.SILENT:
                parts.setdefault(period.finding.silent_since, []).append((period.start, period.end))
        return Spans(
            span
            for spans in parts.values()
            if len(spans) > 1
            and exceeds_resolution(sum(end - start + self.sample_s for start, end in spans), self.sample_s)
            for span in spans
        )

    def maybe_met(self, window: Spans) -> Spans:
        """Return the times at which the condition was met, or may have been without contradicting a sample.

        A brief gap between two failures belongs to the failure, and neighbouring samples leave no gap.
        """
        met, failed = self.spans(Seen.MET), self.spans(Seen.FAILED)
        possible: list[Span] = []
        for start, end in _between(met | failed, window):
            if exceeds_resolution(end - start, self.sample_s):
                possible.append((start + EPSILON, end - EPSILON))
            elif end - start > 1.5 * self.sample_s and not (start in failed and end in failed):
                margin_before = self.sample_s if start in failed else 0.0
                margin_after = self.sample_s if end in failed else 0.0
                possible.append((start + margin_before, end - margin_after))
        return met | Spans(possible)


def _between(known: Spans, window: Iterable[Span]) -> Iterator[Span]:
    """Yield the stretches of a window between its known times, separated by single instants too."""
    for opens, closes in window:
        edges = [opens, *(t for span in known.clip(opens, closes) for t in span), closes]
        yield from zip(edges[::2], edges[1::2], strict=True)

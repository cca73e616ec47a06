"""The one evaluator: applies a window's rule to a condition's signal and its excuses.

The condition is held if it meets the rule with every unknown time counted as a failure. It is violated if it
breaks the rule with every unknown or doubted time counted as a pass. Otherwise it is unknown.
``window_result`` makes these answers the result of a window.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property
from math import inf
from typing import NamedTuple

from runner.evidence.decision.claimed_period import COMMAND_S
from runner.evidence.findings.finding import Answer
from runner.evidence.findings.spans import NEVER, Span, Spans
from runner.evidence.observed.visibility import exceeds_resolution, resolution_s
from runner.judge.excuses.host_stalls import MAX_AFTERMATH_S, HostStalls
from runner.judge.excuses.table import Excuse, times_of
from runner.judge.signals.sample_results import EPSILON, SampleResult
from runner.judge.signals.signal import Period, Seen, Signal
from runner.judge.windows.frame import Frame
from runner.judge.windows.window_rules import (
    LAPSE_SHARE,
    RECURRENCES,
    Reading,
    Recovers,
    Recovery,
    Throughout,
    keeps_recurring,
    recurs_until,
)


class Refutation(NamedTuple):
    """A failure that no tolerance or recovery makes up for: a counterexample, or a missed total."""

    sample: SampleResult
    excuse: Excuse | None = None

    @property
    def answer(self) -> Answer:
        """Violated, unless the failure is in doubt."""
        return Answer.UNKNOWN if self.excuse else Answer.VIOLATED


@dataclass(frozen=True)
class Evaluation:
    """One signal in one window."""

    signal: Signal
    frame: Frame
    window: Spans
    """The times at which results were due."""
    missing: float = 0.0
    """The fraction of the window that may be unobserved."""
    doubt: Spans = NEVER
    """The times at which a failure of this condition proves nothing."""
    noise: Spans = NEVER
    """The brief failures that do not add up, because healthy networks show them too."""
    notice_s: float = 0.0
    """How long a failure has been going on when the condition first fails."""
    counts_silence: bool = True
    """Whether a brief silence is a failure rather than a gap."""
    refutation: Refutation | None = None

    # -- readings

    @cached_property
    def gaps(self) -> Spans:
        """The gaps that neither the resolution nor ``missing`` excuses."""
        gaps = self.signal.gaps(self.window)
        if not self.counts_silence and (silences := self.signal.interrupted_silences()):
            gaps |= silences.grow(self.frame.sample_s - EPSILON, self.frame.sample_s - EPSILON) & self.window
        unobserved_s = gaps.total - len(gaps) * self.frame.sample_s  # one interval between results is normal
        return (NEVER if self._may_miss(unobserved_s) else gaps) | self._doubted_outages

    @cached_property
    def _doubted_outages(self) -> Spans:
        outages = Spans(self.signal.doubted_outages)
        return NEVER if self._may_miss(outages.total + len(outages) * self.frame.sample_s) else outages

    def _may_miss(self, seconds: float) -> bool:
        return seconds <= self.missing * (self.window.total + EPSILON) + EPSILON

    @cached_property
    def seen(self) -> Reading:
        """What was observed. A gap restarts an unfinished hold, and is no failure otherwise."""
        breaks = Spans((start, start) for start, _ in self.gaps)
        return replace(self.worst(), failed=self.signal.spans(Seen.FAILED) | breaks)

    def worst(self, margin_s: float = 0.0) -> Reading:
        """Count each gap as a failure, which a sample would have shown only ``margin_s`` after the last."""
        signal = self.signal
        gaps = (self.gaps - signal.known.grow(margin_s, margin_s)) | self._doubted_outages
        silences = signal.spans(Seen.SILENT) - self.gaps if self.counts_silence else NEVER
        met, failed = signal.spans(Seen.MET), signal.spans(Seen.FAILED) | gaps
        return Reading(met, failed, signal.proofs, silences, gaps, self._owed_s)

    def best(self, *, doubt_passes: bool) -> Reading:
        """Count each unknown time as a pass. Doubted failures pass too, or else are only left out."""
        signal, worst = self.signal, self.worst()
        failed = signal.spans(Seen.FAILED)
        followed = self.window | Spans([(self.window[-1][1], signal.last_sample)])
        assumed = self._maybe_met(followed)
        assumed |= Spans((start + EPSILON, end - EPSILON) for start, end in self._unwatched)
        doubted = (failed.grow(0.0, self.frame.sample_s) & self.doubt).grow(-EPSILON, -EPSILON)
        assumed |= doubted if doubt_passes else NEVER
        proofs = signal.proofs | signal.gaps(followed) | doubted
        return Reading(
            assumed, failed - self.doubt, proofs, worst.silences - self.doubt, NEVER, self._certain_s
        )

    def _maybe_met(self, window: Spans) -> Spans:
        return self.signal.maybe_met(window)

    def undoubted(self) -> Spans:
        """Return the failures of a recovery that have outlasted what put them in doubt."""
        return NEVER

    @cached_property
    def _unwatched(self) -> Spans:
        """The times between the flaps of a fault."""
        return Spans([(self.window[0][0], self.window[-1][1])]) - self.window

    @cached_property
    def _not_owed(self) -> Spans:
        return self._unwatched | self.signal.spans(Seen.IDLE)

    def _owed_s(self, start: float, end: float) -> float:
        return (Spans([(start, end)]) - self._not_owed).total

    def _certain_s(self, start: float, end: float) -> float:
        certain = Spans([(start, end)]) - self.doubt
        # A stall that is too mild to cause a failure can still prolong one.
        lost_s = sum(self.frame.stalls.lost_s(*span) for span in certain) if self.frame.tolerate_s else 0.0
        return certain.total - lost_s

    def without_doubt(self) -> Evaluation:
        """Return the evaluation as if there were no doubts, to show what they changed."""
        exempt = tuple(row for row in self.frame.excuses if row.effect == "exempt")
        return replace(self, doubt=NEVER, frame=replace(self.frame, excuses=exempt, stalls=HostStalls()))

    def without_gaps(self) -> Evaluation:
        """Return the evaluation as if all gaps were excused."""
        return replace(self, missing=inf)

    def _adding_up(self, lapses: list[Span]) -> list[Span]:
        return [lapse for lapse in lapses if lapse[0] not in self.noise]

    # -- throughout

    def throughout(self, *, is_open_ended: bool = False) -> tuple[Answer, list[Span]]:
        """Decide a window in which the condition must hold throughout; also return the failures that decide.

        With ``is_open_ended``, a failure that is in progress at the window's end may go on for ever.
        """
        frame, best = self.frame, self.best(doubt_passes=False)
        violations = list(Throughout(frame.tolerate_s, self.notice_s).violations(best))
        if self.refutation:
            return self.refutation.answer, violations
        if violations := violations or self._frequent_lapses(best):
            return Answer.VIOLATED, violations
        worst = self.worst(frame.sample_s)
        for answer, reading in ((Answer.VIOLATED, best), (Answer.UNKNOWN, worst)):
            silences = [] if frame.tolerate_s else self._adding_up(list(reading.silences))
            if keeps_recurring(silences, self.window[-1][1], frame.sample_s):
                return answer, silences
        possible = list(Throughout(frame.tolerate_s).violations(worst))
        if is_open_ended:
            passing = self.signal.spans(Seen.MET, Seen.EARLY, Seen.IDLE)
            possible += (
                (start, end)
                for start, end in worst.failures()[-1:]
                # A watch ends once its conditions are met, so a brief failure began in the final reads.
                if not passing.overlapping(end)
                and (not frame.is_watch or exceeds_resolution(end - start, frame.sample_s))
            )
        return (Answer.HELD if worst.met and not possible else Answer.UNKNOWN), possible

    def _frequent_lapses(self, best: Reading) -> list[Span]:
        """Return the tolerated failures of a watch that no stall came near, if they add up."""
        if not self.frame.is_watch:
            return []
        lapses = [
            (start, end)
            for start, end in best.failures()
            if exceeds_resolution(end - start, self.frame.sample_s)
            and not self.frame.stalls.between(start - self.notice_s - MAX_AFTERMATH_S, end)
        ]
        adds_up = len(lapses) >= RECURRENCES and Spans(lapses).total >= LAPSE_SHARE * self.window.total
        return lapses if adds_up else []

    # -- recovers

    def _rule(self) -> Recovers:
        return replace(self.frame.recovers, closes=self._closes, followed_until=self._followed_until)

    @cached_property
    def _closes(self) -> float:
        """The latest start of a relapse. A halt that began in the window may first fail after its close."""
        failures = (one for one in self.signal.periods if one.seen is Seen.FAILED)
        return max([self.frame.closes, *(one.start for one in failures if self._is_halted_at_close(one))])

    def _is_halted_at_close(self, period: Period) -> bool:
        overdue_at = period.finding.overdue_at
        return overdue_at is not None and overdue_at <= self.frame.closes < self.frame.excused_from

    def _outwaits(self, fault_end: float) -> bool:
        return fault_end <= self.frame.closes

    @cached_property
    def _followed_until(self) -> float:
        """Until when a failure is watched that another fault excuses as the window closes."""
        frame = self.frame
        ends = [end for _, start, end in frame.others.excusing if start <= self.signal.last_sample]
        if not ends or not self._outwaits(max(ends)):
            return -inf
        excuses = (row.end for row in frame.excuses if row.effect == "exempt" and row.start <= frame.closes)
        until = max(excuses, default=-inf) + resolution_s(frame.sample_s) + 2 * frame.sample_s
        return until if until < inf else -inf

    @cached_property
    def recovery(self) -> Recovery:
        """The recovery as observed, which gives its time."""
        return self._rule().recovery(self.seen)

    def recovers(self) -> Answer:
        """Decide a window in which the condition must recover."""
        if self.refutation:
            return self.refutation.answer
        worst = self._rule().recovery(self.worst())
        rule = self._lenient_rule()
        best = rule.recovery(self.best(doubt_passes=True))
        is_failing = self.recovery.outlasts_excuse or self.ends_failing(worst)
        if worst.has_lasted and not (is_failing or self._may_recur(worst)):
            # A gap that restarts the hold also takes brief failures out of the count.
            return Answer.UNKNOWN if self.gaps and self.is_recurring(best) else Answer.HELD
        is_past_deadline = self.signal.last_sample + self.frame.sample_s > rule.deadline + EPSILON
        # A later failure says nothing about a window in which there was never a result.
        was_examined = self.signal.spans(Seen.MET, Seen.FAILED).overlapping(-inf, rule.closes + rule.sample_s)
        has_failed = bool(was_examined and self.signal.spans(Seen.FAILED))
        is_missed = best.start is None and is_past_deadline and has_failed
        return (
            Answer.VIOLATED if is_missed or (best.has_lasted and self.is_recurring(best)) else Answer.UNKNOWN
        )

    def ends_failing(self, recovery: Recovery) -> bool:
        """Return whether a failure may be a relapse, because it was not seen to end."""
        frame, since = self.frame, recovery.failing_since
        if since is None or frame.cut_short:
            return since is not None
        is_unexcused = since <= self._closes and frame.excused_from > self.signal.last_sample
        may_be_long = exceeds_resolution(self.signal.last_sample - since, frame.sample_s)
        return is_unexcused and may_be_long and self.signal.periods[-1].seen is Seen.FAILED

    def _lenient_rule(self) -> Recovers:
        """Return the rule that gives the nodes back the time that is in doubt."""
        frame = self.frame
        delay_s = (times_of(frame.excuses, "delay", "liveness") & self.doubt).total
        closes = max(frame.closes + delay_s, self._closes)
        # Only a relapse that shows inside the window refutes a recovery in a gap.
        if self.recovery.relapse is None and not self.recovery.has_lasted and self.signal.gaps(self.window):
            closes -= resolution_s(frame.sample_s)
        doubt_ends = (
            end + frame.sample_s for _, end in self.doubt.overlapping(frame.opens, closes) if end < inf
        )
        deadline = frame.deadline + delay_s
        # If the last failure is one interval before the deadline (10% more for jitter), the recovery may have
        # come in time. The deadline then moves to halfway between the next sample and the one after it.
        for _, last_failed in self.signal.spans(Seen.FAILED).overlapping(-inf, deadline)[-1:]:
            if COMMAND_S < deadline - last_failed < 1.1 * frame.sample_s:
                deadline = last_failed + 1.5 * frame.sample_s
        return replace(
            self._rule(),
            deadline=deadline,
            closes=max([closes, *doubt_ends]),
            doubted=times_of(frame.excuses, "doubt", "relapse"),
        )

    def is_recurring(self, recovery: Recovery, until: float = inf) -> bool:
        """Return whether the brief failures of a recovery recur until the window closes or a fault begins."""
        frame, lapses = self.frame, self._adding_up(recovery.lapses)
        earlier = [lapse for lapse in lapses if lapse[0] < frame.excused_from]
        closes = min(frame.closes, until)
        return keeps_recurring(earlier, min(closes, frame.excused_from), frame.sample_s) or keeps_recurring(
            lapses[len(earlier) :], closes, frame.sample_s
        )

    def awaits_recurrence(self, recovery: Recovery) -> bool:
        """Return whether a recovery has had two brief failures, and a third is not overdue yet."""
        lapses = self._adding_up(recovery.lapses)
        is_pair = len(lapses) == 2 and lapses[-1][0] <= self.frame.closes
        return is_pair and recurs_until(lapses, self.frame.sample_s) > self.signal.last_sample

    def _may_recur(self, recovery: Recovery) -> bool:
        is_unsettled = self.awaits_recurrence(recovery) and recovery.lapses[-1][0] > self.frame.deadline
        return self.is_recurring(recovery, self.frame.run_end) or (
            is_unsettled and self.frame.excused_from > self.frame.closes
        )

    def is_undecided(self, t: float) -> bool:
        """Return whether the window must stay open at ``t``, for a failure in progress or more blocks."""
        recovery, last = self.recovery, self.signal.periods[-1:]
        if recovery.outlasts_excuse:  # the network may still be recovering from the other fault
            return t in times_of(self.frame.excuses, "doubt", "relapse")
        if last and self._awaits_end(last[0], t):
            return True
        if last and last[0].seen is Seen.EARLY and last[0].finding.is_average and not recovery.has_lasted:
            return last[0].start <= self.frame.deadline  # a full average may show that it began in time
        failing_since = recovery.failing_since
        if (
            recovery.has_lasted
            and last
            and last[0].seen is Seen.SILENT
            and last[0].start < self.frame.excused_from
        ):
            failing_since = failing_since or last[0].start
        if failing_since is not None and failing_since <= self._closes:
            return t - failing_since <= 2 * resolution_s(self.frame.sample_s) + self.frame.sample_s
        return recovery.start is not None and not recovery.has_lasted and self.signal.awaits_proof

    def follows_late_failure(self, t: float) -> bool:
        """Return whether a condition of a list that has not recovered must still be watched at ``t``."""
        return self._has_open_excess

    @property
    def _has_open_excess(self) -> bool:
        """Whether a value that is no failure yet has been above its limit since before the close."""
        excesses = (one.finding.excess for one in self.signal.periods[-1:] if one.seen is not Seen.FAILED)
        return any(excess and excess.since <= self.frame.closes for excess in excesses)

    def _awaits_end(self, last: Period, t: float) -> bool:
        """Return whether something began in the window that is a failure only if it lasts."""
        if last.seen is not Seen.FAILED:
            is_pausing = last.seen is Seen.MET and self._is_halted_at_close(last)
            return (is_pausing or self._has_open_excess) and self.recovery.start is not None
        return self._may_be_excused_relapse(last.start) and t < self._followed_until

    def _may_be_excused_relapse(self, start: float) -> bool:
        return self.recovery.has_lasted and self.frame.excused_from <= start <= self.frame.closes

    @cached_property
    def late_recovery(self) -> Recovery:
        """The recovery if there is no deadline."""
        return replace(self._rule(), deadline=inf, closes=inf).recovery(self.seen)

"""Failover time: how long the network takes to meet a ``during`` expectation that has ``within``.

It is a recovery that counts from the fault's onset. It decides nothing.

Its hold lasts to the window's end. Until the first pass inside the window, samples are judged as in
``after``, but with the exemptions of ``during``. From then on the window's own results count, except for
tolerated failures.

For ``progress``, any later halt beyond the stall time extends the failover, unless such halts keep recurring,
as the turns of a stopped proposer do. The wait for a poll, or for a block that takes no longer than before
the faults, only raises the upper bound. The true time lies after the last poll that showed a failure or a
silence, and a gap moves that bound back.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf

from runner.evidence.findings.finding import Answer
from runner.evidence.findings.spans import Spans
from runner.judge.excuses.doubts import expects_idleness
from runner.judge.figures.failover_halts import last_disturbance, last_halt_end
from runner.judge.figures.recovery import Timing, timing
from runner.judge.signals.expressions import (
    bare_cause,
    conjuncts,
    is_irreversible,
    leaves,
    predicates,
    progress_fact,
)
from runner.judge.signals.sample_results import EPSILON, SampleResult, without_lag
from runner.judge.signals.signal import Signal
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.window import Window
from runner.records.cause import Cause
from runner.scenario.model import All, Expectation, That
from runner.verification.fault_verification import Proof


class Grace(Window):
    """The time from an onset until the first pass in the expectation's window, judged like ``after``.

    It goes on for ``progress``, because ``during`` allows halts that are long enough to be a failover.
    """

    def wants(self, t: float) -> bool:
        """Return whether the sample at ``t`` is needed."""
        results = self.joint_track.sample_results
        is_met = results and results[-1].t >= self.frame.deadline and results[-1].answer is Answer.HELD
        return self.frame.covers(t) and (
            not is_met or any(progress_fact(one.that) for one in self.member_tracks)
        )

    def closing_time(self, t: float) -> None:
        """Never close: a grace period needs no final result."""

    def samples(self, window: Window, settled: float, *, is_held: bool) -> list[SampleResult]:
        """Return the results up to the first pass from ``settled`` on, and then those of ``window``."""
        own = self.joint_track.sample_results
        later = [one for one in window.joint_track.sample_results if self.frame.covers(one.t)]
        until = next((one.t for one in own if one.t >= settled and one.answer is Answer.HELD), inf)
        if is_held and later and until == inf and settled <= self.frame.deadline:
            until = later[0].t - EPSILON  # ``during`` allows longer pauses
        own = [one for one in own if one.t <= until]
        return own + [one for one in later if not own or one.t > own[-1].t]


def _awaited(expectation: Expectation) -> tuple[That, ...]:
    """Return the conditions that take time to meet. A forbidden event has no recovery time."""
    return tuple(
        part
        for part in conjuncts(expectation.that)
        if not is_irreversible(part)
        if expectation.phase == "after"
        or not (expects_idleness(part) or any(check.afterwards for check in predicates(part)))
    )


def missed_deadline(expectation: Expectation, causes: Sequence[Cause]) -> bool:
    """Return whether a violation with these causes shows that the recovery or failover took too long."""
    awaited = {bare_cause(leaf) for part in _awaited(expectation) for leaf in leaves(part)}
    return not causes or any(Cause(one.condition, one.fact, one.pattern) in awaited for one in causes)


def graces(window: Window) -> Iterator[Grace]:
    """Yield a grace period for each flap, unless the expectation only forbids events or expects a stall."""
    expectation, frame = window.expectation, window.frame
    awaited = _awaited(expectation)
    if not (expectation.within and awaited):
        return
    expectation = replace(expectation, phase="after", that=All(awaited))
    for onset, (opens, closes) in zip(frame.onsets, frame.spans, strict=False):
        own = replace(frame, opens=onset, deadline=opens, closes=closes, event_period=None)
        yield Grace(expectation, replace(own, spans=((onset, closes),), onsets=(onset,)), timing_only=True)


def failover(window: Window, periods: list[Grace], proof: Proof, *, is_held: bool) -> Timing | None:
    """Return the time of the slowest flap; None if some flap did not end with the condition met."""
    times = []
    for grace in periods:
        settled = max(grace.frame.deadline, last_halt_end(grace))
        frame, samples = replace(grace.frame, deadline=inf), grace.samples(window, settled, is_held=is_held)
        signal = Signal(frame.sample_s, frame.least_hold_s).extend(samples)
        watched = Spans([(frame.opens, max(frame.opens, signal.last_sample))])
        seen = Evaluation(signal, frame, watched, window.expectation.missing).seen
        if is_held:  # later failures were tolerated
            passes = (one.t for one in samples if one.t >= settled and one.answer is Answer.HELD)
            seen = replace(seen, failed=seen.failed.clip(-inf, next(passes, inf)))
        # A follower still reports the dead leader at first, so the hold lasts to the end.
        start = replace(frame.recovers, hold_s=inf).recovery(seen).start
        if start is None:
            return None
        # The fault took effect at some time between its command and the evidence of that.
        commands = (one.commanded or one.start for one in proof.intervals)
        commanded = max((t for t in commands if t <= frame.opens + EPSILON), default=frame.opens)
        time = timing(grace, samples, start if is_held else without_lag(samples, start, grace.frame.deadline))
        failed_at, met_at = last_disturbance(grace, start)
        if is_held and (seconds := met_at - frame.opens) < time.seconds:
            low_s = min(time.low_s, max(0.0, failed_at - frame.opens))
            time = time._replace(seconds=seconds, low_s=low_s)
        times.append(time._replace(high_s=time.high_s + frame.opens - commanded))
    return Timing(*map(max, zip(*times, strict=True))) if times else None

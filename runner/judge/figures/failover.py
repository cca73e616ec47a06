"""Failover time: how long the network takes to meet a ``during`` expectation that has ``within``.

It is a recovery that counts from the fault's effect, and is dated halfway between the two polls around it.

Its hold lasts to the window's end. Until the first pass inside the window, samples are judged as in
``after``, except that a starting node counts only once it responds. A node that is silent or lacks a fact has
not met the condition. From that pass on the window's own results count, except for tolerated failures.

For ``progress``, any later halt beyond the stall time extends the failover, unless such halts keep recurring,
as the turns of a stopped proposer do. The wait for a poll, or for a block that takes no longer than before
the faults, only raises the upper bound. The true time lies after the last poll that showed a failure or a
silence, and a gap moves that bound back. If no failure was seen, a gap raises the upper bound.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import inf

from runner.evidence.decision.observations import source_of
from runner.evidence.decision.view import View
from runner.evidence.findings.finding import Answer
from runner.evidence.findings.spans import Spans
from runner.judge.excuses.doubts import expects_idleness
from runner.judge.figures.failover_halts import last_disturbance, last_halt_end
from runner.judge.figures.fault_effect import effect_period
from runner.judge.figures.recovery import Timing, changed_after, timing
from runner.judge.signals.expressions import (
    bare_cause,
    conjuncts,
    facts_in,
    is_irreversible,
    leaves,
    predicates,
    progress_fact,
)
from runner.judge.signals.sample_results import EPSILON, SampleResult, without_lag
from runner.judge.signals.signal import Signal
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.frame import Frame
from runner.judge.windows.window import Track, Window
from runner.records.cause import Cause
from runner.scenario.model import All, Expectation, That
from runner.state.index import JournalIndex


class Grace(Window):
    """The time from a fault's effect until the first pass in the expectation's window, judged like ``after``.

    It goes on for ``progress``, because ``during`` allows halts that are long enough to be a failover.
    """

    def __init__(self, expectation: Expectation, frame: Frame, in_effect: float) -> None:
        """The fault began to act at ``frame.opens``, and acted in full at ``in_effect``."""
        super().__init__(expectation, frame, timing_only=True)
        self.in_effect = in_effect
        self.withheld: set[float] = set()
        """The samples without a result because a node was silent or lacked a fact."""

    def feed(self, view: View) -> None:
        """Evaluate a sample, and note whether a gap in it is due to the nodes."""
        super().feed(view)
        if any(_is_withheld(track, view) for track in self.member_tracks):
            self.withheld.add(view.now.t)

    @property
    def has_failed(self) -> bool:
        """Whether the condition was seen not to be met."""
        results = self.joint_track.sample_results
        return bool(self.withheld) or any(one.answer is Answer.VIOLATED for one in results)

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
        is_open = is_held and later and until == inf and settled <= self.frame.deadline
        if is_open and max(self.withheld, default=-inf) < later[-1].t:
            until = later[0].t - EPSILON  # ``during`` allows longer pauses
        own = [self._as_timed(one) for one in own if one.t <= until]
        return own + [one for one in later if not own or one.t > own[-1].t]

    def _as_timed(self, sample: SampleResult) -> SampleResult:
        """Count a withheld result as a failure if each node must comply. "One leader" may be met unseen."""
        t, finding = sample
        if t not in self.withheld or not sample.is_gap:
            return sample
        answer = Answer.VIOLATED if finding.per_node else Answer.UNKNOWN
        return SampleResult(t, finding._replace(answer=answer, silent_since=None))


def _is_withheld(track: Track, view: View) -> bool:
    finding = track.last
    if not (finding and SampleResult(view.now.t, finding).is_gap):
        return False
    facts = view.memory.known & {source_of(view, fact) for fact in facts_in(track.that)}
    nodes = (view.node(node) for node, (answer, _) in finding.nodes.items() if answer is Answer.UNKNOWN)
    return any(
        node.answers is False or (node.answers and any(view.fact(node.name, one) is None for one in facts))
        for node in nodes
    )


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


def graces(window: Window, index: JournalIndex) -> Iterator[Grace]:
    """Yield a grace period for each flap, unless the expectation only forbids events or expects a stall."""
    expectation, frame = window.expectation, window.frame
    awaited = _awaited(expectation)
    if not (expectation.within and awaited):
        return
    expectation = replace(expectation, phase="after", that=All(awaited))
    for flap, (opens, closes) in enumerate(frame.spans):
        began, in_effect = effect_period(index, index.occurrences[frame.occurrence], frame, flap)
        own = replace(frame, opens=began, deadline=opens, closes=closes, event_period=None)
        yield Grace(expectation, replace(own, spans=((began, closes),), onsets=(began,)), in_effect)


def failover(window: Window, periods: list[Grace], *, is_held: bool) -> Timing | None:
    """Return the time of the slowest flap; None if some flap did not end with the condition met."""
    times = [_flap_time(window, grace, is_held=is_held) for grace in periods]
    return Timing(*map(max, zip(*filter(None, times), strict=True))) if times and all(times) else None


def _flap_time(window: Window, grace: Grace, *, is_held: bool) -> Timing | None:
    settled = max(grace.frame.deadline, last_halt_end(grace))
    frame, samples = replace(grace.frame, deadline=inf), grace.samples(window, settled, is_held=is_held)
    signal = Signal(frame.sample_s, frame.least_hold_s).extend(samples)
    watched = Spans([(frame.opens, max(frame.opens, signal.last_sample))])
    seen = Evaluation(signal, frame, watched, window.expectation.missing).seen
    passes = [one.t for one in samples if one.answer is Answer.HELD]
    # If the window held, its own failures were tolerated.
    until = next((t for t in passes if t >= settled), inf) if is_held else inf
    gaps = [one.t for one in samples if one.is_gap and one.t < until]
    failed = seen.failed | Spans((t, t) for t in gaps if t in grace.withheld)
    # A follower still reports the dead leader at first, so the hold lasts to the end.
    start = replace(frame.recovers, hold_s=inf).recovery(replace(seen, failed=failed.clip(-inf, until))).start
    if start is None:
        return None
    seconds, low_s, high_s = timing(
        grace, samples, start if is_held else without_lag(samples, start, grace.frame.deadline)
    )
    failed_at, met_at = last_disturbance(grace, start)
    if is_held and met_at - frame.opens < seconds:
        seconds, low_s = met_at - frame.opens, min(low_s, max(0.0, failed_at - frame.opens))
    seconds = max(low_s, _between_polls(grace, samples, frame.opens + seconds) - frame.opens)
    if gaps and not grace.has_failed and (resumed := next((t for t in passes if t > gaps[-1]), None)):
        high_s = max(high_s, grace.polls.answered(resumed) - frame.opens)
    return Timing(min(seconds, high_s), max(0.0, frame.opens + low_s - grace.in_effect), high_s)


def _between_polls(grace: Grace, samples: Sequence[SampleResult], met_at: float) -> float:
    """Return the middle of the time in which the change happened that a sample showed at ``met_at``."""
    earlier = max((one.t for one in samples if one.t < met_at - EPSILON), default=grace.frame.opens)
    shown = next((one.t for one in samples if abs(one.t - met_at) <= EPSILON), met_at)
    polled = min(earlier, changed_after(grace, grace.member_tracks, earlier, shown))
    return (max(polled, grace.frame.opens) + grace.polls.answered(shown)) / 2

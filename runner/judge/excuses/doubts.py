"""Applies the table of excuses to one condition: which of its failures prove nothing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import dropwhile, pairwise
from math import inf

from runner.evidence.decision.soundness import possible_results
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.share import parse_share
from runner.evidence.findings.spans import ALWAYS, NEVER, Span, Spans
from runner.evidence.observed.block_interval import INTERVALS
from runner.evidence.observed.visibility import RESOLUTION_S
from runner.judge.excuses.host_stalls import REMEDY
from runner.judge.excuses.table import Excuse, times_of
from runner.judge.signals.expressions import awaits_witness, conjuncts, is_cumulative, predicates
from runner.judge.signals.sample_results import EPSILON, SampleResult, runs
from runner.judge.signals.signal import Seen, Signal
from runner.judge.windows.evaluator import Evaluation, Refutation
from runner.judge.windows.leaks import LeakSignal
from runner.judge.windows.window import Track, Window
from runner.predicates.chain.progress import MIN_STALL_S
from runner.predicates.predicate import Predicate
from runner.scenario.model import Named, Not, That

WITNESS_SHARE = 0.25
"""The fraction of a window that must be in doubt to explain a missing log line."""


def evaluation_of(window: Window, track: Track, refutation: Refutation | None = None) -> Evaluation:
    """Return the evaluation of a condition, with the doubts that apply to it."""
    if track.cumulative:
        return _of_history(window, track, refutation)
    frame, is_recovery = window.frame, window.phase == "after"
    signal = LeakSignal(frame.sample_s, frame.least_hold_s if is_recovery else None).extend(track.all_results)
    # Outside a recovery, silence is a gap unless the condition is about responding.
    counts_silence = is_recovery or all(_needs_response(leaf) for leaf in conjuncts(track.that))
    doubt, noise = _doubt_of(window, track) | Spans(track.damaged), _noise(window, track)
    due, missing, notice_s = window.due(track), window.expectation.missing, _notice_s(window, track)
    evaluation = signal.evaluation(frame, due, missing, doubt, noise, notice_s, counts_silence, refutation)
    certain = evaluation.undoubted() - Spans(track.damaged) if is_recovery else NEVER
    return replace(evaluation, doubt=doubt - certain)


def _of_history(window: Window, track: Track, refutation: Refutation | None) -> Evaluation:
    """The last result covers the window as far as it was observed, and has used up ``missing``."""
    frame, signal = replace(window.frame, tolerate_s=0.0), Signal(window.frame.sample_s)
    if track.last and track.last.answer is Answer.HELD:
        is_witnessed = track.awaits_witness and not track.has_capped_share
        signal.feed(frame.opens, track.last)
        signal.feed(window.end if is_witnessed else window.observed_until, track.last, continues=True)
    return Evaluation(
        signal, frame, Spans([(frame.opens, max(frame.opens, window.end))]), refutation=refutation
    )


def _noise(window: Window, track: Track) -> Spans:
    """Return the brief failures that polling a healthy network produces."""
    samples = track.all_results
    if track.steady_failures and failing_fraction(samples) <= 2 * track.steady_failures:
        return ALWAYS
    skews = Spans(
        (one.t, one.t)
        for one, *more in runs(samples, lambda sample: sample.answer is Answer.VIOLATED)
        if not more and _is_block_in_flight(one.finding)
    )
    # That does not explain a missing block.
    for member in window.member_tracks if track is window.joint_track else [track]:
        if skews and any(check.required_rise() for check in predicates(member.that)):
            skews -= _failed(member.all_results).grow(EPSILON, EPSILON)
    return skews


def _is_block_in_flight(finding: Finding) -> bool:
    """Nodes are not polled at the same instant, so one can still lack a block, or have its rival as head."""
    is_one_behind = finding.unit in ("heights", "lag") and finding.distance == 1
    return is_one_behind or {(cause.kind, cause.fact) for cause in finding.causes} == {("fork", "head")}


def failing_fraction(samples: Sequence[SampleResult]) -> float:
    """Return the fraction of the samples, from the first pass on, that failed or lacked a node's response."""
    since_met = [
        Seen.of(one.finding) for one in dropwhile(lambda one: one.answer is not Answer.HELD, samples)
    ]
    return sum(seen in (Seen.FAILED, Seen.SILENT) for seen in since_met) / max(1, len(since_met))


def _doubt_of(window: Window, track: Track) -> Spans:
    """Return the times at which a failure of a sampled condition proves nothing."""
    doubt, delays = _doubt(window), times_of(window.frame.excuses, "delay", "liveness")
    if not doubt and not delays:
        return NEVER
    if track is window.joint_track and track not in window.member_tracks:
        # A list fails for certain wherever one of its conditions does.
        members = [member for member in window.member_tracks if not member.cumulative]
        doubts = [_doubt_of(window, member) for member in members]
        certain = [_failed(member.all_results) - own for member, own in zip(members, doubts, strict=True)]
        return Spans(span for own in doubts for span in own) - Spans(span for one in certain for span in one)
    if window.phase != "after" and expects_idleness(track.that):
        return ALWAYS if _rose_only_in(delays, track.sample_results) else NEVER
    lookbacks = (
        RESOLUTION_S if check.uses_workload else check.lookback_s(window.memory, window.units)
        for check in predicates(track.that)
    )
    return (doubt.grow(0.0, max(lookbacks, default=0.0)) | delays) - _counterexamples(window, track)


def _doubt(window: Window) -> Spans:
    return times_of(window.frame.excuses, "doubt", "liveness")


def _failed(samples: Sequence[SampleResult]) -> Spans:
    return Spans((run[0].t, run[-1].t) for run in runs(samples, lambda one: one.answer is Answer.VIOLATED))


def _counterexamples(window: Window, track: Track) -> Spans:
    """Return the times of the failures that no delay can cause, such as a fork of finalized blocks."""
    is_safe = _holds_however_slow(track.that)
    on_finality = any(getattr(one, "fact", "") == "finalized" for one in predicates(track.that))

    def is_counterexample(sample: SampleResult) -> bool:
        finding = sample.finding
        forks = on_finality and any(cause.kind == "fork" for cause in finding.causes)
        is_too_long = any(_free_s(window, *outage) > finding.allowed_s for outage in finding.outages)
        is_certain = forks or is_too_long or (is_safe and finding.silent_since is None)
        return finding.answer is Answer.VIOLATED and is_certain

    spans = [(run[0].t, run[-1].t) for run in runs(track.all_results, is_counterexample)]
    if _needs_response(track.that):
        spans += _too_many_crashed(window, getattr(_predicate(track.that), "share", "all"))
    return Spans(spans).grow(EPSILON, EPSILON)


def _too_many_crashed(window: Window, share: str) -> list[Span]:
    """Return the periods in which the nodes that have not crashed cannot make up the share."""
    memory, total = window.memory, len(window.nodes)
    outages = [
        (crash.t, min((t for t in memory.restarts.get(crash.node, ()) if t > crash.t), default=inf))
        for crash in memory.processes.crashes
        if crash.node in window.nodes
    ]
    periods = []
    for start, end in pairwise(sorted({t for outage in outages for t in outage})):
        crashed = sum(since <= start < until for since, until in outages)
        if crashed and True not in possible_results(parse_share(share), 0, total - crashed, total):
            periods.append((start, end))
    return periods


def _rose_only_in(delays: Spans, samples: Sequence[SampleResult]) -> bool:
    """Return whether a fact that should stand still rose only while the nodes were making up for a stall."""
    failures = [sample for sample in samples if sample.answer is Answer.VIOLATED]
    # Samples keep failing after the last rise, but no longer miss the bound by more than before.
    rises = failures[:1] + [
        later
        for earlier, later in pairwise(failures)
        if later.finding.distance is None or later.finding.distance > (earlier.finding.distance or 0.0)
    ]
    return all(sample.t in delays for sample in rises)


def _notice_s(window: Window, track: Track) -> float:
    """Return for how long the nodes have been halted when a condition on progress first fails."""
    intervals = [
        check.rise_interval_s(window.memory, window.units)
        for check in predicates(track.that)
        if check.required_rise()
    ]
    return (2 if window.phase == "during" else 1) * INTERVALS * max(intervals, default=0.0)


def explains_history(window: Window, track: Track, finding: Finding) -> bool:
    """Return whether the excuses explain the failure of a condition on the window's whole history."""
    frame, check = window.frame, _predicate(track.that)
    doubt = _doubt(window) | times_of(frame.excuses, "delay", "liveness")
    if not (doubt or frame.stalls) or (_holds_however_slow(track.that) and not finding.outages):
        return False
    if check and check.forbids_changes:
        (fact,) = check.needs().facts
        changes = [
            t
            for node in window.nodes
            for (_, old), (t, new) in pairwise(window.memory.values(fact, node, track.since or frame.opens))
            if old != new and t <= window.end
        ]
        seen_in = doubt.grow(0.0, window.memory.visibility.poll_interval_s(fact))
        return bool(changes) and all(t in seen_in for t in changes)
    if finding.outages:
        return all(_free_s(window, *outage) <= finding.allowed_s for outage in finding.outages)
    free = _free_s(window, window.onset, window.end) / max(window.end - window.onset, EPSILON)
    shortfall = finding.distance or 0.0
    if doubt.overlapping(inf) and doubt[-1][0] <= window.end:  # nothing bounds the effect of a lost host
        return True
    if check and (rise := check.required_rise()) and rise.gain:
        # Extrapolate the gain to the whole window. A count that rose at all may be one short by rounding.
        gained = rise.gain - shortfall
        return free < 0.5 or (free < 1 - EPSILON and (gained + min(1, gained)) / free > rise.gain)
    return 0 < shortfall <= 100 * (1 - free) if finding.unit == "%" else 1 - free >= WITNESS_SHARE


def _free_s(window: Window, start: float, end: float) -> float:
    """Return for how long in a period the nodes ran undisturbed."""
    free = Spans([(start, end)]) - _doubt(window)
    return free.total - sum(window.frame.stalls.lost_s(*span) for span in free)


def explains_idleness(window: Window, track: Track) -> bool:
    """Return whether a required standstill may be due to the host: a frozen host makes no blocks either."""
    if not expects_idleness(track.that):
        return False
    (check,) = predicates(track.that)
    needed_s = max(MIN_STALL_S, INTERVALS * check.rise_interval_s(window.memory, window.units))
    start = window.frame.opens - needed_s if window.phase == "after" else window.onset
    doubted_s = _doubt(window).clip(start, window.end).total
    return doubted_s > 0 and window.end - start - doubted_s < needed_s - window.frame.sample_s


def main_excuse(window: Window, start: float, end: float) -> Excuse:
    """Return the excuse that covers most of a period. Without any row, mild stalls are the cause."""
    frame = window.frame
    rows = (row for row in frame.excuses if row.effect != "exempt" and row.scope != "everything")
    row = max(rows, key=lambda row: min(row.end, end) - max(row.start, start), default=None)
    return row or Excuse(
        "doubt", "liveness", start, end, frame.stalls.describe(start, end, frame.zero), REMEDY
    )


def _predicate(expression: That) -> Predicate | None:
    return expression.predicate if isinstance(expression, Named) else None


def _needs_response(expression: That) -> bool:
    return isinstance(expression, Named) and expression.predicate.needs().kind == "response"


def _holds_however_slow(expression: That) -> bool:
    check = _predicate(expression)
    if check and check.delay_can_violate:
        return False
    if is_cumulative(expression):
        return not awaits_witness(expression)
    return check is not None and check.needs().when_idle == "neither"


def expects_idleness(expression: That) -> bool:
    """Return whether nodes meet a condition by doing nothing."""
    if isinstance(expression, Not):
        inner = _predicate(expression.inner)
        return inner is not None and inner.requires_activity
    return isinstance(expression, Named) and expression.predicate.requires_idleness

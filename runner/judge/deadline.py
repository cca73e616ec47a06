"""The result of an ``after`` window: the condition must be met by a deadline, and the recovery must last."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from math import inf

from runner.judge import sample_results as rules
from runner.judge.hold import Hold, Relapse, follow
from runner.judge.other_faults import EDGE_S
from runner.judge.sample_results import EPSILON, Resolution, SampleResult, unknown
from runner.judge.window import Frame, Track, Window
from runner.predicates.predicate import Answer, Finding
from runner.predicates.share import names
from runner.predicates.visibility import exceeds_resolution

_ASSUMED = Finding(Answer.HELD, "")
POLL_MORE = "poll more often ('every' in 'observe'), or lengthen 'within'"


def resolve_deadline(window: Window, track: Track) -> Resolution:
    """Decide whether one condition of an ``after`` expectation recovered by its deadline."""
    frame = window.frame
    samples = _corrected_for_poll_times(track.marks, frame)
    if forbidden := _forbidden_event(track, samples):
        return _violated(f"{_when(frame, forbidden.t)}: {forbidden.finding.reason}", forbidden)
    span = frame.opens, max([window.end, *(sample.t for sample in samples[-1:])])
    counted = rules.without_excused_gaps(samples, [span], window.expectation.missing, frame.sample_s)
    hold = follow(frame.new_hold(), counted)
    # The recovery lasted. It holds unless a gap or a later fault could have hidden a failure.
    if hold.complete and hold.start is not None:
        return (
            _not_seen_to_last(frame, counted, hold.start)
            or _events_missed(frame, track)
            or _masked_by_later_fault(window, hold.start)
            or _recovered(window, track, counted, hold)
        )
    failures = [sample for sample in samples if sample.answer is Answer.VIOLATED]
    # It is violated only if it failed even on the best reading of the gaps, or was still failing at the end.
    best_case = follow(frame.new_hold(), _best_case(samples, frame))
    if failures and (best_case.start is None or (not frame.cut_short and _fails_at_the_end(frame, counted))):
        return _relapsed(window, samples, hold.relapse) if hold.relapse else _missed(window, samples)
    if frame.cut_short:
        incomplete = window.incomplete()
        return incomplete._replace(
            reason=incomplete.reason + (f"; last seen: {samples[-1].finding.reason}" if samples else "")
        )
    if hold.is_open:
        return unknown("the run ended before the recovery was seen to last", "lengthen 'within' or 'hold'")
    gaps = [sample for sample in (*counted, *samples) if sample.is_gap]
    gaps = gaps or [sample for sample in samples if sample.finding.neutral]
    if samples and not gaps:
        return unknown("the deadline fell between two observations", POLL_MORE)
    return rules.nothing_examined(gaps)


def relapse(window: Window, track: Track, marks: Sequence[SampleResult], start: float) -> Resolution | None:
    """Check a recovery that began at ``start`` for a relapse; return None if there is none."""
    hold = follow(window.frame.new_hold(), (sample for sample in marks if sample.t >= start))
    if hold.complete or hold.relapse is None:
        return _not_seen_to_last(window.frame, marks, start)
    if window.frame.cut_short and not track.is_irreversible:
        return window.incomplete()
    return _relapsed(window, marks, hold.relapse)


def _forbidden_event(track: Track, samples: Sequence[SampleResult]) -> SampleResult | None:
    """Return the first report of a crash, conflict or the like. Neither time nor a fault excuses it."""
    tail = _tail(samples) if track.is_irreversible else []
    return next(
        (
            sample
            for sample in tail
            if sample.answer is Answer.VIOLATED and sample.finding.silent_since is None
        ),
        None,
    )


def _events_missed(frame: Frame, track: Track) -> Resolution | None:
    """Return unknown if a forbidden event could have been missed. The last result covers the whole window."""
    if track.is_irreversible and track.marks[-1].is_gap and not frame.cut_short:
        return unknown(track.marks[-1].finding.reason, track.marks[-1].finding.remedy)
    return None


def _not_seen_to_last(frame: Frame, samples: Sequence[SampleResult], start: float) -> Resolution | None:
    """Return unknown if a gap could hide a relapse that ended too late, or not at all.

    ``start`` is when the recovery began. Gaps from just before another fault excuses a relapse
    (``frame.disturbed``) do not count. Return None if no gap could hide one.
    """
    for interruption in rules.runs(
        [sample for sample in samples if sample.t > start], lambda sample: sample.answer is not Answer.HELD
    ):
        gap = next((sample.finding for sample in interruption if sample.is_gap), None)
        if gap is None or not exceeds_resolution(frame.disturbed - interruption[0].t, frame.sample_s):
            continue
        next_met_at = next(
            (sample.t for sample in samples if sample.t > interruption[0].t and sample.answer is Answer.HELD),
            inf,
        )
        if next_met_at > frame.limit + frame.sample_s:
            return unknown(f"met {_when(frame, start)}, but not seen to last: {gap.reason}", gap.remedy)
    return None


def _masked_by_later_fault(window: Window, start: float) -> Resolution | None:
    """Return unknown if the condition was met only without nodes that another fault had stopped."""
    if nodes := sorted(node for node, t in window.stopped_unrecovered.items() if t <= start):
        text = f"a later fault stopped {names(nodes)} before recovery was seen there"
        return unknown(text, "start that fault later, shorten 'within', or exclude its targets with 'but'")
    return None


def _tail(samples: Sequence[SampleResult]) -> list[SampleResult]:
    """Return the sample results since the condition was last met."""
    return [*takewhile(lambda sample: sample.answer is not Answer.HELD, reversed(samples))][::-1]


def _fails_at_the_end(frame: Frame, samples: Sequence[SampleResult]) -> bool:
    """Return whether the window ends with a failure that is too long to be a transient."""
    tail = _tail(samples)
    failures = [sample for sample in tail if sample.answer is Answer.VIOLATED]
    if not failures or tail[-1].is_gap or failures[-1].t < frame.limit:
        return False
    return exceeds_resolution(min(failures[-1].t, frame.disturbed) - failures[0].t, frame.sample_s)


def _corrected_for_poll_times(samples: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Correct sample results for the time at which their facts were polled.

    A failure from an outdated poll becomes unknown unless another failure follows it. A result that was still
    pending takes on the failure that follows it.
    """
    dated: list[SampleResult] = []
    failure: Finding | None = None
    for t, finding in reversed(samples):
        if finding.early and failure is not None:
            finding = failure
        elif finding.answer is not Answer.VIOLATED:
            failure = None
        elif failure is None and _is_outdated(t, finding, frame):
            reason = f"{finding.reason} (last polled at {(finding.polled or t) - frame.zero:.1f} s)"
            finding = Finding(Answer.UNKNOWN, reason, remedy=POLL_MORE)
        else:
            failure = finding
        dated.append(SampleResult(t, finding))
    return dated[::-1]


def _is_outdated(t: float, finding: Finding, frame: Frame) -> bool:
    """Return whether the network had time to recover between a poll and both ``t`` and the deadline."""
    return finding.polled is not None and exceeds_resolution(
        min(t, frame.limit) - finding.polled, frame.sample_s
    )


def _best_case(samples: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Return the sample results on the assumption that the condition was met whenever it was unobserved.

    A brief gap between two failures is not filled. A deadline that is missed even so was certainly missed.
    """
    assumed: list[SampleResult] = []
    previous = SampleResult(frame.opens, _ASSUMED)
    had_gap = False
    for sample in samples:
        if sample.answer is Answer.UNKNOWN:
            had_gap = True
            continue
        had_gap |= sample.t - previous.t > 1.5 * frame.sample_s  # a sample is missing
        is_long_gap = exceeds_resolution(sample.t - previous.t, frame.sample_s)
        failure_polled_at = previous.finding.polled if previous.answer is Answer.VIOLATED else None
        # It may have recovered right after that poll.
        if failure_polled_at is not None and sample.answer is Answer.HELD:
            assumed.append(
                SampleResult(
                    max(failure_polled_at + frame.sample_s, _last_sampled_failure(assumed)), sample.finding
                )
            )
        # Assume that the condition was met throughout a long gap, or from the start of a brief gap that ends
        # with a pass.
        elif is_long_gap or (had_gap and sample.answer is Answer.HELD):
            times = (previous.t + EPSILON * 2, sample.t) if is_long_gap else (previous.t + frame.sample_s,)
            filler = _ASSUMED if is_long_gap else sample.finding
            assumed += [SampleResult(t, filler) for t in times]
        # Assume that an earlier pass lasted until just before this failure.
        elif had_gap and previous.answer is Answer.HELD and previous.t > frame.opens:
            assumed.append(SampleResult(sample.t - frame.sample_s, previous.finding))
        assumed.append(sample)
        previous, had_gap = sample, False
    return [*assumed, SampleResult(previous.t + frame.sample_s, _ASSUMED)]


def _last_sampled_failure(samples: Sequence[SampleResult]) -> float:
    """Return the time of the last failure on facts that come with every sample; 0 if there is none."""
    failures = (
        sample.t for sample in samples if sample.answer is Answer.VIOLATED and sample.finding.polled is None
    )
    return max(failures, default=0.0)


def _recovered(window: Window, track: Track, samples: Sequence[SampleResult], hold: Hold) -> Resolution:
    """Return the held result of a recovery, with its start time and caveats."""
    finding = next(sample.finding for sample in reversed(samples) if sample.answer is Answer.HELD)
    # The times of a list's recovery are those of its conjunction.
    caveats = finding.caveats + (_timing_caveats(window, samples, hold) if track is window.joint else ())
    start = hold.start or 0.0
    observed = follow(window.frame.new_hold(), (sample for sample in samples if not sample.is_gap))
    if track is window.joint and observed.start is not None and observed.start < start:
        caveats += (
            f"it may have recovered {_when(window.frame, observed.start)}, before a gap in the samples",
        )
    text = f"holds from {_when(window.frame, start)}"
    return Resolution(Answer.HELD, text, start, 0.0, coverage=finding.coverage, caveats=caveats)


def _timing_caveats(window: Window, samples: Sequence[SampleResult], hold: Hold) -> tuple[str, ...]:
    """Return the caveats of a recovery: earlier relapses, brief or excused failures, and an early end.

    ``frame.disturbed`` is the time from which another fault excuses a relapse.
    """
    frame, start = window.frame, hold.start or 0.0
    caveats: tuple[str, ...] = ()
    if hold.relapse:
        caveats += (f"the condition was first met {_when(frame, hold.relapse.met_at)}, but did not last",)
    relapses = [sample.t for sample in samples if sample.answer is Answer.VIOLATED and sample.t > start]
    if brief := [t for t in relapses if t < frame.disturbed]:
        caveats += (f"the condition failed again in {len(brief)} samples, first {_when(frame, brief[0])}",)
    if frame.disturbed + EDGE_S < frame.closes - frame.sample_s:
        excused = len(relapses) - len(brief)
        caveats += (
            f"a relapse does not count once '{frame.others.excusing}' is active"
            + (f"; the condition then failed in {excused} samples" if excused else ""),
        )
    if frame.cut_short:
        watched = f"{window.end - frame.opens:.0f} of {frame.closes - frame.opens:.0f} s"
        caveats += (f"the run ended early, so the recovery was watched for {watched}",)
    return caveats


def _missed(window: Window, samples: Sequence[SampleResult]) -> Resolution:
    """Describe a missed deadline."""
    frame, failure = window.frame, _failure_at_deadline(window.frame, samples)
    met_periods = rules.runs(samples, lambda sample: sample.answer is Answer.HELD)
    longest = max(
        (run[-1].t - run[0].t for run in met_periods if run[0].t <= frame.limit + EPSILON), default=0.0
    )
    held_text = f" (it held for {longest:.1f} s at most, {frame.hold_s:g} s wanted)" if longest > 0 else ""
    if longest >= frame.hold_s > 0:
        held_text = " (progress did not last)"
    text = f"not met within {frame.limit - frame.opens:g} s of {_origin(frame)}{held_text}"
    return _violated(f"{text}: {failure.finding.reason}{_late_recovery_text(window)}", failure)


def _relapsed(window: Window, samples: Sequence[SampleResult], lost: Relapse) -> Resolution:
    """Describe a recovery that did not last, and was not repeated by the deadline."""
    frame = window.frame
    after_loss = [sample for sample in samples if sample.t >= lost.lost_at]
    failure = _failure_at_deadline(frame, after_loss)
    met_again_at = next((sample.t for sample in after_loss if sample.answer is Answer.HELD), None)
    end = "the end of the window" if met_again_at is None else f"{met_again_at - frame.opens:.1f} s"
    text = (
        f"met {_when(frame, lost.met_at)}, but lost from {lost.lost_at - frame.opens:.1f} s to {end}: "
        f"{failure.finding.reason}"
    )
    last_failure = max(sample.t for sample in after_loss if sample.answer is Answer.VIOLATED)
    if cause := next(
        (
            disturbance.fault
            for disturbance in frame.others.disturbances
            if disturbance.explains(lost.lost_at, last_failure)
        ),
        "",
    ):
        return unknown(f"{text}; '{cause}' may have caused that", f"add '{cause}' to 'despite'")
    return _violated(text + _late_recovery_text(window), failure)


def _failure_at_deadline(frame: Frame, samples: Sequence[SampleResult]) -> SampleResult:
    """Return the failure at the deadline or, if the condition was met then, the next one."""
    decided = [sample for sample in samples if sample.answer is not Answer.UNKNOWN]
    timely_count = sum(sample.t <= frame.limit + EPSILON for sample in decided)
    ordered = [*decided[max(0, timely_count - 1) :], *reversed(decided)]
    return next(sample for sample in ordered if sample.answer is Answer.VIOLATED)


def late_recovery(window: Window) -> float | None:
    """Return the time from which all conditions were met after a missed deadline, if they were."""
    late = window.late_hold
    if late.start is None or late.start <= window.frame.limit:
        return None
    has_lasted = late.complete or exceeds_resolution(late.last_met - late.start, late.sample_s)
    return late.start if has_lasted else None


def _late_recovery_text(window: Window) -> str:
    """Describe a recovery after the deadline as the end of a sentence; empty if there was none."""
    start = late_recovery(window)
    return "" if start is None else f"; it recovered later, after {start - window.frame.opens:.1f} s"


def _violated(text: str, failure: SampleResult) -> Resolution:
    """Return a violation with ``text``. One about the whole run keeps its own reason, and has no time."""
    finding = failure.finding
    if finding.overall:
        return Resolution(Answer.VIOLATED, finding.reason, None, finding.distance, finding.unit)
    return Resolution(Answer.VIOLATED, text, None, finding.distance, finding.unit, failed_at=failure.t)


def _when(frame: Frame, t: float) -> str:
    return f"{t - frame.opens:.1f} s after {_origin(frame)}"


def _origin(frame: Frame) -> str:
    """Name the event from which the window's deadline counts."""
    return frame.origin or (
        "the last fault" if frame.occurrence == "faults" else f"the end of {frame.occurrence}"
    )

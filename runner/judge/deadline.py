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
    """Decide whether one condition of an ``after`` expectation recovered by its deadline.

    ``track`` has the condition's result at each sample. To recover, the condition must be met by the
    deadline, and then stay met for a required time. The ``hold`` measures that time.

    The result is held if the recovery was seen to last. It is violated if a forbidden event, such as a crash,
    occurred, or if no gap in the samples can hide a recovery. Otherwise it is unknown.
    """
    frame = window.frame
    samples = _corrected_for_poll_times(track.sample_results, frame)
    if forbidden := track.counterexample or _forbidden_event(track, samples):
        return _violated(f"{_when(frame, forbidden.t)}: {forbidden.finding.reason}", forbidden)
    # The last sample may lie beyond the window's end, if an undecided recovery was followed further.
    watched_until = max(window.end, samples[-1].t) if samples else window.end
    span = frame.opens, watched_until
    # Leave out the gaps that are brief, or that the expectation's ``missing`` allows.
    counted_samples = rules.without_excused_gaps(samples, [span], window.expectation.missing, frame.sample_s)
    hold = follow(frame.new_hold(), counted_samples)
    if hold.complete and hold.start is not None:
        # The recovery lasted. The first four checks return unknown if a gap, an average or a later fault
        # could have hidden a failure, and otherwise None.
        return (
            _not_seen_to_last(frame, counted_samples, hold.start)
            or _events_missed(frame, track)
            or _hidden_by_average(frame, counted_samples)
            or _masked_by_later_fault(window, hold.start)
            or _recovered(window, track, counted_samples, hold)
        )
    if _certainly_failed(frame, samples, counted_samples):
        return _relapsed(window, samples, hold.relapse) if hold.relapse else _missed(window, samples)
    return _undecided_recovery(window, hold, samples, counted_samples)


def _certainly_failed(
    frame: Frame, samples: Sequence[SampleResult], counted_samples: Sequence[SampleResult]
) -> bool:
    """Return whether a condition failed to recover, whatever happened while it was unobserved.

    At least one sample must have failed. The failure is then certain in two cases. Either there is no
    recovery even if the condition was met in the gaps, or the window ends with a long failure.

    ``counted_samples`` are the ``samples`` without the gaps that are brief or that the expectation allows.
    """
    has_failure = any(sample.answer is Answer.VIOLATED for sample in samples)
    best_case_hold = follow(frame.new_hold(), _best_case(samples, frame))
    if not has_failure:
        return False
    could_have_recovered = best_case_hold.start is not None
    if not could_have_recovered:
        return True
    # If the run ended early (``cut_short``), the end of the window was never seen.
    return not frame.cut_short and _fails_at_the_end(frame, counted_samples)


def _undecided_recovery(
    window: Window, hold: Hold, samples: Sequence[SampleResult], counted_samples: Sequence[SampleResult]
) -> Resolution:
    """Return an unknown result that explains why neither a recovery nor a violation is certain.

    The possible reasons, in order: the run ended before the window closed; the condition was met, but was not
    watched for long enough (``hold.is_open``); some samples had no result; or no sample was close enough to
    the deadline.

    ``counted_samples`` are the ``samples`` without the gaps that are brief or that the expectation allows.
    """
    frame = window.frame
    if frame.cut_short:
        incomplete = window.incomplete()
        last_seen = f"; last seen: {samples[-1].finding.reason}" if samples else ""
        return incomplete._replace(reason=incomplete.reason + last_seen)
    if hold.is_open:
        return unknown("the run ended before the recovery was seen to last", "lengthen 'within' or 'hold'")
    without_result = [sample for sample in (*counted_samples, *samples) if sample.is_gap]
    if not without_result:
        # A ``neutral`` sample came too early to have a result, or had no running target.
        without_result = [sample for sample in samples if sample.finding.neutral]
    if samples and not without_result:
        return unknown("the deadline fell between two observations", POLL_MORE)
    return rules.nothing_examined(without_result)  # reports the reason of the last one


def relapse(window: Window, track: Track, marks: Sequence[SampleResult], start: float) -> Resolution | None:
    """Check whether a condition that recovered at ``start`` failed again (relapsed).

    ``marks`` are the condition's sample results. Return None if the recovery lasted, or if the condition
    recovered from its relapse in time. Return unknown if a gap or an early end of the run leaves that open.
    Otherwise return the result of the relapse, which is normally a violation.
    """
    since_recovery = (sample for sample in marks if sample.t >= start)
    # Replay the samples. The hold is complete if the condition finally stayed met for long enough.
    hold = follow(window.frame.new_hold(), since_recovery)
    if hold.complete or hold.relapse is None:
        # No lasting relapse was seen, but a gap may hide one.
        return _not_seen_to_last(window.frame, marks, start)
    # In a longer run, the condition might have recovered again. An irreversible one (``no_crash``) cannot.
    if window.frame.cut_short and not track.is_irreversible:
        return window.incomplete()
    return _relapsed(window, marks, hold.relapse)


def _forbidden_event(track: Track, samples: Sequence[SampleResult]) -> SampleResult | None:
    """Return the first sample that reports a forbidden event, such as a crash; None if there is none.

    Only an irreversible condition, such as ``no_crash``, forbids events. It cannot recover, so its failure is
    a violation whatever the deadline. Only the samples since the condition was last met are searched.
    """
    if not track.is_irreversible:
        return None
    for sample in _tail(samples):
        # With ``silent_since``, the failure is only due to a node that does not respond, not to an event.
        if sample.answer is Answer.VIOLATED and sample.finding.silent_since is None:
            return sample
    return None


def _events_missed(frame: Frame, track: Track) -> Resolution | None:
    """Return unknown if a forbidden event, such as a crash, could have been missed; otherwise None.

    Only an irreversible condition forbids an event, and only its last sample result matters, because that
    covers the whole window. A run that ended early (``frame.cut_short``) is not checked.
    """
    if track.is_irreversible and track.sample_results[-1].is_gap and not frame.cut_short:
        return unknown(track.sample_results[-1].finding.reason, track.sample_results[-1].finding.remedy)
    return None


def _not_seen_to_last(frame: Frame, samples: Sequence[SampleResult], start: float) -> Resolution | None:
    """Return unknown if a gap in the samples may hide that a recovery did not last; otherwise None.

    The recovery began at ``start``. The condition may have failed again during a later gap. That matters only
    if it was not seen to be met again by the deadline. For example, with a deadline at 30 s, a gap from 20 to
    25 s is harmless, but a gap from 28 to 35 s makes the result unknown.
    """
    deadline, excused_from = frame.limit, frame.disturbed
    since_recovery = [sample for sample in samples if sample.t > start]
    # An interruption is a sequence of consecutive samples in which the condition was not seen to be met.
    for interruption in rules.runs(since_recovery, lambda sample: sample.answer is not Answer.HELD):
        gap = next((sample.finding for sample in interruption if sample.is_gap), None)
        if gap is None:
            continue
        interrupted_at = interruption[0].t
        # From ``excused_from`` on, another fault excuses a failure. The time until then must be long enough
        # to hide a relapse.
        if not exceeds_resolution(excused_from - interrupted_at, frame.sample_s):
            continue
        next_met_at = next(
            (sample.t for sample in samples if sample.t > interrupted_at and sample.answer is Answer.HELD),
            inf,
        )
        if next_met_at > deadline + frame.sample_s:
            return unknown(f"met {_when(frame, start)}, but not seen to last: {gap.reason}", gap.remedy)
    return None


def _hidden_by_average(frame: Frame, samples: Sequence[SampleResult]) -> Resolution | None:
    """Return unknown if an average hid a failure that would otherwise be a relapse; None if it hid none.

    For example, at one request per second, four slow seconds do not move the median latency. Such a failure
    matters if it is longer than the resolution, and has not ended by the deadline.
    """
    deadline, excused_from = frame.limit, frame.disturbed
    for sample in samples:
        if sample.finding.failing_period is None:
            continue
        start, end = sample.finding.failing_period
        # Requests may be further apart than samples, so the failure lasts until the sample that reports it.
        if sample.t > deadline and exceeds_resolution(min(end, excused_from) - start, frame.sample_s):
            text = f"no request was served in time for {end - start:.1f} s, from {_when(frame, start)}"
            return unknown(f"{text}, but too few were sent to decide", "increase the workload's 'rate'")
    return None


def _masked_by_later_fault(window: Window, start: float) -> Resolution | None:
    """Return unknown if a recovery may only be due to a later fault that stopped the failing nodes.

    For example, n1 is still behind when another fault kills it. The condition is then met by all running
    nodes, although n1 never recovered. ``start`` is when the recovery began. Return None if no failing node
    had been stopped by then.
    """
    if nodes := sorted(node for node, t in window.stopped_unrecovered.items() if t <= start):
        text = f"a later fault stopped {names(nodes)} before recovery was seen there"
        return unknown(text, "start that fault later, shorten 'within', or exclude its targets with 'but'")
    return None


def _tail(samples: Sequence[SampleResult]) -> list[SampleResult]:
    """Return the sample results since the condition was last met."""
    return [*takewhile(lambda sample: sample.answer is not Answer.HELD, reversed(samples))][::-1]


def _fails_at_the_end(frame: Frame, samples: Sequence[SampleResult]) -> bool:
    """Return whether the condition was still failing when its window ended, and not just briefly.

    The last failed sample must be at or after the deadline. If the samples end with a gap, the condition may
    have recovered unseen, so the result is False.
    """
    deadline, excused_from = frame.limit, frame.disturbed
    since_last_met = _tail(samples)
    failures = [sample for sample in since_last_met if sample.answer is Answer.VIOLATED]
    if not failures or since_last_met[-1].is_gap or failures[-1].t < deadline:
        return False
    # From ``excused_from`` on, another fault explains the failure, so only the time before that counts.
    unexcused_s = min(failures[-1].t, excused_from) - failures[0].t
    return exceeds_resolution(unexcused_s, frame.sample_s)


def _corrected_for_poll_times(samples: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Return the sample results, with two kinds of misleading result replaced.

    First, some facts are polled less often than the samples, so a failure may rest on an old value. For
    example, a sample at 30 s fails on a height that was polled at 20 s. The network may have recovered since,
    so the failure becomes unknown, unless the next sample still counts as a failure.

    Second, the first samples of a window may be too ``early`` to have a result. If a failure directly follows
    them, they count as that failure.
    """
    corrected: list[SampleResult] = []
    following_failure: Finding | None = None
    # Go backwards in time, so that the failure that follows each result is already known.
    for t, finding in reversed(samples):
        if finding.early and following_failure is not None:
            finding = following_failure  # too early to have a result of its own
        elif finding.answer is not Answer.VIOLATED:
            following_failure = None
        elif following_failure is None and _is_outdated(t, finding, frame):
            # This failure rests on an old poll, and the next result does not confirm it.
            polled_at = finding.polled or t
            reason = f"{finding.reason} (last polled at {polled_at - frame.zero:.1f} s)"
            finding = Finding(Answer.UNKNOWN, reason, remedy=POLL_MORE)
        else:
            following_failure = finding
        corrected.append(SampleResult(t, finding))
    return corrected[::-1]


def _is_outdated(t: float, finding: Finding, frame: Frame) -> bool:
    """Return whether the sample result at ``t`` rests on a value that is too old to prove a failure.

    The network may have recovered since the value was polled. Only a recovery by the deadline would count, so
    the time after the deadline does not add to the value's age.
    """
    polled_at, deadline = finding.polled, frame.limit
    if polled_at is None:  # the value came with the sample itself
        return False
    return exceeds_resolution(min(t, deadline) - polled_at, frame.sample_s)


def _best_case(samples: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Return the most favourable sample results that agree with what was observed.

    The caller uses them to tell whether a deadline was certainly missed. Unknown results are dropped, and
    passes are inserted where the condition may have been met unobserved. For example, between failures at 10
    s and at 20 s with no result in between, the condition is assumed to have been met. A brief gap between
    two failures is not filled.
    """
    assumed: list[SampleResult] = []
    # The last known result. ``_ASSUMED`` is a made-up finding that passes.
    previous = SampleResult(frame.opens, _ASSUMED)
    had_gap = False
    for sample in samples:
        if sample.answer is Answer.UNKNOWN:
            had_gap = True
            continue
        had_gap |= sample.t - previous.t > 1.5 * frame.sample_s  # a sample is missing
        is_long_gap = exceeds_resolution(sample.t - previous.t, frame.sample_s)
        failure_polled_at = previous.finding.polled if previous.answer is Answer.VIOLATED else None
        # The previous failure used a value that was polled earlier, and now the condition passes. Assume that
        # it recovered right after that poll, but not before a failure that used a fresh value.
        if failure_polled_at is not None and sample.answer is Answer.HELD:
            earliest_recovery = max(failure_polled_at + frame.sample_s, _last_sampled_failure(assumed))
            assumed.append(SampleResult(earliest_recovery, sample.finding))
        # Assume that the condition was met throughout a long gap.
        elif is_long_gap:
            just_after_previous = previous.t + EPSILON * 2
            assumed += [SampleResult(just_after_previous, _ASSUMED), SampleResult(sample.t, _ASSUMED)]
        # Assume that the condition was met from the start of a brief gap that ends with a pass.
        elif had_gap and sample.answer is Answer.HELD:
            assumed.append(SampleResult(previous.t + frame.sample_s, sample.finding))
        # Assume that an earlier pass lasted until just before this failure.
        elif had_gap and previous.answer is Answer.HELD and previous.t > frame.opens:
            assumed.append(SampleResult(sample.t - frame.sample_s, previous.finding))
        assumed.append(sample)
        previous, had_gap = sample, False
    # Assume that the condition was also met after the last known result.
    return [*assumed, SampleResult(previous.t + frame.sample_s, _ASSUMED)]


def _last_sampled_failure(samples: Sequence[SampleResult]) -> float:
    """Return the last time at which the condition is known to have been failing; 0 if there is none.

    A failure with a ``polled`` time is ignored. It rests on a value from that earlier time, so the condition
    may already have been met at the time of the sample.
    """
    failures = (
        sample.t for sample in samples if sample.answer is Answer.VIOLATED and sample.finding.polled is None
    )
    return max(failures, default=0.0)


def _recovered(window: Window, track: Track, samples: Sequence[SampleResult], hold: Hold) -> Resolution:
    """Return the held result of a recovery, with its start time and caveats.

    ``hold`` is the unbroken period in which the condition of ``track`` was met.
    """
    last_pass = next(sample.finding for sample in reversed(samples) if sample.answer is Answer.HELD)
    # An expectation may list several conditions. Caveats about timing are given only once, on the joint
    # track, which follows all of the conditions together.
    is_joint_track = track is window.joint_track
    caveats = last_pass.caveats
    if is_joint_track:
        caveats += _timing_caveats(window, samples, hold)
    start = hold.start or 0.0
    # A gap restarts an incomplete hold. Replay without the gaps, to see if the recovery may be older.
    gapless_hold = follow(window.frame.new_hold(), (sample for sample in samples if not sample.is_gap))
    if is_joint_track and gapless_hold.start is not None and gapless_hold.start < start:
        caveats += (
            f"it may have recovered {_when(window.frame, gapless_hold.start)}, before a gap in the samples",
        )
    text = f"holds from {_when(window.frame, start)}"
    return Resolution(
        Answer.HELD, text, start=start, distance=0.0, coverage=last_pass.coverage, caveats=caveats
    )


def _timing_caveats(window: Window, samples: Sequence[SampleResult], hold: Hold) -> tuple[str, ...]:
    """Return the caveats that qualify a successful recovery, which ``hold`` describes.

    They report an earlier recovery that did not last, brief failures after the recovery, another fault that
    excused later failures, and a run that ended early.
    """
    frame = window.frame
    start = hold.start or 0.0
    excused_from = frame.disturbed  # when another fault begins to excuse failures
    caveats: tuple[str, ...] = ()
    if hold.relapse:
        caveats += (f"the condition was first met {_when(frame, hold.relapse.met_at)}, but did not last",)
    failure_times = [sample.t for sample in samples if sample.answer is Answer.VIOLATED and sample.t > start]
    brief = [t for t in failure_times if t < excused_from]
    if brief:
        caveats += (f"the condition failed again in {len(brief)} samples, first {_when(frame, brief[0])}",)
    # Mention the other fault only if it became active at least one sample before the window closed.
    if excused_from + EDGE_S < frame.closes - frame.sample_s:
        excused_count = len(failure_times) - len(brief)
        caveats += (
            f"a relapse does not count once '{frame.others.excusing}' is active"
            + (f"; the condition then failed in {excused_count} samples" if excused_count else ""),
        )
    if frame.cut_short:
        watched = f"{window.end - frame.opens:.0f} of {frame.closes - frame.opens:.0f} s"
        caveats += (f"the run ended early, so the recovery was watched for {watched}",)
    return caveats


def _missed(window: Window, samples: Sequence[SampleResult]) -> Resolution:
    """Return the violation of a condition that did not recover by its deadline (``frame.limit``).

    If the condition was met for a while, beginning by the deadline, the reason also says why that was no
    recovery: the longest such period was shorter than required (``frame.hold_s``), or lacked the required
    progress.
    """
    frame, failure = window.frame, _failure_at_deadline(window.frame, samples)
    met_periods = rules.runs(samples, lambda sample: sample.answer is Answer.HELD)
    longest_met_s = max(
        (period[-1].t - period[0].t for period in met_periods if period[0].t <= frame.limit + EPSILON),
        default=0.0,
    )
    if longest_met_s >= frame.hold_s > 0:
        # A period as long as the hold is rejected only for a lack of the required progress.
        hold_note = " (progress did not last)"
    elif longest_met_s > 0:
        hold_note = f" (it held for {longest_met_s:.1f} s at most, {frame.hold_s:g} s wanted)"
    else:
        hold_note = ""
    text = f"not met within {frame.limit - frame.opens:g} s of {_origin(frame)}{hold_note}"
    return _violated(f"{text}: {failure.finding.reason}{_late_recovery_text(window)}", failure)


def _relapsed(window: Window, samples: Sequence[SampleResult], lost: Relapse) -> Resolution:
    """Return the result of a condition that recovered, failed again, and did not recover again in time.

    ``lost`` has the time at which the condition was met, and the time at which it failed again. The result is
    a violation, or unknown if another fault may have caused that failure.
    """
    frame = window.frame
    since_relapse = [sample for sample in samples if sample.t >= lost.lost_at]
    failure = _failure_at_deadline(frame, since_relapse)
    met_again_at = next((sample.t for sample in since_relapse if sample.answer is Answer.HELD), None)
    end_text = "the end of the window" if met_again_at is None else f"{met_again_at - frame.opens:.1f} s"
    text = (
        f"met {_when(frame, lost.met_at)}, but lost from {lost.lost_at - frame.opens:.1f} s to {end_text}: "
        f"{failure.finding.reason}"
    )
    last_failure_at = max(sample.t for sample in since_relapse if sample.answer is Answer.VIOLATED)
    suspected_fault = ""
    for disturbance in frame.others.disturbances:
        if disturbance.explains(lost.lost_at, last_failure_at):
            suspected_fault = disturbance.fault
            break
    if suspected_fault:
        return unknown(
            f"{text}; '{suspected_fault}' may have caused that", f"add '{suspected_fault}' to 'despite'"
        )
    return _violated(text + _late_recovery_text(window), failure)


def _failure_at_deadline(frame: Frame, samples: Sequence[SampleResult]) -> SampleResult:
    """Choose the failed sample whose reason a violation will quote. At least one must have failed.

    The best choice is the last known result by the deadline. If that one passed, choose the first failure
    after it. If there is no later failure either, choose the last failure before it.
    """
    deadline = frame.limit
    known = [sample for sample in samples if sample.answer is not Answer.UNKNOWN]
    count_by_deadline = sum(sample.t <= deadline + EPSILON for sample in known)
    index_at_deadline = max(0, count_by_deadline - 1)
    search_order = [*known[index_at_deadline:], *reversed(known)]
    return next(sample for sample in search_order if sample.answer is Answer.VIOLATED)


def late_recovery(window: Window) -> float | None:
    """Return the time from which all conditions were met after a missed deadline, if they were.

    The recovery counts if it lasted for the whole hold, or at least for longer than the resolution.
    """
    late_hold = window.late_hold
    if late_hold.start is None or late_hold.start <= window.frame.limit:
        return None
    has_lasted = late_hold.complete or exceeds_resolution(
        late_hold.last_met - late_hold.start, late_hold.sample_s
    )
    return late_hold.start if has_lasted else None


def _late_recovery_text(window: Window) -> str:
    """Describe a recovery after the deadline as the end of a sentence; empty if there was none."""
    start = late_recovery(window)
    return "" if start is None else f"; it recovered later, after {start - window.frame.opens:.1f} s"


def _violated(text: str, failure: SampleResult) -> Resolution:
    """Return a violation with the reason ``text``, dated at the failed sample.

    A finding about the whole run (``overall``) keeps its own reason instead, and has no time.
    """
    finding = failure.finding
    if finding.overall:
        return Resolution(Answer.VIOLATED, finding.reason, distance=finding.distance, unit=finding.unit)
    return Resolution(
        Answer.VIOLATED, text, distance=finding.distance, unit=finding.unit, failed_at=failure.t
    )


def _when(frame: Frame, t: float) -> str:
    return f"{t - frame.opens:.1f} s after {_origin(frame)}"


def _origin(frame: Frame) -> str:
    """Name the event from which the window's deadline counts."""
    # The occurrence "faults" stands for all faults together.
    return frame.origin or (
        "the last fault" if frame.occurrence == "faults" else f"the end of {frame.occurrence}"
    )

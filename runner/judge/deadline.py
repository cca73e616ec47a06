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

    ``track`` holds the condition's sample results. A *hold* is the unbroken period in which it is met.
    """
    frame = window.frame
    samples = _corrected_for_poll_times(track.sample_results, frame)
    if forbidden := _forbidden_event(track, samples):
        return _violated(f"{_when(frame, forbidden.t)}: {forbidden.finding.reason}", forbidden)
    # The last sample may lie beyond the window's end, if an undecided recovery was followed further.
    watched_until = max(window.end, samples[-1].t) if samples else window.end
    span = frame.opens, watched_until
    # Leave out the gaps that are brief, or that the expectation's ``missing`` allows.
    counted_samples = rules.without_excused_gaps(samples, [span], window.expectation.missing, frame.sample_s)
    hold = follow(frame.new_hold(), counted_samples)
    if hold.complete and hold.start is not None:
        # The recovery lasted. The first three checks return unknown if a gap or a later fault could have
        # hidden a failure, and otherwise None.
        return (
            _not_seen_to_last(frame, counted_samples, hold.start)
            or _events_missed(frame, track)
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

    ``counted_samples`` are the ``samples`` without the gaps that are brief or that the expectation allows.
    """
    has_failure = any(sample.answer is Answer.VIOLATED for sample in samples)
    # Assume that the condition was met in the gaps, and look for the start of a recovery.
    best_case = follow(frame.new_hold(), _best_case(samples, frame))
    if not has_failure:
        return False
    if best_case.start is None:
        return True
    # A failure at the end is decisive too, unless the run ended early.
    return not frame.cut_short and _fails_at_the_end(frame, counted_samples)


def _undecided_recovery(
    window: Window, hold: Hold, samples: Sequence[SampleResult], counted_samples: Sequence[SampleResult]
) -> Resolution:
    """Return the unknown result, with its reason, where neither a recovery nor a violation is certain.

    ``hold`` tracks the unbroken period in which the condition was met. ``counted_samples`` are the
    ``samples`` without the gaps that are brief or that the expectation's ``missing`` allows.
    """
    frame = window.frame
    if frame.cut_short:
        incomplete = window.incomplete()
        last_seen = f"; last seen: {samples[-1].finding.reason}" if samples else ""
        return incomplete._replace(reason=incomplete.reason + last_seen)
    if hold.is_open:
        return unknown("the run ended before the recovery was seen to last", "lengthen 'within' or 'hold'")
    # The last gap gives the reason. Without gaps, use the samples that were too early or had no running
    # target (``neutral``).
    gaps = [sample for sample in (*counted_samples, *samples) if sample.is_gap]
    gaps = gaps or [sample for sample in samples if sample.finding.neutral]
    if samples and not gaps:
        return unknown("the deadline fell between two observations", POLL_MORE)
    return rules.nothing_examined(gaps)


def relapse(window: Window, track: Track, marks: Sequence[SampleResult], start: float) -> Resolution | None:
    """Check the sample results (``marks``) of a recovery that began at ``start`` for a relapse.

    Return a violation for a relapse, unknown if a gap or an early end leaves that open, and None if there is
    none.
    """
    # The hold tracks the unbroken period in which the condition is met. It is complete once that period is
    # long enough.
    hold = follow(window.frame.new_hold(), (sample for sample in marks if sample.t >= start))
    if hold.complete or hold.relapse is None:
        return _not_seen_to_last(window.frame, marks, start)
    # If the run ended early, the condition might still have recovered, unless it forbids an event.
    if window.frame.cut_short and not track.is_irreversible:
        return window.incomplete()
    return _relapsed(window, marks, hold.relapse)


def _forbidden_event(track: Track, samples: Sequence[SampleResult]) -> SampleResult | None:
    """Return the first report of a forbidden event, such as a crash, since the condition was last met.

    Neither time nor a fault excuses such an event. A failure that is only due to a silent node
    (``silent_since``) is not one.
    """
    since_last_met = _tail(samples) if track.is_irreversible else []
    return next(
        (
            sample
            for sample in since_last_met
            if sample.answer is Answer.VIOLATED and sample.finding.silent_since is None
        ),
        None,
    )


def _events_missed(frame: Frame, track: Track) -> Resolution | None:
    """Return unknown if a forbidden event, such as a crash, could have been missed; otherwise None.

    Only an irreversible condition forbids an event, and only its last sample result matters, because that
    covers the whole window. A run that ended early (``frame.cut_short``) is not checked.
    """
    if track.is_irreversible and track.sample_results[-1].is_gap and not frame.cut_short:
        return unknown(track.sample_results[-1].finding.reason, track.sample_results[-1].finding.remedy)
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
        # Even if the gap hid a relapse, it is harmless if the condition was met again by the deadline
        # (``frame.limit``).
        if next_met_at > frame.limit + frame.sample_s:
            return unknown(f"met {_when(frame, start)}, but not seen to last: {gap.reason}", gap.remedy)
    return None


def _masked_by_later_fault(window: Window, start: float) -> Resolution | None:
    """Return unknown if the condition was met only without nodes that another fault had stopped.

    ``start`` is when the recovery began. Return None if no unrecovered node had been stopped by then.
    """
    if nodes := sorted(node for node, t in window.stopped_unrecovered.items() if t <= start):
        text = f"a later fault stopped {names(nodes)} before recovery was seen there"
        return unknown(text, "start that fault later, shorten 'within', or exclude its targets with 'but'")
    return None


def _tail(samples: Sequence[SampleResult]) -> list[SampleResult]:
    """Return the sample results since the condition was last met."""
    return [*takewhile(lambda sample: sample.answer is not Answer.HELD, reversed(samples))][::-1]


def _fails_at_the_end(frame: Frame, samples: Sequence[SampleResult]) -> bool:
    """Return whether the window ends with a failure that is too long to be a transient.

    The failure must last until the deadline (``frame.limit``) or longer, and must not end in a gap. The time
    from which another fault excuses it (``frame.disturbed``) does not count towards its length.
    """
    since_last_met = _tail(samples)
    failures = [sample for sample in since_last_met if sample.answer is Answer.VIOLATED]
    if not failures or since_last_met[-1].is_gap or failures[-1].t < frame.limit:
        return False
    unexcused_s = min(failures[-1].t, frame.disturbed) - failures[0].t
    return exceeds_resolution(unexcused_s, frame.sample_s)


def _corrected_for_poll_times(samples: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Correct sample results for the time at which their facts were polled.

    A failure becomes unknown if its poll is so old that the network may have recovered since, unless another
    failure follows it. A sample that came too early in the window to have a result (``finding.early``) takes
    on the failure that follows it.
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
    """Return whether a result at ``t`` rests on a poll so old that the network may have recovered since.

    The poll's age is measured at ``t``, or at the deadline (``frame.limit``) if that is earlier.
    """
    return finding.polled is not None and exceeds_resolution(
        min(t, frame.limit) - finding.polled, frame.sample_s
    )


def _best_case(samples: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Return the sample results on the assumption that the condition was met whenever it was unobserved.

    A brief gap between two failures is not filled. A deadline that is missed even so was certainly missed.
    """
    assumed: list[SampleResult] = []
    # The last known result. ``_ASSUMED`` is a finding that held.
    previous = SampleResult(frame.opens, _ASSUMED)
    had_gap = False
    for sample in samples:
        if sample.answer is Answer.UNKNOWN:
            had_gap = True
            continue
        had_gap |= sample.t - previous.t > 1.5 * frame.sample_s  # a sample is missing
        is_long_gap = exceeds_resolution(sample.t - previous.t, frame.sample_s)
        failure_polled_at = previous.finding.polled if previous.answer is Answer.VIOLATED else None
        # A pass follows a failure of slowly polled facts: assume a recovery right after the failed poll.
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
    """Return the time of the last failure that was observed in its own sample; 0 if there is none.

    A failure with a ``polled`` time does not count, because it rests on a fact that is polled separately.
    """
    failures = (
        sample.t for sample in samples if sample.answer is Answer.VIOLATED and sample.finding.polled is None
    )
    return max(failures, default=0.0)


def _recovered(window: Window, track: Track, samples: Sequence[SampleResult], hold: Hold) -> Resolution:
    """Return the held result of a recovery, with its start time and caveats.

    ``hold`` is the unbroken period in which the condition of ``track`` was met.
    """
    finding = next(sample.finding for sample in reversed(samples) if sample.answer is Answer.HELD)
    # In a list of conditions, only their conjunction (``joint_track``) gets the caveats about timing.
    caveats = finding.caveats + (
        _timing_caveats(window, samples, hold) if track is window.joint_track else ()
    )
    start = hold.start or 0.0
    # If the gaps are ignored, the recovery may turn out to have begun earlier.
    gapless_hold = follow(window.frame.new_hold(), (sample for sample in samples if not sample.is_gap))
    if track is window.joint_track and gapless_hold.start is not None and gapless_hold.start < start:
        caveats += (
            f"it may have recovered {_when(window.frame, gapless_hold.start)}, before a gap in the samples",
        )
    text = f"holds from {_when(window.frame, start)}"
    return Resolution(
        Answer.HELD, text, start=start, distance=0.0, coverage=finding.coverage, caveats=caveats
    )


def _timing_caveats(window: Window, samples: Sequence[SampleResult], hold: Hold) -> tuple[str, ...]:
    """Return the caveats of a recovery: earlier relapses, brief or excused failures, and an early end.

    ``frame.disturbed`` is the time from which another fault excuses a relapse.
    """
    frame = window.frame
    start = hold.start or 0.0
    caveats: tuple[str, ...] = ()
    if hold.relapse:
        caveats += (f"the condition was first met {_when(frame, hold.relapse.met_at)}, but did not last",)
    failure_times = [sample.t for sample in samples if sample.answer is Answer.VIOLATED and sample.t > start]
    if brief := [t for t in failure_times if t < frame.disturbed]:
        caveats += (f"the condition failed again in {len(brief)} samples, first {_when(frame, brief[0])}",)
    # Mention the other fault only if it became active at least one sample before the window closed.
    if frame.disturbed + EDGE_S < frame.closes - frame.sample_s:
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
    """Return the result of a recovery that did not last, and was not repeated by the deadline.

    It is a violation, or unknown if another fault may have caused the relapse. ``lost`` has the times at
    which the condition was met and lost again. The message counts times from the window's opening.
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
    suspects = (
        disturbance.fault
        for disturbance in frame.others.disturbances
        if disturbance.explains(lost.lost_at, last_failure_at)
    )
    if suspected_fault := next(suspects, ""):
        return unknown(
            f"{text}; '{suspected_fault}' may have caused that", f"add '{suspected_fault}' to 'despite'"
        )
    return _violated(text + _late_recovery_text(window), failure)


def _failure_at_deadline(frame: Frame, samples: Sequence[SampleResult]) -> SampleResult:
    """Return the failure at the deadline (``frame.limit``), else the next one, else the last one."""
    decided = [sample for sample in samples if sample.answer is not Answer.UNKNOWN]
    timely_count = sum(sample.t <= frame.limit + EPSILON for sample in decided)
    # Search forwards from the last result by the deadline, then backwards from the end.
    search_order = [*decided[max(0, timely_count - 1) :], *reversed(decided)]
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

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
    marks = _dated(track.marks, frame)
    if forbidden := _forbidden_event(track, marks):
        return _violated(f"{_at(frame, forbidden.t)}: {forbidden.finding.reason}", forbidden)
    span = frame.opens, max([window.end, *(mark.t for mark in marks[-1:])])
    counted = rules.without_excused_gaps(marks, [span], window.expectation.missing, frame.sample_s)
    hold = follow(frame.new_hold(), counted)
    if hold.complete and hold.start is not None:
        return (
            _not_seen_to_last(frame, counted, hold.start)
            or _events_missed(frame, track)
            or _masked(window, hold.start)
            or _recovered(window, track, counted, hold)
        )
    bad = [mark for mark in marks if mark.answer is Answer.VIOLATED]
    possible = follow(frame.new_hold(), _optimistic(marks, frame))
    if bad and (possible.start is None or (not frame.cut_short and _fails_at_the_end(frame, counted))):
        return _relapsed(window, marks, hold.relapse) if hold.relapse else _missed(window, marks)
    if frame.cut_short:
        incomplete = window.incomplete()
        return incomplete._replace(
            reason=incomplete.reason + (f"; last seen: {marks[-1].finding.reason}" if marks else "")
        )
    if hold.is_open:
        return unknown("the run ended before the recovery was seen to last", "lengthen 'within' or 'hold'")
    gaps = [mark for mark in (*counted, *marks) if mark.is_gap]
    gaps = gaps or [mark for mark in marks if mark.finding.neutral]
    if marks and not gaps:
        return unknown("the deadline fell between two observations", POLL_MORE)
    return rules.nothing_examined(gaps)


def relapse(window: Window, track: Track, marks: Sequence[SampleResult], start: float) -> Resolution | None:
    """Check a recovery that began at ``start`` for a relapse; return None if there is none."""
    hold = follow(window.frame.new_hold(), (mark for mark in marks if mark.t >= start))
    if hold.complete or hold.relapse is None:
        return _not_seen_to_last(window.frame, marks, start)
    if window.frame.cut_short and not track.is_irreversible:
        return window.incomplete()
    return _relapsed(window, marks, hold.relapse)


def _forbidden_event(track: Track, marks: Sequence[SampleResult]) -> SampleResult | None:
    """Return the first report of a crash, conflict or the like. Neither time nor a fault excuses it."""
    tail = _tail(marks) if track.is_irreversible else []
    return next((m for m in tail if m.answer is Answer.VIOLATED and m.finding.silent_since is None), None)


def _events_missed(frame: Frame, track: Track) -> Resolution | None:
    """Return unknown if a forbidden event could have been missed. The last result covers the whole window."""
    if track.is_irreversible and track.marks[-1].is_gap and not frame.cut_short:
        return unknown(track.marks[-1].finding.reason, track.marks[-1].finding.remedy)
    return None


def _not_seen_to_last(frame: Frame, marks: Sequence[SampleResult], start: float) -> Resolution | None:
    """Return unknown if a gap could hide a relapse that ended too late, or not at all."""
    for run in rules.runs([m for m in marks if m.t > start], lambda m: m.answer is not Answer.HELD):
        gap = next((mark.finding for mark in run if mark.is_gap), None)
        if gap is None or not exceeds_resolution(frame.disturbed - run[0].t, frame.sample_s):
            continue
        seen_again = next((m.t for m in marks if m.t > run[0].t and m.answer is Answer.HELD), inf)
        if seen_again > frame.limit + frame.sample_s:
            return unknown(f"met {_at(frame, start)}, but not seen to last: {gap.reason}", gap.remedy)
    return None


def _masked(window: Window, start: float) -> Resolution | None:
    """Return unknown if the condition was met only without nodes that another fault had stopped."""
    if nodes := sorted(node for node, t in window.stopped_unrecovered.items() if t <= start):
        text = f"a later fault stopped {names(nodes)} before recovery was seen there"
        return unknown(text, "start that fault later, shorten 'within', or exclude its targets with 'but'")
    return None


def _tail(marks: Sequence[SampleResult]) -> list[SampleResult]:
    """Return the sample results since the condition was last met."""
    return [*takewhile(lambda mark: mark.answer is not Answer.HELD, reversed(marks))][::-1]


def _fails_at_the_end(frame: Frame, marks: Sequence[SampleResult]) -> bool:
    """Return whether the window ends with a failure that is too long to be a transient."""
    tail = _tail(marks)
    bad = [mark for mark in tail if mark.answer is Answer.VIOLATED]
    if not bad or tail[-1].is_gap or bad[-1].t < frame.limit:
        return False
    return exceeds_resolution(min(bad[-1].t, frame.disturbed) - bad[0].t, frame.sample_s)


def _dated(marks: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Correct sample results for the time at which their facts were polled.

    A failure from an outdated poll becomes unknown unless another failure follows it. A result that was still
    pending takes on the failure that follows it.
    """
    dated: list[SampleResult] = []
    failure: Finding | None = None
    for t, finding in reversed(marks):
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


def _optimistic(marks: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Assume that the condition was met whenever it was unobserved, except briefly between two failures."""
    assumed: list[SampleResult] = []
    previous = SampleResult(frame.opens, _ASSUMED)
    waited = False
    for mark in marks:
        if mark.answer is Answer.UNKNOWN:
            waited = True
            continue
        waited |= mark.t - previous.t > 1.5 * frame.sample_s  # a sample is missing
        long = exceeds_resolution(mark.t - previous.t, frame.sample_s)
        polled = previous.finding.polled if previous.answer is Answer.VIOLATED else None
        if polled is not None and mark.answer is Answer.HELD:  # it may have recovered right after that poll
            assumed.append(
                SampleResult(max(polled + frame.sample_s, _last_sampled_failure(assumed)), mark.finding)
            )
        elif long or (waited and mark.answer is Answer.HELD):
            times = (previous.t + EPSILON * 2, mark.t) if long else (previous.t + frame.sample_s,)
            filler = _ASSUMED if long else mark.finding
            assumed += [SampleResult(t, filler) for t in times]
        elif waited and previous.answer is Answer.HELD and previous.t > frame.opens:
            assumed.append(SampleResult(mark.t - frame.sample_s, previous.finding))
        assumed.append(mark)
        previous, waited = mark, False
    return [*assumed, SampleResult(previous.t + frame.sample_s, _ASSUMED)]


def _last_sampled_failure(marks: Sequence[SampleResult]) -> float:
    failures = (m.t for m in marks if m.answer is Answer.VIOLATED and m.finding.polled is None)
    return max(failures, default=0.0)


def _recovered(window: Window, track: Track, marks: Sequence[SampleResult], hold: Hold) -> Resolution:
    finding = next(mark.finding for mark in reversed(marks) if mark.answer is Answer.HELD)
    # The times of a list's recovery are those of its conjunction.
    caveats = finding.caveats + (_timing_caveats(window, marks, hold) if track is window.joint else ())
    start = hold.start or 0.0
    observed = follow(window.frame.new_hold(), (mark for mark in marks if not mark.is_gap))
    if track is window.joint and observed.start is not None and observed.start < start:
        caveats += (
            f"it may have recovered {_at(window.frame, observed.start)}, before a gap in the samples",
        )
    text = f"holds from {_at(window.frame, start)}"
    return Resolution(Answer.HELD, text, start, 0.0, coverage=finding.coverage, caveats=caveats)


def _timing_caveats(window: Window, marks: Sequence[SampleResult], hold: Hold) -> tuple[str, ...]:
    frame, start = window.frame, hold.start or 0.0
    caveats: tuple[str, ...] = ()
    if hold.relapse:
        caveats += (f"the condition was first met {_at(frame, hold.relapse.met_at)}, but did not last",)
    relapses = [m.t for m in marks if m.answer is Answer.VIOLATED and m.t > start]
    if brief := [t for t in relapses if t < frame.disturbed]:
        caveats += (f"the condition failed again in {len(brief)} samples, first {_at(frame, brief[0])}",)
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


def _missed(window: Window, marks: Sequence[SampleResult]) -> Resolution:
    """Describe a missed deadline."""
    frame, failure = window.frame, _at_deadline(window.frame, marks)
    met = rules.runs(marks, lambda mark: mark.answer is Answer.HELD)
    longest = max((run[-1].t - run[0].t for run in met if run[0].t <= frame.limit + EPSILON), default=0.0)
    held_text = f" (it held for {longest:.1f} s at most, {frame.hold_s:g} s wanted)" if longest > 0 else ""
    if longest >= frame.hold_s > 0:
        held_text = " (progress did not last)"
    text = f"not met within {frame.limit - frame.opens:g} s of {_origin(frame)}{held_text}"
    return _violated(f"{text}: {failure.finding.reason}{_later(window)}", failure)


def _relapsed(window: Window, marks: Sequence[SampleResult], lost: Relapse) -> Resolution:
    """Describe a recovery that did not last, and was not repeated by the deadline."""
    frame = window.frame
    since = [mark for mark in marks if mark.t >= lost.lost_at]
    failure = _at_deadline(frame, since)
    until = next((mark.t for mark in since if mark.answer is Answer.HELD), None)
    end = "the end of the window" if until is None else f"{until - frame.opens:.1f} s"
    text = (
        f"met {_at(frame, lost.met_at)}, but lost from {lost.lost_at - frame.opens:.1f} s to {end}: "
        f"{failure.finding.reason}"
    )
    last = max(mark.t for mark in since if mark.answer is Answer.VIOLATED)
    if cause := next((d.fault for d in frame.others.disturbances if d.explains(lost.lost_at, last)), ""):
        return unknown(f"{text}; '{cause}' may have caused that", f"add '{cause}' to 'despite'")
    return _violated(text + _later(window), failure)


def _at_deadline(frame: Frame, marks: Sequence[SampleResult]) -> SampleResult:
    """Return the failure at the deadline or, if the condition was met then, the next one."""
    known = [mark for mark in marks if mark.answer is not Answer.UNKNOWN]
    timely = sum(mark.t <= frame.limit + EPSILON for mark in known)
    ordered = [*known[max(0, timely - 1) :], *reversed(known)]
    return next(mark for mark in ordered if mark.answer is Answer.VIOLATED)


def late_recovery(window: Window) -> float | None:
    """Return the time from which all conditions were met after a missed deadline, if they were."""
    late = window.late_hold
    if late.start is None or late.start <= window.frame.limit:
        return None
    has_lasted = late.complete or exceeds_resolution(late.last_met - late.start, late.sample_s)
    return late.start if has_lasted else None


def _later(window: Window) -> str:
    start = late_recovery(window)
    return "" if start is None else f"; it recovered later, after {start - window.frame.opens:.1f} s"


def _violated(text: str, failure: SampleResult) -> Resolution:
    finding = failure.finding
    if finding.overall:
        return Resolution(Answer.VIOLATED, finding.reason, None, finding.distance, finding.unit)
    return Resolution(Answer.VIOLATED, text, None, finding.distance, finding.unit, failed_at=failure.t)


def _at(frame: Frame, t: float) -> str:
    return f"{t - frame.opens:.1f} s after {_origin(frame)}"


def _origin(frame: Frame) -> str:
    return frame.origin or (
        "the last fault" if frame.occurrence == "faults" else f"the end of {frame.occurrence}"
    )

"""The result of an ``after`` window: the condition must be met by a deadline, and the recovery must last."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile

from runner.judge import sample_results as rules
from runner.judge.hold import first_hold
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
    span = frame.opens, max([window.end, *(mark.t for mark in marks[-1:])])
    counted = rules.without_excused_gaps(marks, [span], window.expectation.missing, frame.sample_s)
    hold = first_hold(counted, frame.least_hold_s, frame.limit)
    if hold.complete and hold.start is not None:
        return (
            relapse(window, track, counted, hold.start)
            or _masked(window, hold.start)
            or _recovered(window, counted, hold.start)
        )
    possible = first_hold(_optimistic(marks, frame), frame.least_hold_s, frame.limit)
    bad = [mark for mark in marks if mark.answer is Answer.VIOLATED]
    if bad and (possible.start is None or (not frame.cut_short and _lost(window, track, counted))):
        return _missed(frame, bad[-1].finding, marks)
    if frame.cut_short:
        found = window.incomplete()
        return found._replace(
            reason=found.reason + (f"; last seen: {marks[-1].finding.reason}" if marks else "")
        )
    if hold.is_open:
        return unknown("the run ended before the recovery was seen to last", "lengthen 'within' or 'hold'")
    gaps = [mark for mark in (*counted, *marks) if mark.is_gap]
    gaps = gaps or [mark for mark in marks if mark.finding.neutral]
    if marks and not gaps:
        return unknown("the deadline fell between two observations", POLL_MORE)
    return rules.nothing_examined(gaps)


def relapse(window: Window, track: Track, marks: Sequence[SampleResult], start: float) -> Resolution | None:
    """Check for a relapse after recovery; return None if there is none or another fault has begun."""
    frame = window.frame
    met = f"met {start - frame.opens:.1f} s after {_origin(frame)}"
    if lost := _lost(window, track, marks):
        if frame.cut_short and not track.is_irreversible:
            return window.incomplete()
        found = lost[-1].finding
        text = (
            f"{met}, but lost from {lost[0].t - frame.opens:.1f} s to the end of the window: {found.reason}"
        )
        return Resolution(Answer.VIOLATED, text, None, found.distance, found.unit)
    tail = _tail(marks)
    gap = next((mark.finding for mark in tail if mark.is_gap), None)
    if gap is None or not exceeds_resolution(frame.disturbed - tail[0].t, frame.sample_s):
        return None
    return unknown(f"{met}, but not seen to last: {gap.reason}", gap.remedy)


def _masked(window: Window, start: float) -> Resolution | None:
    """Return unknown if the condition was met only once a later fault had stopped a failing node."""
    if nodes := sorted(node for node, t in window.stopped_unrecovered.items() if t <= start):
        text = f"a later fault stopped {names(nodes)} before recovery was seen there"
        return unknown(text, "start that fault later, or shorten 'within'")
    return None


def _tail(marks: Sequence[SampleResult]) -> list[SampleResult]:
    """Return the sample results since the condition was last met."""
    return [*takewhile(lambda mark: mark.answer is not Answer.HELD, reversed(marks))][::-1]


def _lost(window: Window, track: Track, marks: Sequence[SampleResult]) -> list[SampleResult]:
    """Return the failure that lasts to the end of the window, if it is too long to be a transient."""
    frame, tail = window.frame, _tail(marks)
    bad = [mark for mark in tail if mark.answer is Answer.VIOLATED]
    if not bad or bad[0].t >= frame.disturbed:
        return []
    if track.is_irreversible and bad[-1].finding.silent_since is None:
        return bad
    if tail[-1].is_gap:
        return []
    return bad if exceeds_resolution(min(bad[-1].t, frame.disturbed) - bad[0].t, frame.sample_s) else []


def _dated(marks: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Correct sample results for the time at which their facts were polled.

    A failure from an outdated poll becomes unknown unless another failure follows it. A result that was still
    pending takes on the failure that follows it.
    """
    dated: list[SampleResult] = []
    failure: Finding | None = None
    for t, found in reversed(marks):
        if found.early and failure is not None:
            found = failure
        elif found.answer is not Answer.VIOLATED:
            failure = None
        elif failure is None and _is_outdated(t, found, frame):
            reason = f"{found.reason} (last polled at {(found.polled or t) - frame.zero:.1f} s)"
            found = Finding(Answer.UNKNOWN, reason, remedy=POLL_MORE)
        else:
            failure = found
        dated.append(SampleResult(t, found))
    return dated[::-1]


def _is_outdated(t: float, found: Finding, frame: Frame) -> bool:
    """Return whether the network had time to recover between a poll and both ``t`` and the deadline."""
    return found.polled is not None and exceeds_resolution(min(t, frame.limit) - found.polled, frame.sample_s)


def _optimistic(marks: Sequence[SampleResult], frame: Frame) -> list[SampleResult]:
    """Assume that the condition was met whenever it was unobserved, except briefly between two failures."""
    assumed: list[SampleResult] = []
    previous = SampleResult(frame.opens, _ASSUMED)
    waited = False
    for mark in marks:
        if mark.answer is Answer.UNKNOWN and (mark.is_gap or mark.finding.early):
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


def _recovered(window: Window, marks: Sequence[SampleResult], start: float) -> Resolution:
    frame = window.frame
    found = next(mark.finding for mark in reversed(marks) if mark.answer is Answer.HELD)
    caveats = found.caveats
    if again := [m.t for m in marks if m.answer is Answer.VIOLATED and start < m.t < frame.disturbed]:
        first = f"{again[0] - frame.opens:.1f} s after {_origin(frame)}"
        caveats += (f"the condition failed again in {len(again)} samples, first {first}",)
    if frame.cut_short:
        watched = f"{window.end - frame.opens:.0f} of {frame.closes - frame.opens:.0f} s"
        caveats += (f"the run ended early, so the recovery was watched for {watched}",)
    text = f"holds from {start - frame.opens:.1f} s after {_origin(frame)}"
    return Resolution(Answer.HELD, text, start, 0.0, coverage=found.coverage, caveats=caveats)


def _missed(frame: Frame, last: Finding, marks: Sequence[SampleResult]) -> Resolution:
    """Describe a missed deadline by the last failure, which is more informative than the first."""
    met = rules.runs(marks, lambda mark: mark.answer is Answer.HELD)
    longest = max((run[-1].t - run[0].t for run in met if run[0].t <= frame.limit + EPSILON), default=0.0)
    held = f" (it held for {longest:.1f} s at most, {frame.hold_s:g} s wanted)" if longest > 0 else ""
    if longest >= frame.hold_s > 0:
        held = " (progress did not last)"
    text = f"not met within {frame.limit - frame.opens:g} s of {_origin(frame)}{held}: {last.reason}"
    return Resolution(Answer.VIOLATED, last.reason if last.overall else text, None, last.distance, last.unit)


def _origin(frame: Frame) -> str:
    return frame.origin or ("the last fault" if frame.trial == "faults" else f"the end of {frame.trial}")

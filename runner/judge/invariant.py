"""The result of a ``before``, ``during`` or ``always`` window, in which a condition must hold throughout."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from runner.judge import sample_results as rules
from runner.judge.expressions import conjuncts, predicates, progress_fact
from runner.judge.sample_results import EPSILON, Resolution, SampleResult, unknown
from runner.judge.window import Track, Window
from runner.predicates.predicate import Answer


def resolve_invariant(window: Window, track: Track) -> Resolution:
    """Decide whether one condition held throughout its evaluation window."""
    if track.cumulative:
        return _cumulative(window, track)
    frame = window.frame
    marks = rules.without_excused_gaps(track.marks, frame.spans, window.expectation.missing, frame.sample_s)
    failed = _untolerated(window, marks)
    if bad := [mark for mark in failed if mark.answer is Answer.VIOLATED]:
        worst = max((mark.finding for mark in bad), key=lambda finding: finding.distance or 0.0)
        counted = sum(not mark.finding.neutral for mark in track.marks)
        text = _dated(window, bad[0]) + (f" (in {len(bad)} of {counted} samples)" if len(bad) > 1 else "")
        if frame.tolerate_s:
            text += f", for longer than the tolerated {frame.tolerate_s:g} s"
        return Resolution(Answer.VIOLATED, text, None, worst.distance, worst.unit, failed_at=_time(bad[0]))
    if frame.cut_short:
        return window.incomplete()
    if failed:
        return unknown(_dated(window, failed[0]), failed[0].finding.remedy)
    if track.withdrawn:
        return unknown(track.withdrawn.reason, track.withdrawn.remedy)
    if undecided := _undecided_flaps(window, marks):
        return undecided
    last_held = next((mark.finding for mark in reversed(marks) if mark.answer is Answer.HELD), None)
    if last_held is None:
        finding = rules.nothing_examined(track.marks)
        return finding._replace(remedy=finding.remedy or "lengthen the window, or shorten 'tolerate'")
    tolerated = sum(mark.answer is Answer.VIOLATED for mark in marks)
    caveats: tuple[str, ...] = (
        (f"the condition failed in {tolerated} samples, within 'tolerate'",) if tolerated else ()
    )
    if frame.tolerate_s and any(progress_fact(part) for part in conjuncts(track.that)):
        caveats += ("'tolerate' adds to the time that 'progress' waits for a rise",)
    if empty := sum(mark.finding.neutral and not mark.finding.early for mark in marks):
        caveats += (f"there was no node to check in {empty} of {len(marks)} samples",)
    return Resolution(
        Answer.HELD,
        last_held.reason,
        None,
        0.0,
        coverage=last_held.coverage,
        caveats=last_held.caveats + caveats,
    )


def _undecided_flaps(window: Window, marks: Sequence[SampleResult]) -> Resolution | None:
    """Return unknown if consecutive flaps were each too short for a result, and together long enough."""
    frame, undecided_s = window.frame, 0.0
    for opens, closes in frame.spans if len(frame.spans) > 1 else ():
        inside = [mark.finding for mark in marks if opens - EPSILON <= mark.t <= closes + EPSILON]
        if any(not finding.early for finding in inside):
            undecided_s = 0.0
            continue
        undecided_s += closes - opens
        if inside and undecided_s > max(frame.stall_s, frame.tolerate_s):
            text = f"no result in the flaps up to {closes - frame.zero:.1f} s: {inside[-1].reason}"
            return unknown(text, "lengthen the flaps, or check the condition with 'always'")
    return None


def _untolerated(window: Window, marks: Sequence[SampleResult]) -> list[SampleResult]:
    """Return the failures and gaps that count, leaving out interruptions that ``tolerate`` allows."""
    frame = window.frame
    if not frame.tolerate_s:
        return [mark for mark in marks if _fails(mark)]
    untolerated: list[SampleResult] = []
    for opens, closes in frame.spans:
        inside = [mark for mark in marks if opens - EPSILON <= mark.t <= closes + EPSILON]
        held_times = [mark.t for mark in inside if mark.answer is Answer.HELD]
        for run in rules.runs(inside, _fails):
            failures = rules.runs(run, lambda mark: mark.answer is Answer.VIOLATED)
            untolerated += [
                m for part in failures if _observed_s(part) > frame.tolerate_s + EPSILON for m in part
            ]
            start = max((t for t in held_times if t <= run[0].t), default=opens)
            end = min((t for t in held_times if t > run[-1].t), default=closes)
            if end - start > frame.tolerate_s + 2 * frame.sample_s:
                untolerated += [mark for mark in run if mark.is_gap]
            if run[-1].t - run[0].t > frame.tolerate_s + EPSILON:
                untolerated.append(_unbounded(run[0], "poll more often ('every' in 'observe')"))
            elif window.phase == "always" and run[-1] is inside[-1]:
                untolerated.append(_unbounded(run[0], "lengthen the run with an 'after' expectation"))
    return untolerated + list(_failures_across_flaps(window, marks))


def _failures_across_flaps(window: Window, marks: Sequence[SampleResult]) -> Iterator[SampleResult]:
    """Yield the failures that go on from flap to flap for longer than tolerated, unless they end between."""
    frame = window.frame
    decided = [mark for mark in marks if not mark.finding.neutral] if len(frame.spans) > 1 else []
    for run in rules.runs(decided, _fails):
        first, last = run[0].t, run[-1].t
        parts = [min(last, b) - max(first, a) for a, b in frame.spans if a <= last and b >= first]
        if len(parts) > 1 and sum(parts) > frame.tolerate_s + EPSILON:
            yield _unbounded(run[0], "lengthen the flaps, or check the condition with 'always'")


def _fails(mark: SampleResult) -> bool:
    return mark.answer is Answer.VIOLATED or mark.is_gap


def _observed_s(failure: Sequence[SampleResult]) -> float:
    """Return the time from the first to the last observation of a failure."""
    first, last = (mark.finding.polled or mark.t for mark in (failure[0], failure[-1]))
    return last - first


def _unbounded(first: SampleResult, remedy: str) -> SampleResult:
    reason = f"{first.finding.reason}; the end of this failure was not observed"
    return SampleResult(first.t, first.finding._replace(answer=Answer.UNKNOWN, reason=reason, remedy=remedy))


def _cumulative(window: Window, track: Track) -> Resolution:
    """Resolve a condition on the window's whole history, which its last evaluation decides."""
    last, frame = track.last, window.frame
    if last is None:
        return window.incomplete() if frame.cut_short else rules.nothing_examined(())
    if _has_capped_share(track) and not frame.cut_short and (unobserved := window.unobserved_end()):
        return unobserved
    if last.answer is Answer.VIOLATED and track.awaits_witness and not frame.ran_to_plan:
        return unknown(f"the run ended early: {last.reason}", "repeat the run and let it finish")
    if last.answer is Answer.VIOLATED and not (frame.cut_short and track.awaits_witness):
        if track.awaits_witness and (unobserved := window.unobserved_end()):
            return unobserved
        first = SampleResult(track.first_violated or frame.closes, last)
        resolution = Resolution(Answer.VIOLATED, _dated(window, first), None, last.distance, last.unit)
        return resolution._replace(caveats=last.caveats, failed_at=_time(first))
    if frame.cut_short:
        return window.incomplete()
    if last.answer is not Answer.HELD:
        return unknown(last.reason, last.remedy)._replace(coverage=last.coverage)
    if not track.awaits_witness and (unobserved := window.unobserved_end()):
        return unobserved
    return Resolution(Answer.HELD, last.reason, None, 0.0, coverage=last.coverage, caveats=last.caveats)


def _has_capped_share(track: Track) -> bool:
    """Return whether ``exactly`` or ``at most`` lets a later event change the result in either direction."""
    return any(one.has_capped_share() for one in predicates(track.that))


def _time(mark: SampleResult) -> float | None:
    return None if mark.finding.overall else mark.t


def _dated(window: Window, mark: SampleResult) -> str:
    when = "" if mark.finding.overall else f"at {mark.t - window.frame.zero:.1f} s: "
    return when + mark.finding.reason

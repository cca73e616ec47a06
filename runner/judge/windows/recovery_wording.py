"""The result of an ``after`` window in words: its reason, remedy and caveats."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from math import inf

from runner.evidence.findings import advice
from runner.evidence.findings.finding import Answer
from runner.evidence.observed.visibility import exceeds_resolution
from runner.judge.excuses.other_faults import EDGE_S
from runner.judge.signals import sample_results as rules
from runner.judge.signals.sample_results import EPSILON, POLL_MORE, SampleResult
from runner.judge.signals.signal import Seen
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.frame import Frame
from runner.judge.windows.window import Track, Window
from runner.judge.windows.window_rules import Recovery
from runner.judge.windows.wording import Wording, cut_short, nothing_examined

_BETWEEN_POLLS = "the deadline fell between two observations"


def refuted(window: Window, failure: SampleResult) -> Wording:
    """Describe a counterexample."""
    return _violated(when(window.frame, failure.t), failure)


def held(window: Window, track: Track, evaluation: Evaluation) -> Wording:
    """Describe a recovery, and date it."""
    last_pass = next(sample.finding for sample in reversed(track.all_results) if sample.answer is Answer.HELD)
    start = evaluation.recovery.date or 0.0
    timing = _timing_caveats(window, evaluation, start) if track is window.joint_track else []
    # The first sample may still leave out the fault's targets.
    first_checks = {results.periods()[0][0] for results in window.nodes.values()}
    early_passes = (one.t for one in track.sample_results[:2] if one.answer is Answer.HELD)
    start = max([start, *first_checks.intersection(early_passes)])
    start = track.hidden.shown_at(start)
    if track.is_irreversible:  # the poll that it waited for shows that nothing had happened meanwhile
        earlier = (one for one in reversed(track.sample_results) if one.t < start)
        start = min((one.t for one in takewhile(lambda one: one.finding.early, earlier)), default=start)
    caveats = (*last_pass.caveats, *timing)
    text = f"holds from {when(window.frame, start)}"
    return Wording(text, start=start, distance=0.0, coverage=last_pass.coverage, caveats=caveats)


def _timing_caveats(window: Window, evaluation: Evaluation, start: float) -> list[str]:
    frame, caveats = window.frame, []
    if relapse := evaluation.recovery.relapse:
        caveats.append(f"the condition was first met {when(frame, relapse.met_at)}, but did not last")
    if start < (evaluation.recovery.start or start):
        caveats.append("a later fault interrupted the hold, which was complete only after that fault")
    samples = window.joint_track.sample_results
    failures = [sample.t for sample in samples if sample.answer is Answer.VIOLATED and sample.t > start]
    if brief := [t for t in failures if t < frame.excused_from]:
        caveats.append(f"the condition failed again in {len(brief)} samples, first {when(frame, brief[0])}")
    elif lapses := evaluation.recovery.lapses:
        caveats.append(f"a node was briefly unresponsive {when(frame, lapses[0][0])}")
    if frame.excused_from + EDGE_S < frame.closes - frame.sample_s:
        fault, *_ = min(frame.others.excusing, key=lambda period: period[1])
        excused = f"; the condition then failed in {len(failures) - len(brief)} samples"
        caveats.append(f"a relapse does not count once '{fault}' is active" + excused * (failures != brief))
    if frame.cut_short and not window.expectation.standard:
        watched = f"{window.end - frame.opens:.0f} of {frame.closes - frame.opens:.0f} s"
        caveats.append(f"the run ended early, so the recovery was watched for {watched}")
    if (earlier := evaluation.without_gaps().recovery.start) is not None and earlier < start:
        caveats.append(f"it may have recovered {when(frame, earlier)}, but its result was then unknown")
    return caveats


def violation(window: Window, track: Track, evaluation: Evaluation) -> Wording:
    """Describe a condition that keeps failing briefly, relapsed, or missed its deadline."""
    frame, samples, recovery = window.frame, track.all_results, evaluation.without_gaps().recovery
    if recovery.has_lasted and recovery.lapses:
        lapses = recovery.lapses
        last_inside = max((start for start, _ in lapses if start <= frame.closes), default=lapses[0][0])
        last = next(sample for sample in samples if sample.t >= last_inside - EPSILON)
        text = (
            f"met {when(frame, recovery.start or 0.0)}, but kept failing: {len(lapses)} times, "
            f"from {lapses[0][0] - frame.opens:.1f} s to {lapses[-1][1] - frame.opens:.1f} s"
        )
        return _violated(text, last)._replace(recurs=True)
    if lost := recovery.relapse:
        samples = [sample for sample in samples if sample.t >= lost.lost_at]
        passes = evaluation.signal.spans(Seen.MET)
        met_again = (
            one.t
            for one in track.sample_results
            if one.t > lost.lost_at and one.answer is Answer.HELD and one.t in passes
        )
        end = next((f"{t - frame.opens:.1f} s" for t in met_again), "the end of the window")
        text = f"met {when(frame, lost.met_at)}, but lost from {lost.lost_at - frame.opens:.1f} s to {end}"
    else:
        text = f"not met within {frame.deadline - frame.opens:g} s of {_origin(frame)}"
        text += _hold_note(frame, samples)
    failure = _failure_at_deadline(frame, samples)
    late = late_recovery(window)
    later = "" if late is None else f"; it recovered later, after {late - frame.opens:.1f} s"
    return _violated(text, failure, later)


def _hold_note(frame: Frame, samples: Sequence[SampleResult]) -> str:
    """Explain why the longest pass that began by the deadline was no recovery."""
    passes = rules.runs(samples, lambda sample: sample.is_clear)
    longest_s = max(
        (run[-1].t - run[0].t for run in passes if run[0].t <= frame.deadline + EPSILON), default=0.0
    )
    if longest_s >= frame.hold_s > 0:
        return " (progress did not last)"
    longest_s = min(longest_s, frame.hold_s - 0.1)  # rounding must not reach the hold
    return f" (it held for {longest_s:.1f} s at most, {frame.hold_s:g} s wanted)" if longest_s > 0 else ""


def _failure_at_deadline(frame: Frame, samples: Sequence[SampleResult]) -> SampleResult:
    """Choose the failure to quote: that at the deadline, else the next one, else the last one before."""
    known = [sample for sample in samples if sample.answer is not Answer.UNKNOWN]
    at_deadline = max(0, sum(sample.t <= frame.deadline + EPSILON for sample in known) - 1)
    if any(one.is_gap and known[at_deadline].t < one.t <= frame.deadline for one in samples):
        at_deadline += 1  # the nodes were in another state by then
    return next(
        sample for sample in [*known[at_deadline:], *reversed(known)] if sample.answer is Answer.VIOLATED
    )


def undecided(window: Window, track: Track, evaluation: Evaluation) -> Wording:
    """Explain why neither a recovery nor a violation is certain."""
    frame, samples, recovery = window.frame, track.sample_results, evaluation.recovery
    gaps = evaluation.gaps
    if recovery.outlasts_excuse:
        fault, *_ = max(frame.others.excusing, key=lambda period: period[1])
        text = f"met {when(frame, recovery.start or 0.0)}, but not again after '{fault}'"
        remedy = advice.EXPECT_RECOVERY.format(fault.partition(".")[0])
        return Wording(f"{text}: {samples[-1].finding.reason}", remedy)
    if recovery.has_lasted and gaps.overlapping(recovery.start or 0.0):
        gap = rules.gap_in(samples, gaps[-1])
        return Wording(
            f"met {when(frame, recovery.start or 0.0)}, but not seen to last: {gap.reason}", gap.remedy
        )
    if recovery.has_lasted and not frame.cut_short:
        if evaluation.ends_failing(recovery):
            text = f"met {when(frame, recovery.start or 0.0)}, but failing again as the run ended"
            return Wording(f"{text}: {samples[-1].finding.reason}", advice.LONGER_RUN)
        text = f"met {when(frame, recovery.start or 0.0)}, but failed briefly several times"
        return Wording(f"{text}, and was not seen to stop doing so", advice.LONGER_DEADLINE)
    if frame.cut_short:
        last_seen = f"; last seen: {samples[-1].finding.reason}" if samples else ""
        return cut_short(window, last_seen)
    if recovery.start is not None:
        return Wording(
            "the window closed before the recovery had lasted", f"{advice.LONGER_DEADLINE} or 'hold'"
        )
    if not gaps and (evaluation.late_recovery.start or inf) < frame.deadline + frame.sample_s:
        return Wording(_BETWEEN_POLLS, POLL_MORE)
    if gaps:  # a node that was unknown only at first is not the cause
        gap = rules.gap_in(samples[::-1], (gaps.overlapping(frame.opens, frame.deadline) or gaps)[-1])
        return Wording(gap.reason, gap.remedy)
    if samples and samples[-1].finding.early:
        return nothing_examined(samples)
    unknown = [one for one in samples if one.is_gap] or [one for one in samples if one.finding.neutral]
    if samples and not unknown:
        return Wording(_BETWEEN_POLLS, POLL_MORE)
    return nothing_examined(unknown)


def late_recovery(window: Window) -> float | None:
    """Return when all conditions recovered after a missed deadline, for the hold or beyond the resolution."""
    late = window.so_far(window.joint_track).late_recovery if window.phase == "after" else Recovery()
    if late.start is None or late.start <= window.frame.deadline:
        return None
    if late.has_lasted or exceeds_resolution(late.last_met - late.start, window.frame.sample_s):
        return rules.without_lag(window.joint_track.all_results, late.start, window.frame.deadline)
    return None


def _violated(course: str, failure: SampleResult, later: str = "") -> Wording:
    """Return a violation at a sample. A finding about the whole run keeps its own reason, and has no time."""
    finding = failure.finding
    found = Wording(finding.reason, distance=finding.distance, unit=finding.unit)
    if finding.overall:
        return found
    return found._replace(reason=f"{course}: {finding.reason}{later}", failed_at=failure.t, course=course)


def when(frame: Frame, t: float) -> str:
    """Give a time relative to the end of the fault."""
    return f"{abs(t - frame.opens):.1f} s {'before' if t < frame.opens - 0.05 else 'after'} {_origin(frame)}"


def _origin(frame: Frame) -> str:
    return frame.origin or (
        "the last fault" if frame.occurrence == "faults" else f"the end of {frame.occurrence}"
    )

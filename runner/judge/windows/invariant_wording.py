"""The result of a ``before``, ``during`` or ``always`` window in words: its reason, remedy and caveats."""

from __future__ import annotations

from collections.abc import Sequence

from runner.evidence.findings import advice
from runner.evidence.findings.finding import Answer
from runner.evidence.findings.spans import Span, Spans
from runner.judge.signals import sample_results as rules
from runner.judge.signals.expressions import conjuncts, progress_fact
from runner.judge.signals.sample_results import SampleResult
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.window import Track, Window
from runner.judge.windows.wording import Wording


def held(window: Window, track: Track) -> Wording:
    """Describe a condition that was met throughout."""
    if track.cumulative and (finding := track.last):
        return Wording(finding.reason, distance=0.0, coverage=finding.coverage, caveats=finding.caveats)
    samples = track.sample_results
    last = next(sample.finding for sample in reversed(samples) if sample.answer is Answer.HELD)
    caveats = [*last.caveats, *filter(None, [track.exempted_failure])]
    if tolerated := sum(sample.answer is Answer.VIOLATED for sample in samples):
        limit = "the failover limit" if window.frame.is_watch else "'tolerate'"
        caveats.append(f"the condition failed in {tolerated} samples, within {limit}")
    has_own_tolerance = window.frame.tolerate_s and not window.frame.is_watch
    if has_own_tolerance and any(progress_fact(part) for part in conjuncts(track.that)):
        caveats.append("'tolerate' adds to the time that 'progress' waits for a rise")
    if idle := sum(sample.finding.neutral and not sample.finding.early for sample in samples):
        caveats.append(f"there was no node to check in {idle} of {len(samples)} samples")
    return Wording(last.reason, distance=0.0, coverage=last.coverage, caveats=tuple(caveats))


def _samples_in(track: Track, failures: Sequence[Span]) -> list[SampleResult]:
    """Return the samples that show these failures, which may be dated by an earlier poll."""
    spans = Spans(failures)
    return [
        sample
        for sample in track.sample_results
        if (sample.answer is Answer.VIOLATED or sample.is_gap)
        and spans.overlapping(min(sample.t, sample.finding.polled or sample.t), sample.t)
    ]


def violation(window: Window, track: Track, failures: Sequence[Span]) -> Wording:
    """Return a violation with the time and reason of its first sample, and the greatest distance of any."""
    samples = _samples_in(track, failures) or _samples_in(
        track, [(failures[0][0] - window.frame.sample_s, window.end)]
    )
    failed = [sample for sample in samples if sample.answer is Answer.VIOLATED] or samples
    worst = max((sample.finding for sample in failed), key=lambda finding: finding.distance or 0.0)
    text = _timed_reason(window, failed[0])
    if len(failed) > 1:
        text += (
            f" (in {len(failed)} of {sum(not one.finding.neutral for one in track.sample_results)} samples)"
        )
    if window.frame.is_watch and all(end - start <= window.frame.tolerate_s for start, end in failures):
        text += f", {len(failures)} times without a fault"
    elif window.frame.tolerate_s:
        text += f", for longer than the tolerated {window.frame.tolerate_s:g} s"
    failed_at, recurs = failed[0].failed_at, failed[0].is_gap
    if failed_at and (excess := failed[0].finding.excess):
        failed_at = min(failed_at, max(excess.since, failures[0][0]))
    return Wording(text, distance=worst.distance, unit=worst.unit, failed_at=failed_at, recurs=recurs)


def possible_violation(window: Window, track: Track, evaluation: Evaluation, failure: Span) -> Wording:
    """Explain a failure that may have broken the rule in a gap, between flaps, or after the run."""
    seen = [sample for sample in _samples_in(track, [failure]) if sample.answer is Answer.VIOLATED]
    gaps = evaluation.gaps.overlapping(*failure)
    gap = rules.gap_in(track.sample_results, gaps[0] if gaps else failure)
    if not seen or (gaps and any(sample.is_gap for sample in _samples_in(track, gaps))):
        at = next(
            (sample.t for sample in _samples_in(track, gaps or [failure]) if sample.is_gap),
            (gaps or [failure])[0][0],
        )
        return Wording(_timed_reason(window, SampleResult(at, gap)), gap.remedy)
    if gaps:
        remedy = "poll more often ('every' in 'observe')"
    elif window.phase == "always":
        remedy = advice.LONGER_RUN
    else:
        remedy = f"lengthen the flaps{advice.OR_ALWAYS}"
    return Wording(f"{_timed_reason(window, seen[0])}; the end of this failure was not observed", remedy)


def refuted(window: Window, failure: SampleResult) -> Wording:
    """Describe a counterexample."""
    finding = failure.finding
    return Wording(
        _timed_reason(window, failure),
        distance=finding.distance,
        unit=finding.unit,
        caveats=finding.caveats,
        failed_at=failure.failed_at,
    )


def _timed_reason(window: Window, sample: SampleResult) -> str:
    when = "" if sample.finding.overall else f"at {sample.t - window.frame.zero:.1f} s: "
    return when + sample.finding.reason

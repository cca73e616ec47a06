"""The result of a ``before``, ``during`` or ``always`` window in words: its reason, remedy and caveats."""

from __future__ import annotations

from collections.abc import Sequence

from runner.judge.excuses import doubts
from runner.judge.excuses.refutations import refutation_of
from runner.judge.findings import advice
from runner.judge.findings.share import names
from runner.judge.findings.spans import Span, Spans
from runner.judge.signals import sample_results as rules
from runner.judge.signals.expressions import conjuncts, progress_fact
from runner.judge.signals.sample_results import EPSILON, Resolution, SampleResult, unknown
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.window import Track, Window
from runner.predicates.predicate import Answer


def resolve_invariant(window: Window, track: Track) -> Resolution:
    """Decide whether one condition held throughout its window."""
    evaluation = doubts.evaluation_of(window, track, refutation_of(window, track))
    answer, failures = evaluation.throughout(is_open_ended=window.phase == "always")
    if evaluation.refutation:
        failure, excuse = evaluation.refutation
        violation = _violation(window, track, failures) if failures else _refuted(window, failure)
        return violation if answer is Answer.VIOLATED else doubts.excused(violation, excuse)
    if track.cumulative:
        return _unrefuted_history(window, track, answer)
    if answer is Answer.VIOLATED:
        return _violation(window, track, failures)
    if answer is Answer.UNKNOWN:
        plain_answer, violations = evaluation.without_doubt().throughout()
        if plain_answer is Answer.VIOLATED:
            return doubts.excused(
                _violation(window, track, violations), doubts.main_excuse(window, *violations[0])
            )
    if window.frame.cut_short:
        return window.incomplete()
    if answer is Answer.UNKNOWN:
        return _possible_violation(window, track, evaluation, failures[0])
    if track.withdrawn:
        return unknown(track.withdrawn.reason, track.withdrawn.remedy)
    return _undecided_flaps(window, track.sample_results) or _held(window, track)


def _held(window: Window, track: Track) -> Resolution:
    samples = track.sample_results
    last = next((sample.finding for sample in reversed(samples) if sample.answer is Answer.HELD), None)
    if last is None:
        nothing = rules.nothing_examined(samples)
        return nothing._replace(remedy=nothing.remedy or "lengthen the window, or shorten 'tolerate'")
    caveats = [*last.caveats, *filter(None, [track.exempted_failure])]
    if tolerated := sum(sample.answer is Answer.VIOLATED for sample in samples):
        caveats.append(f"the condition failed in {tolerated} samples, within 'tolerate'")
    if window.frame.tolerate_s and any(progress_fact(part) for part in conjuncts(track.that)):
        caveats.append("'tolerate' adds to the time that 'progress' waits for a rise")
    if idle := sum(sample.finding.neutral and not sample.finding.early for sample in samples):
        caveats.append(f"there was no node to check in {idle} of {len(samples)} samples")
    return Resolution(Answer.HELD, last.reason, distance=0.0, coverage=last.coverage, caveats=tuple(caveats))


def _samples_in(track: Track, failures: Sequence[Span]) -> list[SampleResult]:
    """Return the samples that show these failures, which may be dated by an earlier poll."""
    spans = Spans(failures)
    return [
        sample
        for sample in track.sample_results
        if (sample.answer is Answer.VIOLATED or sample.is_gap)
        and spans.overlapping(min(sample.t, sample.finding.polled or sample.t), sample.t)
    ]


def _violation(window: Window, track: Track, failures: Sequence[Span]) -> Resolution:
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
    if window.frame.tolerate_s:
        text += f", for longer than the tolerated {window.frame.tolerate_s:g} s"
    failed_at, recurs = failed[0].failed_at, failed[0].is_gap
    return Resolution(
        Answer.VIOLATED, text, distance=worst.distance, unit=worst.unit, failed_at=failed_at, recurs=recurs
    )


def _possible_violation(window: Window, track: Track, evaluation: Evaluation, failure: Span) -> Resolution:
    """Explain a failure that may have broken the rule in a gap, between flaps, or after the run."""
    seen = [sample for sample in _samples_in(track, [failure]) if sample.answer is Answer.VIOLATED]
    gaps = evaluation.gaps.overlapping(*failure)
    gap = rules.gap_in(track.sample_results, gaps[0] if gaps else failure)
    if not seen or (gaps and any(sample.is_gap for sample in _samples_in(track, gaps))):
        at = next(
            (sample.t for sample in _samples_in(track, gaps or [failure]) if sample.is_gap),
            (gaps or [failure])[0][0],
        )
        return unknown(_timed_reason(window, SampleResult(at, gap)), gap.remedy)
    if gaps:
        remedy = "poll more often ('every' in 'observe')"
    elif window.phase == "always":
        remedy = advice.LONGER_RUN
    else:
        remedy = "lengthen the flaps, or check the condition with 'always'"
    return unknown(f"{_timed_reason(window, seen[0])}; the end of this failure was not observed", remedy)


def _undecided_flaps(window: Window, samples: Sequence[SampleResult]) -> Resolution | None:
    """Return unknown if consecutive flaps, each too short for a result, could hide a violation."""
    frame, undecided_s = window.frame, 0.0
    for opens, closes in frame.spans if len(frame.spans) > 1 else ():
        findings = [
            one.finding for one in samples if opens - EPSILON <= one.t <= closes + EPSILON and not one.is_gap
        ]
        undecided_s = undecided_s + closes - opens if all(finding.early for finding in findings) else 0.0
        if findings and undecided_s > max(frame.stall_s, frame.tolerate_s):
            text = f"no result in the flaps up to {closes - frame.zero:.1f} s: {findings[-1].reason}"
            return unknown(text, "lengthen the flaps, or check the condition with 'always'")
    return None


def _refuted(window: Window, failure: SampleResult) -> Resolution:
    finding = failure.finding
    return Resolution(
        Answer.VIOLATED,
        _timed_reason(window, failure),
        distance=finding.distance,
        unit=finding.unit,
        caveats=finding.caveats,
        failed_at=failure.failed_at,
    )


def _unrefuted_history(window: Window, track: Track, answer: Answer) -> Resolution:
    finding = track.last
    if window.frame.cut_short:
        return window.incomplete()
    if finding is None:
        return rules.nothing_examined(())
    if finding.answer is Answer.UNKNOWN:
        return unknown(finding.reason, finding.remedy)._replace(coverage=finding.coverage)
    if answer is not Answer.HELD or finding.answer is not Answer.HELD:
        return window.unobserved_end() or unknown(
            f"the run ended early: {finding.reason}", "repeat the run and let it finish"
        )
    unexamined = [node for node in window.still_starting() if node not in finding.nodes]
    if unexamined and track.awaits_witness and finding.per_node:
        return unknown(f"the run ended while {names(unexamined)} was starting", "let the run finish")
    return Resolution(
        Answer.HELD, finding.reason, distance=0.0, coverage=finding.coverage, caveats=finding.caveats
    )


def _timed_reason(window: Window, sample: SampleResult) -> str:
    when = "" if sample.finding.overall else f"at {sample.t - window.frame.zero:.1f} s: "
    return when + sample.finding.reason

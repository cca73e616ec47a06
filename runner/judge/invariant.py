"""The result of a ``before``, ``during`` or ``always`` window, in which a condition must hold throughout."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from runner.judge import sample_results as rules
from runner.judge.expressions import conjuncts, predicates, progress_fact
from runner.judge.sample_results import EPSILON, Resolution, SampleResult, unknown
from runner.judge.window import Track, Window
from runner.predicates.predicate import Answer


def resolve_invariant(window: Window, track: Track) -> Resolution:
    """Decide whether one condition held throughout its evaluation window.

    ``track`` has the condition's results. A failure that lasts longer than ``tolerate`` is a violation. The
    result is unknown if the window was cut short, has no confirmed pass, or has a gap in its observations
    beyond what the expectation allows (``missing``).
    """
    if track.cumulative:
        return _resolve_cumulative(window, track)
    frame = window.frame
    samples = rules.without_excused_gaps(
        track.sample_results, frame.spans, window.expectation.missing, frame.sample_s
    )
    untolerated = _untolerated(window, samples)
    if violations := [sample for sample in untolerated if sample.answer is Answer.VIOLATED]:
        return _violation(window, track, violations)
    if failure := track.counterexample:  # however brief, it is not tolerated
        return Resolution(Answer.VIOLATED, _timed_reason(window, failure), failed_at=failure.t)
    if frame.cut_short:
        return window.incomplete()
    if untolerated:
        return unknown(_timed_reason(window, untolerated[0]), untolerated[0].finding.remedy)
    # The samples held only provisionally, and the window closed before that was confirmed.
    if track.withdrawn:
        return unknown(track.withdrawn.reason, track.withdrawn.remedy)
    if undecided := _undecided_flaps(window, samples):
        return undecided
    last_held = next((sample.finding for sample in reversed(samples) if sample.answer is Answer.HELD), None)
    if last_held is None:
        resolution = rules.nothing_examined(track.sample_results)
        return resolution._replace(remedy=resolution.remedy or "lengthen the window, or shorten 'tolerate'")
    caveats = _caveats_of_pass(window, track, samples)
    return Resolution(
        Answer.HELD,
        last_held.reason,
        distance=0.0,
        coverage=last_held.coverage,
        caveats=last_held.caveats + caveats,
    )


def _caveats_of_pass(window: Window, track: Track, samples: Sequence[SampleResult]) -> tuple[str, ...]:
    """Return the caveats of a condition that held: the effects of ``tolerate``, and samples without nodes."""
    caveats: tuple[str, ...] = ()
    if tolerated_count := sum(sample.answer is Answer.VIOLATED for sample in samples):
        caveats += (f"the condition failed in {tolerated_count} samples, within 'tolerate'",)
    if window.frame.tolerate_s and any(progress_fact(part) for part in conjuncts(track.that)):
        caveats += ("'tolerate' adds to the time that 'progress' waits for a rise",)
    # A neutral result that did not merely come too early means that no target was running.
    if without_targets := sum(sample.finding.neutral and not sample.finding.early for sample in samples):
        caveats += (f"there was no node to check in {without_targets} of {len(samples)} samples",)
    return caveats


def _undecided_flaps(window: Window, samples: Sequence[SampleResult]) -> Resolution | None:
    """Return unknown if the flaps of a fault were too short for the condition to give a result.

    A flap is one active period of a flapping fault. For example, a check on progress may need 3 s, so in a
    flap of 1 s each of its findings is too ``early``. One such flap is harmless. But once consecutive ones
    add up to more than the stall time and ``tolerate``, they could hide a violation. Return None otherwise,
    or if the fault does not flap.
    """
    frame, undecided_s = window.frame, 0.0
    flaps = frame.spans if len(frame.spans) > 1 else ()
    for opens, closes in flaps:
        flap_findings = [
            sample.finding for sample in samples if opens - EPSILON <= sample.t <= closes + EPSILON
        ]
        if any(not finding.early for finding in flap_findings):
            undecided_s = 0.0
            continue
        undecided_s += closes - opens
        if flap_findings and undecided_s > max(frame.stall_s, frame.tolerate_s):
            timeline_s = closes - frame.zero
            text = f"no result in the flaps up to {timeline_s:.1f} s: {flap_findings[-1].reason}"
            return unknown(text, "lengthen the flaps, or check the condition with 'always'")
    return None


def _untolerated(window: Window, samples: Sequence[SampleResult]) -> list[SampleResult]:
    """Return the failures and gaps that count, leaving out interruptions that ``tolerate`` allows.

    A window has one span, or one for each flap (active period) of a flapping fault.
    """
    frame = window.frame
    if not frame.tolerate_s:
        return [sample for sample in samples if _fails(sample)]
    untolerated: list[SampleResult] = []
    for opens, closes in frame.spans:
        untolerated += _untolerated_in_span(window, samples, opens, closes)
    return untolerated + list(_failures_across_flaps(window, samples))


def _untolerated_in_span(
    window: Window, samples: Sequence[SampleResult], opens: float, closes: float
) -> list[SampleResult]:
    """Return the results from ``opens`` to ``closes`` that ``tolerate`` does not excuse.

    An interruption is a series of consecutive samples that are violated or unobserved (gaps). If it contains
    an unbroken violation that outlasts ``tolerate``, those samples are returned. If it merely may have lasted
    too long, an unknown result is returned for it.
    """
    frame = window.frame
    untolerated: list[SampleResult] = []
    span_samples = [sample for sample in samples if opens - EPSILON <= sample.t <= closes + EPSILON]
    held_times = [sample.t for sample in span_samples if sample.answer is Answer.HELD]
    for interruption in rules.runs(span_samples, _fails):
        untolerated += _overlong_failures(interruption, frame.tolerate_s)
        # A gap could hide an overlong failure if the passes around the interruption are too far apart.
        # Allow one sampling interval on each side.
        held_before = max((t for t in held_times if t <= interruption[0].t), default=opens)
        held_after = min((t for t in held_times if t > interruption[-1].t), default=closes)
        if held_after - held_before > frame.tolerate_s + 2 * frame.sample_s:
            untolerated += [sample for sample in interruption if sample.is_gap]
        # The result is unknown if the interruption as a whole is too long, or if the run ends during it.
        if interruption[-1].t - interruption[0].t > frame.tolerate_s + EPSILON:
            untolerated.append(_as_open_ended_gap(interruption[0], "poll more often ('every' in 'observe')"))
        elif window.phase == "always" and interruption[-1] is span_samples[-1]:
            untolerated.append(
                _as_open_ended_gap(interruption[0], "lengthen the run with an 'after' expectation")
            )
    return untolerated


def _overlong_failures(samples: Sequence[SampleResult], tolerate_s: float) -> Iterator[SampleResult]:
    """Yield the samples of each unbroken series of violations that was observed for over ``tolerate_s``."""
    for failure in rules.runs(samples, lambda sample: sample.answer is Answer.VIOLATED):
        if _observed_s(failure) > tolerate_s + EPSILON:
            yield from failure


def _failures_across_flaps(window: Window, samples: Sequence[SampleResult]) -> Iterator[SampleResult]:
    """Yield an unknown result for each failure that spans several flaps and, in total, exceeds ``tolerate``.

    A flap is one active period of a flapping fault. The condition is not checked between the flaps, so the
    failure may have ended there. That makes it unknown rather than a violation.
    """
    frame = window.frame
    if len(frame.spans) <= 1:  # a window has one span per flap
        return
    # A neutral sample came too early or had no node to check, so it does not end a failure.
    non_neutral = [sample for sample in samples if not sample.finding.neutral]
    for interruption in rules.runs(non_neutral, _fails):
        failed_from, failed_until = interruption[0].t, interruption[-1].t
        durations = [
            min(failed_until, closes) - max(failed_from, opens)
            for opens, closes in frame.spans
            if opens <= failed_until and closes >= failed_from
        ]
        if len(durations) > 1 and sum(durations) > frame.tolerate_s + EPSILON:
            yield _as_open_ended_gap(
                interruption[0], "lengthen the flaps, or check the condition with 'always'"
            )


def _fails(sample: SampleResult) -> bool:
    return sample.answer is Answer.VIOLATED or sample.is_gap


def _observed_s(failure: Sequence[SampleResult]) -> float:
    """Return the time from the first to the last observation of a failure."""
    # ``polled`` is when a sample's facts were requested, if they are polled less often than samples.
    first = failure[0].finding.polled or failure[0].t
    last = failure[-1].finding.polled or failure[-1].t
    return last - first


def _as_open_ended_gap(first: SampleResult, remedy: str) -> SampleResult:
    """Turn the first sample of a failure whose end was not observed into a gap."""
    reason = f"{first.finding.reason}; the end of this failure was not observed"
    return SampleResult(first.t, first.finding._replace(answer=Answer.UNKNOWN, reason=reason, remedy=remedy))


def _violation(window: Window, track: Track, violations: list[SampleResult]) -> Resolution:
    """Return the violated result for the failed samples in ``violations``.

    It has the time and reason of the first failure, and the largest ``distance`` by which any of them missed
    the condition's bound.
    """
    first = violations[0]
    worst = max((sample.finding for sample in violations), key=lambda finding: finding.distance or 0.0)
    text = _timed_reason(window, first)
    if len(violations) > 1:
        sample_count = sum(not sample.finding.neutral for sample in track.sample_results)
        text += f" (in {len(violations)} of {sample_count} samples)"
    if window.frame.tolerate_s:
        text += f", for longer than the tolerated {window.frame.tolerate_s:g} s"
    return Resolution(
        Answer.VIOLATED, text, distance=worst.distance, unit=worst.unit, failed_at=_failure_time(first)
    )


def _resolve_cumulative(window: Window, track: Track) -> Resolution:
    """Decide a condition on the window's whole history, such as "this log line appears".

    Each evaluation covers everything so far, so the last one decides. An event that was seen is certain. But
    "no event was seen" is reliable only if the window was observed to its end; otherwise the result is
    unknown. That applies both to a required event that is missing and to a forbidden one that is absent.
    """
    finding, frame = track.last, window.frame
    if finding is None:
        return window.incomplete() if frame.cut_short else rules.nothing_examined(())
    # With ``exactly`` or ``at most``, an unobserved event could change the result either way.
    if _has_capped_share(track) and not frame.cut_short and (unobserved := window.unobserved_end()):
        return unobserved
    requires_event = track.awaits_witness
    is_event_missing = finding.answer is Answer.VIOLATED and requires_event
    if is_event_missing and (undecided := _unknown_if_incomplete(window, finding.reason)):
        return undecided
    if finding.answer is Answer.VIOLATED:
        violation = SampleResult(track.first_violated or frame.closes, finding)
        return Resolution(
            Answer.VIOLATED,
            _timed_reason(window, violation),
            distance=finding.distance,
            unit=finding.unit,
            caveats=finding.caveats,
            failed_at=_failure_time(violation),
        )
    if frame.cut_short:
        return window.incomplete()
    if finding.answer is not Answer.HELD:
        return unknown(finding.reason, finding.remedy)._replace(coverage=finding.coverage)
    # No forbidden event was seen, but one may have come after the last sample.
    if not requires_event and (unobserved := window.unobserved_end()):
        return unobserved
    return Resolution(
        Answer.HELD, finding.reason, distance=0.0, coverage=finding.coverage, caveats=finding.caveats
    )


def _unknown_if_incomplete(window: Window, reason: str) -> Resolution | None:
    """Return unknown if a required event may be missing because the run or its observation ended early.

    Return None if both were complete. ``reason`` describes the missing event.
    """
    if not window.frame.ran_to_plan:
        return unknown(f"the run ended early: {reason}", "repeat the run and let it finish")
    if window.frame.cut_short:
        return window.incomplete()
    return window.unobserved_end()


def _has_capped_share(track: Track) -> bool:
    """Return whether ``exactly`` or ``at most`` lets a later event change the result in either direction."""
    return any(predicate.has_capped_share() for predicate in predicates(track.that))


def _failure_time(sample: SampleResult) -> float | None:
    return None if sample.finding.overall else sample.t


def _timed_reason(window: Window, sample: SampleResult) -> str:
    """Return a sample's reason, prefixed with its time unless it is about the whole run."""
    when = "" if sample.finding.overall else f"at {sample.t - window.frame.zero:.1f} s: "
    return when + sample.finding.reason

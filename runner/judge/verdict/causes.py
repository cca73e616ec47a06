"""The typed causes of a violated window."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from math import inf

from faults.fields import has_selector
from faults.select import describe
from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.share import grouped
from runner.judge.signals.expressions import bare_cause, leaves
from runner.judge.signals.sample_results import Resolution, SampleResult
from runner.judge.windows.window import Track, Window
from runner.records.cause import Cause, Observation, observations
from runner.scenario.model import All, Named, Not, That


def causes_of(window: Window, joint: Resolution, members: Sequence[Resolution]) -> tuple[Cause, ...]:
    """Return the causes of a violated window, without duplicates.

    An expectation may list several conditions, and ``members`` has the result of each. Normally the violated
    conditions are blamed. But they may be violated only in combination, for example if each held at some time
    but never all at once. Then every condition that failed at some time is blamed, except those that
    had recovered before the failure that decided a recovery.
    """
    member_results = list(zip(window.member_tracks, members, strict=True))
    violated = [(track, result) for track, result in member_results if result.answer is Answer.VIOLATED]
    blamed = violated or [(track, joint) for track in _deciding_tracks(window, joint)] or member_results
    return tuple(dict.fromkeys(cause for track, result in blamed for cause in _causes(window, track, result)))


def causes_at_run_end(window: Window, finding: Finding, earlier: Sequence[Cause]) -> list[Cause]:
    """Return the causes of the last observations' failure, unless ``earlier`` shows that failure already."""
    refuted = {(one.condition, one.fact) for one in earlier if one.kind != "unresponsive"}
    failing = {node: text for node, (_, text) in finding.nodes.items()}
    return [
        replace(
            cause,
            reason=finding.reason,
            expression=as_written(leaf),
            nodes=tuple(failing),
            seen=observations(failing),
        )
        for cause in finding.causes
        if (cause.condition, cause.fact) not in refuted
        for leaf in leaves(window.expectation.that)
        if bare_cause(leaf) == cause
    ]


def _deciding_tracks(window: Window, joint: Resolution) -> list[Track]:
    """Return the conditions of a recovery that failed in its decisive failure or relapse, or at its end."""
    if window.phase != "after" or joint.failed_at is None:
        return []
    recovery, samples = window.so_far(window.joint_track).recovery, window.joint_track.all_results
    passes = [one.t for one in samples if one.answer is Answer.HELD]
    start = min(joint.failed_at, recovery.relapse.lost_at if recovery.relapse else inf)
    end = next((t for t in passes if t > joint.failed_at), inf)
    if joint.recurs and recovery.lapses:
        start, end = min(start, recovery.lapses[0][0]), inf
    return [
        track
        for track in window.member_tracks
        if _lasts(window, track, joint)
        or any(start <= one.t < end and one.answer is Answer.VIOLATED for one in track.all_results)
    ]


def as_written(that: That) -> str:
    """Format a condition on one line, in the scenario's syntax."""
    if isinstance(that, Named):
        return that.text or that.predicate.name
    if isinstance(that, Not):
        return f"not {as_written(that.inner)}"
    if isinstance(that, All):
        return that.name or f"[{', '.join(map(as_written, that.parts))}]"
    targets = f" at {describe(that)}" if has_selector(that) else ""
    return f"{that.bound}{targets}" + ("" if that.share == "all" else f" (share: {that.share})")


def _causes(window: Window, track: Track, result: Resolution) -> list[Cause]:
    """Return why one condition in an expectation's list failed; empty if it never failed."""
    if (sample := _deciding_sample(track, result.failed_at)) is None:
        return []
    at, failure = sample
    # A failure that names no cause gets a generic one: "unresponsive" if it is due to a silent node.
    details = failure.causes or (Cause(kind="" if failure.silent_since is None else "unresponsive"),)
    failing = failure.failing
    seen = _observations(failure, failing)
    is_dated = result.failed_at is not None and failure.silent_since is None
    if is_dated and (values := _stalled_values(window, track, at)):
        seen = _with_values(seen, values, failing, bare_cause(next(iter(leaves(track.that)))).fact)
    return [
        replace(
            detail,
            condition=label.condition,
            fact=label.fact,
            pattern=label.pattern,
            reason=failure.reason,
            expression=as_written(track.that),
            nodes=detail.nodes or tuple(failing),
            seen=seen,
            course=_course(window, track, result, failure),
            at_s=None if result.failed_at is None else at - window.frame.zero,
            has_ended=not (_lasts(window, track, result) or track.counterexample or result.recurs),
        )
        for label in map(bare_cause, leaves(track.that))
        for detail in details
    ]


def _lasts(window: Window, track: Track, result: Resolution) -> bool:
    """Return whether the window's last result continues the violation."""
    if track.last is None or track.last.answer is not Answer.VIOLATED or track.counterexample:
        return False
    since = (one for one in track.sample_results if one.t >= (result.failed_at or 0.0))
    return window.phase == "after" or not any(one.is_clear for one in since)


def _observations(finding: Finding, failing: Mapping[str, str]) -> tuple[Observation, ...]:
    if own := tuple(one for cause in finding.causes for one in cause.seen):
        return own
    if finding.reason != grouped(failing):  # it says more than the nodes' results
        return (Observation((), finding.reason),)
    return observations(failing)


def _stalled_values(window: Window, track: Track, at: float) -> dict[str, str]:
    """Return each node's value of the fact that a condition requires to rise."""
    if not isinstance(track.that, Named) or bare_cause(track.that).condition not in ("progress", "available"):
        return {}
    fact = bare_cause(track.that).fact
    values = {node: series.at(at) for node, series in window.memory.series(fact).items()} if fact else {}
    return {node: f"{value:.15g}" for node, value in values.items() if value is not None}


def _with_values(
    seen: tuple[Observation, ...], values: Mapping[str, str], failing: Mapping[str, str], fact: str
) -> tuple[Observation, ...]:
    if not any(one.nodes for one in seen):
        return (
            *seen,
            *observations(
                {node: f"{fact} at {values[node]}" for node in failing or values if node in values}
            ),
        )
    return observations(
        {
            node: f"{text} (at {values[node]})"
            if node in values and f"at {values[node]}" not in text
            else text
            for node, text in failing.items()
        }
    )


def _course(window: Window, track: Track, result: Resolution, failure: Finding) -> str:
    """Return how a recovery failed, or for how long an invariant did."""
    if window.phase == "after" or track.cumulative or result.failed_at is None:
        return result.course
    frame = window.frame
    end = next((one.t for one in track.all_results if one.is_clear and one.t > result.failed_at), None)
    until = " on" if end is None else f" to {end - frame.zero:.1f} s"
    tolerated = f" ({frame.tolerate_s:g} s tolerated)" if frame.tolerate_s else ""
    repeats = ", and repeatedly" if result.recurs else ""
    verb = f"over its limit of {round(failure.allowed_s, 1):g} s" if failure.allowed_s else "failed"
    return f"{verb} from {result.failed_at - frame.zero:.1f} s{until}{repeats}{tolerated}"


def _deciding_sample(track: Track, at: float | None) -> SampleResult | None:
    """Return the failure at the time ``at``, else the next one, else the last; None if there is none.

    Each result of a cumulative condition covers the whole window so far, so only its last result counts.
    """
    if track.cumulative:
        last = track.last
        return SampleResult(at or 0.0, last) if last and last.answer is Answer.VIOLATED else None
    if track.counterexample and track.counterexample.t == at:
        return track.counterexample
    # A brief silence is a failure only at the time of a violation that consists of such silences.
    failures = [
        sample
        for sample in track.all_results
        if sample.answer is Answer.VIOLATED or (sample.t == at and sample.finding.silent_since is not None)
        if sample.t == at or sample.t <= track.sample_results[-1].t
    ]
    later = (sample for sample in failures if at is not None and sample.t >= at)
    return next(later, failures[-1]) if failures else None

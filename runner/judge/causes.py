"""The typed causes of a violated window."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from runner.judge.expressions import leaves
from runner.judge.sample_results import Resolution
from runner.judge.window import Track, Window
from runner.predicates.predicate import Answer, Finding
from runner.records.cause import BOUND, Cause
from runner.scenario.model import Is, Named


def causes_of(window: Window, members: Sequence[Resolution]) -> tuple[Cause, ...]:
    """Return the causes of a violated window, without duplicates.

    An expectation may list several conditions, and ``members`` has the result of each. Normally the violated
    conditions are blamed. But they may be violated only in combination, for example if each held at some time
    but never all at once. Then every condition that failed at some time is blamed.
    """
    member_results = list(zip(window.member_tracks, members, strict=True))
    violated = [(track, result) for track, result in member_results if result.answer is Answer.VIOLATED]
    blamed = violated or member_results
    causes = [cause for track, result in blamed for cause in _causes(track, result)]
    return tuple(dict.fromkeys(causes))


def subject(leaf: Is | Named) -> Cause:
    """Return a cause without details, which only names a condition (``leaf``) and its fact or pattern."""
    if isinstance(leaf, Is):
        return Cause(BOUND, leaf.bound.fact)
    fact = getattr(leaf.predicate, "fact", "")
    pattern = getattr(leaf.predicate, "pattern", "")
    return Cause(
        leaf.predicate.name,
        fact if isinstance(fact, str) else "",
        pattern if isinstance(pattern, str) else "",
    )


def _causes(track: Track, result: Resolution) -> list[Cause]:
    """Return why one condition in an expectation's list failed; empty if it never failed."""
    if (failure := _failure(track, result.failed_at)) is None:
        return []
    # A failure that names no cause gets a generic one: "unresponsive" if it is due to a silent node.
    details = failure.causes or (Cause(kind="" if failure.silent_since is None else "unresponsive"),)
    checks = leaves(track.that)
    labels = [subject(check) for check in checks]
    return [
        replace(
            detail,
            condition=label.condition,
            fact=label.fact,
            pattern=label.pattern,
            reason=failure.reason,
        )
        for label in labels
        for detail in details
    ]


def _failure(track: Track, at: float | None) -> Finding | None:
    """Pick the failed result that best explains a condition's violation; None if there is none.

    Prefer the failure at the sample time ``at``, and otherwise take the last failure. A cumulative condition
    is different: each of its results covers the whole window so far, so only its last result counts.
    """
    if track.cumulative:
        return track.last if track.last and track.last.answer is Answer.VIOLATED else None
    # A brief silence is a failure only at the time of a violation that consists of such silences.
    failures = [
        sample
        for sample in track.all_results
        if sample.answer is Answer.VIOLATED or (sample.t == at and sample.finding.silent_since is not None)
        if sample.t == at or sample.t <= track.sample_results[-1].t
    ]
    if not failures:
        return None
    return next((sample.finding for sample in failures if sample.t == at), failures[-1].finding)

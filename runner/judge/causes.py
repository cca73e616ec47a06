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
    """Return the causes of a violated window, given the result of each of its members.

    If only the members' conjunction is violated, each member that failed at some time is a cause.
    """
    member_results = list(zip(window.member_tracks, members, strict=True))
    violated = [(track, result) for track, result in member_results if result.answer is Answer.VIOLATED]
    blamed = violated or member_results
    return tuple(dict.fromkeys(cause for track, result in blamed for cause in _causes(track, result)))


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
    """Return the causes of one member's failure, each labelled with its condition, fact and pattern.

    ``track`` holds the sample results of one condition in an expectation's list, and ``result`` its outcome.
    """
    if (failure := _failure(track, result.failed_at)) is None:
        return []
    # A failure that names no cause gets a generic one: "unresponsive" if it is due to a silent node.
    details = failure.causes or (Cause(kind="" if failure.silent_since is None else "unresponsive"),)
    labels = [subject(leaf) for leaf in leaves(track.that)]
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
    """Return a condition's violation at the sample time ``at``, else its last one; None if it has none.

    A cumulative condition covers the whole window, so only its last result counts.
    """
    if track.cumulative:
        return track.last if track.last and track.last.answer is Answer.VIOLATED else None
    failures = [sample for sample in track.sample_results if sample.answer is Answer.VIOLATED]
    if not failures:
        return None
    return next((sample.finding for sample in failures if sample.t == at), failures[-1].finding)

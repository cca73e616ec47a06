"""The result of an expectation's window, combined from the results of its conditions."""

from __future__ import annotations

from collections.abc import Sequence

from runner.judge.causes import causes_of
from runner.judge.deadline import resolve_deadline
from runner.judge.invariant import resolve_invariant
from runner.judge.sample_results import Resolution, samples, unknown
from runner.judge.window import Window
from runner.predicates.logic import SEVERITY
from runner.predicates.predicate import Answer
from runner.predicates.share import names
from runner.predicates.soundness import FIX_CUSTOM_CODE


def resolve(window: Window) -> Resolution:
    """Compute the result of an expectation's window that has received all its samples.

    An expectation has one or more conditions. A track is a series of results, one per sample. Each condition
    has a member track, and several conditions also have a joint track for "all of them at once". Judge each
    track, take the worst result, and add the reasons and the evidence.
    """
    frame = window.frame
    if frame.why_unknown:
        return unknown(frame.why_unknown, frame.remedy)
    # A recovery must happen by a deadline. In any other window, the conditions must be true throughout.
    is_recovery = window.phase == "after"
    resolve_track = resolve_deadline if is_recovery else resolve_invariant
    results = [resolve_track(window, track) for track in window.tracks()]
    # Skip the joint track's result, which comes first if it is included.
    member_results = results[-len(window.member_tracks) :]
    errors = [unknown(track.error, FIX_CUSTOM_CODE) for track in window.member_tracks if track.error]
    resolution = worst([*errors, *results])
    if window.phase == "before" and resolution.answer is Answer.VIOLATED:
        # A network that was unhealthy to begin with shows nothing about its fault tolerance.
        return unknown(f"no steady state: {resolution.reason}", "fix the network, or relax 'before: faults'")
    if not is_recovery and resolution.answer is not Answer.UNKNOWN:
        resolution = _with_all_reasons(resolution, member_results)
    caveat_sources = results if is_recovery else member_results
    caveats = [text for part in caveat_sources for text in part.caveats]
    return _with_evidence(window, resolution, member_results, caveats)


def _with_all_reasons(resolution: Resolution, member_results: Sequence[Resolution]) -> Resolution:
    """Return a window's result with the distinct reasons of all its conditions that have the same answer."""
    reasons = dict.fromkeys(
        part.reason for part in member_results if part.answer is resolution.answer and part.reason
    )
    return resolution._replace(reason="; ".join(reasons) or resolution.reason)


def _with_evidence(
    window: Window,
    resolution: Resolution,
    member_results: Sequence[Resolution],
    condition_caveats: Sequence[str],
) -> Resolution:
    """Complete a window's result with its coverage, its caveats and the causes of a violation.

    ``member_results`` are the results of the window's individual conditions.

    A window may have held although some nodes were never checked. That normally adds a caveat. The result
    becomes unknown instead if the window began with a gap in the observations, and the expectation does not
    allow gaps.
    """
    sample_results = window.joint_track.sample_results
    sample_coverage = [samples(sample_results)] if sample_results else []
    caveats = list(condition_caveats)
    if sample_coverage:
        caveats += window.frame.caveats
    unchecked = window.unchecked_nodes()
    if unchecked and resolution.answer is Answer.HELD:
        text = f"no result in this window for {names(unchecked)}"
        allows_gaps = bool(window.expectation.missing)
        if not allows_gaps and _starts_with_gap(window):
            return unknown(text, "check that these nodes report the facts, or lengthen the window")
        caveats.append(text)
    if resolution.answer is Answer.HELD:
        caveats += _start_up_caveats(window)
    member_coverage = [item for part in member_results for item in part.coverage]
    return resolution._replace(
        coverage=tuple(dict.fromkeys([*member_coverage, *sample_coverage])),
        caveats=tuple(dict.fromkeys(caveats)),
        causes=causes_of(window, member_results) if resolution.answer is Answer.VIOLATED else (),
    )


def _start_up_caveats(window: Window) -> list[str]:
    """Return the caveats of a held window in which nodes that had just started were not fully checked."""
    caveats = []
    if window.phase == "always" and (starting := _still_starting(window)):
        caveats.append(f"the run ended during the start-up grace of {names(starting)}")
    if window.restarted_late:
        caveats.append(
            f"the run ended too soon after the restart of {names(window.restarted_late)} to show a halt"
        )
    if window.slow_starts:
        caveats.append(
            f"'ready.within' excused missing responses of {names(list(window.slow_starts))} for up to "
            f"{max(window.slow_starts.values()):.0f} s after a start"
        )
    return caveats


def _still_starting(window: Window) -> list[str]:
    """Return the nodes that were exempt from the last sample because they were not up yet."""
    nodes = window.last_snapshot.nodes.values() if window.last_snapshot else ()
    return [node.name for node in nodes if node.status == "starting" or node.grace == "granted"]


def _starts_with_gap(window: Window) -> bool:
    """Return whether the first sample of any of the window's conditions is a gap in the observations.

    An unobserved node does not always cause a gap: a condition that needs only a ``share`` of the nodes can
    be met without it.
    """
    return any(sample.is_gap for track in window.tracks() for sample in track.sample_results[:1])


def worst(results: Sequence[Resolution]) -> Resolution:
    """Combine the results of a list of conditions by taking the worst one."""
    return min(results, key=lambda result: SEVERITY[result.answer])

"""The result of an expectation's window, combined from the results of its conditions."""

from __future__ import annotations

from collections.abc import Sequence

from runner.judge.decision.soundness import FIX_CUSTOM_CODE
from runner.judge.excuses import doubts, host_stalls, refutations
from runner.judge.findings import advice
from runner.judge.findings.logic import SEVERITY
from runner.judge.findings.share import names
from runner.judge.observed.visibility import RESOLUTION_S
from runner.judge.signals.sample_results import Resolution, samples, unknown
from runner.judge.verdict.causes import causes_of
from runner.judge.windows.invariant_wording import resolve_invariant
from runner.judge.windows.recovery_wording import resolve_recovery
from runner.judge.windows.window import Window
from runner.predicates.predicate import Answer


def resolve(window: Window) -> Resolution:
    """Return the result of a finished window: the worst among its conditions and their conjunction."""
    frame = window.frame
    if frame.why_unknown:
        return unknown(frame.why_unknown, frame.remedy)
    is_recovery = window.phase == "after"
    resolve_track = resolve_recovery if is_recovery else resolve_invariant
    results = [resolve_track(window, track) for track in window.tracks()]
    member_results = results[-len(window.member_tracks) :]
    errors = [unknown(track.error, FIX_CUSTOM_CODE) for track in window.member_tracks if track.error]
    unsettled = filter(None, (doubts.unsettled_excess(window, track) for track in window.member_tracks))
    resolution = worst([*errors, *results, *_at_run_end(window), *unsettled])
    if window.phase == "before" and resolution.answer is Answer.VIOLATED:
        # A network that was unhealthy to begin with shows nothing about its fault tolerance.
        return unknown(
            f"no steady state: {resolution.reason}", f"fix the network, or {advice.RELAX_STEADY_STATE}"
        )
    if frame.unfinished and resolution.answer is Answer.HELD:
        return unknown(frame.unfinished, "find out why the roll stopped")
    if not is_recovery and resolution.answer is not Answer.UNKNOWN:
        resolution = _with_all_reasons(resolution, member_results)
    caveat_sources = results if is_recovery else member_results
    caveats = [text for part in caveat_sources for text in part.caveats]
    return _with_excuses(window, _with_evidence(window, resolution, member_results, caveats))


def _at_run_end(window: Window) -> list[Resolution]:
    if (finding := window.unchecked) is None:
        return []
    result = Resolution(finding.answer, finding.reason, remedy=finding.remedy)
    return [doubts.excused(result, refutations.excuse_at_run_end(window, finding))]


def _with_excuses(window: Window, result: Resolution) -> Resolution:
    """Apply the excuses that concern the whole expectation, and name stalls that probably caused a gap."""
    frame = window.frame
    if result.answer is Answer.HELD:
        is_doubted = any(doubts.explains_idleness(window, track) for track in window.member_tracks)
        return doubts.excused(
            result, doubts.main_excuse(window, window.onset, window.end) if is_doubted else None
        )
    if result.answer is Answer.VIOLATED:
        failed_by = window.end if result.failed_at is None else result.failed_at
        for row in frame.excuses:
            if row.scope == "everything" and row.start <= failed_by:
                reason = f"{result.reason}; not counted as a violation, because {row.cause}"
                return result._replace(answer=Answer.UNKNOWN, reason=reason, remedy=row.remedy, causes=())
        return result
    stalls = [
        stall for stall in frame.stalls.between(window.onset, window.end) if stall.cause != "unobserved"
    ]
    if (
        result.remedy == host_stalls.REMEDY
        or sum(one.lost_s for one in stalls if one.is_severe) < RESOLUTION_S
    ):
        return result
    return result._replace(
        reason=f"{result.reason} ({frame.stalls.describe(window.onset, window.end, frame.zero)})",
        remedy="; otherwise ".join(filter(None, (host_stalls.REMEDY, result.remedy))),
    )


def _with_all_reasons(resolution: Resolution, member_results: Sequence[Resolution]) -> Resolution:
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
    """Add the coverage, the caveats and the causes of a violation.

    A node that never had a result is a caveat, unless the window began with a gap that nothing allows.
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
        causes=causes_of(window, resolution, member_results) if resolution.answer is Answer.VIOLATED else (),
    )


def _start_up_caveats(window: Window) -> list[str]:
    caveats = []
    if starting := window.still_starting():
        caveats.append(f"the run ended during the start-up grace of {names(starting)}")
    if window.restarted_late:
        caveats.append(
            f"the run ended too soon after a fault to show a halt at {names(window.restarted_late)}"
        )
    if window.slow_starts:
        caveats.append(
            f"'ready.within' excused missing responses of {names(list(window.slow_starts))} for up to "
            f"{max(window.slow_starts.values()):.0f} s after a start"
        )
    return caveats


def _starts_with_gap(window: Window) -> bool:
    return any(sample.is_gap for track in window.tracks() for sample in track.sample_results[:1])


def worst(results: Sequence[Resolution]) -> Resolution:
    """Combine the results of a list of conditions by taking the worst one."""
    return min(results, key=lambda result: SEVERITY[result.answer])

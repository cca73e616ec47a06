"""Every reason for which a window is unknown. ``RESERVATIONS``, at the end, lists them in their order."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from typing import NamedTuple

from runner.evidence.decision.soundness import FIX_CUSTOM_CODE
from runner.evidence.findings import advice
from runner.evidence.findings.finding import Answer
from runner.evidence.findings.share import names
from runner.evidence.observed.visibility import exceeds_resolution
from runner.judge.excuses import doubts, refutations
from runner.judge.signals.sample_results import EPSILON, Resolution
from runner.judge.windows import invariant_wording, leaks, recovery_wording, wording
from runner.judge.windows.condition import Condition
from runner.judge.windows.window import Window
from runner.judge.windows.wording import Wording
from runner.scenario.checks.windows import DEADLINE_S
from runner.verification.result import TOLERANCE_S

# -- one condition


def _counterexample_is_excused(condition: Condition) -> Wording | None:
    """A forced stop or a host stall can explain the refutation."""
    refutation = condition.evaluation.refutation
    if refutation and refutation.excuse:
        return wording.excused(condition.violation().reason, refutation.excuse)
    return None


def _failure_is_excused(condition: Condition) -> Wording | None:
    """The condition would be violated without its doubts."""
    window, track, evaluation, answer, _ = condition
    if answer is Answer.HELD:
        return None
    plain = Condition.of(window, track, evaluation.without_doubt())
    if plain.answer is not Answer.VIOLATED:
        return None
    if condition.rule == "recovers":
        relapse = evaluation.recovery.relapse
        period = relapse.lost_at if relapse else window.frame.opens, window.end
    else:
        period = plain.failures[0]
    failure = condition._replace(failures=plain.failures).violation()
    return wording.excused(failure.reason, doubts.main_excuse(window, *period))


def _run_ended_early(condition: Condition) -> Wording | None:
    return wording.cut_short(condition.window) if condition.window.frame.cut_short else None


def _gap_may_hide_failure(condition: Condition) -> Wording | None:
    """A failure may have broken the rule unobserved."""
    window, track, evaluation, _, failures = condition
    return invariant_wording.possible_violation(window, track, evaluation, failures[0]) if failures else None


def _pass_was_withdrawn(condition: Condition) -> Wording | None:
    """The samples passed provisionally, and the window closed before that was confirmed."""
    frame, review = condition.window.frame, condition.track.withdrawn
    if review and (condition.rule != "recovers" or (review.overall and frame.excused_from > frame.closes)):
        return Wording(review.reason, review.remedy)
    return None


def _flaps_were_too_short(condition: Condition) -> Wording | None:
    frame, samples, undecided_s = condition.window.frame, condition.track.sample_results, 0.0
    for opens, closes in frame.spans if len(frame.spans) > 1 else ():
        findings = [
            one.finding for one in samples if opens - EPSILON <= one.t <= closes + EPSILON and not one.is_gap
        ]
        undecided_s = undecided_s + closes - opens if all(finding.early for finding in findings) else 0.0
        if findings and undecided_s > max(frame.stall_s, frame.tolerate_s):
            text = f"no result in the flaps up to {closes - frame.zero:.1f} s: {findings[-1].reason}"
            return Wording(text, f"lengthen the flaps{advice.OR_ALWAYS}")
    return None


def _no_sample_passed(condition: Condition) -> Wording | None:
    if condition.answer is Answer.HELD:
        return None
    nothing = wording.nothing_examined(condition.track.sample_results)
    return nothing._replace(remedy=nothing.remedy or "lengthen the window, or shorten 'tolerate'")


def _history_is_incomplete(condition: Condition) -> Wording | None:
    """The last result of a condition on the whole history is missing, unknown or too early."""
    finding = condition.track.last
    if condition.answer is Answer.HELD:
        return None
    if finding is None:
        return wording.nothing_examined(())
    if finding.answer is Answer.UNKNOWN:
        return Wording(finding.reason, finding.remedy, coverage=finding.coverage)
    if end := condition.window.unobserved_end():
        return Wording(end.reason, end.remedy)
    return Wording(f"the run ended early: {finding.reason}", "repeat the run and let it finish")


def _witness_was_starting(condition: Condition) -> Wording | None:
    finding = condition.track.last
    if not (finding and finding.per_node and condition.track.awaits_witness):
        return None
    nodes = [node for node in condition.window.still_starting() if node not in finding.nodes]
    return (
        Wording(f"the run ended while {names(nodes)} was starting", "let the run finish") if nodes else None
    )


def _recovery_is_uncertain(condition: Condition) -> Wording | None:
    """Neither a recovery nor a missed deadline is certain."""
    window, track, evaluation, answer, _ = condition
    return None if answer is Answer.HELD else recovery_wording.undecided(window, track, evaluation)


def _last_events_unseen(condition: Condition) -> Wording | None:
    """A forbidden event may have occurred in a final gap."""
    last = condition.track.sample_results[-1]  # the last result of such a condition covers the window
    if condition.track.is_irreversible and last.is_gap and not condition.window.frame.cut_short:
        return Wording(last.finding.reason, last.finding.remedy)
    return None


def _too_few_requests(condition: Condition) -> Wording | None:
    """At one request per second, four slow seconds do not move the median latency."""
    frame = condition.window.frame
    for t, finding in condition.track.sample_results:
        start, end = finding.failing_period or (t, t)
        if t > frame.deadline and exceeds_resolution(min(end, frame.excused_from) - start, frame.sample_s):
            since = recovery_wording.when(frame, start)
            text = f"no request was served in time for {end - start:.1f} s, from {since}"
            return Wording(f"{text}, but too few were sent to decide", "increase the workload's 'rate'")
    return None


def _stopped_before_recovery(condition: Condition) -> Wording | None:
    window, track, evaluation, *_ = condition
    nodes = track.hidden.stopped_by(evaluation.recovery.start or 0.0, window.frame.deadline)
    nodes = nodes or leaks.stopped_above_limit(track.all_results, window.nodes, window.memory, window.frame)
    if not nodes:
        return None
    text = f"a later fault stopped {names(nodes)} before recovery was seen there"
    return Wording(text, "start that fault later, shorten 'within', or exclude its targets with 'but'")


def _start_was_too_late(condition: Condition) -> Wording | None:
    """The deadline counts from the start, because the faults themselves can cause a platform's back-off."""
    window, frame, recovered = condition.window, condition.window.frame, condition.evaluation.recovery.start
    limit_s = max(frame.deadline - frame.opens, window.units.get("deadline", DEADLINE_S))
    for node in window.last_snapshot.nodes if window.last_snapshot else ():
        for start in window.memory.states.starts(node):
            is_own = frame.fault_began_at <= start.began <= frame.opens + TOLERANCE_S
            is_delayed = is_own and exceeds_resolution(start.delay_s, frame.sample_s)
            if is_delayed and start.delay_s + (recovered or frame.opens) - frame.opens > limit_s:
                text = f"{node} was restarted {start.delay_s:.0f} s late"
                remedy = "shorten the supervisor's restart delay or back-off, or lengthen the deadline"
                return Wording(f"{text}, so it did not recover within {limit_s:g} s", remedy)
    return None


# -- a whole expectation


def _window_never_opened(window: Window) -> Wording | None:
    """The window's fault did not begin or end."""
    return Wording(window.frame.why_unknown, window.frame.remedy) if window.frame.why_unknown else None


def _custom_code_failed(window: Window, result: Resolution) -> Wording | None:
    return next((Wording(one.error, FIX_CUSTOM_CODE) for one in window.member_tracks if one.error), None)


def _unseen_since_last_fault(window: Window, result: Resolution) -> Wording | None:
    finding = window.unchecked
    if result.answer is not Answer.HELD or finding is None or finding.answer is Answer.HELD:
        return None
    excuse = refutations.excuse_at_run_end(window, finding)
    return wording.excused(finding.reason, excuse) if excuse else Wording(finding.reason, finding.remedy)


def _ended_during_excess(window: Window, result: Resolution) -> Wording | None:
    tracks = window.member_tracks if result.answer is Answer.HELD else ()
    gaps = (leaks.unsettled_excess(track.sample_results, window.frame) for track in tracks)
    return next((Wording(gap.text, gap.remedy) for gap in gaps if gap), None)


def _roll_is_unfinished(window: Window, result: Resolution) -> Wording | None:
    reason = window.frame.unfinished
    return Wording(reason, "find out why the roll stopped") if reason else None


def _node_had_no_result(window: Window, result: Resolution) -> Wording | None:
    """Such a node is only a caveat, unless the window began with a gap that nothing allows."""
    nodes = [] if window.expectation.missing else window.unchecked_nodes()
    if not (nodes and any(one.is_gap for track in window.tracks() for one in track.sample_results[:1])):
        return None
    remedy = "check that these nodes report the facts, or lengthen the window"
    return wording.with_stalls(window, wording.without_result(nodes), remedy)


def _host_explains_idleness(window: Window, result: Resolution) -> Wording | None:
    """A host stall can explain a required standstill."""
    if not any(doubts.explains_idleness(window, track) for track in window.member_tracks):
        return None
    excuse = doubts.main_excuse(window, window.onset, window.end)
    return Wording(f"{result.reason}; but that proves nothing, because {excuse.cause}", excuse.remedy)


def _no_steady_state(window: Window, result: Resolution) -> Wording | None:
    """A network that was unhealthy to begin with shows nothing about its fault tolerance."""
    remedy = f"fix the network, or {advice.RELAX_STEADY_STATE}"
    return Wording(f"no steady state: {result.reason}", remedy) if window.phase == "before" else None


def _fault_is_unverified(window: Window, result: Resolution) -> Wording | None:
    """A fault that is over does not explain a failure from before it. One that may have lasted does."""
    failed_by = window.end if result.failed_at is None else result.failed_at
    for row in window.frame.excuses:
        if row.scope == "everything" and row.start <= (
            window.failing_since(failed_by) if row.end < inf else failed_by
        ):
            figures = {name: getattr(result, name) for name in Wording._fields[2:]}
            return wording.excused(result.reason, row)._replace(**figures)
    return None


OfCondition = Sequence[Callable[[Condition], Wording | None]]
OfResult = Sequence[Callable[[Window, Resolution], Wording | None]]


class Reservations(NamedTuple):
    """The reasons for an unknown result, by what they apply to. In each group, the first one decides."""

    window: Sequence[Callable[[Window], Wording | None]]
    throughout: OfCondition
    """Like the next two, for a condition with that rule that the evaluator did not find violated."""
    history: OfCondition
    recovers: OfCondition
    unviolated: OfResult
    """Like the next two, for the combined result of an expectation's conditions."""
    held: OfResult
    violated: OfResult


RESERVATIONS = Reservations(
    window=(_window_never_opened,),
    throughout=(
        _counterexample_is_excused,
        _failure_is_excused,
        _run_ended_early,
        _gap_may_hide_failure,
        _pass_was_withdrawn,
        _flaps_were_too_short,
        _no_sample_passed,
    ),
    history=(_counterexample_is_excused, _run_ended_early, _history_is_incomplete, _witness_was_starting),
    recovers=(
        _counterexample_is_excused,
        _failure_is_excused,
        _recovery_is_uncertain,
        _last_events_unseen,
        _pass_was_withdrawn,
        _too_few_requests,
        _stopped_before_recovery,
        _start_was_too_late,
    ),
    unviolated=(_custom_code_failed, _unseen_since_last_fault, _ended_during_excess),
    held=(_roll_is_unfinished, _node_had_no_result, _host_explains_idleness),
    violated=(_no_steady_state, _fault_is_unverified),
)

"""Recovery times: per node, for faulted nodes and bystanders, and by stage.

The stages are packet flow, peers, heads and progress.
"""

from __future__ import annotations

import statistics
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from math import inf
from typing import Any, NamedTuple

from runner.evidence.findings.finding import Answer, Finding
from runner.evidence.findings.spans import Spans
from runner.judge.signals.expressions import progress_fact
from runner.judge.signals.node_results import NodeResults
from runner.judge.signals.sample_results import EPSILON, Resolution, SampleResult
from runner.judge.signals.signal import Seen, Signal
from runner.judge.windows.evaluator import Evaluation
from runner.judge.windows.frame import Frame
from runner.judge.windows.leaks import is_lasting
from runner.judge.windows.window import Track, Window
from runner.judge.windows.window_rules import Recovery
from runner.predicates.chain.chain_safety import Agree
from runner.predicates.chain.progress import Progress
from runner.predicates.connections.graph import DegreeRecovers
from runner.records.verdict import ExpectationVerdict, NodeVerdict
from runner.scenario.model import Expectation, Named
from runner.state.index import JournalIndex
from runner.verification.fault_verification import Proof

STAGES = {
    "peers_s": DegreeRecovers(),
    "heads_s": Agree(fact="head"),
    "progress_s": Progress(fact="height"),
}
"""The recovery stages other than ``flow_s``, which comes from heartbeats."""
STAYS_S = 1.0
"""The time for which a stage's condition must stay met, if the window closes before the hold is complete."""
_RESULTS = {answer: Finding(answer, "") for answer in Answer}


class Timing(NamedTuple):
    """The time at which a recovery was seen, and the bounds of its true time, from the window's opening."""

    seconds: float
    low_s: float
    high_s: float


def timing(window: Window, samples: Sequence[SampleResult], start: float) -> Timing:
    """Date a recovery that was seen from ``start`` on. It came after the last observation of a failure."""
    failed_at = _last_failure(window, window.member_tracks, samples, start)
    if _first_pass(samples, start).is_average:  # which blurs only its own failures
        for track in window.member_tracks:
            own = track.all_results
            unmet = max(
                (t for t, one in own if t < start - EPSILON and one.answer is not Answer.HELD), default=inf
            )
            passed = next((one for one in own if one.t > unmet and one.answer is Answer.HELD), None)
            if passed and not passed.finding.is_average:
                failed_at = max(failed_at, _last_failure(window, [track], own, min(start, passed.t)))
    opens = window.frame.opens
    return Timing(start - opens, max(0.0, failed_at - opens), window.polls.answered(start) - opens)


def _first_pass(samples: Sequence[SampleResult], start: float) -> Finding:
    return next(one.finding for one in samples if one.t >= start - EPSILON and one.answer is Answer.HELD)


def _last_failure(
    window: Window, tracks: Sequence[Track], samples: Sequence[SampleResult], start: float
) -> float:
    frame, first = window.frame, _first_pass(samples, start)
    failures = [
        min(t, finding.polled or t)
        for t, finding in samples
        if t < start - EPSILON and Seen.of(finding) in (Seen.FAILED, Seen.SILENT)
    ]
    failed_at = max(failures, default=frame.opens)
    failed_at = min(failed_at, changed_after(window, tracks, failed_at, start))
    for track in tracks:
        # Waiting for a rise shows that there was none. Waiting for a poll or a baseline shows nothing.
        if fact := progress_fact(track.that):
            waits = (t for t, finding in track.all_results if finding.early and t < start - EPSILON)
            if (waited := max(waits, default=-inf)) > frame.opens + 2 * frame.sample_s:
                failed_at = max(failed_at, waited)
            if poll_s := window.memory.visibility.poll_interval_s(fact):
                failed_at = min(failed_at, start - poll_s - frame.sample_s)
    if first.measured_from is not None:  # an average goes on failing after the recovery
        requests_s = [load.every for load in window.memory.loads.values()] if first.is_average else []
        failed_at = min(failed_at, first.measured_from - max([frame.sample_s, *requests_s]))
    return failed_at


def changed_after(window: Window, tracks: Sequence[Track], since: float, start: float) -> float:
    """Return how early a late response may have met the conditions that were unmet from ``since`` on."""
    unmet = (
        track.that
        for track in tracks
        if any(since <= t < start and one.answer is not Answer.HELD for t, one in track.all_results)
    )
    return window.polls.changed_after(since, start, unmet)


def stage_windows(window: Window) -> dict[str, Window]:
    """Create the windows that time each stage of the recovery in an ``after`` window.

    The stages (``STAGES``) are: the peers return, the heads agree, and the chain grows. A stage's window does
    not affect the verdict. The stage may be reached at any time before ``window`` ends, and must then last
    like any other recovery in that window.
    """
    frame = replace(window.frame, hold_s=max(STAYS_S, window.frame.hold_s), deadline=window.end)
    stages = {}
    for stage, predicate in STAGES.items():
        expectation = Expectation(stage, "after", Named(predicate), window.expectation.of)
        stages[stage] = Window(expectation, frame, timing_only=True)
        # If ``window`` already checks this predicate, reuse its results.
        matching_tracks = (
            track
            for track in window.member_tracks
            if isinstance(track.that, Named) and track.that.predicate == predicate
        )
        stages[stage].joint_track.source = next(matching_tracks, None)
    return stages


def since_planned_s(start: float | None, frame: Frame, index: JournalIndex) -> float | None:
    """Return the recovery time counted from the fault's planned end, instead of its verified end.

    ``start`` is when the network recovered, on the run clock. For ``after: faults``, count from the end of
    the last fault. Return None if the network did not recover, or if no end is known.
    """
    occurrences = (
        index.occurrences.values() if frame.occurrence == "faults" else [index.occurrences[frame.occurrence]]
    )
    ends = [occurrence.end for occurrence in occurrences if occurrence.end is not None]
    if start is None or not ends:
        return None
    return start - max(ends)


def flow_s(proof: Proof | None, opens: float) -> float | None:
    """Return the seconds from a fault's end until heartbeats passed on all monitored pairs.

    ``proof`` has the measurements that verified the fault. ``opens`` is the fault's end on the run clock, at
    which the recovery window opens. Return None if the fault cut no link or the heal was not observed.
    """
    if proof is None or "cut" not in proof.occurrence.claims or not proof.intervals:
        return None
    last_interval = proof.intervals[-1]  # a flapping fault has several
    heal_times = [result.healed_at for claim, result in last_interval.measured if claim == "cut"]
    healed_at = heal_times[-1] if heal_times else None
    return None if healed_at is None else max(0.0, healed_at - opens)


def stages_of(windows: Mapping[str, Window]) -> dict[str, float | None]:
    """Return the seconds that each recovery stage took from the fault's end; None if it was not reached."""
    stages: dict[str, float | None] = {}
    for stage, window in windows.items():
        evaluation = window.so_far(window.joint_track)
        recovery, start = evaluation.recovery, evaluation.recovery.start or inf
        has_stayed = recovery.last_met - start >= STAYS_S - window.frame.sample_s / 4
        is_reached = recovery.has_lasted or (has_stayed and evaluation.signal.proofs.overlapping(start))
        stages[stage] = (recovery.date or inf) - window.frame.opens if is_reached else None
    return stages


def node_verdicts(window: Window, result: Resolution) -> dict[str, NodeVerdict]:
    """Break a window's result down by node."""
    nodes = sorted(window.nodes.items())
    if window.phase != "after":
        reviews = (track.withdrawn for track in window.tracks() if track.withdrawn)
        withdrawn = {
            node: NodeVerdict("unknown", reason)
            for review in reviews
            for node, (answer, reason) in review.nodes.items()
            if answer is result.answer is Answer.UNKNOWN
        }
        return {node: _invariant_verdict(results, result, withdrawn.get(node)) for node, results in nodes}
    allows_gaps = bool(result.start and window.expectation.missing)
    recoveries: dict[object, Recovery] = {}  # many nodes have the same results
    verdicts, deciding = {}, _deciding_reasons(window, result)
    for node, results in nodes:
        if (key := (results.hold_extension_s, *results.periods())) not in recoveries:
            recoveries[key] = _node_recovery(window.frame, results, allows_gaps=allows_gaps)
        verdicts[node] = _recovery_verdict(window, node, recoveries[key], result, deciding.get(node, ""))
    return verdicts


def _deciding_reasons(window: Window, result: Resolution) -> dict[str, str]:
    """Return why each node failed in the sample that decided a recovery."""
    track = window.joint_track
    for t, finding in track.all_results if result.failed_at is not None else ():
        if t == result.failed_at and finding.answer is Answer.VIOLATED:
            is_collective = track in window.member_tracks and not finding.per_node
            return dict.fromkeys(window.nodes, finding.reason) if is_collective else finding.failing
    return {}


def _invariant_verdict(
    results: NodeResults, result: Resolution, withdrawn: NodeVerdict | None
) -> NodeVerdict:
    if Answer.VIOLATED in results.first:
        return NodeVerdict("violated", results.first[Answer.VIOLATED])
    if _kept_failing(results, result):
        return NodeVerdict("violated", results.last[Answer.UNKNOWN])
    # A gap counts only if it left the whole window unknown, or if the node never passed.
    if Answer.UNKNOWN in results.first and (
        result.answer is Answer.UNKNOWN or Answer.HELD not in results.last
    ):
        return NodeVerdict("unknown", results.last[Answer.UNKNOWN])
    return withdrawn or NodeVerdict("held", results.last[Answer.HELD])


def _kept_failing(results: NodeResults, result: Resolution) -> bool:
    """Return whether a node had the recurring failure that a violation quotes."""
    return result.recurs and any(
        answer is not Answer.HELD and start <= (result.failed_at or 0.0) <= end
        for start, end, answer in results.periods()
    )


def _recovery_verdict(
    window: Window, node: str, recovery: Recovery, result: Resolution, deciding: str
) -> NodeVerdict:
    """Return a node's verdict and recovery time. No node is violated if the window's ``result`` is unknown.

    If the window as a whole recovered, a node need not have been watched for the whole hold itself.
    """
    results = window.nodes[node]
    is_refuted = results.answer is Answer.VIOLATED and _had_forbidden_event(window, node)
    is_refuted |= any(node in track.refuted_by for track in window.member_tracks)
    is_refuted |= result.answer is Answer.VIOLATED and _has_lasting_failure(window, node)
    if result.answer is Answer.VIOLATED and _kept_failing(results, result):
        return NodeVerdict(
            "violated", deciding or results.last.get(Answer.VIOLATED) or results.last[Answer.UNKNOWN]
        )
    if recovery.date is not None and (recovery.has_lasted or result.start is not None) and not is_refuted:
        return NodeVerdict("held", results.last[Answer.HELD], recovery_s=recovery.date - window.frame.opens)
    has_failed = is_refuted or (recovery.start is None and Answer.VIOLATED in results.last)
    if has_failed and result.answer is not Answer.UNKNOWN:
        is_event = _had_forbidden_event(window, node)  # which may have followed that sample
        return NodeVerdict(
            "violated", deciding if deciding and not is_event else results.last[Answer.VIOLATED]
        )
    return NodeVerdict("unknown", results.last.get(Answer.UNKNOWN, results.reason))


def _node_recovery(frame: Frame, results: NodeResults, *, allows_gaps: bool) -> Recovery:
    if results.hold_extension_s:  # the time by which an average was backdated is no part of the hold
        frame = replace(frame, hold_s=frame.hold_s + results.hold_extension_s)
    signal, periods = Signal(frame.sample_s, frame.least_hold_s), results.periods()
    for start, end, answer in periods:
        signal.feed(start, _RESULTS[answer])
        signal.feed(end, _RESULTS[answer], continues=True)
    known = [t for start, end, answer in periods if answer is not Answer.UNKNOWN for t in (start, end)]
    watched = Spans([(min(known, default=frame.opens), max(known, default=frame.opens))])
    return Evaluation(signal, frame, watched, inf if allows_gaps else 0.0).recovery


def _had_forbidden_event(window: Window, node: str) -> bool:
    """Return whether a node violated a condition from which there is no recovery, such as ``no_crash``."""
    return any(
        track.is_irreversible and track.last and _node_result(track.last, node) is Answer.VIOLATED
        for track in window.member_tracks
    )


def _has_lasting_failure(window: Window, node: str) -> bool:
    findings = (track.last for track in window.member_tracks if track.last)
    return window.nodes[node].answer is Answer.VIOLATED and any(
        is_lasting(one) and _node_result(one, node) is Answer.VIOLATED for one in findings
    )


def _node_result(finding: Finding, node: str) -> Answer:
    """Return one node's result in a finding."""
    if finding.answer is not Answer.VIOLATED or not finding.nodes:
        return finding.answer
    if node not in finding.nodes:
        return Answer.UNKNOWN
    answer, _ = finding.nodes[node]
    return answer


def summary(expectations: Iterable[ExpectationVerdict], proofs: Mapping[str, Proof]) -> dict[str, Any]:
    """Summarize each node's slowest recovery, for ``faulted`` nodes and ``bystanders`` separately."""
    times: dict[str, dict[str, float]] = {"faulted": {}, "bystanders": {}}
    for expectation in expectations:
        if expectation.phase != "after":
            continue
        faulted = _faulted_nodes(expectation.of, proofs)
        for node, verdict in expectation.nodes.items():
            by_node = times["faulted" if node in faulted else "bystanders"]
            by_node[node] = max(
                by_node.get(node, 0.0), inf if verdict.recovery_s is None else verdict.recovery_s
            )
    return {kind: _median_and_max(by_node) for kind, by_node in times.items()}


def _faulted_nodes(occurrence: str, proofs: Mapping[str, Proof]) -> frozenset[str]:
    """Return the targets of an occurrence, or those of all faults if no occurrence has that name."""
    faults = [proofs[occurrence]] if occurrence in proofs else proofs.values()
    return frozenset().union(*(set(one.occurrence.targets) - one.occurrence.unreached for one in faults))


def _median_and_max(times: Mapping[str, float]) -> dict[str, Any] | None:
    """Summarize the nodes' recovery times as their median and maximum. Return None if there are no nodes."""
    if not times:
        return None
    median_s, max_s = statistics.median(times.values()), max(times.values())
    figures: dict[str, Any] = {
        "median_s": None if median_s == inf else median_s,
        "max_s": None if max_s == inf else max_s,
        "nodes": len(times),
    }
    not_recovered = [node for node, seconds in times.items() if seconds == inf]
    if not_recovered:
        figures["not_recovered"] = not_recovered
    return figures

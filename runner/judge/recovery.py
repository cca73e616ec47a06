"""Recovery times: per node, for faulted nodes and bystanders, and by stage.

The stages are packet flow, peers, heads and progress.
"""

from __future__ import annotations

import statistics
from collections.abc import Iterable, Mapping
from dataclasses import replace
from math import inf
from typing import Any

from runner.judge.fault_verification import Proof
from runner.judge.hold import Hold
from runner.judge.node_results import NodeResults
from runner.judge.sample_results import Resolution
from runner.judge.state.index import JournalIndex
from runner.judge.window import Frame, Window
from runner.predicates.chain_safety import Agree
from runner.predicates.graph import DegreeRecovers
from runner.predicates.predicate import Answer, Finding
from runner.predicates.progress import Progress
from runner.predicates.visibility import exceeds_resolution
from runner.records.verdict import ExpectationVerdict, NodeVerdict
from runner.scenario.model import Expectation, Named

STAGES = {
    "peers_s": DegreeRecovers(),
    "heads_s": Agree(fact="head"),
    "progress_s": Progress(fact="height"),
}
"""The recovery stages other than ``flow_s``, which comes from heartbeats."""
STAYS_S = 1.0
"""The time for which a stage's condition must stay met."""
_RESULTS = {answer: Finding(answer, "") for answer in Answer}


def stage_windows(window: Window) -> dict[str, Window]:
    """Create the windows that time each stage of the recovery in an ``after`` window.

    The stages (``STAGES``) are: the peers return, the heads agree, and the chain grows. A stage's window does
    not affect the verdict. The stage may be reached at any time before ``window`` ends, and must then last
    for ``STAYS_S``.
    """
    frame = replace(window.frame, hold_s=STAYS_S, limit=window.end)
    stages = {}
    for stage, predicate in STAGES.items():
        expectation = Expectation(stage, "after", Named(predicate), window.expectation.of)
        stages[stage] = Window(expectation, frame, timing_only=True)
        # If ``window`` already checks this predicate, reuse its results instead of evaluating it twice. A
        # track holds the results of one condition (``that``).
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
    """Return the seconds that each recovery stage took from the fault's end; None if it was not reached.

    ``windows`` has one window per stage. A stage is reached at the start of its ``hold``, the period in which
    its condition stays true, provided that this period has lasted long enough.
    """
    stages: dict[str, float | None] = {}
    for stage, window in windows.items():
        hold = window.hold
        stages[stage] = hold.start - window.frame.opens if hold.complete and hold.start is not None else None
    return stages


def node_verdicts(window: Window, result: Resolution) -> dict[str, NodeVerdict]:
    """Break a window's result down by node."""
    nodes = sorted(window.nodes.items())
    if window.phase == "after":
        return {node: _recovery_verdict(window, node, results, result) for node, results in nodes}
    return {node: _invariant_verdict(results, result) for node, results in nodes}


def _invariant_verdict(node_results: NodeResults, result: Resolution) -> NodeVerdict:
    """Return a node's verdict in a window other than ``after``. A single violation decides it."""
    # ``first`` and ``last`` map each result that occurred to its first and its latest reason.
    if Answer.VIOLATED in node_results.first:
        return NodeVerdict("violated", node_results.first[Answer.VIOLATED])
    # A gap counts only if it left the whole window unknown, or if the node never passed.
    if Answer.UNKNOWN in node_results.first and (
        result.answer is Answer.UNKNOWN or Answer.HELD not in node_results.last
    ):
        return NodeVerdict("unknown", node_results.last[Answer.UNKNOWN])
    return NodeVerdict("held", node_results.last[Answer.HELD])


def _recovery_verdict(
    window: Window, node: str, node_results: NodeResults, result: Resolution
) -> NodeVerdict:
    """Return a node's verdict and recovery time in an ``after`` window with the overall ``result``.

    The node has recovered if its condition became true in time and stayed true for long enough. A shorter
    time suffices if the window as a whole recovered. A node that had a forbidden event, such as a crash, has
    not recovered. No node is reported as violated if the overall result is unknown.
    """
    window_recovered_at = result.start  # None if the window as a whole did not recover
    tolerated_gap_fraction = window.expectation.missing
    allows_gaps = bool(window_recovered_at and tolerated_gap_fraction)
    hold = _replay_hold(window.frame, node_results, allows_gaps=allows_gaps)
    true_since = hold.start  # None unless the condition became true in time and stayed true
    latest_reasons = node_results.last  # each result that occurred → its latest reason
    had_forbidden_event = node_results.answer is Answer.VIOLATED and _had_forbidden_event(window, node)
    had_forbidden_event |= any(node in track.refuted_by for track in window.member_tracks)

    is_long_enough = hold.complete or window_recovered_at is not None
    if true_since is not None and is_long_enough and not had_forbidden_event:
        return NodeVerdict("held", latest_reasons[Answer.HELD], recovery_s=true_since - window.frame.opens)
    has_failed = had_forbidden_event or (true_since is None and Answer.VIOLATED in latest_reasons)
    if has_failed and result.answer is not Answer.UNKNOWN:
        reason_at_deadline = None if had_forbidden_event else (window.failing_at_deadline or {}).get(node)
        return NodeVerdict("violated", reason_at_deadline or latest_reasons[Answer.VIOLATED])
    return NodeVerdict("unknown", latest_reasons.get(Answer.UNKNOWN, node_results.reason))


def _replay_hold(frame: Frame, node_results: NodeResults, *, allows_gaps: bool) -> Hold:
    """Find since when one node's condition has stayed true, by replaying its results into a new ``Hold``.

    A long gap in the results counts as an unknown result, which restarts an incomplete hold. With
    ``allows_gaps``, such gaps are ignored.
    """
    hold = frame.new_hold()
    # A pass that is based on an average is backdated, and the backdated time must not count as held.
    hold.length_s += node_results.hold_extension_s
    previous_answer = None
    for start, end, answer in _known_periods(node_results, frame.sample_s):
        # Two periods with the same result are separate only if there was a long gap between them.
        if answer is previous_answer and not allows_gaps:
            hold.feed(start, _RESULTS[Answer.UNKNOWN])
        hold.feed(start, _RESULTS[answer])
        hold.feed(end, _RESULTS[answer])
        previous_answer = answer
    return hold


def _had_forbidden_event(window: Window, node: str) -> bool:
    """Return whether a node violated a condition from which there is no recovery, such as ``no_crash``."""
    # Each track follows one condition of the expectation, and ``last`` is its latest finding.
    return any(
        track.is_irreversible and track.last and _node_result(track.last, node) is Answer.VIOLATED
        for track in window.member_tracks
    )


def _node_result(finding: Finding, node: str) -> Answer:
    """Return one node's result in a finding.

    A violation that lists nodes gives each its own result, and unknown to the others. Any other finding
    applies to all nodes alike.
    """
    if finding.answer is not Answer.VIOLATED or not finding.nodes:
        return finding.answer
    if node not in finding.nodes:
        return Answer.UNKNOWN
    answer, _ = finding.nodes[node]
    return answer


def _known_periods(node_results: NodeResults, sample_s: float) -> list[tuple[float, float, Answer]]:
    """Return (start, end, result) for each period in which a node's result was held or violated.

    Periods with an unknown result are dropped, which leaves gaps. A gap that is no longer than the resolution
    is bridged if the result is the same on both sides. ``sample_s`` is the sampling interval, which
    determines the resolution.
    """
    periods: list[tuple[float, float, Answer]] = []
    for start, end, answer in node_results.periods():
        if periods:
            last_start, last_end, last_answer = periods[-1]
            if last_answer is answer and not exceeds_resolution(start - last_end, sample_s):
                periods[-1] = last_start, end, answer
                continue
        if answer is not Answer.UNKNOWN:
            periods.append((start, end, answer))
    return periods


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
    if occurrence in proofs:
        return frozenset(proofs[occurrence].occurrence.targets)
    return frozenset(node for proof in proofs.values() for node in proof.occurrence.targets)


def _median_and_max(times: Mapping[str, float]) -> dict[str, Any] | None:
    """Summarize the nodes' recovery times as their median and maximum. Return None if there are no nodes.

    A node that did not recover has an infinite time, and is listed under ``not_recovered``. An infinite
    median or maximum is reported as None.
    """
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

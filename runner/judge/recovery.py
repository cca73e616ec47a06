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
_RESULTS = {answer: Finding(answer, "") for answer in Answer}


def stage_windows(window: Window) -> dict[str, Window]:
    """Create one window per recovery stage for an ``after`` window."""
    frame = replace(window.frame, hold_s=STAYS_S, limit=window.end)
    stages = {}
    for stage, predicate in STAGES.items():
        expectation = Expectation(stage, "after", Named(predicate), window.expectation.of)
        stages[stage] = Window(expectation, frame, timing_only=True)
        same = (
            one for one in window.members if isinstance(one.that, Named) and one.that.predicate == predicate
        )
        stages[stage].joint.source = next(same, None)
    return stages


def since_planned_s(start: float | None, frame: Frame, index: JournalIndex) -> float | None:
    """Return the seconds from a fault's planned end to ``start`` (run clock).

    For ``after: faults``, count from the last planned end.
    """
    occurrences = (
        index.occurrences.values() if frame.occurrence == "faults" else [index.occurrences[frame.occurrence]]
    )
    ends = [t.end for t in occurrences if t.end is not None]
    return None if start is None or not ends else start - max(ends)


def flow_s(proof: Proof | None, opens: float) -> float | None:
    """Return the seconds from a fault's end until heartbeats passed on all monitored pairs.

    Return None if the fault cut no link or the heal was not observed.
    """
    if proof is None or "cut" not in proof.occurrence.claims or not proof.intervals:
        return None
    healed = [m.healed_at for claim, m in proof.intervals[-1].measured if claim == "cut"]
    return max(0.0, healed[-1] - opens) if healed and healed[-1] is not None else None


def stages_of(windows: Mapping[str, Window]) -> dict[str, float | None]:
    """Return the seconds from a fault's end to the start of each stage's last unbroken period."""
    stages: dict[str, float | None] = {}
    for stage, window in windows.items():
        hold = window.hold
        stages[stage] = hold.start - window.frame.opens if hold.complete and hold.start is not None else None
    return stages


def node_verdicts(window: Window, result: Resolution) -> dict[str, NodeVerdict]:
    """Break a window's result down by node."""
    nodes = sorted(window.nodes.items())
    if window.phase == "after":
        return {node: _recovery(window, node, marks, result) for node, marks in nodes}
    return {node: _invariant(marks, result) for node, marks in nodes}


def _invariant(marks: NodeResults, result: Resolution) -> NodeVerdict:
    if Answer.VIOLATED in marks.first:
        return NodeVerdict("violated", marks.first[Answer.VIOLATED])
    if Answer.UNKNOWN in marks.first and (result.answer is Answer.UNKNOWN or Answer.HELD not in marks.last):
        return NodeVerdict("unknown", marks.last[Answer.UNKNOWN])
    return NodeVerdict("held", marks.last[Answer.HELD])


def _recovery(window: Window, node: str, marks: NodeResults, result: Resolution) -> NodeVerdict:
    """Find when a node recovered, by the same definition as for the whole expectation."""
    frame, hold = window.frame, window.frame.new_hold()
    periods = _known_periods(marks, frame.sample_s)
    for before, (start, end, answer) in zip([None, *periods], periods, strict=False):
        if before and before[2] is answer and not (result.start and window.expectation.missing):
            hold.feed(start, _RESULTS[Answer.UNKNOWN])
        hold.feed(start, _RESULTS[answer])
        hold.feed(end, _RESULTS[answer])
    is_refuted = marks.answer is Answer.VIOLATED and any(
        track.is_irreversible and track.last and _node_result(track.last, node) is Answer.VIOLATED
        for track in window.members
    )
    if hold.start is not None and not is_refuted and (hold.complete or result.start is not None):
        return NodeVerdict("held", marks.last[Answer.HELD], hold.start - frame.opens)
    has_failed = is_refuted or (hold.start is None and Answer.VIOLATED in marks.last)
    if has_failed and result.answer is not Answer.UNKNOWN:
        at_deadline = None if is_refuted else (window.failing_at_deadline or {}).get(node)
        return NodeVerdict("violated", at_deadline or marks.last[Answer.VIOLATED])
    return NodeVerdict("unknown", marks.last.get(Answer.UNKNOWN, marks.reason))


def _node_result(finding: Finding, node: str) -> Answer:
    """Return a node's part in a violation; all nodes share one that lists none."""
    if finding.answer is not Answer.VIOLATED or not finding.nodes:
        return finding.answer
    return finding.nodes[node][0] if node in finding.nodes else Answer.UNKNOWN


def _known_periods(marks: NodeResults, sample_s: float) -> list[tuple[float, float, Answer]]:
    """Return the periods with a known result, joined across gaps that are shorter than the resolution."""
    periods: list[tuple[float, float, Answer]] = []
    for start, end, answer in marks.periods():
        if periods and periods[-1][2] is answer and not exceeds_resolution(start - periods[-1][1], sample_s):
            periods[-1] = periods[-1][0], end, answer
        elif answer is not Answer.UNKNOWN:
            periods.append((start, end, answer))
    return periods


def summary(expectations: Iterable[ExpectationVerdict], proofs: Mapping[str, Proof]) -> dict[str, Any]:
    """Summarize each node's slowest recovery, for ``faulted`` nodes and ``bystanders`` separately."""
    times: dict[str, dict[str, float]] = {"faulted": {}, "bystanders": {}}
    for expectation in expectations:
        if expectation.phase != "after":
            continue
        faulted = _hit(expectation.of, proofs)
        for node, verdict in expectation.nodes.items():
            by_node = times["faulted" if node in faulted else "bystanders"]
            by_node[node] = max(
                by_node.get(node, 0.0), inf if verdict.recovery_s is None else verdict.recovery_s
            )
    return {kind: _spread(by_node) for kind, by_node in times.items()}


def _hit(occurrence: str, proofs: Mapping[str, Proof]) -> frozenset[str]:
    if occurrence in proofs:
        return frozenset(proofs[occurrence].occurrence.targets)
    return frozenset(n for p in proofs.values() for n in p.occurrence.targets)


def _spread(times: Mapping[str, float]) -> dict[str, Any] | None:
    """Return the median and maximum; a figure that depends on a node without a recovery is None."""
    if not times:
        return None
    figures = {"median_s": statistics.median(times.values()), "max_s": max(times.values())}
    spread = {**{key: None if value == inf else value for key, value in figures.items()}, "nodes": len(times)}
    never = [node for node, seconds in times.items() if seconds == inf]
    return {**spread, "not_recovered": never} if never else spread

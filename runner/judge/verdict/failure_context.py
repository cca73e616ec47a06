"""Where a result that did not hold belongs: its step, its line in the scenario, and the nodes' versions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import PurePath

from runner.evidence.findings.advice import AFTER_VIOLATION, REACH_END
from runner.evidence.findings.finding import Answer
from runner.judge.verdict.node_versions import versions_at
from runner.judge.verdict.remedies import fitted
from runner.judge.windows.window import Window
from runner.records.cause import Cause
from runner.records.checks import SELF_CONTAINED
from runner.records.verdict import ExpectationVerdict, FaultVerdict, Interval
from runner.scenario.model import Network, Scenario
from runner.state.index import JournalIndex
from runner.verification.fault_verification import Proof

ROUNDING_S = 0.001


def with_context(
    result: ExpectationVerdict,
    window: Window,
    scenario: Scenario,
    index: JournalIndex,
    proofs: Mapping[str, Proof],
) -> ExpectationVerdict:
    """Fit a result to its scenario. A standard check has the line of the step that it followed."""
    if result.verdict == "held":
        return result
    faults = [proof.verdict(index.start) for proof in proofs.values()] if result.causes else []
    causes = tuple(_placed(cause, window, faults) for cause in result.causes)
    first = min((one for one in causes if one.fault), key=lambda one: one.at_s or 0.0, default=Cause())
    line, reason = window.expectation.line, result.reason
    if result.standard:
        fault = index.occurrences.get(result.of) or index.occurrences.get(first.fault)
        line = next((step.line for step in scenario.timeline if fault and step.name == fault.step), 0)
        reason = f"{first.place}, {reason}" if first.fault else reason
    remedy = fitted(result.remedy, window.expectation, scenario)
    if index.end_reason == "violated":
        remedy = remedy.replace(REACH_END, AFTER_VIOLATION)
    return replace(
        result,
        reason=reason,
        causes=causes,
        remedy=remedy,
        source=PurePath(scenario.file).name + (f":{line}" if line and scenario.file else ""),
        node_versions=_versions(result, window, scenario.network, index),
    )


def _placed(cause: Cause, window: Window, faults: Sequence[FaultVerdict]) -> Cause:
    """Add the fault during or after which a failure began, unless the window belongs to that fault."""
    frame, began_s = window.frame, cause.at_s
    if began_s is None or window.phase in ("before", "during"):
        return cause
    if window.phase == "after":
        if window.failing_since(frame.zero + began_s + ROUNDING_S) != window.inherited_failure:
            return cause
        began_s = (window.inherited_failure or 0.0) - frame.zero
    begun = (
        (_is_active(fault, one, began_s), one.started_s, fault.name)
        for fault in faults
        for one in fault.intervals
        if one.started_s is not None and one.started_s <= began_s
    )
    is_active, _, name = max(begun, default=(False, 0.0, ""))
    return replace(cause, fault=name, during_fault=is_active)


def _is_active(fault: FaultVerdict, interval: Interval, at_s: float) -> bool:
    end_s = interval.effective_s if fault.kind == "upgrade" and fault.permanent else interval.ended_s
    return end_s is None or at_s <= end_s


def _versions(
    result: ExpectationVerdict, window: Window, network: Network, index: JournalIndex
) -> dict[str, str]:
    """Return the version that each node in the causes ran when that node failed, if it is certain."""
    named = [node for cause in result.causes for node in cause.nodes]
    named += [node for cause in result.causes for one in cause.seen for node in one.nodes]
    if not named or any(cause.condition in SELF_CONTAINED for cause in result.causes):
        return {}
    conditions = {cause.condition for cause in result.causes}
    frame = window.frame
    since = frame.opens if result.phase == "always" else min(frame.fault_began_at, frame.opens)
    if result.failed_s is None:
        times = dict.fromkeys(named, window.end)
    else:
        times = {node: _next_failure(window, node, index.start + result.failed_s) for node in named}
    if "no_crash" in conditions:  # an upgrade may follow at once
        crashes = sorted(index.processes.crashes, key=lambda crash: -crash.t)
        times |= {one.node: one.t for one in crashes if one.node in times and one.t >= since}
    versions = versions_at(index, network, times)
    if conditions != {"log"}:
        return versions
    # A line was written at some time between the sample that reports it and the previous one.
    samples = [one.t for one in window.joint_track.sample_results]
    before = {
        node: max((t for t in samples if t < at - ROUNDING_S), default=since) for node, at in times.items()
    }
    earlier = versions_at(index, network, before)
    return {node: version for node, version in versions.items() if earlier.get(node) == version}


def _next_failure(window: Window, node: str, since: float) -> float:
    periods = window.nodes[node].periods() if node in window.nodes else []
    starts = (
        start for start, end, answer in periods if answer is Answer.VIOLATED and end >= since - ROUNDING_S
    )
    return max(since, next(starts, since))

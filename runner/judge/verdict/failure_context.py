"""Where a result that did not hold belongs: its step, its line in the scenario, and the nodes' versions."""

from __future__ import annotations

from dataclasses import replace
from pathlib import PurePath

from runner.evidence.findings.finding import Answer
from runner.judge.verdict.node_versions import versions_at
from runner.judge.verdict.remedies import fitted
from runner.judge.windows.window import Window
from runner.records.checks import SELF_CONTAINED
from runner.records.verdict import ExpectationVerdict
from runner.scenario.model import Network, Scenario
from runner.state.index import JournalIndex

ROUNDING_S = 0.001


def with_context(
    result: ExpectationVerdict, window: Window, scenario: Scenario, index: JournalIndex
) -> ExpectationVerdict:
    """Fit a result to its scenario. A standard check has the line of the step that it followed."""
    if result.verdict == "held":
        return result
    failed_at = None if result.failed_s is None else index.start + result.failed_s
    line = window.expectation.line
    if result.standard:
        begun = (one for one in index.occurrences.values() if failed_at and one.start <= failed_at)
        fault = index.occurrences.get(result.of) or max(begun, key=lambda one: one.start, default=None)
        line = next((step.line for step in scenario.timeline if fault and step.name == fault.step), 0)
    return replace(
        result,
        remedy=fitted(result.remedy, window.expectation, scenario),
        source=PurePath(scenario.file).name + (f":{line}" if line and scenario.file else ""),
        node_versions=_versions(result, window, scenario.network, index),
    )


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
    shows_end = result.phase == "after" and not all(cause.has_ended for cause in result.causes)
    shows_end &= not all(track.is_irreversible for track in window.member_tracks)
    if result.failed_s is None or shows_end:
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

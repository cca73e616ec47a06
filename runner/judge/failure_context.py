"""Where a result that did not hold belongs: its step, its line in the scenario, and the nodes' versions."""

from __future__ import annotations

from dataclasses import replace
from pathlib import PurePath

from runner.judge.node_versions import versions_at
from runner.judge.remedies import fitted
from runner.judge.state.index import JournalIndex
from runner.judge.window import Window
from runner.records.verdict import ExpectationVerdict
from runner.scenario.model import Scenario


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
    named = [node for cause in result.causes for node in cause.nodes]
    named += [node for cause in result.causes for one in cause.seen for node in one.nodes]
    times = dict.fromkeys(named, window.end if failed_at is None or result.phase == "after" else failed_at)
    if any(cause.condition == "no_crash" for cause in result.causes):  # an upgrade may follow at once
        crashes = sorted(index.processes.crashes, key=lambda crash: -crash.t)
        since = min(window.frame.fault_began_at, window.frame.opens)
        times |= {one.node: one.t for one in crashes if one.node in times and one.t >= since}
    return replace(
        result,
        remedy=fitted(result.remedy, window.expectation, scenario),
        source=PurePath(scenario.file).name + (f":{line}" if line and scenario.file else ""),
        node_versions=versions_at(index, scenario.network, times) if times else {},
    )

"""Early result of an ``after`` expectation that has held long enough before its window closes."""

from __future__ import annotations

from collections.abc import Iterable

from runner.judge.judge import judge
from runner.records.verdict import FaultVerdict, Verdict
from runner.scenario.checks.predicates import relative_bounds
from runner.scenario.model import Scenario
from runner.state.occurrences import Event


def held_early(scenario: Scenario, events: Iterable[Event]) -> Verdict | None:
    """Return the verdict if the scenario's only expectation has already held, although its window is open.

    This lets the caller stop waiting as soon as the network has recovered. Return None if the caller must
    keep waiting. That is always so unless it is an ``after`` expectation whose faults are verified. It is
    also so if the expectation tolerates gaps (``missing``), because later samples decide which gaps are
    tolerated, or has a relative bound, which a leak meets at first.

    Call this only once the window's start can no longer change. The verdict has a caveat, because the
    condition may fail again in the rest of the window.
    """
    [expectation] = scenario.expect
    if expectation.phase != "after" or expectation.missing or relative_bounds(expectation.that):
        return None
    verdict = judge(scenario, events)
    # ``of`` names the fault occurrence that a result is about; "faults" stands for all of them.
    judged_faults = {result.of for result in verdict.expectations}
    faults_verified = all(
        is_proved(fault)
        for fault in verdict.faults
        if fault.name in judged_faults or "faults" in judged_faults
    )
    if faults_verified and all(result.verdict == "held" for result in verdict.expectations):
        return verdict
    return None


def is_proved(fault: FaultVerdict) -> bool:
    """Check whether a fault took effect and, unless it is permanent, was healed."""
    return fault.effective is True and (fault.healed is True or fault.permanent)

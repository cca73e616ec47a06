"""Keeps a failure of the previous version from refusing the candidate, which may be its fix. Pure."""

from __future__ import annotations

from dataclasses import replace

from runner.campaigns.model import Result
from runner.records.verdict import Verdict
from runner.scenario.model import Scenario


def precedes_upgrade(result: Result, verdict: Verdict) -> bool:
    """Return whether a trial of a candidate failed, and ended before any upgrade began.

    A time alone would not do: a write that the candidate's migration loses is dated before the upgrade.
    """
    has_failed = result.outcome == "violated" or bool(result.damage)
    has_upgraded = any(fault.kind == "upgrade" and fault.intervals for fault in verdict.faults)
    return has_failed and result.began and result.trial.role == "candidate" and not has_upgraded


def steps_on_previous(scenario: Scenario) -> list[str]:
    """Return the steps before the upgrade, if they measure the previous version."""
    kinds = [step.kind for step in scenario.timeline]
    earlier = scenario.timeline[: kinds.index("upgrade")] if "upgrade" in kinds else ()
    measures = any(step.measure or step.fault.overload() for step in earlier)
    return [step.name for step in earlier] if measures else []


def without_blame(result: Result) -> Result:
    """Return a trial that failed in those steps as inconclusive: it is no evidence about the candidate."""
    failure = result.reasons[0] if result.outcome == "violated" else result.damage[0].text
    reason = (
        f"the previous version failed before the upgrade, so the candidate never ran: {failure}; "
        f"waive that, or start a new gate with: skip: {{{result.trial.series}: WHY}}"
    )
    return replace(
        result,
        outcome="inconclusive",
        reasons=(reason,),
        broken=(),
        incidents=(),
        damage=(),
        failures=frozenset(),
        has_previous_failed=True,
    )

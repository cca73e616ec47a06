"""Keeps a failure of the previous version from refusing the candidate, which may be its fix. Pure."""

from __future__ import annotations

from dataclasses import replace

from runner.campaigns.model import Result
from runner.records.exit_codes import INCONCLUSIVE, VIOLATED
from runner.records.verdict import Verdict
from runner.scenario.model import Scenario


def precedes_upgrade(result: Result, verdict: Verdict) -> bool:
    """Return whether a trial of a candidate failed, and ended before any upgrade began.

    A time alone would not do: a write that the candidate's migration loses is dated before the upgrade.
    """
    has_failed = result.outcome == "violated" or bool(result.damage)
    has_upgraded = any(fault.kind == "upgrade" and fault.intervals for fault in verdict.faults)
    return has_failed and result.began and result.trial.role == "candidate" and not has_upgraded


def without_blame(result: Result, scenario: Scenario) -> Result:
    """Return such a trial as inconclusive, if its scenario measures the previous version before upgrading."""
    kinds = [step.kind for step in scenario.timeline]
    earlier = scenario.timeline[: kinds.index("upgrade")] if "upgrade" in kinds else ()
    if not any(step.measure for step in earlier):
        return result
    failure = result.reasons[0] if result.outcome == "violated" else result.damage[0].text
    reason = (
        f"the previous version failed before the upgrade, so the candidate never ran: {failure}; if the "
        f"candidate fixes that, waive the check for the steps [{', '.join(step.name for step in earlier)}] "
        f"in the network file, or add: skip: {{{result.trial.series}: WHY}}"
    )
    return replace(
        result,
        outcome="inconclusive",
        exit_code=INCONCLUSIVE if result.exit_code == VIOLATED else result.exit_code,
        reasons=(reason,),
        broken=(),
        incidents=(),
        damage=(),
        failures=frozenset(),
    )

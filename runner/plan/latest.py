"""Worst-case timing for displaying steps that wait for the end of an activity. Pure."""

from __future__ import annotations

from faults.activity import Activity
from faults.toolkit import within_s
from runner.plan.make import finish
from runner.plan.model import Plan, PlanError

SAID = "steps that wait for an activity are shown at their latest possible time"


def at_latest(plan: Plan) -> Plan:
    """Return the plan with every activity running until its timeout.

    Stops at the first activity for which this would make the plan invalid.
    """
    while waits := [
        (t.start_s + within_s(t.fault.activity), t.name)
        for t in plan.trials
        if t.awaited and isinstance(t.fault, Activity)
    ]:
        over_s, name = min(waits)
        try:
            plan = finish(plan, name, over_s)
        except PlanError:
            break
    return plan

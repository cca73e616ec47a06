"""Worst-case timing for displaying steps that wait for the end of an activity. Pure."""

from __future__ import annotations

from runner.plan.model import Plan, PlanError
from runner.plan.planner import finish

WORST_CASE_NOTE = "steps that wait for an activity are shown at their latest possible time"


def worst_case_plan(plan: Plan) -> Plan:
    """Return the plan with every activity running until its timeout.

    An activity runs outside the agents (``beside``), and is ``awaited`` until its end is known. Stop at the
    first activity whose timeout would make the plan invalid.
    """
    # End the activity that times out first, and look again: the new plan may start further activities.
    while deadlines := [
        (occurrence.start_s + occurrence.fault.longest_wait_s(), occurrence.name)
        for occurrence in plan.occurrences
        if occurrence.awaited and occurrence.fault.beside
    ]:
        deadline_s, name = min(deadlines)
        try:
            plan = finish(plan, name, deadline_s)
        except PlanError:
            break
    return plan

"""Worst-case timing for displaying steps that wait for the end of an activity. Pure."""

from __future__ import annotations

from runner.plan.model import Plan, PlanError
from runner.plan.planner import finish

WORST_CASE_NOTE = "steps that wait for an activity are shown at their latest possible time"


def worst_case_plan(plan: Plan) -> Plan:
    """Return the plan as it would be if every activity ran until its timeout.

    A step that waits for an activity has no time until that activity ends. So the activities are ended one by
    one, in the order of their timeouts; each end may schedule further ones. If an end would make the plan
    invalid, return the plan so far.
    """
    while True:
        # ``beside`` marks an activity outside the agents. ``awaited`` means that its end is open.
        deadlines = [
            (occurrence.start_s + occurrence.fault.assumed_wait_s(), occurrence.name)
            for occurrence in plan.occurrences
            if occurrence.awaited and occurrence.fault.beside
        ]
        if not deadlines:
            break
        deadline_s, name = min(deadlines)
        try:
            plan = finish(plan, name, deadline_s)
        except PlanError:
            break
    return plan

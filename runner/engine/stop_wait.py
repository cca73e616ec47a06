"""Delays the steps that follow the end of a graceful stop until its nodes have stopped."""

from __future__ import annotations

from dataclasses import replace
from math import inf

from runner.engine.scheduler import INTERACTIVE_LEAD_S
from runner.judge.live.live_judge import LiveJudge
from runner.judge.live.run_so_far import LATER_S
from runner.plan import planner, step_order
from runner.plan.model import Plan, PlannedOccurrence, StopsEnd

PROMPT_S = 0.25
"""A stop that ends this soon moves no step, so that steps that were planned back to back do not overlap."""


def awaiting_stops(plan: Plan) -> Plan:
    """Return the plan for a run, in which the steps that follow a graceful stop are open."""
    plan = replace(plan, stops={}, slacks=tuple(step_order.slacks(plan)))
    is_affected = any(planner.stopping_before(step, plan.index) for step in plan.scenario.timeline)
    return planner.again(plan) if is_affected else plan


def with_ended_stops(plan: Plan, watch: LiveJudge, zero: float, now_s: float) -> Plan:
    """Schedule the steps whose awaited stops have ended. Raises PlanError."""
    if plan.stops is None:
        return plan
    ended = {}
    for name in plan.open_steps:
        earlier = planner.stopping_before(plan.steps[name], plan.index)
        if not earlier or earlier.name in plan.stops or earlier.pending or earlier.end_s is None:
            continue
        if (delay_s := _stopped_s(earlier, watch, zero, now_s) - earlier.end_s) < inf:
            ended[earlier.name] = StopsEnd(delay_s if delay_s > PROMPT_S else 0.0, now_s + INTERACTIVE_LEAD_S)
    plan = planner.again(replace(plan, stops={**plan.stops, **ended})) if ended else plan
    return _with_fixed_steps(plan)


def _with_fixed_steps(plan: Plan) -> Plan:
    """Schedule the steps with a fixed time. If a postponed step would meet one, they all move with it."""
    awaited = {at.name for name in plan.open_steps if (at := plan.steps[name].at)} if plan.slacks else set()
    remaining, postponed_s = [], dict(plan.postponed_s)
    for slack in plan.slacks:
        end, planned = (plan.stops or {}).get(slack.occurrence), plan.index.by_name(slack.occurrence)
        if end and planned:
            delay_s = max((planned[-1].end_s or 0.0) + end.delay_s, end.known_s) - slack.planned_end_s
            if delay_s > slack.slack_s:
                postponed_s |= {name: max(delay_s, postponed_s.get(name, 0.0)) for name in slack.fixed_steps}
        elif not awaited.isdisjoint((slack.step, slack.occurrence)):  # else its followers were cancelled
            remaining.append(slack)
    if len(remaining) == len(plan.slacks):
        return plan
    return planner.again(replace(plan, slacks=tuple(remaining), postponed_s=postponed_s))


def _stopped_s(occurrence: PlannedOccurrence, watch: LiveJudge, zero: float, now_s: float) -> float:
    """Return when an occurrence's last stop ended; inf if that is not known yet."""
    commanded_s = max((span.start_s for span in occurrence.spans), default=occurrence.start_s)
    if occurrence.fault.stays:  # a temporary upgrade stops its targets again at its end
        commanded_s = max(commanded_s, occurrence.end_s or 0.0)
    stops = watch.history.memory.processes.stops
    reported = {stop.node for stop in stops if stop.began >= zero + commanded_s - PROMPT_S}
    if now_s < commanded_s + LATER_S and not reported.issuperset(occurrence.chosen.targets):
        return inf
    return watch.stops_end(zero + now_s, zero + occurrence.start_s, zero + commanded_s) - zero

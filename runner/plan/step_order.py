"""Finds the steps with a fixed time into which a slow stop could push an earlier step. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from faults.fields import Duration
from runner.plan import planner
from runner.plan.model import Plan, Slack


def slacks(plan: Plan) -> Iterator[Slack]:
    """Yield the slack of each occurrence whose stops can postpone a step towards one with a fixed time."""
    timeline = plan.scenario.timeline
    stopping = {step.name: one for step in timeline if (one := planner.stopping_before(step, plan.index))}
    fixed = {
        step.name: planner.opens_at(plan, step.name) or 0.0
        for step in timeline
        if step.at and step.at.anchor == "steady" and step.when is None and not step.after_recovery
    }
    for occurrence in {one.name: one for one in stopping.values()}.values():
        if occurrence.end_s is None or occurrence.pending:
            continue
        followers = {name for name, one in stopping.items() if one is occurrence}
        edges = [t for name in _with_followers(plan, followers) for t in _edges(plan, name)]
        gaps_s = {
            name: min(at_s - t for t in edges if t <= at_s)
            for name, at_s in fixed.items()
            if at_s > occurrence.start_s and any(t <= at_s for t in edges)
            if occurrence.step not in _with_followers(plan, {name})
        }
        if gaps_s:
            yield Slack(
                occurrence.step, occurrence.name, occurrence.end_s, min(gaps_s.values()), frozenset(gaps_s)
            )


def _with_followers(plan: Plan, names: set[str]) -> set[str]:
    timed = [(step.name, step.at.name) for step in plan.scenario.timeline if step.at]
    while added := {name for name, anchor in timed if anchor in names} - names:
        names = names | added
    return names


def _edges(plan: Plan, name: str) -> list[float]:
    """Return the planned starts and ends of a step, even if its targets are still unknown."""
    times = [t for one in plan.index.by_name(name) for t in (one.start_s, one.end_s) if t is not None]
    if times or (start_s := planner.opens_at(plan, name)) is None:
        return times
    duration = plan.steps[name].lasting
    return (
        [start_s, start_s + duration.seconds(plan.scenario.network.units)]
        if isinstance(duration, Duration)
        else [start_s]
    )

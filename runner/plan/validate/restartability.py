"""Detection of nodes that a plan would stop but the driver cannot restart. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from faults.model import NodeStatus, Status
from runner.networks.drivers import driver_keys
from runner.plan.changes import model_at
from runner.plan.model import Plan, PlannedOccurrence, PlanProblem


def unrestartable_nodes(plan: Plan) -> Iterator[PlanProblem]:
    """Report faults that stop nodes which cannot be restarted, with node names and a remedy."""
    unrestartable = {n.name for n in plan.nodes if not n.comes_back}
    for occurrence in plan.occurrences if unrestartable else ():
        down = sorted(
            unrestartable & {n for span in occurrence.spans for n in _down(plan, occurrence, span.start_s)}
        )
        if down:
            listing = ", ".join(down[:5]) + (" …" if len(down) > 5 else "")
            text = driver_keys(plan.scenario.network.driver).stays_down.format(who=listing)
            yield PlanProblem(text, occurrence.name, plan.steps[occurrence.step].line)


def _down(plan: Plan, occurrence: PlannedOccurrence, at_s: float) -> list[str]:
    status = model_at(plan, at_s, among=[occurrence]).on_nodes(NodeStatus)
    return [n for n, s in status.items() if s.status is Status.DOWN]

"""Detection of nodes that a plan would stop but the driver cannot restart. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from faults.model import NodeStatus, Status
from runner.networks.drivers import driver_keys
from runner.plan.changes import model_at
from runner.plan.model import Plan, PlannedOccurrence, PlanProblem


def unrestartable_nodes(plan: Plan) -> Iterator[PlanProblem]:
    """Report faults that stop nodes which cannot be restarted, with node names and a remedy."""
    unrestartable = {node.name for node in plan.nodes if not node.comes_back}
    if not unrestartable:
        return
    driver = driver_keys(plan.scenario.network.driver)
    for occurrence in plan.occurrences:
        stopped = {name for span in occurrence.spans for name in _down(plan, occurrence, span.start_s)}
        # A restart counts as a stop too, unless a supervisor may start the node in the driver's place.
        if "restarted" in occurrence.fault.claims() and not driver.allows_external_restart:
            stopped.update(occurrence.chosen.targets)
        if down := sorted(unrestartable & stopped):
            listing = ", ".join(down[:5]) + (" …" if len(down) > 5 else "")
            text = driver.stays_down.format(who=listing)
            yield PlanProblem(text, occurrence.name, plan.steps[occurrence.step].line)


def irreplaceable_nodes(plan: Plan) -> Iterator[PlanProblem]:
    """Report the steps that replace containers which Seatrial has not deployed."""
    for step in (step for step in plan.scenario.timeline if "replaced" in step.fault.claims()):
        if not plan.scenario.network.replaces_nodes:
            text = "'replace' needs nodes that 'deploy' creates from Compose, manifests or a chart: remove it"
            yield PlanProblem(text, step.name, step.line)


def _down(plan: Plan, occurrence: PlannedOccurrence, at_s: float) -> list[str]:
    """Return the nodes that this fault occurrence alone keeps down at ``at_s``."""
    status = model_at(plan, at_s, among=[occurrence]).on_nodes(NodeStatus)
    return [node for node, node_status in status.items() if node_status.status is Status.DOWN]

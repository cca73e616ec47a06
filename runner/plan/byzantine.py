"""The Byzantine nodes of a plan, and whether the quorum tolerates them. Pure."""

from __future__ import annotations

from collections.abc import Collection
from math import inf

from faults.quorum import exact, is_quorum, threshold
from runner.plan.membership import unit_names
from runner.plan.model import OccurrenceIndex, Plan


def byzantine_nodes(plan: Plan, at_s: float = inf, index: OccurrenceIndex | None = None) -> frozenset[str]:
    """Return the nodes that a group, or a ``byzantine`` step up to ``at_s``, declares, with their partners.

    ``index`` has the occurrences of a plan that is still being made.
    """
    declared = [node for group in plan.scenario.network.groups if group.byzantine for node in group.members]
    for step in (step for step in plan.scenario.timeline if step.kind == "byzantine"):
        for occurrence in (index or plan.index).by_name(step.name):
            begun = (span for span in occurrence.spans if span.start_s <= at_s)
            declared += (node for span in begun for node in unit_names(span.units, occurrence.chosen))
    return frozenset(plan.participants.whole(declared))


def twin_originals(plan: Plan) -> dict[str, str]:
    """Map each twin to the validator whose keys it has."""
    return {
        twin: original
        for step in plan.scenario.timeline
        for twin, original in step.fault.twin_pairs(plan.nodes).items()
    }


def ever_byzantine(plan: Plan) -> frozenset[str]:
    """Return the nodes that are Byzantine at the end of the run, including the validators with a twin."""
    return byzantine_nodes(plan).union(plan.participants.whole(twin_originals(plan).values()))


def leave_quorum(plan: Plan, byzantine: Collection[str]) -> bool:
    """Return whether the other nodes hold a quorum."""
    participants = plan.participants
    honest = participants.stake(name for name in participants.nodes if name not in byzantine)
    return is_quorum(honest, participants.stake(participants.nodes), plan.scenario.network.quorum)


def are_tolerated(plan: Plan, byzantine: Collection[str]) -> bool:
    """Return whether the other nodes hold a quorum, and any two quorums share one of them."""
    participants = plan.participants
    overlap = exact(participants.stake(participants.nodes)) * (
        2 * threshold(plan.scenario.network.quorum) - 1
    )
    return leave_quorum(plan, byzantine) and exact(participants.stake(byzantine)) <= overlap

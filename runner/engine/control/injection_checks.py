"""Refuses to inject steps for which a network must be prepared before it starts."""

from __future__ import annotations

from collections.abc import Collection

from runner.engine.control.state import RequestRefused
from runner.plan.model import Plan
from runner.plan.validate.host_requirements import faulted_disks, intercepted_nodes
from runner.scenario.model import Network
from runner.scenario.timeline.steps import TIMELINE_ONLY

_REFUSAL = "cannot be injected into a live network: add it to the scenario's timeline"


def require_injectable(plan: Plan, new_steps: Collection[str], network: Network) -> None:
    """Raise RequestRefused unless the network, as it was started, supports the plan's new steps."""
    for step in (plan.steps[name] for name in new_steps):
        if step.kind in TIMELINE_ONLY:
            raise RequestRefused(f"'{step.kind}' {_REFUSAL}")
        # ``beside`` marks a fault that runs outside the agents, such as a Chaos Toolkit activity.
        if step.fault.beside:
            raise RequestRefused(f"an activity {_REFUSAL}")
    # A local node gets its own disk device, or I/O interception, only when the network starts.
    if network.driver == "local":
        lacks_device = any(
            needed and not network.disks.get(node) for node, needed in faulted_disks(plan).items()
        )
        if lacks_device or intercepted_nodes(plan) - network.intercepted:
            raise RequestRefused(f"this storage fault {_REFUSAL}")

"""Warns if this machine lacks the cgroup controllers, privileges or kernel features that a plan needs.

The check only inspects the system. A run and ``seatrial doctor`` actually exercise the mechanisms.
"""

from __future__ import annotations

from faults.agent.conditions.limits.cgroups import missing_controller
from faults.agent.kernel import seccomp
from faults.agent.kernel.cgroup_hierarchies import CPU, IO, MEMORY
from faults.agent.storage import power
from runner.networks.drivers import driver_keys
from runner.plan.model import Plan
from runner.plan.validate.host_requirements import missing_capabilities, required_capabilities

_CONTROLLERS = {"starve_cpu": CPU, "starve_memory": MEMORY, "disk_rate": IO}


def controller_warnings(plan: Plan) -> tuple[str, ...]:
    """Return a warning for each cgroup controller that the plan needs and this machine cannot provide."""
    # ``here`` is true if the driver's nodes run on this machine.
    if not driver_keys(plan.scenario.network.driver).is_local:
        return ()
    warnings = []
    for capability, required_by in required_capabilities(plan).items():
        controller = _CONTROLLERS.get(capability)
        if controller and (reason := missing_controller(controller)):
            warnings.append(f"{required_by.step}: this machine cannot inject the fault: {reason}")
    return tuple(warnings)


def storage_warnings(plan: Plan) -> tuple[str, ...]:
    """Return a warning if this user or kernel cannot inject the plan's storage faults."""
    required = {
        capability: required_by
        for capability, required_by in required_capabilities(plan).items()
        if capability in ("power_loss", "intercept")
    }
    # A power loss needs a loop device, and intercepting system calls needs seccomp. Each value is True if
    # this machine supports the feature, or else the reason why not.
    support = {
        "loop_device": power.unsupported_reason() or True,
        "seccomp": seccomp.unsupported_reason() or True,
    }
    return tuple(f"{problem.step}: {problem.text}" for problem in missing_capabilities(required, support))

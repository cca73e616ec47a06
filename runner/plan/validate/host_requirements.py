"""The host capabilities that a plan requires, and checks for missing capabilities. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from faults.fault import Fault
from runner.plan.model import Plan, PlanProblem
from runner.scenario.model import Scenario
from runner.scenario.standard.voting_power import power_facts

CLOCK_MACHINES = ("x86_64", "aarch64")
"""The CPU architectures that the vDSO clock patch supports."""
REQUIREMENT_BY_CLAIM = {
    "cut": "cut",
    "port_cut": "cut",
    "shaped": "shape",
    "clock": "clock",
    "down": "keep_down",
    "dns": "dns",
    "reset": "reset",
    "power_loss": "power_loss",
    "crash_power_loss": "power_loss",
    "crash_point": "intercept",
    "fsync": "intercept",
}
"""Claim → requirement. For ``starve``, the requirement depends on the resource instead."""


@dataclass(frozen=True)
class RequiredBy:
    """The first step that needs a host capability. ``line`` is 0 for ``links``, which is not a step."""

    step: str
    line: int = 0


@dataclass(frozen=True)
class _Requirement:
    """A requirement's description, the alternative capability sets that meet it, and a remedy.

    With ``assumed``, an agent that does not report the capability is taken to have it.
    """

    what: str
    by: tuple[tuple[str, ...], ...]
    remedy: str
    assumed: bool = False


_CGROUP = "the cgroup {} controller must be writable: run as root, or give the container its own cgroup"
_REQUIREMENTS: Mapping[str, _Requirement] = {
    "cut": _Requirement("cut links", (("nft",),), "this requires nf_tables in the kernel and CAP_NET_ADMIN"),
    "shape": _Requirement(
        "shape traffic (latency, packet loss, corruption, bandwidth)",
        (("netem", "htb"), ("nfqueue",)),
        "load the modules sch_netem, sch_htb and sch_tbf, or nfnetlink_queue (as root: modprobe sch_netem)",
    ),
    "clock": _Requirement(
        "inject clock skew",
        (("vdso",),),
        "this requires permission to trace the node processes (CAP_SYS_PTRACE)",
    ),
    "starve_cpu": _Requirement("limit CPU", (("cgroup_cpu",),), _CGROUP.format("cpu")),
    "starve_memory": _Requirement("limit memory", (("cgroup_memory",),), _CGROUP.format("memory")),
    "disk_rate": _Requirement("limit disk throughput", (("cgroup_io",),), _CGROUP.format("io (v1: blkio)")),
    "disk_full": _Requirement(
        "fill a node's disk",
        (("ballast",),),
        "put the data directories on a separate file system, or run as root",
    ),
    "dns": _Requirement("inject DNS failures", (("dns",),), "remove the step", assumed=True),
    "reset": _Requirement(
        "reset connections",
        (("diag_destroy",),),
        "this requires a kernel with CONFIG_INET_DIAG_DESTROY, and CAP_NET_ADMIN",
    ),
    "power_loss": _Requirement(
        "simulate power loss", (("loop_device",),), "run as root, with loop devices and e2fsprogs"
    ),
    "intercept": _Requirement(
        "intercept fsync and rename", (("seccomp",),), "this requires Linux 5.9 on x86_64 or aarch64"
    ),
    "keep_down": _Requirement(
        "keep a node down",
        (("keep_down",),),
        "use 'restart', which lets the node's own supervisor start it again",
        assumed=True,
    ),
}
REQUIREMENT_NAMES = tuple(_REQUIREMENTS)
"""The names of all requirements."""
LOCAL_ONLY = frozenset(
    {"power_loss", "crash_point", "log_crash", "fsync", "intercept", "backup", "restore", "truncate", "flip"}
)
"""The claims and requirements of faults that only ``driver: local`` supports."""


def required_capabilities(plan: Plan) -> dict[str, RequiredBy]:
    """Map each required capability to the first step that needs it, including undecided steps."""
    baseline = {"shape": RequiredBy("links")} if any(rule.condition for rule in plan.baseline_links) else {}
    return baseline | {
        name: by for name, by in step_requirements(plan.scenario).items() if name not in baseline
    }


def step_requirements(scenario: Scenario) -> dict[str, RequiredBy]:
    """Map each capability that a scenario's timeline requires to the first step that needs it."""
    required: dict[str, RequiredBy] = {}
    for step in scenario.timeline:
        for requirement in _fault_requirements(step.fault):
            required.setdefault(requirement, RequiredBy(step.name, step.line))
    return required


def faulted_disks(plan: Plan) -> dict[str, bool]:
    """Map each node whose disk a step fills, throttles or powers off to whether it needs a block device.

    A step that is not scheduled yet may target any node. Only filling a disk works without a block device.
    """
    disks: dict[str, bool] = {}
    for step in plan.scenario.timeline:
        disk_requirements = {"disk_full", "disk_rate", "power_loss"} & set(_fault_requirements(step.fault))
        if not disk_requirements:
            continue
        needs_block_device = disk_requirements != {"disk_full"}
        for name in _possible_targets(plan, step.name):
            disks[name] = disks.get(name, False) or needs_block_device
    return disks


def filled_disks(plan: Plan) -> frozenset[str]:
    """Return the nodes whose disk a step may fill."""
    steps = [step.name for step in plan.scenario.timeline if "disk_full" in _fault_requirements(step.fault)]
    return frozenset(name for step in steps for name in _possible_targets(plan, step))


def intercepted_nodes(plan: Plan) -> frozenset[str]:
    """Return the nodes that must start with system call interception."""
    steps = [step.name for step in plan.scenario.timeline if "intercept" in _fault_requirements(step.fault)]
    return frozenset(name for step in steps for name in _possible_targets(plan, step))


def _possible_targets(plan: Plan, step: str) -> set[str]:
    """Return the nodes that a step targets; all nodes if the run may yet select others."""
    if step in plan.open_steps or (
        getattr(plan.steps[step].fault, "pick", None) and power_facts(plan.scenario)
    ):
        return {node.name for node in plan.nodes}
    return {
        name
        for occurrence in plan.occurrences
        if occurrence.step == step
        for name in occurrence.chosen.targets
    }


def last_fault_end_s(plan: Plan) -> float | None:
    """Return the end time of the last fault, or None if unknown or if an effect is permanent.

    Baseline link conditions (``plan.baseline_links``) count as a permanent effect.
    """
    ends = [occurrence.end_s for occurrence in plan.occurrences]
    known_ends = [end for end in ends if end is not None]
    if None in ends or plan.open_steps or plan.baseline_links:
        return None
    return max(known_ends, default=None)


def _fault_requirements(fault: Fault) -> Iterator[str]:
    claims = fault.claims() if fault.must_trigger() else fault.claims() - {"reset"}
    yield from (requirement for claim, requirement in REQUIREMENT_BY_CLAIM.items() if claim in claims)
    yield from fault.host_requirements()


def missing_capabilities(
    wanted: Mapping[str, RequiredBy], capabilities: Mapping[str, Any], host: str = "this machine"
) -> list[PlanProblem]:
    """Return the requirements that a host does not meet, each with the reason and a remedy.

    ``capabilities`` comes from the agent's ``hello``: name → True if available, otherwise False or a reason.
    Its ``machine`` entry is the CPU architecture.
    """
    problems = []
    for requirement, source in wanted.items():
        reason = _missing_reason(requirement, capabilities)
        if reason:
            text = f"{host} cannot {_REQUIREMENTS[requirement].what}: {reason}"
            problems.append(PlanProblem(text, source.step, source.line))
    return problems


def shaping_mismatch(
    wanted: Mapping[str, RequiredBy], hosts: Mapping[str, Mapping[str, Any]]
) -> list[PlanProblem]:
    """Report hosts (name → capabilities) that use different traffic shaping backends.

    If one host shapes on egress and another on ingress, packets between them are shaped twice or not at all.
    """
    by_backend = {str(caps.get("links") or ""): name for name, caps in hosts.items()}
    if "shape" not in wanted or len(by_backend) < 2:
        return []
    listing = " and ".join(f"{name} uses {backend or 'none'}" for backend, name in by_backend.items())
    text = (
        f"links between hosts cannot be shaped because the hosts use different backends: {listing}; load the"
        " same kernel modules on all of them"
    )
    return [PlanProblem(text, wanted["shape"].step, wanted["shape"].line)]


def _missing_reason(requirement: str, capabilities: Mapping[str, Any]) -> str:
    """Return why a host meets a requirement by none of its alternatives; empty if one of them works."""
    spec = _REQUIREMENTS[requirement]
    machine = capabilities.get("machine", CLOCK_MACHINES[0])
    if requirement == "clock" and machine not in CLOCK_MACHINES:
        problem = f"the vDSO clock patch does not support {machine}, only {' and '.join(CLOCK_MACHINES)}"
        return f"{problem}: remove the step, or run on a supported architecture"
    # ``spec.by`` lists alternative sets of capabilities. One set with nothing missing is enough.
    missing = [
        [capability for capability in names if capabilities.get(capability, spec.assumed) is not True]
        for names in spec.by
    ]
    if any(not names for names in missing):
        return ""
    reasons = [f"{name}: {_capability_reason(capabilities.get(name))}" for names in missing for name in names]
    return f"{'; '.join(reasons)}; {spec.remedy}"


def _capability_reason(value: Any) -> str:
    return value if isinstance(value, str) and value else "not available"

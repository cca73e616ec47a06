"""Why a step with ``skip_with`` is left out, although the network has what its ``only_if`` asks for."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence

from faults.agent.kernel import seccomp
from faults.agent.storage import power
from faults.fields import as_list
from runner.networks.drivers import nodes_of
from runner.scenario.portable.raw_steps import RawStep, fault_of, kind_of
from runner.scenario.portable.traits import Traits

WHY_HOST_CANNOT: Mapping[str, Callable[[], str]] = {
    "power_loss": power.unsupported_reason,
    "fsync": seccomp.unsupported_reason,
}
"""The faults that only this machine can inject, and for which it can tell beforehand whether it will."""
_STOPPING = ("kill", "restart")


def why_dispensed(step: RawStep, skip_with: Sequence[str], earlier: Collection[str], traits: Traits) -> str:
    """Return why a step is left out, or "". ``earlier`` has the names of the steps that are kept above it."""
    kind = kind_of(step)
    if skipped := next((name for name in skip_with if name in traits.skips), None):
        return f"the network skips {skipped}"
    if kind in WHY_HOST_CANNOT:
        if reason := WHY_HOST_CANNOT[kind]():
            return f"this machine cannot inject it: {reason}"
    elif unsure := next((name for name in skip_with if name in traits.skips_if_unsupported), None):
        return f"the network skips {unsure} on some hosts"
    if kind in _STOPPING and any(group.stay_down for group in traits.groups):
        return "nothing is known to start a node again"
    spared = [name for name in as_list(fault_of(step).get("but", [])) if name in earlier]
    return "the steps above it take every node" if 0 < _target_count(traits) <= len(spared) else ""


def _target_count(traits: Traits) -> int:
    """The clients of one participant count once. The count is 0 until the nodes are discovered."""
    groups = {group.name for group in traits.groups}
    nodes = nodes_of(traits.network) if traits.network.surveyed else ()
    return len({node.participant or node.name for node in nodes if node.group in groups})

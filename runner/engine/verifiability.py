"""Predicts which faults cannot be verified on a network's hosts, so that users learn it in advance. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from itertools import permutations, product
from typing import NamedTuple

from faults.agent.protocol.ports import numbers
from faults.conditions.ports import PortCut
from faults.model import NetworkModel
from runner.evidence.findings.share import names
from runner.measurements.link_sampling import own_effect
from runner.networks.agents.probe_routes import Pair, ProbeRoutes
from runner.plan.model import Plan, PlannedOccurrence
from runner.plan.ports import ports_of

OPEN_PORTS = (
    "declare an open or published TCP port under 'ports', or open UDP ports 9 and 19 between the hosts"
)
LINKS_UNMEASURED = (
    "between hosts, latency, packet loss and bandwidth are measured only where UDP is not blocked"
)


class Unverifiable(NamedTuple):
    """A message about a fault occurrence. ``fixable`` is whether opening a port would allow verification."""

    text: str
    fixable: bool


def describe_unreachable(pairs: Collection[Pair]) -> str:
    """Describe node pairs that no probe reaches."""
    return f"no probe passes {names([f'{a}→{b}' for a, b in sorted(pairs)], 5)} even without a fault"


def unverifiable(
    plan: Plan, occurrence: PlannedOccurrence, routes: ProbeRoutes, host_of: Callable[[str], str]
) -> Unverifiable | None:
    """Predict whether a fault cannot be verified on a network with several hosts; return why, or None.

    There are two such cases. Traffic shaping, such as latency, must affect a link that UDP probes pass.
    And a partition cannot be seen where the probes are blocked even
    without a fault.
    """
    nodes = [node.name for node in plan.nodes]
    prefix = f"step '{occurrence.step}' cannot be verified"
    # For each period in which the fault is active, a model of the network with only this fault applied.
    effects = (own_effect(occurrence, nodes, span.start_s) for span in occurrence.spans)
    if "shaped" in occurrence.fault.claims():
        measurable = [
            (a, b) for a, b in permutations(nodes, 2) if host_of(a) == host_of(b) or routes.passes_udp(a, b)
        ]
        if not any(effect.link(*pair) for effect in effects for pair in measurable):
            return Unverifiable(f"{prefix}: {LINKS_UNMEASURED}", fixable=False)
    elif routes.routed or routes.unreachable:  # some node pairs cannot exchange the usual UDP probes
        for effect in effects:
            problem = next(_partition_problems(plan, effect, routes), None)
            if problem is not None:
                return Unverifiable(f"{prefix}: {problem}", fixable=True)
    return None


def _partition_problems(plan: Plan, effect: NetworkModel, routes: ProbeRoutes) -> Iterator[str]:
    """Yield a reason for each cut between two node groups that no probe can verify.

    ``effect`` is the network model with only this fault applied. ``routes`` has the node pairs that no probe
    reaches (``unreachable``), and those that are probed only through the nodes' own ports (``routed``).
    """
    blocks = effect.blocks()  # the groups of nodes that the fault treats alike
    for sources, targets in product(blocks, repeat=2):
        pairs = [(source, target) for source in sources for target in targets if source != target]
        if not pairs:
            continue
        # All pairs between two groups have the same conditions, so the first stands for them all.
        port_cut = effect.on_link(*pairs[0], PortCut)
        if not port_cut and not effect.is_cut(*pairs[0]):
            continue
        reachable = [pair for pair in pairs if pair not in routes.unreachable]
        if not reachable:
            yield f"{describe_unreachable(pairs)}; {OPEN_PORTS}"
        elif port_cut and all(pair in routes.routed for pair in reachable):
            yield from _port_cut_problems(plan, port_cut, reachable, routes)


def _port_cut_problems(plan: Plan, cut: PortCut, pairs: list[Pair], routes: ProbeRoutes) -> Iterator[str]:
    """Yield a message if a cut of selected ports cannot be verified between any of these node pairs.

    To verify the cut, probes must show that the blocked ports stop passing while another port, the control
    port, still passes. These pairs can be probed only through the nodes' own ports, so one pair must have all
    those ports open.
    """
    declared_ports = ports_of(plan)
    for source, target in pairs:
        blocked_ports = set(numbers(declared_ports[target], cut.ports))
        if _has_control_port(routes, (source, target), blocked_ports):
            return
    a, b = min(pairs)
    yield (
        f"the blocked ports and one other port must be open from {a} to {b}, to show that other "
        f"traffic still passes; {OPEN_PORTS}"
    )


def _has_control_port(routes: ProbeRoutes, pair: Pair, blocked: set[int]) -> bool:
    """Return whether the pair's probes cover all blocked ports and at least one other port."""
    return blocked < {port for _, _, port in routes.routed[pair]}

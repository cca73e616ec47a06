"""The ports that nodes declare, and those that faults close. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping

from faults.conditions.ports import PortCut
from faults.model import NetworkModel
from runner.plan.model import Plan, PlannedOccurrence

RESERVED_PORTS = frozenset({9, 19})
"""The ports that Seatrial uses for heartbeats and reachability scans."""


def ports_of(plan: Plan) -> dict[str, Mapping[str, int]]:
    """Map each node to its named ports."""
    return {member: group.known_ports for group in plan.scenario.network.groups for member in group.members}


def port_errors(plan: Plan, occurrence: PlannedOccurrence) -> Iterator[str]:
    """Yield an error for each port that a fault is meant to block or shape, but cannot.

    A port number cannot be blocked if Seatrial reserves it. A port name, such as ``p2p``, cannot be blocked
    on a link if neither of the link's two nodes defines that name.
    """
    verb = "blocked" if occurrence.fault.blocked_ports() else "shaped"
    if not (blocked := occurrence.fault.blocked_ports() or occurrence.fault.shaped_ports()):
        return
    ports = ports_of(plan)
    for port in blocked:
        if port in RESERVED_PORTS:
            yield f"port {port} cannot be {verb} individually: Seatrial uses it to monitor links"
        if not isinstance(port, str):
            continue
        # The fault affects the links between two sides. Find a link whose two ends both lack the port.
        first_side, second_side = occurrence.chosen.sides.values() or (
            occurrence.chosen.targets,
            tuple(ports),
        )
        first_without_port = [node for node in first_side if port not in ports.get(node, {})]
        second_without_port = [node for node in second_side if port not in ports.get(node, {})]
        pair = next(((a, b) for a in first_without_port for b in second_without_port if a != b), None)
        if pair is not None:
            defined = ", ".join(sorted({name for node in pair for name in ports.get(node, {})})) or "none"
            yield (
                f"neither {pair[0]} nor {pair[1]} has a port '{port}' (defined ports: {defined}): add it"
                " to their 'ports'"
            )


def blocked_link_counts(model: NetworkModel) -> Counter[str]:
    """Count the directed links for each set of blocked ports: ``links without p2p`` → 8."""
    blocks, cuts = model.on_links(PortCut)
    counts: Counter[str] = Counter()
    for (i, j), cut in cuts.items():
        # ``i`` and ``j`` index groups of nodes. Within one group, a node has no link to itself.
        peers_per_node = len(blocks[j]) - 1 if i == j else len(blocks[j])
        links = len(blocks[i]) * peers_per_node
        counts[f"links without {', '.join(map(str, cut.ports))}"] += links
    return counts

"""The initial topology in a plan: its graph, and the vertex of a file that each node stands for."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from faults.fault import ChoiceError
from runner.networks.topology import neighbours
from runner.plan.model import Plan

MAX_NODES = 40
"""The text lists the neighbours of this many nodes."""


def as_json(plan: Plan) -> dict[str, Any]:
    """Return the graph for the plan's seed, or the ``error`` with which a run would stop."""
    topology = plan.scenario.network.topology
    if topology is None:
        return {}
    import networkx as nx

    try:
        peers = neighbours(topology.model_copy(update={"dial": "both"}), plan.nodes, plan.seed)
    except ChoiceError as error:
        return {"error": str(error)}
    graph: nx.Graph[str] = nx.empty_graph(list(peers))
    graph.add_edges_from((node, peer) for node, node_peers in peers.items() for peer in node_peers)
    return {
        "edges": graph.size(),
        "components": nx.number_connected_components(graph),
        "neighbours": peers,
        "vertices": dict(topology.vertex_of),
    }


def lines(plan: Plan) -> Iterator[str]:
    """Describe the graph, and each node's neighbours."""
    if not (graph := as_json(plan)):
        return
    if "error" in graph:
        yield f"a run with this seed would stop: {graph['error']}"
        return
    peers, vertices = graph["neighbours"], graph["vertices"]
    degrees = [len(node_peers) for node_peers in peers.values()]
    connectivity = "connected" if graph["components"] == 1 else f"{graph['components']} separate components"
    yield (
        f"nodes: {len(peers)}, edges: {graph['edges']}, "
        f"degree: {min(degrees)} to {max(degrees)}, {connectivity}"
    )
    for node in list(peers)[:MAX_NODES]:
        vertex = f" (vertex {vertices[node][:60]!r})" if vertices.get(node, node) != node else ""
        yield f"{node}{vertex}: {', '.join(peers[node]) or 'no neighbours'}"
    if len(peers) > MAX_NODES:
        yield f"… and {len(peers) - MAX_NODES} more nodes (see --json)"

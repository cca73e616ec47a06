"""Graph algorithms on edges given as pairs of names. Results are cached, as graphs rarely change.

Work that must scale uses rustworkx. networkx handles rare queries on small graphs.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, lru_cache
from itertools import chain, repeat
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import rustworkx as rx

Reach = tuple[tuple[frozenset[str], ...], frozenset[tuple[int, int]]]
Components = tuple[frozenset[str], ...]

LARGE = 256
"""The node count below which a traversal in Python is faster than importing rustworkx."""


class Edges(tuple[tuple[str, str], ...]):
    """Name pairs in reported order. A set iterates half as fast because of poor memory locality."""

    def __hash__(self) -> int:
        return self._hash

    @cached_property
    def _hash(self) -> int:
        return super().__hash__()


@lru_cache(maxsize=16)
def neighbours(edges: Edges, nodes: tuple[str, ...]) -> Mapping[str, frozenset[str]]:
    """Return the adjacency sets of the subgraph induced by ``nodes``."""
    adjacent: dict[str, set[str]] = {n: set() for n in nodes}
    for a, b in edges:
        if a in adjacent and b in adjacent:
            adjacent[a].add(b)
            adjacent[b].add(a)
    return {n: frozenset(s) for n, s in adjacent.items()}


@lru_cache(maxsize=16)
def components(edges: Edges, nodes: tuple[str, ...]) -> Components:
    """Return the connected components, largest first, then in the order of their first node."""
    if len(nodes) >= LARGE:
        import rustworkx as rx

        parts = rx.connected_components(_rustworkx_graph(edges, nodes))
        return tuple(
            sorted((frozenset(map(nodes.__getitem__, part)) for part in parts), key=len, reverse=True)
        )
    adjacent = neighbours(edges, nodes)
    unvisited = dict.fromkeys(nodes)
    result = []
    while unvisited:
        start = next(iter(unvisited))
        component, queue = {start}, [start]
        while queue:
            new_nodes = adjacent[queue.pop()] - component
            component |= new_nodes
            queue.extend(new_nodes)
        for node in component:
            del unvisited[node]
        result.append(frozenset(component))
    return tuple(sorted(result, key=len, reverse=True))


@lru_cache(maxsize=16)
def reach_components(reach: Reach, nodes: tuple[str, ...]) -> Components:
    """Return the sets of nodes that can reach each other, directly or through other nodes, largest first.

    ``reach`` has groups of nodes, and the (source, target) indexes of the groups whose links are cut.
    """
    from faults.conditions.cuts import LinkCut
    from faults.model import LinkRule, NetworkModel

    groups, cut_pairs = reach
    rules = tuple(LinkRule(groups[source], groups[target], LinkCut()) for source, target in sorted(cut_pairs))
    return tuple(NetworkModel(nodes, rules=rules).components(among=nodes))


def _rustworkx_graph(edges: Edges, nodes: tuple[str, ...]) -> rx.PyGraph[None, None]:
    """Build the rustworkx subgraph induced by ``nodes``, with their positions as indexes."""
    import rustworkx as rx

    index_of = {n: i for i, n in enumerate(nodes)}.get
    # Map all other nodes to one dummy vertex. Removing it is cheaper than filtering the edges.
    dummy_vertex = len(nodes)
    graph: rx.PyGraph[None, None] = rx.PyGraph()
    graph.add_nodes_from([None] * (dummy_vertex + 1))
    # Use iterators: allocating a list of pairs would trigger full garbage collections.
    endpoints = map(index_of, chain.from_iterable(edges), repeat(dummy_vertex))
    # Zipping an iterator with itself pairs its consecutive items.
    graph.extend_from_edge_list(zip(endpoints, endpoints, strict=True))
    graph.remove_node(dummy_vertex)
    return graph


@lru_cache(maxsize=16)
def cut_vertices(edges: Edges, nodes: tuple[str, ...]) -> frozenset[str]:
    """Return the articulation points: the nodes whose loss splits their component."""
    import rustworkx as rx

    return frozenset(nodes[i] for i in rx.articulation_points(_rustworkx_graph(edges, nodes)))


@lru_cache(maxsize=16)
def diameter(edges: Edges, nodes: tuple[str, ...]) -> int | None:
    """Return the diameter in hops, or None if the graph is disconnected or empty."""
    if len(components(edges, nodes)) != 1:
        return None
    adjacent = neighbours(edges, nodes)
    longest = 0
    # Search breadth-first from each node. The frontier has the nodes that were reached last.
    for start in nodes:
        visited = frontier = frozenset([start])
        hops = -1  # the first round handles the start itself, which is 0 hops away
        while frontier:
            hops += 1
            frontier = frozenset().union(*(adjacent[n] for n in frontier)) - visited
            visited |= frontier
        longest = max(longest, hops)
    return longest


@lru_cache(maxsize=16)
def edge_connectivity(edges: Edges, nodes: tuple[str, ...]) -> int:
    """Return the fewest edges whose removal disconnects the graph; 0 if already disconnected."""
    import networkx as nx

    if len(nodes) < 2:
        return 0
    graph: nx.Graph[str] = nx.Graph()
    graph.add_nodes_from(nodes)
    graph.add_edges_from((a, b) for a, b in edges if a in graph and b in graph)
    return int(nx.edge_connectivity(graph))


def block_of(reach: Reach) -> Mapping[str, int]:
    """Map each node to the index of its block, the group of nodes in ``reach`` with the same reachability."""
    return {node: i for i, members in enumerate(reach[0]) for node in members}


def as_reach(cuts: Mapping[str, Any] | None, nodes: tuple[str, ...] = ()) -> Reach:
    """Parse a description of which nodes can reach each other. Return (node groups, cut pairs of groups).

    For example, ``{"blocks": [["a", "b"], ["c"]], "cut": [[0, 1]]}`` has two groups, and packets from group 0
    to group 1 are dropped. Without ``cuts``, all ``nodes`` form one group, and nothing is cut.
    """
    if not cuts:
        return (frozenset(nodes),), frozenset()
    groups = tuple(frozenset(group) for group in cuts["blocks"])
    cut_pairs = frozenset((source, target) for source, target in cuts["cut"])
    return groups, cut_pairs

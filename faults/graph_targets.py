"""Target selection on the live peer graph: centrality, cut vertices and minimum cuts.

Results depend only on the graph and the step's seeded generator, which breaks ties.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from faults.node_pool import Adjacency, ChoiceError, Pool, Undecided

if TYPE_CHECKING:
    import rustworkx as rx


def rank(names: Sequence[str], measure: str, graph: str, pool: Pool) -> list[str]:
    """Sort the running nodes among ``names`` by a measure, highest first. Ties keep their order.

    The measure is taken on the whole graph, and ``cut_vertex`` keeps only cut vertices. Raises ChoiceError
    and Undecided.
    """
    scores = _scores(_read_graph(graph, pool), measure)
    return sorted((name for name in names if name in scores), key=lambda name: -scores[name])


def minimum_cut(names: Sequence[str], graph: str, pool: Pool) -> tuple[list[str], list[str]]:
    """Split the running nodes among ``names`` across the fewest edges; return the smaller side first.

    Raises ChoiceError and Undecided.
    """
    adjacency = _read_graph(graph, pool)
    import rustworkx as rx

    order = [name for name in names if name in adjacency]
    pool.rng.shuffle(order)  # the seed decides between equally small cuts
    subgraph = _build_subgraph(adjacency, order)
    cut = rx.stoer_wagner_min_cut(subgraph)
    if cut is None:
        raise ChoiceError(f"'min_cut' needs at least 2 running nodes, not {len(order)}")
    if not rx.is_connected(subgraph):
        raise ChoiceError(
            f"'min_cut' would cut no edge, because the graph '{graph}' of the selected nodes is already "
            "split: start the step when it is connected, or select one component with 'of'"
        )
    _weight, side_indexes = cut
    side = {order[index] for index in side_indexes}
    inside = [name for name in order if name in side]
    outside = [name for name in order if name not in side]
    small, big = sorted((inside, outside), key=len)
    return small, big


def _read_graph(graph: str, pool: Pool) -> Adjacency:
    """Return the adjacency of a live graph. Raises Undecided before the step starts, ChoiceError if empty."""
    if pool.graphs is None:
        raise Undecided(f"the graph '{graph}'")
    adjacency = pool.graphs(graph)
    if not any(adjacency.values()):
        raise ChoiceError(
            f"the graph '{graph}' has no edges to select targets by: expect 'connected' in 'before: faults'"
        )
    return adjacency


def _scores(adjacency: Adjacency, measure: str) -> Mapping[str, float]:
    """Score the nodes by degree or betweenness. For ``cut_vertex``, only cut vertices get a score."""
    if measure == "degree":
        return {name: len(peers) for name, peers in adjacency.items()}
    import rustworkx as rx

    order = sorted(adjacency)
    rx_graph = _build_subgraph(adjacency, order)
    if measure == "cut_vertex":
        return {order[index]: 1 for index in rx.articulation_points(rx_graph)}
    # Use one thread and round, so that the order of floating-point sums cannot break a tie.
    scores = rx.graph_betweenness_centrality(rx_graph, parallel_threshold=len(order) + 1)
    return {order[index]: round(score, 12) for index, score in scores.items()}


def _build_subgraph(adjacency: Adjacency, order: Sequence[str]) -> rx.PyGraph[Any, None]:
    """Build the subgraph induced by ``order``, with the positions as indexes."""
    import rustworkx as rx

    index = {name: i for i, name in enumerate(order)}
    subgraph: rx.PyGraph[Any, None] = rx.PyGraph()
    subgraph.add_nodes_from(order)
    # Add each edge once, from its lower index. A peer outside ``order`` gets -1, and is skipped.
    subgraph.extend_from_edge_list(
        sorted(
            (i, index[peer])
            for node, i in index.items()
            for peer in adjacency[node]
            if index.get(peer, -1) > i
        )
    )
    return subgraph

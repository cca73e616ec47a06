"""The graph algorithms agree with networkx on small and large graphs."""

import random

import networkx as nx
import pytest

from runner.evidence.observed import graph_algorithms


def observed(seed):
    """Generate nodes and journal-style edges, with duplicates, both directions and unrelated nodes.

    The graph ranges from almost empty to well connected.
    """
    rng = random.Random(seed)
    count = rng.choice(
        [1, 2, 5, 9, 30, graph_algorithms.LARGE - 1, graph_algorithms.LARGE, 2 * graph_algorithms.LARGE]
    )
    names = [f"n{i}" for i in range(count + count // 4)]
    nodes = tuple(rng.sample(names, count))
    random_pairs = [(rng.choice(names), rng.choice(names)) for _ in range(int(rng.uniform(0.2, 3) * count))]
    edges = graph_algorithms.Edges((a, b) for a, b in random_pairs if a != b)
    graph = nx.Graph()
    graph.add_nodes_from(nodes)
    graph.add_edges_from((a, b) for a, b in edges if {a, b} <= set(nodes))
    return edges, nodes, graph


@pytest.mark.parametrize("seed", range(40))
def test_components_and_cut_vertices_match_networkx(seed):
    edges, nodes, graph = observed(seed)
    first = {n: i for i, n in enumerate(nodes)}
    parts = sorted(nx.connected_components(graph), key=lambda part: (-len(part), min(map(first.get, part))))
    assert graph_algorithms.components(edges, nodes) == tuple(parts), f"seed {seed}"
    assert graph_algorithms.cut_vertices(edges, nodes) == set(nx.articulation_points(graph)), f"seed {seed}"


def test_cut_vertices_are_cached_for_an_identical_graph():
    edges = [(f"n{i}", f"n{i + 1}") for i in range(5)]
    nodes = tuple(f"n{i}" for i in range(6))
    first = graph_algorithms.cut_vertices(graph_algorithms.Edges(edges), nodes)
    assert (
        graph_algorithms.cut_vertices(graph_algorithms.Edges((str(a), str(b)) for a, b in edges), nodes)
        is first
    )

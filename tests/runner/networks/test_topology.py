"""Initial topologies, from the scenario to each node's neighbours."""

import networkx as nx
import pytest

from runner.networks.base import describe_nodes
from runner.networks.topology import edge_list, neighbours
from runner.scenario import load


def loaded(topology, count=12, **group):
    nodes = [
        {"group": "peers", "count": count, "run": ["node", "$neighbours"], **group},
        {"group": "database", "helper": True, "run": ["database"]},
    ]
    network = {"driver": "local", "nodes": nodes, "topology": topology}
    return load({"seatrial": 2, "name": "shaped", "network": network}, file="shaped")


def peers_of(result, seed=1):
    assert not result.problems
    network = result.scenario.network
    return neighbours(network.topology, describe_nodes(network), seed)


@pytest.mark.parametrize(
    ("topology", "edges", "degrees", "is_random"),
    [
        ("ring", 12, {2}, False),
        ({"shape": "ring", "degree": 4}, 24, {4}, False),
        ("star", 11, {1, 11}, False),
        *(({"shape": "random_regular", "degree": d}, 6 * d, {d}, d < 11) for d in (2, 3, 9, 11)),
        ({"shape": "small_world", "rewire": 0}, 24, {4}, False),
        ({"shape": "small_world", "rewire": 1, "degree": 2}, 12, None, True),
        ("scale_free", 20, None, True),
    ],
)
def test_generated_topologies_are_connected_and_determined_by_the_seed(topology, edges, degrees, is_random):
    result = loaded(topology)
    peers_by_seed = [peers_of(result, seed) for seed in range(10)]
    assert peers_by_seed[0] == peers_of(result, 0)
    assert (peers_by_seed[0] != peers_by_seed[1]) is is_random
    for peers in peers_by_seed:
        graph = nx.Graph(peers)
        assert (len(graph), graph.size(), nx.is_connected(graph)) == (12, edges, True)
        assert all(set(peers[node]) == set(graph[node]) for node in graph)
        assert degrees in (None, set(map(len, peers.values())))


def test_topology_can_make_each_node_dial_only_the_neighbours_that_precede_it():
    peers = peers_of(loaded({"shape": "ring", "dial": "earlier", "of": ["n2", "n3", "n4"]}))
    assert peers == {"n2": [], "n3": ["n2"], "n4": ["n2", "n3"]}


@pytest.mark.parametrize(
    "text",
    [
        edge_list({"n1": ["n3"], "n2": ["n3"], "n3": ["n1", "n2"]}),
        "# a crawl\n10 2 {}\n\n10,9,0.5\n9 10\n2 2\n",
        "\n".join(nx.generate_graphml(nx.DiGraph([("n2", "n0"), ("n1", "n2")]))),
        "\n".join(nx.generate_graphml(nx.Graph({"z": ["hub"], "y": ["hub"]}))),
    ],
    ids=["names", "numbers", "igraph", "labels"],
)
def test_topology_file_is_embedded_in_the_stored_scenario(text, tmp_path):
    (file := tmp_path / "graph").write_text(text)
    result = loaded({"file": str(file)}, 3)
    file.unlink()
    stored = load(result.scenario.resolved, file="stored")
    assert peers_of(result) == peers_of(stored) == {"n1": ["n3"], "n2": ["n3"], "n3": ["n1", "n2"]}


@pytest.mark.parametrize(
    ("topology", "message"),
    [
        ("rng", "did you mean 'ring'"),
        ({}, "exactly one of"),
        ({"shape": "star", "degree": 2}, "does not apply"),
        ({"shape": "ring", "rewire": 0.5}, "requires 'shape: small_world'"),
        ({"shape": "small_world", "degree": 3}, "must be even"),
        ({"shape": "random_regular", "degree": 3}, "no graph of 5 nodes"),
        ({"shape": "ring", "degree": 6}, "at least 7 nodes"),
        ({"shape": "ring", "of": "pers"}, "nearest: peers"),
        ({"edges": {"n1": ["n9"]}}, "'n9' is not one of its nodes"),
        ({"file": "absent.txt"}, "must be an existing file"),
        (b"", "must have 1 to"),
        (b"\xff", "UTF-8"),
        (b"n1 n2\nn3\n", "line 2"),
        (b"n1 m2\n", "'m2' is not one of its nodes"),
        (b"0 1\n", "2 vertices for 5 nodes"),
        (b"<graphml", "not valid GraphML"),
        (b'<!DOCTYPE g [<!ENTITY a "b">]><graphml/>', "entities"),
    ],
)
def test_invalid_topology_gives_exactly_one_error(topology, message, tmp_path):
    if isinstance(topology, bytes):
        (tmp_path / "graph").write_bytes(topology)
        topology = {"file": str(tmp_path / "graph")}
    (problem,) = loaded(topology, 5).problems
    assert message in str(problem)


def test_user_defined_list_cannot_be_named_neighbours_if_a_topology_is_set():
    (problem,) = loaded("ring", lists={"neighbours": {"each": "$name"}}).problems
    assert "also defined" in str(problem)

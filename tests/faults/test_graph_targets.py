"""Targets from the live graph, compared with networkx, and their planning and validation."""

import networkx as nx
import pytest

from runner.plan.planner import PlanError, activate, why_open
from runner.scenario import load
from tests.builders.plans import FREE, plan, step

BARBELL = nx.barbell_graph(4, 1)  # the cliques n1..n4 and n6..n9, joined through n5


def named(graph):
    return nx.relabel_nodes(graph, lambda i: f"n{i + 1}")


def choose(graph, kind, written, *, seed=7, count=None, name="overlay"):
    graphs = {name: {node: frozenset(peers) for node, peers in named(graph).adjacency()}}
    planned = plan(step("hit", kind, written, "1s", "2s"), count=count or len(graph), seed=seed, limits=FREE)
    assert why_open(planned, "hit") == "the live peer graph, to select its targets"
    return activate(planned, "hit", 1.0, graphs=graphs.__getitem__).occurrences[0].chosen


@pytest.mark.parametrize("seed", range(15))
def test_selection_by_centrality_cut_vertex_and_min_cut_agrees_with_networkx(seed):
    graph = nx.connected_watts_strogatz_graph(14, 2 + seed % 2 * 2, 0.6, seed=seed)
    truth = named(graph)
    for by, scores in {"degree": dict(truth.degree), "betweenness": nx.betweenness_centrality(truth)}.items():
        targets = choose(graph, "kill", {"pick": 3, "by": by}).targets
        assert sorted(scores[n] for n in targets) == pytest.approx(sorted(scores.values())[-3:])
    if points := set(nx.articulation_points(truth)):
        assert set(choose(graph, "kill", {"by": "cut_vertex"}).targets) == points
    sides = choose(graph, "partition", "min_cut").sides
    assert nx.cut_size(truth, sides["small"], sides["big"]) == nx.edge_connectivity(truth)
    assert len(sides["small"]) == 14 - len(sides["big"]) <= 7


@pytest.mark.parametrize("fault", [("kill", {"pick": 1, "by": "betweenness"}), ("partition", "min_cut")])
def test_the_seed_breaks_ties_between_equally_ranked_nodes(fault):
    first, second = ([choose(nx.cycle_graph(9), *fault, seed=s) for s in range(5)] for _ in range(2))
    assert first == second
    assert any(chosen != first[0] for chosen in first)


def test_filters_narrow_the_candidates_but_ranking_uses_the_whole_graph():
    written = {"of": ["n1", "n4", "n9"], "pick": 1, "by": "betweenness in mesh"}
    assert choose(BARBELL, "pause", written, name="mesh").targets == ("n4",)


def test_a_partition_side_can_be_selected_by_node_degree():
    chosen = choose(BARBELL, "partition", {"sides": [{"pick": 2, "by": "degree"}, "rest"]})
    assert chosen.sides["a"] == ("n4", "n6")


def test_min_cut_partition_assigns_stopped_nodes_to_the_larger_side():
    sides = choose(BARBELL, "partition", {"shape": "min_cut", "graph": "mesh"}, count=10, name="mesh").sides
    assert len(sides["small"]) == 4
    assert "n10" in sides["big"]


@pytest.mark.parametrize(
    ("graph", "kind", "written", "message"),
    [
        (nx.cycle_graph(9), "kill", {"by": "cut_vertex"}, "cut vertices .* 0 found, 1 needed"),
        (nx.path_graph(2), "kill", {"pick": 3, "by": "degree"}, "running nodes .* 2 found, 3 needed"),
        (nx.empty_graph(9), "kill", {"pick": 1, "by": "degree"}, "has no edges"),
        (BARBELL, "partition", {"shape": "min_cut", "but": "n5"}, "already split"),
        (BARBELL, "partition", {"shape": "min_cut", "of": "n5"}, "at least 2 running nodes"),
    ],
)
def test_an_impossible_selection_never_falls_back_to_random_targets(graph, kind, written, message):
    with pytest.raises(PlanError, match=message):
        choose(graph, kind, written, count=9)


def problems(nodes, **rest):
    network = {"driver": "local", "nodes": {"count": 4, **nodes}}
    return load({"seatrial": 2, "name": "graph", "network": network, **rest}, file="graph").problems


@pytest.mark.parametrize(
    ("fault", "message"),
    [
        ({"kill": {"by": "degree"}}, "add 'pick'"),
        ({"kill": {"pick": 5, "by": "degree"}}, "only 4 nodes"),
        ({"kill": {"pick": 4, "by": "degree"}}, "selects all 4"),
        ({"kill": {"pick": 1, "by": "size"}}, "is not one of stake, degree"),
        ({"kill": {"pick": 1, "by": "degree in mush"}}, "not a known graph"),
        ({"partition": {"shape": "min_cut", "graph": "mush"}}, "not a known graph"),
        ({"partition": {"shape": "halves", "graph": "overlay"}}, "requires 'shape: min_cut'"),
    ],
)
def test_invalid_graph_selectors_are_reported_before_the_run(fault, message):
    (problem,) = problems({"use": "devnet"}, timeline=[{"at": "1s", "for": "1s", **fault}])
    assert message in str(problem)


@pytest.mark.parametrize("selector", [{"by": "cut_vertex"}, {"where": "restarts"}])
def test_node_list_in_a_start_command_cannot_use_a_selector_that_needs_running_nodes(selector):
    (problem,) = problems({"run": ["node", "$hubs"], "lists": {"hubs": {**selector, "each": "$address"}}})
    assert "before the nodes start" in str(problem)

"""Topology files, as graph tools and spreadsheets save them, give their own graph or one error."""

import io
import json
import random

import networkx as nx
import pandas as pd
import pytest

from runner.networks.base import describe_nodes
from runner.plan.planner import make
from runner.plan.render import formats
from runner.scenario import load

KITE = {("n1", "n2"), ("n1", "n3"), ("n2", "n3"), ("n3", "n4")}


def load_file(content, folder, count=4):
    (file := folder / "graph").write_bytes(content if isinstance(content, bytes) else content.encode())
    network = {"driver": "local", "nodes": {"count": count, "run": ["node"]}, "topology": {"file": str(file)}}
    return load({"seatrial": 2, "name": "graph", "network": network}, file="graph")


def plan_of(result):
    assert result.problems == []
    return make(result.scenario, describe_nodes(result.scenario.network), 1)


def edges_of(result):
    peers = formats.as_json(plan_of(result))["topology"]["neighbours"]
    return {(a, b) for a in peers for b in peers[a] if int(a[1:]) < int(b[1:])}


def written(write, graph, **options):
    write(graph, buffer := io.BytesIO(), **options)
    return buffer.getvalue()


def with_labels(graph, attribute):
    return nx.convert_node_labels_to_integers(graph, label_attribute=attribute)


def table(graph, **options):
    return nx.to_pandas_edgelist(graph).to_csv(**options)


WRITERS = {
    "edge list": lambda graph: written(nx.write_edgelist, graph),
    "weighted edge list": lambda graph: written(nx.write_weighted_edgelist, graph),
    "adjacency list": lambda graph: written(nx.write_adjlist, graph),
    "symmetric adjacency list": lambda graph: written(nx.write_adjlist, graph.to_directed(), delimiter=","),
    "table": lambda graph: table(graph, index=False),
    "table with an index": table,
    "German spreadsheet": lambda graph: table(graph, sep=";", decimal=",", lineterminator="\r\n"),
    "quoted table": lambda graph: table(graph, quoting=1).encode("utf-8-sig"),
    "tab-separated table": lambda graph: table(graph, sep="\t"),
    "unnamed columns": lambda graph: pd.DataFrame(list(graph.edges)).to_csv(),
    "GraphML": lambda graph: written(nx.write_graphml, graph),
    "GraphML with names": lambda graph: written(nx.write_graphml, with_labels(graph, "name")),
    "GraphML with labels": lambda graph: written(nx.write_graphml, with_labels(graph, "label")),
    "GML": lambda graph: written(nx.write_gml, graph),
    "node-link": lambda graph: json.dumps(nx.node_link_data(graph, edges="links")),
    "node-link with names": lambda graph: json.dumps(
        nx.node_link_data(with_labels(graph, "name"), edges="edges")
    ),
}


@pytest.mark.parametrize("label", [lambda i: f"n{i + 1}", lambda i: i, lambda i: 7 * i + 1], ids="nij")
@pytest.mark.parametrize("writer", WRITERS)
def test_graph_saved_in_any_supported_format_loads_unchanged(writer, label, tmp_path):
    for seed in range(5):
        rng = random.Random(seed)
        count = rng.randrange(4, 12)
        edges = list(nx.connected_watts_strogatz_graph(count, rng.choice([2, 4]), 0.5, seed=seed).edges)
        rng.shuffle(edges)
        graph = nx.Graph()
        graph.add_weighted_edges_from((label(a), label(b), rng.choice([0.5, 2.25])) for a, b in edges)
        expected = {(f"n{min(edge) + 1}", f"n{max(edge) + 1}") for edge in edges}
        assert edges_of(load_file(WRITERS[writer](graph), tmp_path, count)) == expected


@pytest.mark.parametrize(
    "text",
    [
        "Id,Source,Target,Type\n0,0,1,Undirected\n1,0,2,Undirected\n2,1,2,Undirected\n3,2,3,Undirected\n",
        '"from" "to"\n"1" "n1" "n2"\n"2" "n1" "n3"\n"3" "n2" "n3"\n"4" "n3" "n4"\n',
        "sep=;\nvon;nach\n1;2\n1;3\n2;3\n3;4\n;\n",
        "% KONECT\n1 2 1\n1 3 4\n2 3 2\n3 4 1 # weighted\n",
        "1 2 0,5\n1 3 1,5\n2 3 2\n3 4 1\n",
        "n1 n2 n3\nn2 n1 n3\nn3 n4 n1 n2\nn4 n3\n",
        "n1,n2,n3\nn3,n2,n4\n",
        "1: 2, 3\n3: 2 4\n",
        "n1 -- n2\nn1 -> n3\nn2 - n3\nn3 <-> n4\n",
        'source,target\nNew York,"Paris, #1"\nNew York,Köln\n"Paris, #1",Köln\nKöln,Rome\n',
        "10.0.0.1:30303 10.0.0.2:30303\n10.0.0.1:30303 [::1]:1\n10.0.0.2:30303 [::1]:1\n[::1]:1 host:2\n",
        "a b friend\na c friend\nb c foe\nc d friend\n",
        "0.0e+00 1.0e+00\n0.0e+00 2.0e+00\n2.0e+00 1.0e+01\n1.0e+00 2.0e+00\n",
        'Creator "x"\ngraph\n[\n'
        + "".join(f'node [ id {i} label "Köln" ]\n' for i in (3, 2, 1, 0))
        + "".join(f"edge [ source {a} target {b} ]\n" for a, b in ("01", "01", "02", "12", "23"))
        + "]\n",
        json.dumps(
            {
                "nodes": [{"name": name} for name in ("n3", "n1", "n2", "n4")],
                "links": [{"source": int(a), "target": int(b)} for a, b in ("01", "02", "12", "03")],
            }
        ),
    ],
    ids=lambda text: text[:16],
)
def test_hand_written_and_tool_exported_files_load_as_the_same_graph(text, tmp_path):
    assert edges_of(load_file(text, tmp_path)) == KITE


def test_vertex_names_take_precedence_over_generated_vertex_ids(tmp_path):
    graph = nx.Graph([("n0", "n1"), ("n0", "n2"), ("n1", "n2"), ("n0", "n3")])
    nx.set_node_attributes(graph, {"n0": "n3", "n1": "n1", "n2": "n2", "n3": "n4"}, "name")
    assert edges_of(load_file(written(nx.write_graphml, graph), tmp_path)) == KITE


def graphml(**attributes):
    graph = nx.path_graph(4)
    for key, values in attributes.items():
        nx.set_node_attributes(graph, dict(enumerate(values.split())), key)
    return written(nx.write_graphml, graph)


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("0 1 2\n1 2 3\n2 3 0\n3 0 1\n", "neighbours or weights"),
        ("4 3\n1 2\n2 3\n2 4\n", "count the vertices"),
        ("a pp b\nb pp c\n", "SIF"),
        ("n1 n2\n--\nn2 n3\n", "line 2"),
        ("left right\na b\n", "line 1"),
        ("Nr,Eins,Zwei\n0,0,1\n1,1,2\n2,2,3\n", "line 1"),
        ("0 1 1 0\n1 0 1 0\n1 1 0 1\n0 0 1 0\n", "adjacency matrix"),
        (nx.to_pandas_adjacency(nx.path_graph(4)).to_csv(), "adjacency matrix"),
        ("n1 n2 n3\nn2 n3 m4\n", "'m4'"),
        ("n1,n2\n,n3\n", "line 2"),
        ('n1,n2\n"n2,n3\n', "line 2"),
        ("graph G {\n0 -- 1;\n1 -- 2\n}\n", "DOT"),
        (written(nx.write_pajek, nx.path_graph(4)), "Pajek"),
        (written(nx.write_gexf, nx.path_graph(4)), "GEXF"),
        (graphml(name="n1 n2 n2 n3"), "'name'"),
        (graphml(name="n1 n2 n3"), "'name'"),
        (graphml(name="n1 n2 n3 n4", label="n2 n1 n3 n4"), "different nodes"),
        ('{"nodes": [{"id": "a"}, {"id": "b"}], "links": [{"source": 0, "target": 1}]}', "'source'"),
        ('{"nodes": [{"id": 0}], "links": [{"from": 0}]}', "'source' is missing"),
        ('[["n1", "n2"]]', "'nodes'"),
        ("[" * 100_000, "JSON"),
        ("graph [ node [ id 0 ", "GML"),
    ],
    ids=lambda value: value[:16] if isinstance(value, str) else "bytes",
)
def test_an_ambiguous_or_unsupported_file_gets_one_error(content, cause, tmp_path):
    (problem,) = load_file(content, tmp_path).problems
    assert cause in problem.message


def test_the_plan_shows_which_vertex_became_which_node(tmp_path):
    plan = plan_of(load_file(graphml(label="Oslo Rome Bonn Riga"), tmp_path))
    graph = formats.as_json(plan)["topology"]
    assert graph["vertices"] == {"n1": "Oslo", "n2": "Rome", "n3": "Bonn", "n4": "Riga"}
    assert (graph["edges"], graph["components"]) == (3, 1)
    assert "n2 (vertex 'Rome'): n1, n3" in formats.text(plan)


@pytest.mark.parametrize(
    "content",
    [
        "source,target\n1,2.0\n1,3.0\n2,3.0\n3,4.0\n",
        "1 2e+00\n1 3e+00\n2 3e+00\n3 4e+00\n",
        "from,to\nOslo,K\u00f6ln\nOslo,Bonn\nKo\u0308ln,Bonn\nBonn,Bern\n",
        "# exported with 0 #N/A cells\n1 2\n1 3\n2 3\n3 4\n",
    ],
)
def test_equivalent_numeric_or_unicode_spellings_refer_to_the_same_vertex(content, tmp_path):
    assert edges_of(load_file(content, tmp_path)) == KITE


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("source,target\n#N/A,2\n1,3\n2,3\n3,4\n", "line 2"),
        ("1: 2, #REF!, 3\n2: 3\n3: 4\n", "#REF!"),
        ("from,to\nOslo,Rome\noslo,Bonn\nRome,Bonn\nBonn,Bern\n", "'oslo'"),
        ('// crawl\n{"nodes": [], "links": []}', "JSON"),
    ],
)
def test_a_damaged_file_is_refused_with_its_cause(content, cause, tmp_path):
    (problem,) = load_file(content, tmp_path).problems
    assert cause in str(problem)


def test_vertices_that_are_node_names_in_another_case_become_those_nodes(tmp_path):
    assert edges_of(load_file("N4 N3\nN3 N2\nN2 N1\nN1 N3\n", tmp_path)) == KITE

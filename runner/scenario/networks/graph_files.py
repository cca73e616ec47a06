"""Recognises the format of a topology file by its content, and reads its vertices and edges. Pure.

Errors are ``ValueError``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Collection, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from runner.scenario.networks.graph_tables import Edges, parse_table

if TYPE_CHECKING:
    import networkx as nx

LABEL_ATTRIBUTES = ("name", "label")
_GML = re.compile(r"^[ \t]*graph\s*\[", re.MULTILINE)
_UNSUPPORTED = {
    "GEXF": r"<gexf\b",
    "Pajek": r"(?im)^\*vertices\b",
    "DOT": r'(?m)^[ \t]*(strict +)?(di)?graph( +\w+| +"[^"\n]*")?\s*\{',
    "Matrix Market": r"\A%%MatrixMarket",
    "DIMACS": r"(?m)^p (edge|col|sp) \d",
}


class GraphFile(NamedTuple):
    """A file's edges, with every vertex as a key, and each label attribute's values by vertex."""

    edges: Edges
    labels: Mapping[str, Mapping[str, str]]


def parse_graph(text: str, names: Collection[str]) -> GraphFile:
    """Read GraphML, GML, JSON or a table. ``names`` are the nodes that the graph is for."""
    for name, pattern in _UNSUPPORTED.items():
        if re.search(pattern, text):
            raise ValueError(f"the file is in {name} format: export it as GraphML, GML or an edge list")
    if text.lstrip().startswith("<"):
        return _parse_with_networkx("GraphML", _parse_graphml, text)
    # JSON begins with an object or a list of containers, or has a "nodes" list.
    if re.match(r'\s*(\{|\[\s*[\[{"])', text) or re.search(r'"nodes"\s*:\s*\[', text):
        return _parse_with_networkx("node-link JSON", _parse_node_link, text)
    if _GML.search(text):
        return _parse_with_networkx("GML", _parse_gml, text)
    return GraphFile(parse_table(text, names), {})


def _parse_with_networkx(format_name: str, parse: Callable[[str], nx.Graph[Any]], text: str) -> GraphFile:
    """Parse a graph with ``parse``, and extract its edges and vertex labels. Raises ValueError."""
    try:
        graph = parse(text)
    except Exception as error:  # networkx passes on arbitrary errors from malformed attributes
        cause = f"{error} is missing" if isinstance(error, KeyError) else str(error)
        raise ValueError(f"the file is not valid {format_name}: {cause[:200]}") from None
    edges: Edges = {str(vertex): [] for vertex in graph}
    for source, target in graph.edges():
        edges[str(source)].append(str(target))
    labels: dict[str, dict[str, str]] = {}
    for vertex, attributes in graph.nodes(data=True):
        for key, value in attributes.items():
            if str(key).lower() in LABEL_ATTRIBUTES and value not in (None, ""):
                labels.setdefault(key, {})[str(vertex)] = str(value).strip()
    return GraphFile(edges, labels)


def _parse_graphml(text: str) -> nx.Graph[Any]:
    import networkx as nx

    if "<!ENTITY" in text:
        raise ValueError("XML entities are not allowed: remove the declarations")
    if len(re.findall(r"<graph[\s>]", text)) > 1:
        raise ValueError("it has several or nested graphs: export one graph without groups")
    return nx.parse_graphml(text.lstrip())


def _parse_gml(text: str) -> nx.Graph[Any]:
    import networkx as nx

    # networkx rejects parallel edges and non-ASCII labels, and published graphs have both.
    escaped = text.encode("ascii", "xmlcharrefreplace").decode()
    return nx.parse_gml(_GML.sub("graph [ multigraph 1 ", escaped, count=1), label="id")


def _parse_node_link(text: str) -> nx.Graph[Any]:
    """Parse a graph in the node-link JSON format of networkx and D3. Raises ValueError."""
    import networkx as nx

    data = json.loads(text)
    keys = [key for key in ("links", "edges") if isinstance(data, dict) and key in data]
    if len(keys) != 1 or "nodes" not in data:
        raise ValueError("it needs the list 'nodes', and either 'links' or 'edges'")
    graph: nx.Graph[Any] = nx.node_link_graph({**data, "multigraph": True}, edges=keys[0])
    if len(graph) != len(data["nodes"]):  # networkx adds a vertex for each unknown end
        raise ValueError("each node needs its own 'id', and each 'source' and 'target' must be one of these")
    return graph

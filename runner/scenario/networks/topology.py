"""Parsing of ``network.topology`` and the assignment of a topology file's vertices to nodes."""

from __future__ import annotations

import unicodedata
from collections.abc import Collection, Iterable, Mapping, Sequence
from decimal import Decimal
from pathlib import Path
from typing import Any

from runner import input_files
from runner.networks.base import describe_nodes
from runner.networks.description import Network
from runner.networks.drivers import driver_keys
from runner.networks.topology import VARIABLE, Topology, vertices
from runner.scenario.document.parse_context import Context
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.networks.graph_files import GraphFile, parse_graph
from runner.scenario.networks.graph_tables import NUMBER
from runner.scenario.networks.hosts import resolve_path
from runner.scenario.problems import Loc, spelling_hint

MAX_FILE_BYTES = 4 << 20
MAX_FILE_EDGES = 20_000
"""The edges are copied into the stored scenario, which has its own size limit."""


def read_topology(
    raw: dict[str, Any], loc: Loc, network: Network | None, context: Context
) -> Topology | None:
    """Parse the topology of the network ``raw``, and check it against ``network`` if that is valid.

    ``file`` is replaced with ``edges`` in ``raw``, so a stored run keeps its graph if the file changes.
    """
    settings, loc = raw.get("topology"), (*loc, "topology")
    if settings is None:
        return None
    settings = {"shape": settings} if isinstance(settings, str) else settings
    topology = validate_model(Topology, settings, loc, context.report, what="'topology'")
    if topology is None or network is None:
        return None
    try:
        _check_network(network)
        names = vertices(topology, describe_nodes(network))
        if topology.file is not None:
            loc = (*loc, "file")
            graph = _read_file(resolve_path(topology.file, loc, context), names)
            topology = _with_file(topology, graph, names)
            # Store the edges in place of the file name.
            other_settings = {key: value for key, value in settings.items() if key != "file"}
            raw["topology"] = other_settings | {"edges": topology.edges}
            return topology
        endpoints = (name for node, peers in (topology.edges or {}).items() for name in (node, *peers))
        _check_names(endpoints, names)
    except ValueError as error:
        context.report.add(loc, f"topology: {error}")
        return None
    return topology


def _check_network(network: Network) -> None:
    """Raise ValueError if the network cannot have a ``topology``."""
    if not driver_keys(network.driver).starts_nodes:
        raise ValueError("it applies only to networks that Seatrial starts, not to an existing network")
    if any(VARIABLE in group.lists for group in network.groups) or any(
        step.save == VARIABLE for step in network.setup
    ):
        raise ValueError(f"'${VARIABLE}' is also defined by 'lists' or 'save': rename that variable")


def _check_names(labels: Iterable[str], names: Sequence[str]) -> None:
    """Raise ValueError at the first label that is not a node's name."""
    known = set(names)
    for label in labels:
        if label not in known:
            raise ValueError(f"{label[:60]!r} is not one of its nodes{spelling_hint(label, names)}")


def _read_file(path: Path, names: Sequence[str]) -> GraphFile:
    """Read a topology file for these nodes. Raises ValueError."""
    try:
        if not path.is_file() or path.stat().st_size > MAX_FILE_BYTES:
            raise ValueError(f"'{path}' must be an existing file of at most {MAX_FILE_BYTES >> 20} MiB")
        text = input_files.read_text(path)
    except OSError as error:
        raise ValueError(f"cannot read '{path}': {error.strerror}") from None
    graph = parse_graph(text, frozenset(names))
    edge_count = sum(map(len, graph.edges.values()))
    if not 0 < edge_count <= MAX_FILE_EDGES:
        raise ValueError(f"the file must have 1 to {MAX_FILE_EDGES:,} edges, not {edge_count:,}")
    return graph


def _node_name_labels(graph: GraphFile, names: Sequence[str]) -> Mapping[str, str] | None:
    """Return each vertex's value of the attribute that contains node names; None if no attribute does.

    Raise ValueError if such an attribute does not distinguish all vertices, or if two of them disagree.
    """
    by_attribute = {
        key: labels for key, labels in graph.labels.items() if _has_node_names(labels.values(), names)
    }
    first_labels = next(iter(by_attribute.values()), None)
    for key, labels in by_attribute.items():
        if not _is_unique_per_vertex(labels, graph):
            raise ValueError(f"the attribute '{key}' has node names, so every vertex needs a different one")
        if labels != first_labels:
            raise ValueError(
                f"the attributes {' and '.join(map(repr, by_attribute))} name different nodes: keep one"
            )
    return first_labels


def _vertex_labels(graph: GraphFile, names: Sequence[str]) -> Mapping[str, str]:
    """Choose the label by which each vertex of a topology file is matched to a node.

    A vertex has an ID and may have attributes. The labels are the first of these that exists: an attribute
    with node names, IDs that are node names, an attribute that numbers the vertices, or else the IDs.
    """
    ids = {vertex: vertex for vertex in graph.edges}
    name_labels = _node_name_labels(graph, names)
    if name_labels is not None:
        return name_labels
    if _has_node_names(ids, names):
        return ids
    for label_by_vertex in graph.labels.values():  # one mapping for each attribute
        if _is_unique_per_vertex(label_by_vertex, graph) and _in_numeric_order(label_by_vertex.values()):
            return label_by_vertex
    return ids


def _is_unique_per_vertex(labels: Mapping[str, str], graph: GraphFile) -> bool:
    return len(set(labels.values())) == len(graph.edges)


def _has_node_names(labels: Collection[str], names: Sequence[str]) -> bool:
    """Return whether the labels include node names, other than the generated IDs n0, n1 and so on."""
    return not set(labels).isdisjoint(names) and set(labels) != set(_generated_ids(len(labels)))


def _generated_ids(count: int) -> list[str]:
    """Return the IDs that igraph and yEd write."""
    return [f"n{index}" for index in range(count)]


def _in_numeric_order(labels: Collection[str]) -> list[str] | None:
    """Sort vertex labels by their numbers; return None if the labels are not numbered.

    The labels must either all be numbers, such as "2" and "10", or be exactly the IDs n0, n1, n2, … that
    graph tools generate.
    """
    generated = _generated_ids(len(labels))
    if set(labels) == set(generated):
        return generated
    if not all(NUMBER.fullmatch(label) for label in labels):
        return None
    return sorted(labels, key=lambda label: Decimal(label.replace(",", ".")))  # allows a decimal comma


def _assign_nodes(graph: GraphFile, names: Sequence[str]) -> dict[str, str]:
    """Return the node that each vertex becomes."""
    labels = _vertex_labels(graph, names)
    by_folded_name = {name.casefold(): name for name in names}
    if sorted(label.casefold() for label in labels.values()) == sorted(by_folded_name):  # N2 is n2
        labels = {vertex: by_folded_name[label.casefold()] for vertex, label in labels.items()}
    if _has_node_names(labels.values(), names):
        _check_names(labels.values(), names)
        return dict(labels)
    if len(labels) != len(names):
        remedy = _look_alikes(labels.values()) or "change 'count', or label the vertices with node names"
        raise ValueError(f"the file has {len(labels)} vertices for {len(names)} nodes: {remedy}")
    # Pair the vertices with the nodes in numeric order, or else in the order of the file.
    node_of = dict(zip(_in_numeric_order(labels.values()) or labels.values(), names, strict=True))
    return {vertex: node_of[label] for vertex, label in labels.items()}


def _look_alikes(labels: Iterable[str]) -> str:
    """Name two labels that differ only in case, width or surrounding punctuation, if there are any."""
    first_by_normalized: dict[str, str] = {}
    for label in labels:
        normalized = unicodedata.normalize("NFKC", label).casefold().strip(" .*_`'\"")
        if (first := first_by_normalized.setdefault(normalized, label)) != label:
            return f"if {first[:60]!r} and {label[:60]!r} are one vertex, spell them alike"
    return ""


def _with_file(topology: Topology, graph: GraphFile, names: Sequence[str]) -> Topology:
    """Return the topology with the file's edges between nodes, and the vertex that each node stands for."""
    node_of = _assign_nodes(graph, names)
    edges = {node_of[vertex]: [node_of[peer] for peer in peers] for vertex, peers in graph.edges.items()}
    # ``graph.labels`` maps each vertex attribute to its values. Show the first attribute that distinguishes
    # all vertices, or else the vertex IDs.
    display_labels = next(
        (labels for labels in graph.labels.values() if _is_unique_per_vertex(labels, graph)), {}
    )
    return topology.with_edges(
        edges, {node: display_labels.get(vertex, vertex) for vertex, node in node_of.items()}
    )

"""Parsing of ``network.topology`` and of the GraphML or edge-list file that it names."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from runner.networks.base import describe_nodes
from runner.networks.description import Network
from runner.networks.drivers import driver_keys
from runner.networks.topology import VARIABLE, Topology, vertices
from runner.scenario.hosts import resolve_path
from runner.scenario.parse_context import Context
from runner.scenario.problems import Loc, spelling_hint
from runner.scenario.pydantic_errors import validate_model

MAX_FILE_BYTES = 4 << 20
MAX_FILE_EDGES = 20_000
"""The edges are copied into the stored scenario, which has its own size limit."""

Edges = dict[str, list[str]]


def read_topology(
    raw: dict[str, Any], loc: Loc, network: Network | None, context: Context
) -> Topology | None:
    """Parse the topology of the network ``raw``, and check it against ``network`` if that is valid.

    ``file`` is replaced with ``edges`` in ``raw``, so a stored run keeps its graph if the file changes.
    """
    written, loc = raw.get("topology"), (*loc, "topology")
    if written is None:
        return None
    written = {"shape": written} if isinstance(written, str) else written
    topology = validate_model(Topology, written, loc, context.report, what="'topology'")
    if topology is None or network is None:
        return None
    try:
        _check_network(network)
        names = vertices(topology, describe_nodes(network))
        if topology.file is not None:
            loc = (*loc, "file")
            edges = _assign_nodes(_read_file(resolve_path(topology.file, loc, context)), names)
            raw["topology"] = {k: v for k, v in written.items() if k != "file"} | {"edges": edges}
            return topology.model_copy(update={"file": None, "edges": edges})
        _check_names((n for a, peers in (topology.edges or {}).items() for n in (a, *peers)), names)
    except ValueError as error:
        context.report.add(loc, f"topology: {error}")
        return None
    return topology


def _check_network(network: Network) -> None:
    if not driver_keys(network.driver).starts_nodes:
        raise ValueError("it applies only to networks that Seatrial starts, not to an existing network")
    if any(VARIABLE in g.lists for g in network.groups) or any(s.save == VARIABLE for s in network.setup):
        raise ValueError(f"'${VARIABLE}' is also defined by 'lists' or 'save': rename that variable")


def _check_names(labels: Iterable[str], names: Sequence[str]) -> None:
    known = set(names)
    for label in labels:
        if label not in known:
            raise ValueError(f"{label[:60]!r} is not one of its nodes{spelling_hint(label, names)}")


def _read_file(path: Path) -> Edges:
    """Return a file's edges, with every vertex as a key. Raises ValueError."""
    try:
        if not path.is_file() or path.stat().st_size > MAX_FILE_BYTES:
            raise ValueError(f"'{path}' must be an existing file of at most {MAX_FILE_BYTES >> 20} MiB")
        text = path.read_text(encoding="utf-8-sig")
    except (OSError, UnicodeError) as error:
        raise ValueError(f"cannot read '{path}' as UTF-8 text: {error}") from None
    edges = _parse_graphml(text) if text.lstrip().startswith("<") else _parse_edge_list(text)
    if not 0 < (count := sum(map(len, edges.values()))) <= MAX_FILE_EDGES:
        raise ValueError(f"the file must have 1 to {MAX_FILE_EDGES:,} edges, not {count:,}")
    return edges


def _parse_graphml(text: str) -> Edges:
    import networkx as nx

    if "<!ENTITY" in text:
        raise ValueError("XML entities are not allowed in a GraphML file: remove the declarations")
    try:
        graph = nx.parse_graphml(text)
    except Exception as error:  # networkx passes on arbitrary errors from malformed attributes
        raise ValueError(f"the file is not valid GraphML: {str(error)[:200]}") from None
    edges: Edges = {label: [] for label in graph}
    for a, b in graph.edges():
        edges[a].append(b)
    return edges


def _parse_edge_list(text: str) -> Edges:
    """Parse one edge per line. Unlike networkx, reject a line with one vertex instead of skipping it."""
    edges: Edges = {}
    for number, line in enumerate(text.splitlines(), 1):
        labels = line.partition("#")[0].replace(",", " ").split()
        if len(labels) == 1:
            raise ValueError(f"line {number} of the file is not an edge: write two nodes, such as 'n1 n2'")
        if labels:
            edges.setdefault(labels[0], []).append(labels[1])
            edges.setdefault(labels[1], [])
    return edges


def _assign_nodes(edges: Edges, names: Sequence[str]) -> Edges:
    """Replace a file's vertex labels with node names, unless they are node names already."""
    labels, from_zero = list(edges), [f"n{i}" for i in range(len(edges))]
    if set(labels) == set(from_zero):  # the IDs that igraph and yEd write
        labels = from_zero
    elif not edges.keys().isdisjoint(names):
        _check_names(labels, names)
        return edges
    elif all(re.fullmatch(r"[0-9]{1,18}", label) for label in labels):
        labels.sort(key=int)
    if len(labels) != len(names):
        raise ValueError(
            f"the file has {len(labels)} vertices for {len(names)} nodes: change 'count', or label the "
            "vertices with node names"
        )
    name_of = dict(zip(labels, names, strict=True))
    return {name_of[a]: [name_of[b] for b in peers] for a, peers in edges.items()}

"""Initial topologies: the neighbours that each node is given when Seatrial starts it. Pure."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Annotated, Literal

from pydantic import Field, PrivateAttr, model_validator

from faults.fault import ChoiceError, NodeInfo, Pool
from faults.fields import NamesField, Targets, Values
from faults.select import select

if TYPE_CHECKING:
    import networkx as nx

VARIABLE = "neighbours"
MAX_DEGREE = 100
ATTEMPTS = 100
TopologyShape = Literal["ring", "star", "random_regular", "small_world", "scale_free"]


class Topology(Values):
    """Sets the initial peer graph. Each node's command receives its peers as ``$neighbours``.

    Set one of ``shape``, ``file`` and ``edges``. ``topology: ring`` is short for ``{shape: ring}``.

    ``$neighbours`` works in ``run``, ``env``, ``files`` and ``setup``. ``ring`` is a ring lattice in the
    order of the nodes, ``small_world`` is a Watts–Strogatz graph, and ``scale_free`` a Barabási–Albert graph;
    these need an even ``degree``. The same seed and networkx version give the same graph.

    The content of a ``file`` determines its format. An edge list has two vertices per line, separated by
    spaces, tabs, commas or semicolons. It may have quotes, ``#`` and ``%`` comments, further columns, and a
    header with ``source`` and ``target``, or ``from`` and ``to``. An adjacency list has lines such as ``n1 n2
    n3`` or ``1: 2, 3``. In the other formats, the attribute ``name`` or ``label`` can name a vertex's node.
    Directions, weights, duplicate edges and self-loops are ignored.

    If the vertices are not node names, there must be one per node. Numbers, and the IDs ``n0``, ``n1`` and so
    on, are assigned in ascending order; other labels in order of appearance. The edges are copied into the
    stored scenario, so ``judge`` and ``replay`` do not need the file.

    An ambiguous file is refused. In the line ``0 1 2``, the last number could be a weight or a neighbour: add
    the header ``source target weight``, or write ``0: 1, 2``.
    """

    shape: TopologyShape | None = None
    """Connected graph to generate from the run's seed. The first node is the centre of a ``star``."""
    degree: Annotated[int, Field(ge=2, le=MAX_DEGREE)] | None = None
    """Neighbours per node; an average in ``small_world`` and ``scale_free``. Default: 4, or 2 in a ring."""
    rewire: Annotated[float, Field(ge=0, le=1)] | None = None
    """Probability of rewiring each edge of ``small_world``. Default: 0.1."""
    file: Annotated[str, Field(min_length=1)] | None = None
    """Path of an edge list, an adjacency list, or a GraphML, GML or node-link JSON file."""
    edges: dict[str, list[str]] | None = None
    """Undirected edges by node, such as ``{n1: [n2, n3]}``."""
    of: NamesField | None = None
    """Nodes or groups in the graph. Other nodes have no neighbours. Default: all nodes except helpers."""
    each: Annotated[str, Field(min_length=1)] = "$address"
    """Template of one item of the comma-separated ``$neighbours``. Its variables refer to the neighbour."""
    dial: Literal["both", "earlier"] = "both"
    """With ``earlier``, a node receives only the neighbours declared before it: each edge is dialled once."""
    _vertex_of: Mapping[str, str] = PrivateAttr(default_factory=dict)

    def with_edges(self, edges: dict[str, list[str]], vertex_of: Mapping[str, str]) -> Topology:
        """Return a copy with the edges of its ``file``, and the label that each node had there."""
        copy = self.model_copy(update={"file": None, "edges": edges})
        copy._vertex_of = vertex_of
        return copy

    @property
    def vertex_of(self) -> Mapping[str, str]:
        """The label of each node in the topology file; empty without a file."""
        return self._vertex_of

    @model_validator(mode="after")
    def _one_source(self) -> Topology:
        """Require exactly one source of edges, and only the options that apply to its shape."""
        if sum(source is not None for source in (self.shape, self.file, self.edges)) != 1:
            raise ValueError("a topology needs exactly one of 'shape', 'file' and 'edges'")
        if self.degree is not None and self.shape in (None, "star"):
            raise ValueError("'degree' does not apply to a star, 'file' or 'edges': remove it")
        if self.rewire is not None and self.shape != "small_world":
            raise ValueError("'rewire' requires 'shape: small_world'")
        if _degree(self) % 2 and self.shape != "random_regular":
            raise ValueError(f"the 'degree' of {self.shape} must be even, not {self.degree}")
        return self


def vertices(topology: Topology, nodes: Sequence[NodeInfo]) -> tuple[str, ...]:
    """Return the nodes in the graph. Raises ChoiceError if the shape does not fit their number."""
    names = select(Targets(of=topology.of), Pool(tuple(nodes), random.Random(0)))
    count, degree = len(names), _degree(topology)
    if topology.shape not in (None, "star") and degree >= count:
        raise ChoiceError(
            f"{topology.shape} with 'degree: {degree}' needs at least {degree + 1} nodes, not {count}"
        )
    if count * degree % 2:  # every edge has two ends, so the degrees must add up to an even number
        raise ChoiceError(f"no graph of {count} nodes has degree {degree}: make one of the numbers even")
    return names


def neighbours(topology: Topology, nodes: Sequence[NodeInfo], seed: int) -> Mapping[str, Sequence[str]]:
    """Return the neighbours to give each node of the graph, in the network's order. Raises ChoiceError."""
    import networkx as nx

    names = vertices(topology, nodes)
    if topology.edges is None:
        graph = _connected_graph(topology, len(names), random.Random(f"{seed}/topology"))
    else:
        index = {name: position for position, name in enumerate(names)}
        graph = nx.empty_graph(len(names))
        graph.add_edges_from(
            (index[node], index[peer]) for node, peers in topology.edges.items() for peer in peers
        )
    # Unless both ends dial, a node gets only the neighbours that precede it.
    return {
        name: [
            names[peer_position]
            for peer_position in sorted(graph[position])
            if peer_position < position or (peer_position > position and topology.dial == "both")
        ]
        for position, name in enumerate(names)
    }


def edge_list(peers: Mapping[str, Sequence[str]]) -> str:
    """Format the result of ``neighbours`` as an edge list that ``file`` accepts."""
    index = {name: position for position, name in enumerate(peers)}
    # Write each edge once, with the earlier node first.
    return "".join(f"{peer} {node}\n" for node in peers for peer in peers[node] if index[peer] < index[node])


def _degree(topology: Topology) -> int:
    return topology.degree or (2 if topology.shape == "ring" else 4)


def _connected_graph(topology: Topology, count: int, rng: random.Random) -> nx.Graph[int]:
    """Generate graphs until one is connected. Raises ChoiceError after ``ATTEMPTS`` failures."""
    import networkx as nx

    for _ in range(ATTEMPTS):
        if nx.is_connected(graph := _generate(topology, count, rng)):
            return graph
    raise ChoiceError(f"{ATTEMPTS} random {topology.shape} graphs were all disconnected: increase 'degree'")


def _generate(topology: Topology, count: int, rng: random.Random) -> nx.Graph[int]:
    """Generate one graph of the topology's shape with ``count`` vertices; it may be disconnected."""
    import networkx as nx

    degree, seed = _degree(topology), rng.getrandbits(64)
    graph: nx.Graph[int]
    if topology.shape == "ring":
        graph = nx.circulant_graph(count, list(range(1, degree // 2 + 1)))
    elif topology.shape == "star":
        graph = nx.star_graph(count - 1)
    elif topology.shape == "small_world":
        rewire = 0.1 if topology.rewire is None else topology.rewire
        graph = nx.watts_strogatz_graph(count, degree, rewire, seed)
    elif topology.shape == "scale_free":
        graph = nx.barabasi_albert_graph(count, degree // 2, seed)
    elif degree == 2:  # the only connected 2-regular graph is a cycle, which is rarely drawn
        graph = nx.cycle_graph(rng.sample(range(count), count))
    elif degree > count // 2:  # the generator almost always has to restart on dense graphs
        graph = nx.complement(nx.random_regular_graph(count - 1 - degree, count, seed))
    else:
        graph = nx.random_regular_graph(degree, count, seed)
    return graph

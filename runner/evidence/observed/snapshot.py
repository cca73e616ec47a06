"""The observed state of the nodes and their connections at one instant."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property
from types import MappingProxyType
from typing import Any, Literal, NamedTuple

from runner.evidence.observed.graph_algorithms import Edges, Reach

Grace = Literal["none", "granted", "unconfirmed"]


class NodeView(NamedTuple):
    """A node at one instant.

    ``answers`` is None if the monitor process could not observe the node. ``why`` explains a missing
    response.

    ``status`` comes from the model: running, paused, down or ``starting``. A node is starting if a fault or
    restart has just ended and it has not yet responded.
    """

    name: str
    status: str = "running"
    answers: bool | None = True
    facts: Mapping[str, Any] = MappingProxyType({})
    why: str = ""
    unready: str | None = None
    """The reason why the readiness check has not passed since the start; None if passed or absent."""
    response: str = "none"
    """What the node sent instead of a usable response: ``none``, an ``error`` status or ``invalid`` data."""
    grace: Grace = "none"
    """Whether a running node still has time to become ready; ``unconfirmed`` if it was never seen to."""


class GraphBaseline(NamedTuple):
    """The graphs in the steady state, or just before a fault that starts at ``t``."""

    t: float
    degrees: Mapping[str, Mapping[str, float]]
    """Graph → node → its median degree, or its last one above zero."""
    mutual: frozenset[str]
    """The reported graphs in which peers have been seen to list each other."""
    sample: Snapshot | None = None
    """The last of the measured graphs, without the nodes' states."""


@dataclass(frozen=True)
class ReportedGraph:
    """The peers that each running node lists, or the reason why its list is ``unknown``."""

    lists: Mapping[str, frozenset[str]]
    unknown: Mapping[str, str]
    one_sided: Mapping[tuple[str, str], float] = field(default_factory=dict, compare=False)
    """A node and a listed peer that does not list it in turn → when that began."""

    @cached_property
    def edges(self) -> Edges:
        """The pairs in which either node lists the other."""
        return Edges(sorted({(min(a, b), max(a, b)) for a, peers in self.lists.items() for b in peers}))

    @cached_property
    def is_mutual(self) -> bool:
        """Whether every listed peer lists its node in turn, and there is at least one such pair.

        Peers that have no list of their own are ignored.
        """
        lists = self.lists
        listed_back = {
            node in lists[peer] for node, peers in lists.items() for peer in peers if peer in lists
        }
        return listed_back == {True}  # the set is empty if no two nodes with a list are peers


@dataclass(frozen=True)
class Snapshot:
    """The network at time ``t`` (run-clock seconds), rebuilt from the journal.

    ``overlay`` and ``sockets`` are edges (a, b), with a before b in the network's order. ``reach`` is the
    observed reachability: blocks of nodes, and the ordered pairs of block indexes that are cut. Each of the
    three is None if unobserved. ``model`` is the active commanded state (``NetworkModel.describe()``).
    """

    t: float
    nodes: Mapping[str, NodeView]
    overlay: Edges | None = None
    sockets: Edges | None = None
    reach: Reach | None = None
    model: Mapping[str, Any] = field(default_factory=dict)
    escaped: frozenset[str] = frozenset()
    """Nodes that briefly escaped the faults through a new process or address.

    Their reachability at this instant is arbitrary.
    """
    lost: str = ""
    """An earlier host loss, for custom predicates; the judge has its own table of excuses."""
    reported: Mapping[str, ReportedGraph] = field(default_factory=dict)
    """The graphs from the nodes' own peer lists, by name."""
    udp: Mapping[str, Any] | None = None
    """The journal's ``UdpStatus``, if UDP traffic is part of ``overlay`` and ``sockets``."""
    took_s: float = 0.0
    """How long after ``t`` the nodes may have computed their responses."""
    unattributed: tuple[tuple[str, str], ...] = ()
    """The pairs without an edge that may be connected through a proxy or NAT."""
    byzantine: Mapping[str, NodeView] = field(default_factory=dict, kw_only=True)
    """The Byzantine nodes as they describe themselves, which is no evidence. In ``nodes``, they are down."""

    @cached_property
    def has_stopped_nodes(self) -> bool:
        """Whether any node is paused, down or starting."""
        return any(node.status != "running" for node in self.nodes.values())

    @property
    def identifiable(self) -> dict[str, NodeView]:
        """The nodes that respond, and the Byzantine ones, which honest nodes may name as their leader."""
        return {name: node for name, node in self.nodes.items() if node.answers or name in self.byzantine}

    @cached_property
    def in_grace(self) -> tuple[NodeView, ...]:
        """The running nodes that still have time to become ready."""
        return tuple(node for node in self.nodes.values() if node.grace != "none")

    @cached_property
    def unresponsive(self) -> tuple[NodeView, ...]:
        """The nodes that did not respond or were not observed."""
        return tuple(node for node in self.nodes.values() if not node.answers)

    @property
    def is_blind(self) -> bool:
        """Whether nothing at all was observed."""
        return self.overlay is None and all(node.answers is None for node in self.nodes.values())

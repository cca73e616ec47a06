"""Builds the reported graphs of a network whose layers each have their own peers."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from runner.evidence.decision.targets import Roster
from runner.evidence.observed.layers import Layers
from runner.evidence.observed.snapshot import NodeView, ReportedGraph
from runner.observers.peer_lists import ERROR_PREFIX, PREFIX, list_fact
from runner.state.reported_graphs import ReportedGraphTracker


class LayerGraphs:
    """Resolves each peer list among the nodes of its layer, which may share addresses with other layers."""

    def __init__(self, roster: Roster, layers: Layers) -> None:
        self._layers = layers
        self._all_layers = ReportedGraphTracker(roster)
        """The tracker of the peer lists that belong to no layer. It resolves peers among all nodes."""
        self._trackers = [
            (ReportedGraphTracker(Roster(tuple(n for n in roster.nodes if n.name in nodes))), nodes)
            for nodes in layers.members.values()
        ]
        """For each layer: a tracker that knows only the layer's nodes, and the names of those nodes."""
        self._joined: dict[str, tuple[Sequence[ReportedGraph], ReportedGraph]] = {}
        """Graph name → the layers' latest graphs, and their cached union."""

    def add_addresses(self, node: str, addresses: Collection[str]) -> None:
        """Record the new addresses of a node that has moved."""
        for tracker in (self._all_layers, *(tracker for tracker, nodes in self._trackers if node in nodes)):
            tracker.add_addresses(node, addresses)

    def update(
        self, nodes: Mapping[str, NodeView], facts: Iterable[str], t: float
    ) -> Mapping[str, ReportedGraph]:
        """Return the graphs that the nodes' peer lists describe in the sample at ``t``, by name.

        Nodes of different layers, such as consensus and execution, may share an address. A peer list that
        belongs to a layer is therefore resolved among that layer's nodes only, and the layers' graphs are
        then joined. Any other list is resolved among all nodes. ``facts`` names all facts that any node has
        reported.
        """
        if not self._trackers:  # the network has no layers
            return self._all_layers.update(nodes, facts, t)
        # The name of a peer-list fact, or of its error, has the graph's name after the colon.
        list_facts = {
            list_fact(fact.partition(":")[2]) for fact in facts if fact.startswith((PREFIX, ERROR_PREFIX))
        }
        layer_facts = list_facts & self._layers.facts
        graphs_by_layer = []
        for tracker, members in self._trackers:
            layer_nodes = {name: node for name, node in nodes.items() if name in members}
            graphs_by_layer.append(tracker.update(layer_nodes, layer_facts, t))
        joined = {
            name: self._join(name, [graphs[name] for graphs in graphs_by_layer])
            for name in graphs_by_layer[0]
        }
        other_graphs = self._all_layers.update(nodes, list_facts - layer_facts, t)
        return {**other_graphs, **joined}

    def _join(self, name: str, parts: Sequence[ReportedGraph]) -> ReportedGraph:
        """Return the union of the layers' graphs: the same object for as long as they are unchanged."""
        if name in self._joined:
            cached_parts, cached_union = self._joined[name]
            if all(old is new for old, new in zip(cached_parts, parts, strict=True)):
                return cached_union
        lists: dict[str, frozenset[str]] = {}
        for part in parts:
            for node, peers in part.lists.items():
                lists[node] = lists.get(node, frozenset()) | peers
        unknown = {
            node: reason for part in parts for node, reason in part.unknown.items() if node not in lists
        }
        one_sided = {pair: since for part in parts for pair, since in part.one_sided.items()}
        union = ReportedGraph(lists, unknown, one_sided)
        self._joined[name] = parts, union
        return union

"""Builds the reported graphs of each sample from the nodes' peer lists."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from runner.evidence.decision.targets import Roster
from runner.evidence.observed.snapshot import NodeView, ReportedGraph
from runner.observers.peer_lists import ERROR_PREFIX, ID_FACT, PREFIX, list_fact
from runner.state.peer_directory import PeerDirectory


class ReportedGraphTracker:
    """Resolves peer lists. An unchanged graph stays the same object, so that results on it are cached."""

    def __init__(self, roster: Roster) -> None:
        self._roster, self._directory = roster, PeerDirectory(roster.nodes)
        self._graphs: dict[str, ReportedGraph] = {}
        self._resolved: dict[tuple[str, str], tuple[str, frozenset[str] | str]] = {}
        """Graph and node → its latest list, with the peers or the reason why they are unknown."""
        self._graphs_with_match: set[str] = set()
        """The graphs in which an entry has ever named a node, which shows that the mapping works."""
        self._ids_complete = False

    def add_addresses(self, node: str, addresses: Iterable[str]) -> None:
        """Record the new addresses of a node that has moved."""
        for address in addresses:
            self._directory.add_address(node, address)
        self._resolved.clear()

    def update(
        self, nodes: Mapping[str, NodeView], facts: Iterable[str], t: float = 0.0
    ) -> Mapping[str, ReportedGraph]:
        """Rebuild the peer graphs from the peer lists in the sample at ``t``, and return them by name.

        ``facts`` names all facts that any node has reported. A fact for a peer list, or for the error of its
        query, has the name of its graph after a colon.
        """
        graph_names = sorted(
            {fact.partition(":")[2] for fact in facts if fact.startswith((PREFIX, ERROR_PREFIX))}
        )
        if not graph_names:
            return {}
        live = [nodes[name] for name in self._roster.members if nodes[name].status in ("running", "starting")]
        self._learn_ids(nodes.values(), live)
        for name in graph_names:
            graph, previous_graph = self._graph(name, live), self._graphs.get(name)
            if graph != previous_graph:
                # A pair is one-sided if only one of its nodes lists the other. Keep the time when that began.
                one_sided_since = previous_graph.one_sided if previous_graph else {}
                one_sided = {pair: one_sided_since.get(pair, t) for pair in _one_sided_pairs(graph)}
                # Build a new dict, so that the results of earlier calls do not change.
                self._graphs = {**self._graphs, name: replace(graph, one_sided=one_sided)}
        return self._graphs

    def _learn_ids(self, nodes: Iterable[NodeView], live: list[NodeView]) -> None:
        """Record the peer IDs that nodes report for themselves, and whether all ``live`` nodes have one.

        Both affect how peer lists resolve to node names, so any change clears the cache ``_resolved``.
        """
        known_ids = self._directory.identified
        for node in nodes:
            if (reported := node.facts.get(ID_FACT)) and reported != known_ids.get(node.name):
                self._directory.add_id(node.name, reported)
                self._resolved.clear()
        all_have_ids = all(node.name in known_ids for node in live)
        if all_have_ids != self._ids_complete:
            self._ids_complete = all_have_ids
            self._resolved.clear()

    def _graph(self, graph: str, live: list[NodeView]) -> ReportedGraph:
        """Build the peer graph named ``graph`` from the peer lists that the ``live`` nodes report.

        A list may contain only peers that match no node. If an entry of this graph has ever matched a node,
        those peers are taken to be outside the network, and the list counts as empty. Otherwise Seatrial may
        not understand the peer IDs at all, so the node's peers count as unknown.
        """
        # Node → the set of its peers, or a string that says why they are unknown.
        peers_by_node = {node.name: self._peers(graph, node) for node in live}
        if graph not in self._graphs_with_match:
            for node in live:
                if not peers_by_node[node.name] and (text := node.facts[list_fact(graph)]):
                    example = text.split()[0][:80]
                    peers_by_node[node.name] = f"lists only peers that match no node, such as {example!r}"
        known_peers = {name: peers for name, peers in peers_by_node.items() if not isinstance(peers, str)}
        unknown_reasons = {name: reason for name, reason in peers_by_node.items() if isinstance(reason, str)}
        return ReportedGraph(known_peers, unknown_reasons)

    def _peers(self, graph: str, node: NodeView) -> frozenset[str] | str:
        """Return the nodes that a node lists, or the reason why they are unknown."""
        text = node.facts.get(list_fact(graph)) if node.answers else None
        if text is None:
            reason = node.facts.get(ERROR_PREFIX + graph) or node.why
            return f"reports no peer list for the graph '{graph}'" + (f" ({reason})" if reason else "")
        cached = self._resolved.get((graph, node.name))
        if cached is not None:
            cached_text, peers_or_reason = cached
            if cached_text == text:
                return peers_or_reason
        peers_or_reason = self._resolve(graph, node.name, text)
        self._resolved[graph, node.name] = text, peers_or_reason
        return peers_or_reason

    def _resolve(self, graph: str, node: str, text: str) -> frozenset[str] | str:
        """Resolve a peer list to node names, or return the reason if an entry is ambiguous."""
        peers: set[str] = set()
        for entry in text.split():
            resolved = self._directory.resolve(entry, ids_complete=self._ids_complete)
            if resolved is None:
                return f"lists the peer {entry[:80]!r}, which cannot be matched to one node"
            peers |= resolved
        peers.discard(node)
        if peers:
            self._graphs_with_match.add(graph)
        return frozenset(peers - self._roster.helpers)


def _one_sided_pairs(graph: ReportedGraph) -> list[tuple[str, str]]:
    """Return the pairs (a, b) in which ``a`` lists ``b``, but ``b`` has a list without ``a``."""
    lists = graph.lists
    return [(a, b) for a, peers in lists.items() for b in peers if b in lists and a not in lists[b]]

"""Tells peers that stay connected from nodes that open a connection for each request."""

from __future__ import annotations

from collections.abc import Mapping

from runner.evidence.observed.graph_algorithms import components

LASTING_S = 3.0


class ConnectionLifetimes:
    """Follows the peer graph of a healthy network."""

    def __init__(self) -> None:
        self._opened: dict[tuple[str, str], float] = {}
        self._closed_count = 0
        self._lasting_count = 0
        self._has_fallen_apart = False

    def feed(self, t: float, graph: Mapping[str, frozenset[str]]) -> None:
        """Record the neighbours of each node in a sample."""
        edges = {(node, peer) for node, peers in graph.items() for peer in peers if node < peer}
        closed = self._opened.keys() - edges
        self._closed_count += len(closed)
        self._opened = {edge: self._opened.get(edge, t) for edge in edges}
        self._lasting_count = sum(t - since >= LASTING_S for since in self._opened.values())
        if closed and not self._has_fallen_apart:
            self._has_fallen_apart = len(components(frozenset(edges), tuple(graph))) > 1

    @property
    def are_short(self) -> bool:
        """Whether the graph says nothing about the network's health, because few connections last."""
        return self._has_fallen_apart and self._closed_count > 2 * self._lasting_count

    @property
    def are_lasting(self) -> bool:
        """Whether the nodes keep their connections."""
        return self._lasting_count > 0 and not self.are_short

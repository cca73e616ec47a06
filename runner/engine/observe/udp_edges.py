"""Derives the peer graph's UDP edges from the traffic in each sample. Pure.

``docs/peer-graph.md`` and the docstring of ``UdpPeering`` state the rules.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from math import inf
from typing import Any, NamedTuple

from runner.networks.description import UdpPeering
from runner.records.events.observations import UdpStatus

DEFAULT_IDLE_S = 3.0
MAX_KEEP_ALIVE_S = 30.0
"""Without a declared ``idle``, a pair that is silent for up to this long may still be connected."""
SUSTAINED_S = 0.75
"""Traffic must span this time to form an edge. A rejected handshake or a reset is shorter."""
TCP_NETWORK_S = 2.0
"""A network that has had TCP connections for this long is a TCP network, unless it declares UDP."""

Pair = tuple[str, str]


class _Traffic(NamedTuple):
    first: float
    last: float


class UdpEdges:
    """The current UDP edges. ``status`` is None while UDP is not part of the graph."""

    def __init__(
        self, names: Sequence[str], settings: UdpPeering | None, helpers: Collection[str] = ()
    ) -> None:
        """Begin without edges. ``settings`` is None unless the scenario declares UDP peering.

        ``names`` lists all nodes in order, and ``helpers`` the helper nodes among them.
        """
        self._order = {name: i for i, name in enumerate(names)}
        self._declared = settings is not None
        self._helpers = frozenset(helpers)
        idle_s = settings.idle.seconds() if settings and settings.idle else None
        self._idle_s = idle_s or DEFAULT_IDLE_S
        """The silence after which a pair no longer counts as an edge."""
        self._forget_s = idle_s or MAX_KEEP_ALIVE_S
        """The silence after which a pair is certainly disconnected."""
        self._traffic: dict[Pair, _Traffic] = {}
        self._receivers: set[str] = set()
        self._counted_since = self._tcp_since = inf
        """When UDP counting began, and since when TCP connections have existed without a break."""
        self._read_at = self._resumed_at = -inf
        """The last complete reading, and the first one after a gap in the readings."""
        self._is_tcp_network = self._had_edge = False
        self.edges: set[Pair] = set()
        self.status: UdpStatus | None = None

    def forget(self, restarted: set[str]) -> None:
        """Drop the earlier traffic of restarted nodes: a new process has none of the old connections."""
        if restarted:
            self._traffic = {
                pair: traffic for pair, traffic in self._traffic.items() if restarted.isdisjoint(pair)
            }

    def update(
        self,
        t: float,
        senders: Mapping[str, Sequence[str] | str],
        tcp_edges: Iterable[Sequence[Any]],
        usable: Callable[[str, str], bool],
    ) -> None:
        """Update the edges from a sample's UDP traffic. ``usable`` is false for partitioned node pairs.

        ``senders`` maps each receiving node to the nodes that sent it packets, or to an error text if its
        counters could not be read. While the edges are uncertain, ``status`` gives the first problem.
        """
        self._receivers.update(senders)
        self.edges, self.status = set(), None
        if self._uses_tcp(t, tcp_edges) or not self._receivers:
            return
        self._counted_since = min(self._counted_since, t)
        problems = self._reading_problems(senders)
        if not problems:
            self._record_complete_reading(t)
        self._update_traffic(t, senders, usable)
        problems += self._find_edges(t)
        self._had_edge = self._had_edge or bool(self.edges)
        # If UDP is declared or was seen, the graph is unknown until a first edge appears or time runs out.
        expects_edges = self._declared or bool(self._traffic)
        if expects_edges and not self._had_edge and t - self._counted_since < self._forget_s:
            problems.append("no two nodes have exchanged sustained UDP traffic yet")
        if problems:
            self.status = {"idle_s": self._idle_s, "problem": problems[0]}
        elif self._had_edge or self._declared:
            self.status = {"idle_s": self._idle_s}

    def _reading_problems(self, senders: Mapping[str, Sequence[str] | str]) -> list[str]:
        """Return the error texts in a sample's ``senders``, and a message for each receiver that it lacks."""
        errors = [text for text in senders.values() if isinstance(text, str)]
        unread_nodes = sorted(self._receivers - senders.keys())
        return errors + [f"the UDP counters of {node} were not read" for node in unread_nodes]

    def _record_complete_reading(self, t: float) -> None:
        """Note that all counters were read at ``t``, and whether that ends a gap in the readings."""
        if t - self._read_at > SUSTAINED_S:
            self._resumed_at = t
        self._read_at = t

    def _update_traffic(
        self, t: float, senders: Mapping[str, Sequence[str] | str], usable: Callable[[str, str], bool]
    ) -> None:
        """Record the sample's traffic, and forget the pairs that are long silent or not usable."""
        for target, sources in senders.items():
            if isinstance(sources, str):  # an error text
                continue
            for source in sources:
                earlier = self._traffic.get((source, target))
                self._traffic[source, target] = _Traffic(earlier.first if earlier else t, t)
        self._traffic = {
            pair: traffic
            for pair, traffic in self._traffic.items()
            if t - traffic.last <= self._forget_s and usable(*pair)
        }

    def _uses_tcp(self, t: float, tcp_edges: Iterable[Sequence[Any]]) -> bool:
        """Return whether the nodes peer over TCP, so that their UDP traffic is left out of the peer graph.

        That is never so if the scenario declares UDP peering. Otherwise, once nodes have been connected by
        TCP for ``TCP_NETWORK_S`` without a break, the answer is True for the rest of the run. Before then, it
        is True while TCP connections exist and UDP has never formed an edge.
        """
        if self._declared or self._is_tcp_network:
            return self._is_tcp_network
        # Connections to helper nodes do not count. An edge begins with the names of its two nodes.
        connected = any(self._helpers.isdisjoint(edge[:2]) for edge in tcp_edges)
        self._tcp_since = min(self._tcp_since, t) if connected else inf
        self._is_tcp_network = t - self._tcp_since >= TCP_NETWORK_S
        return self._is_tcp_network or (connected and not self._had_edge)

    def _find_edges(self, t: float) -> list[str]:
        """Add to ``edges`` each pair of nodes that is connected over UDP at the time ``t``.

        UDP has no connections, so a pair counts as connected if traffic has flowed both ways for
        ``SUSTAINED_S`` and has not fallen silent since.

        Return a list with one message if some pair's state is uncertain, and otherwise an empty list.
        """
        silent = []
        for (a, b), forward in self._traffic.items():
            backward = self._traffic.get((b, a))
            # Skip one-way traffic, and examine each pair only once.
            if backward is None or self._order[a] > self._order[b]:
                continue
            exchanged_s = min(forward.last - forward.first, backward.last - backward.first)
            silent_s = t - min(forward.last, backward.last)
            if exchanged_s < SUSTAINED_S:
                # Too short for an edge. But if the counters could not be read until just now, the traffic
                # may have been flowing unseen for longer.
                was_present_after_gap = max(forward.first, backward.first) <= self._resumed_at
                gap_ended_recently = self._resumed_at > t - SUSTAINED_S
                if was_present_after_gap and gap_ended_recently:
                    return [f"the UDP traffic between {a} and {b} began while it was not observed"]
            elif silent_s <= self._idle_s:
                self.edges.add((a, b))
            elif self._helpers.isdisjoint((a, b)):  # silence is a problem only if neither node is a helper
                silent.append((a, b))
        if not silent:
            return []
        a, b = min(silent)
        return [f"{a} and {b} stopped exchanging UDP packets, but may only be idle"]

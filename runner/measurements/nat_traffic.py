"""Detection of traffic that may cross a partition through addresses that Seatrial does not know. Pure.

No rule blocks a flow whose remote address is unknown at both ends, so even an idle flow is an open path.
Such flows may also lead to external peers, which must not make every partition unverified.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain, product
from typing import Any

from faults.agent.monitor.connections.nat_matching import LEAST, SYN_BYTES

UNIDENTIFIED = (
    "may be connected through NAT: both carry traffic for {protocol} port {port} with addresses that "
    "belong to no known node; list all private and public addresses of the nodes under 'addresses'"
)
SHORT_LIVED = (
    "may be connected through NAT: {node} has short connections on TCP port {port} with addresses that "
    "belong to no known node, and no known address was used across the partition; list all private and "
    "public addresses of the nodes under 'addresses'"
)
UNCOUNTED = (
    "may be connected over UDP: packets cannot be counted at {node} ({error}); this needs nftables and "
    "Linux 5.12, or set 'udp: {{ports: []}}' if the nodes do not peer over UDP"
)

Counts = tuple[int, ...]
"""Bytes acknowledged and received for TCP; packets for UDP."""


@dataclass
class _Flow:
    """One end of a flow with an unknown address."""

    client_port: int
    counts: dict[int, Counts] = field(default_factory=dict)
    """Sample number → the cumulative counts."""

    @property
    def is_active(self) -> bool:
        """Whether a count grew after the first sample."""
        return any(i and sum(counts) > sum(self.counts.get(i - 1, ())) for i, counts in self.counts.items())

    def mirrors(self, other: _Flow) -> bool:
        """Check whether this flow and ``other`` could be the two ends of one TCP connection.

        On one connection, the bytes that one end got acknowledged are the bytes that the other end received.
        The two hosts are not sampled at the same instant, so the counts need not be equal. But each end must
        have caught up with the other by its next sample.
        """
        common_samples = self.counts.keys() & other.counts.keys()
        consecutive = [i for i in common_samples if i + 1 in common_samples]
        if not consecutive:
            return False
        latest_sample = max(common_samples)
        # Very small byte counts (below ``LEAST``) often match by chance.
        if min(sum(end.counts[latest_sample]) for end in (self, other)) < LEAST:
            return False
        return self._is_never_ahead_of(other, consecutive) and other._is_never_ahead_of(self, consecutive)

    def _is_never_ahead_of(self, other: _Flow, samples: Iterable[int]) -> bool:
        """Check that the other end's byte counts always catch up with this end's within one sample.

        For example, if this end has received 500 bytes in sample 3, the other end must have 500 bytes
        acknowledged by sample 4. ``samples`` has the numbers of this end's samples to check.
        """
        for i in samples:
            # The counts are (acknowledged, received), so reverse the other end's.
            for own_bytes, other_bytes in zip(self.counts[i], reversed(other.counts[i + 1]), strict=True):
                if own_bytes > other_bytes + SYN_BYTES:  # the SYN may add a byte
                    return False
        return True


class NatTraffic:
    """Accumulator of the ``streams`` replies for one partition.

    ``unlisted`` names the nodes that may have a public address that Seatrial does not know.
    """

    def __init__(self, cuts: Mapping[str, Any], unlisted: Collection[str] = ()) -> None:
        """Prepare for the partition ``cuts``. The ``unlisted`` nodes may have unknown public addresses."""
        # ``blocks`` lists the nodes of each side. Each ``cut`` entry begins with the indexes of two sides.
        self._side_by_node = {node: i for i, nodes in enumerate(cuts["blocks"]) for node in nodes}
        self._cut_side_pairs = {frozenset(link[:2]) for link in cuts["cut"]}
        self._nodes_with_unknown_address = frozenset(unlisted)
        self._sample_count = 0
        self._complete: set[int] = set()
        """The numbers of the samples that cover every host."""
        self._flows: dict[tuple[str, str, int], dict[str, dict[tuple[int, str], _Flow]]] = {}
        """(protocol, direction, server port) → node → (client port, remote address) → flow."""
        self._connected: set[str] = set()
        """The nodes that had a connection across the partition by known addresses."""
        self._known_ports: dict[int, set[str]] = {}
        """Port number → the nodes that used it across the partition by known addresses."""
        self._udp_errors: dict[str, str] = {}
        self._closed: set[tuple[str, str | None, int]] = set()
        """Recently closed TCP connections: node, peer (None if unknown) and port."""

    @property
    def has_enough_samples(self) -> bool:
        """Whether two consecutive samples covered every host, as the comparison of counts requires."""
        return any(i + 1 in self._complete for i in self._complete)

    def record(self, reply: Mapping[str, Any], *, is_active: bool = True, is_complete: bool = True) -> None:
        """Record one sample of the nodes' traffic: the agents' ``reply`` to a ``streams`` request.

        ``is_active`` is false if the partition may have ended before this sample. ``is_complete`` is false if
        the sample omits an unreachable host.
        """
        if is_complete:
            self._complete.add(self._sample_count)
        # Keep the counts of the unidentified flows, to match their two ends later.
        rows_by_protocol = {"TCP": reply.get("unidentified", ()), "UDP": reply.get("udp_unidentified", ())}
        for protocol, rows in rows_by_protocol.items():
            for node, direction, port, client_port, address, *counts in rows:
                # A flow to a known node on the other side ("across") is normal after the partition.
                if is_active or direction != "across":
                    flows_by_node = self._flows.setdefault((protocol, direction, port), {})
                    node_flows = flows_by_node.setdefault(node, {})
                    flow = node_flows.setdefault((client_port, address), _Flow(client_port))
                    flow.counts[self._sample_count] = tuple(counts)
        self._sample_count += 1
        self._record_known_addresses(reply)
        self._udp_errors.update(reply.get("udp_errors", ()))
        self._closed.update(map(tuple, reply.get("closed", ())))

    def _record_known_addresses(self, reply: Mapping[str, Any]) -> None:
        """Remember which nodes and ports have traffic across the partition between known addresses.

        Such nodes evidently reach each other without NAT. Their flows with unknown addresses are therefore
        more likely to lead to external peers.
        """
        # Each row of the agent's reply begins with two node names. ``streams`` are their TCP connections.
        for kind in ("streams", "relayed", "datagrams"):
            for a, b, *_ in reply.get(kind, ()):
                self._connected.update((a, b))
        for a, b, port in reply.get("udp_identified", ()):
            self._known_ports.setdefault(port, set()).update((a, b))
        for a, b, port_pair, _ in reply.get("streams", ()):
            for port in re.findall(r"(?:^|>)(\d+)", str(port_pair)):  # "local port>remote port"
                self._known_ports.setdefault(int(port), set()).update((a, b))

    def bypasses(self) -> list[tuple[str, str, str]]:
        """Find two nodes that the partition should separate, but that may still be connected through NAT.

        Return ``[(node, other node, reason)]`` for the first such pair, or an empty list.
        """
        # Look for an outgoing flow that matches an incoming flow on the other side, on the same port.
        for (protocol, direction, port), flows_by_sender in sorted(self._flows.items()):
            if direction == "in":
                continue
            flows_by_receiver = self._flows.get((protocol, "in", port), {})
            for a, b in self._separated(flows_by_sender, flows_by_receiver):
                sent, received = flows_by_sender[a].values(), flows_by_receiver[b].values()
                if self._may_be_connected(protocol, direction, port, (a, b), sent=sent, received=received):
                    return [(a, b, UNIDENTIFIED.format(protocol=protocol, port=port))]
        # A node whose UDP packets cannot be counted may have such a flow, unless it used known addresses.
        uncounted_nodes = self._udp_errors.keys() - self._connected
        if first_pair := next(self._separated(uncounted_nodes, self._side_by_node), None):
            a, b = first_pair
            return [(a, b, UNCOUNTED.format(node=a, error=self._udp_errors[a]))]
        return self._short_lived_bypasses()

    def _short_lived_bypasses(self) -> list[tuple[str, str, str]]:
        """Find two separated nodes that may talk through NAT on connections too short to be sampled.

        A node may open a new connection for each request. The only trace is then a recently closed connection
        with an unknown address. Only the end that closed it remembers it, so the two ends cannot be matched.

        Return ``[(node, other node, reason)]`` for the first such pair, or an empty list.
        """
        # There is no bypass if any open or closed connection crossed the partition by known addresses,
        # because then those are the addresses that the nodes use.
        if self._connected:
            return []
        for node, peer, _ in self._closed:
            if peer and any(self._separated([node], [peer])):
                return []
        closed_with_unknown_peer = sorted((node, port) for node, peer, port in self._closed if peer is None)
        for node, port in closed_with_unknown_peer:
            for a, b in self._separated([node], self._side_by_node):
                if not self._nodes_with_unknown_address.isdisjoint((a, b)):
                    return [(a, b, SHORT_LIVED.format(node=a, port=port))]
        return []

    def _may_be_connected(
        self,
        protocol: str,
        direction: str,
        port: int,
        pair: tuple[str, str],
        sent: Collection[_Flow],
        received: Collection[_Flow],
    ) -> bool:
        """Check whether two separated nodes may be talking to each other through NAT.

        NAT hides the real addresses, so compare the flows that the first node of ``pair`` has ``sent`` with
        those that the second has ``received``. All are on the server port ``port``. Three kinds of evidence
        are tried, the strongest first.

        ``direction`` is "out" if the sent flows go to unknown addresses, and "across" if they go to a known
        node on the other side of the partition.
        """
        uses_known_addresses = self._both_use_known_addresses(pair, protocol, port)
        leads_to_external_peers = uses_known_addresses and self._may_be_external(pair, chain(sent, received))

        # Evidence 1: matching byte counts.
        if (
            protocol == "TCP"
            and not leads_to_external_peers
            and any(outgoing.mirrors(incoming) for outgoing, incoming in product(sent, received))
        ):
            return True

        # The weaker evidence needs flows that carry data. An idle TCP or "across" flow may already be
        # blocked, or belong to a client.
        if protocol == "TCP" or direction == "across":
            sent = [flow for flow in sent if flow.is_active]
            received = [flow for flow in received if flow.is_active]

        # Evidence 2: a common source port.
        shared_source_ports = {flow.client_port for flow in sent} & {flow.client_port for flow in received}
        if shared_source_ports - {port}:  # a listening port may be the source port of every peer
            return True
        # The partition normally drops packets to a known node, so the mere presence of flows shows nothing.
        if direction == "across":
            return bool(shared_source_ports) and not uses_known_addresses

        # Evidence 3: flows at both nodes. UDP flows are harder to rule out, because their packet counts
        # cannot be compared: segmentation offload changes them on the way.
        is_ruled_out = uses_known_addresses if protocol == "TCP" else leads_to_external_peers
        return bool(sent and received) and not is_ruled_out

    def _both_use_known_addresses(self, pair: tuple[str, str], protocol: str, port: int) -> bool:
        """Check whether both nodes also reach the other side by addresses that Seatrial knows.

        For UDP, only traffic on the same ``port`` counts, because each protocol of a node may advertise a
        different address.
        """
        nodes = self._connected if protocol == "TCP" else self._known_ports.get(port, set())
        return nodes.issuperset(pair)

    def _may_be_external(self, pair: tuple[str, str], flows: Iterable[_Flow]) -> bool:
        """Check whether two nodes' flows with unknown addresses may simply lead to external peers.

        That is plausible if Seatrial knows all addresses of both nodes, and some flow was there from the
        first sample. If all flows appeared later, the nodes may have reacted to the partition by reconnecting
        at another address.
        """
        is_in_first_sample = any(0 in flow.counts for flow in flows)  # samples are numbered from 0
        return self._nodes_with_unknown_address.isdisjoint(pair) and is_in_first_sample

    def _separated(
        self, first_nodes: Iterable[str], second_nodes: Iterable[str]
    ) -> Iterator[tuple[str, str]]:
        """Yield the pairs that the partition separates in either direction."""
        for a, b in product(sorted(first_nodes), sorted(second_nodes)):
            if (
                a != b
                and frozenset((self._side_by_node.get(a), self._side_by_node.get(b))) in self._cut_side_pairs
            ):
                yield a, b

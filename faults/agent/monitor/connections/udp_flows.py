"""The UDP traffic between nodes, counted at the receiver. The runner derives the graph's edges from it."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from time import monotonic
from typing import Any, NamedTuple

from faults.agent.monitor.connections.socket_table import Table
from faults.agent.monitor.connections.tcp_diag import node_of
from faults.agent.monitor.connections.udp_counters import UdpCounters, bound_ports, decode
from faults.agent.monitor.connections.unidentified_udp import UnidentifiedFlows
from faults.agent.protocol.ports import numbers, read_port_references
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import SLICE_S, Task
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes


class _Flow(NamedTuple):
    source: str
    target: str
    ports: str
    peering: bool
    """Whether the flow passes the port filter."""


@dataclass
class _Namespace:
    counters: UdpCounters
    nodes: set[str]
    packets: dict[bytes, bytes] = field(default_factory=dict)
    flows: dict[bytes, _Flow | None] = field(default_factory=dict)
    """Flow key → its nodes, or None if it is not traffic between two nodes."""


def _read_packet_counts(counters: UdpCounters, nodes: list[WatchedNode]) -> dict[bytes, bytes]:
    """Return flow key (addresses and ports) → raw packet count, for the IP versions that the nodes use."""
    ip_versions = {6 if ":" in address else 4 for node in nodes for address in (node.address, *node.others)}
    packets: dict[bytes, bytes] = {}
    for version in ip_versions:
        packets.update(counters.read(version))
    return packets


class UdpFlows:
    """Reads the counters of all local namespaces, and attributes the flows to nodes."""

    def __init__(self, nodes: WatchedNodes) -> None:
        self._nodes = nodes
        self._namespaces: dict[tuple[int, int], _Namespace] = {}
        self._nodes_by_address: dict[bytes, list[WatchedNode]] | None = None
        self._senders: dict[str, set[str]] = {}
        """Node → the nodes from which packets have arrived since the last report."""
        self._errors: dict[str, str] = {}
        """Node → why its counters could not be read since the last report."""
        self._ambiguous: dict[str, str] = {}
        """Node → why its UDP traffic does not reliably identify its peers."""
        self._first_ports: dict[str, tuple[int, int]] = {}
        """Node → the source and destination port of the first flow that it received."""
        self._listening: Mapping[str, list[int]] = {}
        """Node → its listening TCP ports."""
        self._counting = False
        self.unidentified = UnidentifiedFlows(nodes, self.owners_of)
        self.configure(None)
        nodes.on_change(self._release)

    def configure(self, settings: Mapping[str, Any] | None) -> None:
        """Apply the ``udp`` field of an ``observe`` request; None stops counting. Raises ValueError.

        ``ports`` limits the flows that count as peer traffic. ``helpers`` names supporting services, such as
        proxies, which are not peers.
        """
        fields = dict(settings or {})
        self._ports = read_port_references(fields["ports"]) if fields.get("ports") else None
        self._helpers = frozenset(fields.get("helpers", ()))
        self._automatic = bool(fields.get("automatic"))
        # In automatic mode, counting starts only once ``detect`` finds that it is needed.
        self._counting = settings is not None and (self._counting or not self._automatic)
        self.unidentified.enabled = settings is not None
        self.forget_addresses()
        if settings is None:
            self.close()

    def forget_addresses(self) -> None:
        """Attribute all flows again, after a change of addresses or ports."""
        self._nodes_by_address = None
        for namespace in self._namespaces.values():
            namespace.flows.clear()

    def close(self) -> None:
        """Remove all counters, in parallel because each removal waits for an RCU grace period."""
        self.unidentified.close()
        if self._namespaces:
            from concurrent.futures import ThreadPoolExecutor  # slow to import, and most runs count nothing

            with ThreadPoolExecutor(64) as pool:
                while self._namespaces:
                    _, namespace = self._namespaces.popitem()
                    pool.submit(namespace.counters.close)

    def detect(self, table: Table) -> Task[None]:
        """In automatic mode, find out whether the nodes talk over UDP, and if so start counting packets.

        They are taken to use UDP if no two peers have a TCP connection, and some node has a bound UDP port.
        ``table`` is the current TCP socket table.
        """
        # Whether a flow may be only peer discovery depends on the listening TCP ports, so recheck all flows.
        if self._automatic and table.listening != self._listening:
            self._listening = table.listening
            self.forget_addresses()
        if self._counting or not self._automatic:
            return
        if self._peers_use_tcp(table):
            return
        # Look in each node's namespace for a bound UDP port, other than those of Seatrial's own probes.
        for node in list(self._nodes):
            with contextlib.suppress(Refused), self._nodes.inside(self._nodes.get(node.name)):
                self._counting = any(
                    not self._nodes.is_probe_port(node, port) for port in bound_ports().values()
                )
            if self._counting:
                return
            yield None  # let the event loop run

    def _peers_use_tcp(self, table: Table) -> bool:
        """Return whether the table has a TCP connection between two nodes that are not helpers.

        Helpers are supporting services, such as proxies.
        """
        helper_indices = {
            watched.index
            for watched in (*self._nodes, *self._nodes.remote.values())
            if watched.name in self._helpers
        }
        for local_id, _, remote_id, _ in table.ends:
            # ``node_of`` converts the ID of a connection's end to the index of its node.
            node_indices = node_of(local_id), node_of(remote_id)
            if helper_indices.isdisjoint(node_indices):
                return True
        return False

    def read(self) -> Task[None]:
        """Read the UDP packet counters, yielding to the event loop between time slices."""
        yield from self.unidentified.poll()
        names_by_namespace: dict[tuple[int, int], list[str]] = {}
        # While counting is on, group the nodes by network namespace (``identity``).
        if self._counting:
            for node in self._nodes:
                names_by_namespace.setdefault(node.identity, []).append(node.name)
        slice_end = monotonic() + SLICE_S
        for node_names in names_by_namespace.values():
            for name in node_names:
                self._senders.setdefault(name, set())
            try:
                self._read_namespace([self._nodes.get(name) for name in node_names])
            except (OSError, Refused) as error:
                text = (
                    f"UDP packets cannot be counted at {node_names[0]} ({error}); "
                    f"this needs nftables and Linux 5.12"
                )
                self._errors |= dict.fromkeys(node_names, text)
            if monotonic() >= slice_end:
                yield None
                slice_end = monotonic() + SLICE_S

    def report(self) -> dict[str, Any]:
        """Return the ``udp`` field of a sample, and start collecting for the next one.

        Each node maps to the list of nodes that sent it UDP packets since the last report. If those are
        unknown, it maps to a string with the reason instead.
        """
        problems = self._ambiguous | self._errors
        report = {name: problems.get(name) or list(senders) for name, senders in self._senders.items()}
        if self._counting:
            for node in self._nodes:
                report.setdefault(node.name, f"the UDP counters of {node.name} were not read in time")
        self._senders, self._errors = {}, {}
        return report

    def datagrams(self, crossing: set[tuple[str, str]]) -> list[list[Any]]:
        """Return the packet counts of the UDP flows between the (sender, receiver) pairs in ``crossing``.

        Each row is ``[sender, receiver, ports, packet count]``.
        """
        rows: list[list[Any]] = []
        for namespace in self._namespaces.values():
            for key, raw_count in namespace.packets.items():
                flow = namespace.flows.get(key)
                if flow and (flow.source, flow.target) in crossing:
                    rows.append([flow.source, flow.target, flow.ports, int.from_bytes(raw_count, "big")])
        return rows

    def _release(self, names: frozenset[str]) -> None:
        """Remove the counters of the namespaces that contain any of these nodes."""
        for identity in [key for key, namespace in self._namespaces.items() if namespace.nodes & names]:
            self._namespaces.pop(identity).counters.close()

    def _read_namespace(self, nodes: list[WatchedNode]) -> None:
        """Read the counters of the namespace that these nodes share, and record the senders.

        A node counts as a sender if the packet count of one of its flows has changed since the last read.
        """
        first = nodes[0]
        if first.lacks_namespace or not self._counting:
            return
        namespace_id = first.identity
        if namespace_id not in self._namespaces:  # install the counters at the first read
            with self._nodes.inside(first):
                self._namespaces[namespace_id] = _Namespace(UdpCounters(), nodes=set())
        namespace = self._namespaces[namespace_id]
        namespace.nodes = {node.name for node in nodes}
        packets = _read_packet_counts(namespace.counters, nodes)
        if namespace.flows.keys() != packets.keys():
            self._update_flows(namespace, packets, nodes)
        changed_counts = packets.items() - namespace.packets.items()
        for key, _ in changed_counts:
            flow = namespace.flows[key]  # None if the flow does not connect two nodes
            if flow and flow.peering:  # the flow passes the port filter
                self._senders[flow.target].add(flow.source)
        namespace.packets = packets

    def _update_flows(
        self, namespace: _Namespace, flow_keys: Iterable[bytes], nodes: list[WatchedNode]
    ) -> None:
        """Keep only these flows of the namespace of ``nodes``, and identify the ends of the new ones."""
        known = namespace.flows
        namespace.flows = {
            key: known[key] if key in known else self._attribute(key, nodes) for key in flow_keys
        }

    def _attribute(self, key: bytes, receivers: list[WatchedNode]) -> _Flow | None:
        """Work out which node sent a UDP flow and which received it. Return None if the flow does not count.

        ``key`` encodes the flow's addresses and ports. ``receivers`` are the nodes of the namespace in which
        it was counted. A flow counts if it goes from exactly one node to exactly one other node, and is not a
        probe of Seatrial's.

        As a side effect, a doubtful flow records in ``_ambiguous`` why the receiver's peers are uncertain.
        """
        source_address, address, source_port, port = decode(key)
        source_address, source_port = self._nodes.untranslated(
            receivers[0], port, source_address, source_port
        )
        sources = self.owners_of(source_address, source_port)
        targets = [node for node in self.owners_of(address, port) if node in receivers]
        # Every candidate node at either end of the flow, with the port that the flow uses there.
        ends = [*((node, source_port) for node in sources), *((node, port) for node in targets)]
        if not sources or not targets:
            return None
        if any(self._nodes.is_probe_port(node, end_port) for node, end_port in ends):
            return None
        source, target = sources[0].name, targets[0].name
        # In a shared namespace, a flow to a node with declared ports must use a declared port at one end.
        if targets[0].shared and self._nodes.ports_of(target) and not self._uses_declared_port(ends):
            return None  # the flow belongs to another program on the host
        peering = self._is_peer_traffic(ends)
        address_is_shared = len(sources) > 1 or len(targets) > 1
        if address_is_shared:
            if peering:
                self._ambiguous[target] = (
                    f"UDP traffic at {target} involves an address that several nodes share"
                )
            return None
        if source == target:
            return None
        # If UDP use was detected rather than declared, a flow between two peers may be only peer discovery.
        if self._automatic and self._helpers.isdisjoint((source, target)):
            self._check_for_discovery(target, source_port, port)
        return _Flow(source, target, ports=f"{source_port}>{port} udp", peering=peering)

    def _uses_declared_port(self, ends: list[tuple[WatchedNode, int]]) -> bool:
        """Return whether any (node, port) end of a flow uses a port that its node declares."""
        return any(port in self._nodes.ports_of(node.name).values() for node, port in ends)

    def _is_peer_traffic(self, ends: list[tuple[WatchedNode, int]]) -> bool:
        """Return whether any (node, port) end of a flow matches the port filter, or no filter is set."""
        port_filter = self._ports
        if port_filter is None:
            return True
        # The filter may name ports, which ``numbers`` looks up in the node's declared ports.
        return any(port in numbers(self._nodes.ports_of(node.name), port_filter) for node, port in ends)

    def _check_for_discovery(self, node: str, source_port: int, port: int) -> None:
        """Check whether a UDP flow to ``port`` of ``node`` may be only peer discovery, and record a warning.

        Many nodes use UDP just to find each other, so a packet need not mean that they are peers. There are
        two signs of this. Either one marks the node's UDP traffic as ambiguous:

        - The node also listens on the same port with TCP, which probably carries its real traffic.
        - The flow shares no port with the node's first flow, so the node seems to speak two UDP protocols.
        """
        first_ports = self._first_ports.setdefault(node, (source_port, port))
        if port in self._listening.get(node, ()):
            self._ambiguous[node] = (
                f"{node} also listens on TCP port {port}, so its UDP traffic may be only discovery"
            )
        elif source_port not in first_ports and port not in first_ports:
            _, first_port = first_ports
            text = (
                f"{node} receives UDP traffic on ports {first_port} and {port}, so some may be only discovery"
            )
            self._ambiguous.setdefault(node, text)

    def owners_of(self, address: bytes, port: int) -> list[WatchedNode]:
        """Return the nodes to which one end of a UDP flow may belong, given its packed IP address and port.

        Several nodes can share an address. If some of them declare this port, return only those.
        """
        if self._nodes_by_address is None:  # build the lookup table on first use
            self._nodes_by_address = {}
            for node in (*self._nodes, *self._nodes.remote.values()):
                for node_address in {node.address, *node.others}:
                    family = socket.AF_INET6 if ":" in node_address else socket.AF_INET
                    packed = socket.inet_pton(family, node_address)
                    self._nodes_by_address.setdefault(packed, []).append(node)
        owners = self._nodes_by_address.get(address, [])
        owners_with_port = [node for node in owners if port in self._nodes.ports_of(node.name).values()]
        return owners_with_port or owners

"""The peer graph and the byte counts of connections, from the kernel's socket tables.

The monitor process's own connections are excluded. One netlink socket per namespace stays open, and the
tables are read in time slices.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from time import monotonic
from typing import Any, TypeVar

from faults.agent.monitor.connections.nat_matching import UnmatchedEndpoint, relayed_pairs
from faults.agent.monitor.connections.socket_owners import (
    AmbiguousEndpoints,
    Owners,
    ambiguous_endpoints,
    endpoints_of,
    open_socket_inodes,
    processes_of,
)
from faults.agent.monitor.connections.tcp_diag import (
    SHIFT,
    End,
    Row,
    address_ids,
    address_position,
    closed_rows,
    dump,
    node_of,
    open_diag_socket,
    rows,
    unmap_address,
)
from faults.agent.monitor.connections.unix_diag import connected
from faults.agent.protocol.ports import Port, Ports, read_port_references
from faults.agent.protocol.ports import numbers as numbers_of
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import SLICE_S, Task
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

R = TypeVar("R")
Pair = tuple[int, int]
FRESH_MS = 3000
"""An edge counts as alive if it received an ACK within this time."""


@dataclass(frozen=True)
class Table:
    """A snapshot of the socket tables of some nodes.

    ``ends`` maps each established endpoint to (ms since its last ACK, bytes acknowledged). ``listening`` maps
    names to sorted ports. ``nodes`` holds the inspected nodes and ``remote_nodes`` the names of remote nodes,
    both by index. ``unmatched_endpoints`` are endpoints with an unknown peer.
    """

    at: float
    nodes: Mapping[int, WatchedNode]
    ends: Mapping[End, tuple[int, int]]
    listening: Mapping[str, list[int]]
    remote_nodes: Mapping[int, str] = field(default_factory=dict)
    unmatched_endpoints: Sequence[UnmatchedEndpoint] = ()
    exact_ends: Container[End] = ()
    """The ends whose peer sees an address or alias of their node, so that no unmatched endpoint is theirs."""

    def graph(self, since: float | None = None) -> dict[str, Any]:
        """Return the peer graph as a ``sockets`` reply, with only edges that got an ACK after time ``since``.

        ``since`` is in monotonic seconds; None keeps all edges. ``half`` lists the pairs that have only
        half-open connections. For a connection to another host only the local endpoint is visible, and it is
        reported separately in ``far``, or in ``strays`` if it dialled an unknown address.
        ``indirect`` lists the pairs with a connection of which only the first recognizes the other.
        ``unattributed`` lists each [node, direction] that has a connection with an unknown address.
        """
        edges, half_open, indirect = self._local_edges()
        max_idle_ms = None if since is None else (self.at - since) * 1000
        names = {node_index: node.name for node_index, node in self.nodes.items()}
        unattributed = {
            (name, "in" if int.from_bytes(end.port, "big") in self.listening[name] else "out")
            for end in self.unmatched_endpoints
            for name in [names[end.node]]
        }
        return {
            "at": self.at,
            "edges": [
                [names[node_a], names[node_b], idle_ms, byte_count]
                for (node_a, node_b), (idle_ms, byte_count) in sorted(edges.items())
                if max_idle_ms is None or idle_ms <= max_idle_ms
            ],
            "half": [[names[node_a], names[node_b]] for node_a, node_b in sorted(half_open - edges.keys())],
            **({"far": self._remote_streams(max_idle_ms)} if self.remote_nodes else {}),
            **({"strays": strays} if (strays := self._strays(max_idle_ms)) else {}),
            **({"indirect": [[names[a], names[b]] for a, b in sorted(indirect)]} if indirect else {}),
            **({"unattributed": sorted(map(list, unattributed))} if unattributed else {}),
            "listening": self.listening,
        }

    def _strays(self, max_idle_ms: float | None) -> list[list[Any]]:
        """Return ``[node, port, idle ms, bytes]`` of each client's unmatched endpoint."""
        ends = {
            (self.nodes[end.node].name, int.from_bytes(end.port, "big")): (end.last_ms, end.acked)
            for end in self.unmatched_endpoints
            if self.remote_nodes and (max_idle_ms is None or end.last_ms <= max_idle_ms)
        }
        return sorted(
            [node, port, *stats] for (node, port), stats in ends.items() if port not in self.listening[node]
        )

    def _remote_streams(self, max_idle_ms: float | None) -> list[list[Any]]:
        """Return a sorted ``[node, peer, port key, idle ms, bytes]`` for each connection to another host.

        Connections whose last ACK is older than ``max_idle_ms`` are left out; None keeps all.
        """
        remote_names = set(self.remote_nodes.values())
        return sorted(
            [name, peer, port_key, idle_ms, byte_count]
            for name, peer, port_key, (idle_ms, byte_count) in self._streams()
            if peer in remote_names and (max_idle_ms is None or idle_ms <= max_idle_ms)
        )

    def _local_edges(self) -> tuple[dict[Pair, tuple[int, int]], set[Pair], set[Pair]]:
        """Combine the TCP connections between this table's nodes into one edge per pair of node indices.

        Return the (idle ms, bytes) of each edge, the pairs with a connection that exists at only one end,
        and the indirect pairs. An edge's bytes are the sum over its connections and both directions.

        A connection is as idle as its more idle end, because in a one-way partition the other end still
        receives retransmissions. An edge is as idle as its least idle connection.
        """
        edges: dict[tuple[int, int], tuple[int, int]] = {}
        half_open: set[Pair] = set()
        indirect: set[Pair] = set()
        nat_endpoints = self._nat_endpoints()
        for (local_id, port, remote_id, peer_port), (idle_ms, acked) in self.ends.items():
            peer_stats = self.ends.get((remote_id, peer_port, local_id, port))
            if peer_stats is not None and local_id > remote_id:
                continue  # counted at the other endpoint
            # The high bits of an address ID are the node's index.
            node_a, node_b = local_id >> SHIFT, remote_id >> SHIFT
            # Behind NAT, the peer's endpoint is missing from ``ends``, so it is matched by its port.
            nat_endpoint = nat_endpoints.get((node_b, peer_port)) if peer_stats is None else None
            if nat_endpoint and (local_id, port, remote_id, peer_port) not in self.exact_ends:
                indirect.add((node_a, node_b))
                peer_stats = nat_endpoint.last_ms, nat_endpoint.acked
                node_a, node_b = min(node_a, node_b), max(node_a, node_b)
            if peer_stats is None:
                if node_b in self.nodes:
                    half_open.add((node_a, node_b) if node_a < node_b else (node_b, node_a))
                continue
            peer_idle_ms, peer_acked = peer_stats
            idle_ms = max(idle_ms, peer_idle_ms)
            byte_count = acked + peer_acked
            if edge := edges.get((node_a, node_b)):
                edge_idle_ms, edge_bytes = edge
                idle_ms = min(edge_idle_ms, idle_ms)
                byte_count += edge_bytes
            edges[node_a, node_b] = idle_ms, byte_count
        return edges, half_open, indirect

    def fresh(self) -> dict[End, bool] | None:
        """Map each TCP endpoint to whether it has received an ACK within the last ``FRESH_MS``.

        Comparing two such maps is a cheap check for a change of the peer graph's edges. Return None if that
        check would not suffice, because the graph also depends on unknown peers or on other hosts.
        """
        endpoints_with_unknown_peer, nodes_on_other_hosts = self.unmatched_endpoints, self.remote_nodes
        if endpoints_with_unknown_peer or nodes_on_other_hosts:
            return None
        stats_by_endpoint = self.ends
        return {endpoint: idle_ms < FRESH_MS for endpoint, (idle_ms, _) in stats_by_endpoint.items()}

    def streams(self, crossing: set[tuple[str, str]]) -> list[list[Any]]:
        """Return ``[a, b, key, bytes]`` for each endpoint of the pairs in ``crossing`` (either order).

        The bytes were sent by a and acknowledged by b. The key is a stable ID of the connection and
        direction.
        """
        return sorted(
            [a, b, key, acked]
            for a, b, key, (_, acked) in self._streams()
            if (a, b) in crossing or (b, a) in crossing
        )

    def _nat_endpoints(self) -> dict[tuple[int, bytes], UnmatchedEndpoint]:
        """Index the endpoints with an unknown peer (``unmatched_endpoints``) by node index and local port.

        Destination NAT preserves the client's port, so the other end of the connection can find them by it.
        """
        return {(endpoint.node, endpoint.port): endpoint for endpoint in self.unmatched_endpoints}

    def relayed(self, crossing: set[tuple[str, str]]) -> list[list[Any]]:
        """Return ``[client, server, ports, bytes]`` for each connection between two nodes through a proxy.

        Each end of such a connection sees only the proxy's address, so it is among ``unmatched_endpoints``.
        ``relayed_pairs`` pairs up the two ends by their byte counts. Only the node pairs in ``crossing`` are
        returned, in either direction. ``ports`` is a label such as ``41234>7000 passed on``.
        """
        listening = {node_index: self.listening.get(node.name, ()) for node_index, node in self.nodes.items()}
        relayed = []
        for client, server in relayed_pairs(self.unmatched_endpoints, listening):
            a, b = self.nodes[client.node].name, self.nodes[server.node].name
            if (a, b) in crossing or (b, a) in crossing:
                client_port = int.from_bytes(client.port, "big")
                server_port = int.from_bytes(server.port, "big")
                byte_count = client.acked + client.received
                relayed.append([a, b, f"{client_port}>{server_port} passed on", byte_count])
        return sorted(relayed)

    def _streams(self) -> Iterator[tuple[str, str, str, tuple[int, int]]]:
        """Yield (node, peer, port key, statistics) for each direction of each TCP connection between nodes.

        The port key is ``LOCAL PORT>PEER PORT``, such as ``41234>7000``. The statistics are (ms since the
        last ACK, bytes acknowledged). A peer that is neither in this table nor on another host is skipped.
        """
        nat_endpoints = self._nat_endpoints()
        # An address ID identifies a node and one of its addresses.
        for (local_id, port, remote_id, peer_port), stats in self.ends.items():
            peer_index = node_of(remote_id)
            peer = (
                self.nodes[peer_index].name if peer_index in self.nodes else self.remote_nodes.get(peer_index)
            )
            if peer is None:
                continue
            name = self.nodes[node_of(local_id)].name
            local_label, remote_label = _format_port(local_id, port), _format_port(remote_id, peer_port)
            yield name, peer, f"{local_label}>{remote_label}", stats
            # The opposite direction normally has its own entry in ``ends``. Behind NAT it has none, so find
            # the peer's endpoint by its port and yield it here.
            is_exact = (local_id, port, remote_id, peer_port) in self.exact_ends
            nat_endpoint = None if is_exact else nat_endpoints.get((peer_index, peer_port))
            if nat_endpoint is not None and (remote_id, peer_port, local_id, port) not in self.ends:
                peer_stats = nat_endpoint.last_ms, nat_endpoint.acked
                yield peer, name, f"{remote_label}>{local_label}", peer_stats


def _format_port(address_id: int, port: bytes) -> str:
    """Format a port, with the address's position as a suffix if it is a secondary address."""
    position = address_position(address_id)
    return f"{int.from_bytes(port, 'big')}" + (f".{position}" if position else "")


def shape(graph: Mapping[str, Any]) -> tuple[Any, ...]:
    """Reduce a result of ``Table.graph`` to a value that is equal as long as the topology is unchanged.

    The sampler compares these values to report a graph only when it has changed. So the ever-changing byte
    counts are dropped, and an idle time is reduced to whether the connection is alive. ``half`` has the
    half-open connections, and ``far`` those to other hosts.
    """
    return (
        [(a, b, idle_ms < FRESH_MS) for a, b, idle_ms, _ in graph["edges"]],
        graph["half"],
        [(a, b, key, idle_ms < FRESH_MS) for a, b, key, idle_ms, _ in graph.get("far", ())],
        [(node, port, idle_ms < FRESH_MS) for node, port, idle_ms, _ in graph.get("strays", ())],
        graph.get("indirect"),
        graph.get("unattributed"),
        graph["listening"],
    )


def crossing(blocks: list[list[str]], cut: Iterable[tuple[int, int]]) -> set[tuple[str, str]]:
    """Return the (sender, receiver) pairs that a partition separates. Raises Refused for an invalid index.

    ``blocks`` are groups of node names, and ``cut`` has the (from, to) indexes of the separated groups.
    """
    try:
        return {
            (sender, receiver)
            for from_block, to_block in cut
            for sender in blocks[from_block]
            for receiver in blocks[to_block]
            if sender != receiver
        }
    except (IndexError, TypeError, ValueError):
        raise Refused("'cut' must contain pairs of indexes into 'blocks'") from None


def ports_between(blocks: list[list[str]], cut: Iterable[Sequence[Any]]) -> dict[tuple[str, str], set[Port]]:
    """Return the blocked ports of each pair that has a port-specific cut. Raises ValueError."""
    ports_by_pair: dict[tuple[str, str], set[Port]] = {}
    # A cut is (from block, to block), with a list of ports as a third item if it is port-specific.
    for from_block, to_block, *ports in cut:
        if not ports:
            continue
        for sender, receiver in crossing(blocks, [(from_block, to_block)]):
            ports_by_pair.setdefault((sender, receiver), set()).update(read_port_references(ports[0]))
    return ports_by_pair


def at_ports(
    streams: list[list[Any]], cut: Mapping[tuple[str, str], set[Port]], declared: Mapping[str, Ports]
) -> list[list[Any]]:
    """Select the connections that a cut on specific ports should block.

    ``streams`` has the ``[node, peer, key, bytes]`` rows of ``Table.streams``. ``cut`` has the blocked ports
    by node pair, as numbers or as names that each node resolves through its ``declared`` ports. A connection
    is selected if the port at either end is blocked.
    """
    matching = []
    for stream in streams:
        a, b, key, _ = stream
        blocked = cut.get((a, b), set()) | cut.get((b, a), set())
        # Take the two port numbers from a key such as "41234>7000", "41234.1>7000" or "41234>7000 passed on".
        port_a, port_b = (int(end.partition(" ")[0].partition(".")[0]) for end in key.split(">"))
        declared_by_a, declared_by_b = declared.get(a, {}), declared.get(b, {})
        if port_a in numbers_of(declared_by_a, blocked) or port_b in numbers_of(declared_by_b, blocked):
            matching.append(stream)
    return matching


@dataclass
class _SharedNamespace:
    """The nodes and the listening ports of a shared network namespace."""

    nodes: list[WatchedNode] = field(default_factory=list)
    ports: set[int] = field(default_factory=set)


class Sockets:
    """Reads socket tables."""

    def __init__(self, nodes: WatchedNodes) -> None:
        self._nodes = nodes
        self._diag_sockets: dict[str, socket.socket] = {}
        self._buffer = bytearray(1 << 18)
        self._listening: dict[str, tuple[float, set[int]]] = {}
        """Node → (time of the last read, listening ports)."""
        self._owners: dict[tuple[int, int], Owners] = {}
        """The socket owners of each shared namespace."""
        nodes.on_change(self._forget_nodes)

    def _forget_nodes(self, names: frozenset[str]) -> None:
        """Close the netlink sockets of these nodes, and drop their cached listening ports."""
        for name in names & self._diag_sockets.keys():
            self._diag_sockets.pop(name).close()
        for name in names & self._listening.keys():
            del self._listening[name]

    def close(self) -> None:
        """Close all netlink sockets."""
        self._forget_nodes(frozenset(self._diag_sockets))

    def table(self, names: Iterable[str] | None, *, listened_s: float = 0.0) -> Task[Table]:
        """Take a snapshot of the TCP sockets of these nodes (None: all). Raises Refused.

        The task yields whenever it has used up a time slice, so that the event loop stays responsive.
        Listening ports are taken from a cache if they were read within the last ``listened_s`` seconds.
        """
        selected = self._nodes.select(names)
        all_nodes = [*self._nodes.remote.values(), *self._nodes]
        ids_by_address = address_ids(all_nodes)
        at = monotonic()
        ends: dict[End, tuple[int, int]] = {}  # endpoint → (ms since its last ACK, bytes acknowledged)
        listening: dict[str, list[int]] = {}
        unmatched: list[UnmatchedEndpoint] = []  # endpoints whose peer address matches no node
        slice_end = at + SLICE_S

        # Nodes that share a namespace have the same address. Read those namespaces first, to learn which node
        # owns each ``ambiguous`` endpoint. A connection from another node to that address needs the answer.
        shared = self._group_by_namespace()
        ambiguous, shared_ends = self._read_shared(shared, ids_by_address, unmatched)
        selected_indices = {watched.index for watched in selected}
        # An endpoint's first item is the ID of its local address.
        ends |= {end: stats for end, stats in shared_ends.items() if node_of(end[0]) in selected_indices}

        # Then read each node that has a namespace of its own, which adds to ``ends`` and ``unmatched``.
        for node in selected:
            ports: set[int] = set()
            if node.identity in shared:
                ports = shared[node.identity].ports
            elif not node.lacks_namespace:
                ports = self._read_node(
                    node, ids_by_address, ends, ambiguous, unmatched, since=at - listened_s
                )
            listening[node.name] = sorted(ports)
            if monotonic() >= slice_end:
                yield None
                slice_end = monotonic() + SLICE_S

        nodes = {watched.index: watched for watched in selected}
        unmatched = [end for end in unmatched if end.node in nodes]
        exact: set[End] = set()
        if self._nodes.aliases:
            unmatched = [
                end for end in unmatched if not self.resolve_alias(end, nodes[end.node], ends, exact)
            ]
        self._exclude_probe_connections(ends, unmatched)
        remote = {watched.index: watched.name for watched in self._nodes.remote.values()}
        return Table(
            at, nodes, ends, listening, remote_nodes=remote, unmatched_endpoints=unmatched, exact_ends=exact
        )

    def resolve_alias(
        self, end: UnmatchedEndpoint, node: WatchedNode, ends: dict[End, tuple[int, int]], exact: set[End]
    ) -> bool:
        """Add an endpoint to ``ends`` if its remote address is an alias of a node. Return whether it is."""
        address = unmap_address(end.peer)
        port, peer_port = int.from_bytes(end.port, "big"), int.from_bytes(end.peer_port, "big")
        found = self._nodes.behind(node, port, address if any(address[4:]) else address[:4], peer_port)
        if found:
            peer, alias = found
            key = (node.index << SHIFT, end.port, peer.index << SHIFT, alias.node_port.to_bytes(2, "big"))
            ends[key] = end.last_ms, end.acked
            if not alias.is_proxy:
                exact.add(key)
        return bool(found)

    def unfiltered_pairs(self, pairs: set[tuple[str, str]]) -> Task[dict[str, list[list[str]]]]:
        """Find the node pairs among ``pairs`` whose traffic could bypass a partition. Raises Refused.

        The result lists the pairs that are connected by a Unix socket under ``unix``, and those that share a
        network namespace under ``together``. Each pair appears once, with its names sorted.
        """
        chosen = [
            watched
            for watched in self._nodes
            if any(watched.name in pair for pair in pairs) and not watched.lacks_namespace
        ]
        unix_pairs = yield from self._unix_socket_pairs(chosen)
        namespaces = {watched.name: watched.identity for watched in chosen}
        shared = {(a, b) for a, b in pairs if a in namespaces and namespaces[a] == namespaces.get(b)}
        sorted_pairs = {tuple(sorted(pair)) for pair in pairs}
        return {
            "unix": sorted([a, b] for a, b in sorted_pairs if (a, b) in unix_pairs or (b, a) in unix_pairs),
            "together": sorted([a, b] for a, b in sorted_pairs if (a, b) in shared or (b, a) in shared),
        }

    def _unix_socket_pairs(self, nodes: list[WatchedNode]) -> Task[set[tuple[str | None, str | None]]]:
        """Return the owners of both ends of each connected Unix socket in these nodes' namespaces.

        An owner is a node's name, or None for another program. The task yields after each time slice.
        """
        peer_inodes: dict[int, int] = {}  # a socket's inode → the inode of its other end
        slice_end = monotonic() + SLICE_S
        for node in nodes:
            peer_inodes |= self._query(node, lambda sock: connected(sock, self._buffer))
            if monotonic() >= slice_end:
                yield None
                slice_end = monotonic() + SLICE_S
        if not peer_inodes:
            return set()
        node_by_inode: dict[int, str] = {}
        for name, pid in processes_of(nodes):
            node_by_inode |= dict.fromkeys(open_socket_inodes((pid,)), name)
            if monotonic() >= slice_end:
                yield None
                slice_end = monotonic() + SLICE_S
        return {
            (node_by_inode.get(inode), node_by_inode.get(peer_inode))
            for inode, peer_inode in peer_inodes.items()
        }

    def inodes(self, names: Iterable[str]) -> Task[list[list[Any]]]:
        """Return ``[node, peer, port key, inode]`` for these nodes' sockets to other nodes. Raises Refused.

        A program that dials from its listening port, as libp2p does, reconnects with the same ports. Only
        the inode tells the new connection from the old one. A socket has none until it is accepted.
        """
        nodes = {watched.index: watched for watched in (*self._nodes.remote.values(), *self._nodes)}
        ids = address_ids(nodes.values())
        found = []
        for node in self._nodes.select(names):
            if node.lacks_namespace:
                continue
            for row in self._query(node, lambda sock: rows(sock, self._buffer, set())):
                if row.inode and row.source in ids and row.target in ids:
                    own, peer = ids[row.source], ids[row.target]
                    key = f"{_format_port(own, row.port)}>{_format_port(peer, row.peer_port)}"
                    found.append([nodes[node_of(own)].name, nodes[node_of(peer)].name, key, row.inode])
            yield None
        return found

    def closed_connections(self, names: Iterable[str]) -> Task[list[list[Any]]]:
        """List the nodes' recently closed TCP connections, as ``[node, peer or None, port]``. Raises Refused.

        A closed connection leaves a TIME_WAIT socket, which belongs to no process. It could be another
        program's, so it counts only if the port at either end is one that a node declares.

        The result is empty unless some nodes run on other hosts. The task yields after each node.
        """
        nodes_by_index = {watched.index: watched for watched in (*self._nodes.remote.values(), *self._nodes)}
        ids_by_address = address_ids(nodes_by_index.values())
        declared = {port for ports in self._nodes.ports.values() for port in ports.values()}
        closed: set[tuple[str, str | None, int]] = set()
        has_remote_nodes = bool(self._nodes.remote)
        if not has_remote_nodes or not declared:
            return []
        for node in self._nodes.select(names):
            for row in self._time_wait_rows(node):
                peer_id = ids_by_address.get(row.target)
                peer = None if peer_id is None else nodes_by_index[node_of(peer_id)].name
                ports = {int.from_bytes(port, "big") for port in (row.port, row.peer_port)}
                closed.update((node.name, peer, port) for port in ports & declared)
            yield None
        return [list(row) for row in closed]

    def _time_wait_rows(self, node: WatchedNode) -> Iterable[Row]:
        """Return the TIME_WAIT sockets in a node's namespace, except those from an address to itself."""
        if node.lacks_namespace:
            return ()
        socket_rows = self._query(node, lambda sock: closed_rows(sock, self._buffer))
        return (row for row in socket_rows if unmap_address(row.source) != unmap_address(row.target))

    def _group_by_namespace(self) -> dict[tuple[int, int], _SharedNamespace]:
        """Group the nodes that have an explicit PID list by network namespace (``identity``).

        Also keep one cache of socket owners for each of these namespaces, and drop the other caches.
        """
        by_namespace: dict[tuple[int, int], _SharedNamespace] = {}
        for node in self._nodes:
            if node.pids and not node.lacks_namespace:
                by_namespace.setdefault(node.identity, _SharedNamespace()).nodes.append(node)
        self._owners = {identity: self._owners.get(identity, Owners()) for identity in by_namespace}
        return by_namespace

    def _read_shared(
        self,
        namespaces: Mapping[tuple[int, int], _SharedNamespace],
        ids_by_address: Mapping[bytes, int],
        unmatched: list[UnmatchedEndpoint],
    ) -> tuple[AmbiguousEndpoints, dict[End, tuple[int, int]]]:
        """Read the TCP sockets of the network namespaces that several nodes share.

        The nodes in such a namespace have the same address, so a socket is attributed to the node whose
        process has it open. The first pass finds these owners in all namespaces. The second pass needs them
        to identify the node at the other end of each connection.

        Return the owners of these ambiguous endpoints, and the statistics of every endpoint that connects two
        nodes. Endpoints with an unknown peer are added to ``unmatched``, and each namespace's listening ports
        to its ``ports``.
        """
        ambiguous: AmbiguousEndpoints = {}
        rows_and_owners = []
        for identity, shared in namespaces.items():
            socket_rows = self._query(
                shared.nodes[0],
                lambda sock, namespace=shared: rows(sock, self._buffer, namespace.ports),  # type: ignore[misc]
            )
            owner = self._owners[identity].of(shared.nodes, {row.inode for row in socket_rows})
            ambiguous |= ambiguous_endpoints(socket_rows, owner, ids_by_address)
            rows_and_owners.append((socket_rows, owner))
        ends: dict[End, tuple[int, int]] = {}
        for socket_rows, owner in rows_and_owners:
            ends |= endpoints_of(socket_rows, owner, ids_by_address, ambiguous, unmatched)
        return ambiguous, ends

    def _read_node(
        self,
        node: WatchedNode,
        ids_by_address: Mapping[bytes, int],
        ends: dict[End, tuple[int, int]],
        ambiguous: AmbiguousEndpoints,
        unmatched: list[UnmatchedEndpoint],
        since: float,
    ) -> set[int]:
        """Read a node's TCP connections, and return its listening ports.

        The connections are added to ``ends``, or to ``unmatched`` if their peer is unknown. ``ambiguous``
        identifies the peers that ``ids_by_address`` alone cannot. The listening ports come from a cache if it
        was filled at the monotonic time ``since`` or later.
        """
        expired_entry = (since - 1, set[int]())
        read_at, ports = self._listening.get(node.name, expired_entry)
        is_cached = read_at >= since
        if not is_cached:
            read_at, ports = monotonic(), set()
        # ``dump`` fills ``ends`` and ``unmatched`` in place, and also ``ports`` unless they are cached.
        self._query(
            node,
            lambda sock: dump(
                sock,
                self._buffer,
                node.index,
                ids_by_address,
                ends,
                ports,
                ambiguous,
                unmatched,
                connections_only=is_cached,
            ),
        )
        self._listening[node.name] = read_at, ports
        return ports

    def _query(self, node: WatchedNode, run_query: Callable[[socket.socket], R]) -> R:
        """Run a sock_diag query in the node's namespace. Raises Refused."""
        current = self._nodes.get(node.name)  # the node may have been replaced
        if node.name not in self._diag_sockets:
            self._diag_sockets[node.name] = open_diag_socket(self._nodes, current)
        try:
            return run_query(self._diag_sockets[node.name])
        except Refused:
            self._diag_sockets.pop(node.name).close()  # it may hold a partial response
            raise

    def _exclude_probe_connections(
        self, ends: dict[End, tuple[int, int]], unmatched: list[UnmatchedEndpoint]
    ) -> None:
        """Remove the monitor process's own connections from ``ends`` and ``unmatched``."""
        # Each of those connections is registered as (node name, local port).
        if self._nodes.probe_connections:
            node_index_by_name = {node.name: node.index for node in self._nodes}
            own_ports = {
                (node_index_by_name[name], port.to_bytes(2, "big"))
                for name, port in self._nodes.probe_connections
                if name in node_index_by_name
            }
            own_ends = [
                (local, port, peer, peer_port)
                for local, port, peer, peer_port in ends
                if (node_of(local), port) in own_ports or (node_of(peer), peer_port) in own_ports
            ]
            for end in own_ends:
                del ends[end]
            unmatched[:] = [
                end
                for end in unmatched
                if own_ports.isdisjoint([(end.node, end.port), (end.node, end.peer_port)])
            ]

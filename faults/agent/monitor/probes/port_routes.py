"""Routes for probes between hosts whose firewalls or NAT pass only the nodes' own ports.

A routed probe is a crafted packet (``port_packets``) to each open address and port of the receiver. Over TCP
it is a SYN, which stateful firewalls and published container ports treat as a new connection.

A request's ``routes`` has rows ``[a, b, IP protocol, [[address, port]…]]``. One arrival is enough.
"""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from faults.agent.monitor.probes import port_packets
from faults.agent.monitor.probes.port_packets import SYN, TCP, UDP, Path
from faults.agent.protocol.reply import Refused
from faults.agent.worker.node_registry import AddressUnavailable, WatchedNode, WatchedNodes, is_address


class Route(NamedTuple):
    """An IP protocol, and the (address, port) targets at which one node reaches another with it."""

    protocol: int
    targets: Sequence[tuple[str, int]]

    def paths(self, nodes: WatchedNodes, sender: WatchedNode, source_port: int) -> list[Path]:
        """Return a path from a local node to each target."""
        return [
            Path(self.protocol, _source_address(nodes, sender, address), source_port, address, port, SYN)
            for address, port in self.targets
        ]


Routes = Mapping[tuple[str, str], Route]
"""(Sender, receiver) → route, for the pairs that ordinary UDP probes cannot reach."""


def read_routes(rows: Iterable[Sequence[Any]] | None) -> Routes:
    """Parse ``[sender, receiver, protocol, [[address, port], …]]`` rows. Raises Refused, ValueError."""
    routes = {}
    for sender, receiver, protocol, raw_targets in rows or ():
        targets = [(str(address), int(port)) for address, port in raw_targets]
        if protocol not in (TCP, UDP) or not all(
            is_address(target) and 0 < port < 65536 for target, port in targets
        ):
            raise Refused(
                f"invalid route from {sender} to {receiver}: expected protocol 6 or 17, IP addresses and "
                "ports"
            )
        routes[str(sender), str(receiver)] = Route(protocol, targets)
    return routes


def _source_address(nodes: WatchedNodes, node: WatchedNode, destination: str) -> str:
    """Return the node's address that the routing table selects for a destination. Nothing is sent."""
    with contextlib.suppress(OSError, Refused), nodes.open(node, node.family, socket.SOCK_DGRAM) as sock:
        # Connecting a UDP socket only selects a route. ``others`` are the node's secondary addresses.
        sock.connect((destination, 1))
        if (selected := sock.getsockname()[0]) in node.others:
            return str(selected)
    return node.address


class RouteSockets:
    """Raw sockets that exchange routed probes with one payload ``prefix`` of four bytes."""

    def __init__(self, nodes: WatchedNodes, prefix: bytes, base_port: int) -> None:
        self._nodes, self._prefix, self._base_port = nodes, prefix, base_port
        self._sockets: dict[tuple[str, int], socket.socket] = {}

    def listen(self, name: str, protocol: int) -> None:
        """Open a node's socket, unless the node is remote or absent. Raises Refused, OSError."""
        if name not in self._nodes.remote and (name, protocol) not in self._sockets:
            with contextlib.suppress(AddressUnavailable):
                self._sockets[name, protocol] = port_packets.open_raw_socket(
                    self._nodes, self._nodes.get(name), protocol, self._prefix
                )

    def send(self, name: str, route: Route, data: bytes) -> None:
        """Send ``data`` from the node ``name`` to every target of a route.

        Nothing is sent if the node has no socket for the route's protocol. A failed send is like packet loss.
        """
        if sock := self._sockets.get((name, route.protocol)):
            node = self._nodes.get(name)
            source_port = node.port(self._base_port)
            for path in route.paths(self._nodes, node, source_port):
                with contextlib.suppress(OSError):
                    path.send(sock, data, self._prefix)

    def receive(self) -> Iterator[tuple[str, bytes]]:
        """Yield the receiving node and the payload of each queued probe."""
        for (name, protocol), sock in self._sockets.items():
            for packet in queued_packets(sock):
                yield name, port_packets.probe_payload(protocol, sock.family, packet, self._prefix)

    def close(self) -> None:
        """Close all sockets."""
        while self._sockets:
            self._sockets.popitem()[1].close()


def queued_packets(sock: socket.socket) -> Iterator[bytes]:
    """Yield the packets that wait at a non-blocking socket."""
    with contextlib.suppress(OSError):
        while True:
            yield sock.recv(port_packets.MOST)

"""Tests which probes pass between hosts, before any fault. The runner drives all hosts in lockstep."""

from __future__ import annotations

import contextlib
import socket
import struct
import zlib
from collections.abc import Iterable, Sequence
from typing import Any

from faults.agent.monitor.probes.heartbeats import PORT
from faults.agent.monitor.probes.port_packets import TCP, UDP
from faults.agent.monitor.probes.port_routes import Route, RouteSockets, queued_packets
from faults.agent.protocol.ports import numbers, read_port_references
from faults.agent.protocol.reply import Refused
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes, is_address, probe_ports

DATAGRAM = 0
"""The protocol number that stands for the ordinary UDP heartbeats and scans."""
_HEADER = struct.Struct(">IIBH")  # sender, receiver, protocol, port; the destination address follows as text


class RouteSurvey:
    """The sockets of a survey. It must end before heartbeats or scans start, since it binds their ports."""

    def __init__(self, nodes: WatchedNodes) -> None:
        self._nodes = nodes
        self._route_sockets = RouteSockets(nodes, b"SeaR", PORT)
        self._udp_sockets: dict[tuple[str, int], socket.socket] = {}

    def step(self, pairs: Iterable[Sequence[Any]]) -> list[list[Any]]:
        """Listen, probe the pairs that have a local sender, and return the arrivals since the last step.

        A pair is ``[sender, receiver, port, …]``; without ports, it gets the ordinary UDP probes.
        An arrival is ``[sender, receiver, protocol, address, port]``, with the destination before any NAT.
        """
        self._listen()
        for sender, receiver, *ports in pairs:
            remote_receiver = self._nodes.remote.get(receiver)
            if remote_receiver is None:  # only probes to other hosts are of interest
                continue
            local_sender = self._nodes.get(sender)
            if ports:
                # No port names are declared here ({}), so only port numbers are probed.
                port_numbers = numbers({}, read_port_references(ports))
                self._probe_ports(local_sender, remote_receiver, port_numbers)
            else:
                self._send_datagrams(local_sender, remote_receiver)
        return self._arrivals()

    def close(self) -> None:
        """Close all sockets."""
        self._route_sockets.close()
        while self._udp_sockets:
            self._udp_sockets.popitem()[1].close()

    def _listen(self) -> None:
        """Open the sockets that each local node needs to send and receive probes, unless they are open.

        A socket that cannot be opened is skipped. The survey then finds that its probes do not pass.
        """
        ephemeral_port = 0  # for sending
        receiving_ports = probe_ports(alike=1)  # the heartbeat and scan ports of a single node
        for node in self._nodes:
            for port in (ephemeral_port, *receiving_ports):
                if (node.name, port) not in self._udp_sockets:
                    with contextlib.suppress(Refused):
                        self._udp_sockets[node.name, port] = self._nodes.udp(node, port, "probes")
            # These sockets receive the probes that are sent to specific TCP and UDP ports.
            for protocol in (TCP, UDP):
                with contextlib.suppress(OSError):
                    self._route_sockets.listen(node.name, protocol)

    def _send_datagrams(self, sender: WatchedNode, receiver: WatchedNode) -> None:
        """Send ordinary UDP probes to the receiver's heartbeat and scan ports.

        They come from an ephemeral port: mutual probes between equal ports briefly open stateful firewalls.
        """
        if sock := self._udp_sockets.get((sender.name, 0)):
            for port in probe_ports(alike=1):  # the base ports; ``receiver.port`` adds the node's offset
                with contextlib.suppress(OSError):
                    sock.sendto(
                        _payload(sender, receiver, DATAGRAM, receiver.address, port),
                        (receiver.address, receiver.port(port)),
                    )

    def _probe_ports(self, sender: WatchedNode, receiver: WatchedNode, ports: frozenset[int]) -> None:
        """Send a crafted TCP and UDP probe to each port, at each address of the sender's IP version."""
        sender_uses_ipv6 = ":" in sender.address
        for address in (receiver.address, *receiver.others):
            if (":" in address) != sender_uses_ipv6:
                continue
            for port in ports:
                for protocol in (TCP, UDP):
                    route = Route(protocol, [(address, port)])
                    self._route_sockets.send(
                        sender.name, route, _payload(sender, receiver, protocol, address, port)
                    )

    def _arrivals(self) -> list[list[Any]]:
        """Read the queued probes from other hosts, and return those that reached their intended receiver.

        A row is ``[sender, receiver, protocol, address, port]``, with the destination that the sender used.
        """
        senders = {_node_id(name): name for name in self._nodes.remote}
        datagrams = [
            (name, data) for (name, _), sock in self._udp_sockets.items() for data in queued_packets(sock)
        ]
        rows = []
        # ``name`` is the local node at which the packet arrived.
        for name, data in (*datagrams, *self._route_sockets.receive()):
            # A probe is a header followed by the destination address as text. Ignore any other packet.
            address = data[_HEADER.size :].decode(errors="replace")
            if is_address(address):
                sender_id, receiver_id, protocol, port = _HEADER.unpack_from(data)
                if sender_id in senders and receiver_id == _node_id(name):
                    rows.append([senders[sender_id], name, protocol, address, port])
        return rows


def _node_id(name: str) -> int:
    return zlib.crc32(name.encode())


def _payload(sender: WatchedNode, receiver: WatchedNode, protocol: int, address: str, port: int) -> bytes:
    return _HEADER.pack(_node_id(sender.name), _node_id(receiver.name), protocol, port) + address.encode()

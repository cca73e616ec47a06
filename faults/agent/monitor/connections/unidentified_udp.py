"""UDP flows whose remote address matches no node. Through NAT, they may still cross a partition.

Unlike the peer graph's counters, these also run on TCP networks. They count sent packets too: at the
receiver, a peer that expects no replies looks like a client.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Container, Iterator
from dataclasses import dataclass, field
from ipaddress import ip_address
from time import monotonic
from typing import Any

from faults.agent.kernel import nft
from faults.agent.monitor.connections.socket_owners import Owners
from faults.agent.monitor.connections.udp_counters import UdpCounters, bound_ports, decode
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import Task
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

_SYSTEM_PORTS = frozenset({53, 67, 68, 123, 546, 547, 1900, 5353, 5355})
"""DNS, DHCP, NTP, SSDP, mDNS and LLMNR."""
_HOOKS = {"in": nft.HOOK_INPUT, "out": nft.HOOK_POSTROUTING}
_POLL_S = 10.0
"""Shorter than the expiry of an idle flow, so that no flow is missed."""


@dataclass
class _NodeState:
    owners: Owners = field(default_factory=Owners)
    counters: dict[str, UdpCounters] = field(default_factory=dict)
    """By direction. Empty until the node has a UDP socket."""
    senders: dict[int, set[str]] = field(default_factory=dict)
    """Open port → the nodes from whose known addresses it has received packets."""
    next_poll: float = 0.0


class UnidentifiedFlows:
    """Counts the flows of the nodes that have UDP sockets, on networks of several hosts."""

    def __init__(self, nodes: WatchedNodes, nodes_at: Callable[[bytes, int], list[WatchedNode]]) -> None:
        self.enabled = False
        self._nodes, self._nodes_at = nodes, nodes_at
        self._states: dict[str, _NodeState] = {}
        nodes.on_change(self._release)

    def close(self) -> None:
        """Remove all counters."""
        self._release(frozenset(self._states))

    def poll(self) -> Task[None]:
        """Read each node's UDP flows when that is due, so that the evidence is ready when a partition starts.

        A read starts the node's counters once it has a UDP socket. It also remembers which nodes have sent to
        it, before their idle flows expire.
        """
        for node, state in self._watched():
            if monotonic() >= state.next_poll:
                with contextlib.suppress(OSError, Refused):  # ``report`` returns lasting errors
                    self._read(node, state, peers_across_cut=set())
                yield None

    def report(
        self, crossing: set[tuple[str, str]], blocked: Container[int] | None
    ) -> Task[dict[str, list[list[Any]]]]:
        """Return the UDP evidence about a partition, as the ``udp_`` fields of a ``streams`` reply.

        ``crossing`` has the node pairs that the partition separates, and ``blocked`` its ports (None for
        all). The task yields to the event loop after each node.

        ``udp_unidentified`` lists the flows that may cross the partition: those with an address of no known
        node, and those sent to a node on the other side. ``udp_identified`` lists [sender, receiver, port]
        for each node on the other side whose packets were recognized by their address. ``udp_errors`` lists
        [node, message].
        """
        flows: list[list[Any]] = []
        identified: list[list[Any]] = []
        errors: list[list[Any]] = []
        for node, state in self._watched():
            own_pairs = [pair for pair in crossing if node.name in pair]
            peers_across_cut = {name for pair in own_pairs for name in pair} - {node.name}
            try:
                rows = self._read(node, state, peers_across_cut)
                # Items 2 and 3 of a row are its destination and source ports.
                flows += [row for row in rows if blocked is None or row[2] in blocked or row[3] in blocked]
            except (OSError, Refused) as error:
                errors.append([node.name, str(error)])
            identified += [
                [sender, node.name, port]
                for port, names in state.senders.items()
                for sender in names & peers_across_cut
            ]
            yield None
        return {"udp_unidentified": flows, "udp_identified": identified, "udp_errors": errors}

    def _watched(self) -> Iterator[tuple[WatchedNode, _NodeState]]:
        """Yield each local node that has a namespace, with its state, if counting applies to it."""
        nodes_on_other_hosts = self._nodes.remote
        if not nodes_on_other_hosts:
            return
        for node in list(self._nodes):
            # Nodes and settings may change while the caller yields to the event loop, so check each time that
            # counting is still enabled and the node still registered.
            if self.enabled and node in iter(self._nodes) and not node.lacks_namespace:
                yield node, self._states.setdefault(node.name, _NodeState())

    def _release(self, names: frozenset[str]) -> None:
        """Remove the counters of these nodes."""
        for name in names & self._states.keys():
            for counters in self._states.pop(name).counters.values():
                counters.close()

    def _open_ports(self, node: WatchedNode, state: _NodeState) -> set[int]:
        """Return the ports of the node's own UDP sockets, without those of other programs on its host."""
        with self._nodes.inside(node):
            port_by_inode = {
                socket_inode: bound_port
                for socket_inode, bound_port in bound_ports().items()
                if not self._is_ignored(node, bound_port)
            }
        # If other programs may use the namespace, only the sockets of the node's processes are its own.
        may_share_namespace = node.shared or node.pids
        own_inodes = state.owners.of([node], set(port_by_inode)) if may_share_namespace else port_by_inode
        # A port that the scenario declares for the node counts, whichever process has its socket.
        declared = self._nodes.ports_of(node.name).values()
        return {port for inode, port in port_by_inode.items() if inode in own_inodes or port in declared}

    def _is_ignored(self, node: WatchedNode, port: int) -> bool:
        """Return whether a port is one of Seatrial's probe ports, or an undeclared system service's."""
        is_system = port in _SYSTEM_PORTS and port not in self._nodes.ports_of(node.name).values()
        return is_system or self._nodes.is_probe_port(node, port)

    def _read(self, node: WatchedNode, state: _NodeState, peers_across_cut: set[str]) -> list[list[Any]]:
        """Read a node's UDP flows, and return those that may cross a partition. Raises OSError, Refused.

        Counting starts at the first read that finds a UDP socket. Nodes that have sent packets to this node
        are added to ``state.senders``.

        A row is ``[node, direction, destination port, source port, remote address in hex, packets]``. The
        direction is ``in`` or ``out`` for an address of no known node, and ``across`` for packets sent to one
        of ``peers_across_cut``.
        """
        ports = self._open_ports(node, state)
        if ports and not state.counters:
            self._start_counting(node, state)
        if state.counters:
            state.next_poll = monotonic() + _POLL_S
        # Keep the known senders only for the ports that are still open.
        state.senders = {port: state.senders.get(port, set()) for port in ports}
        return self._inbound_rows(node, state, ports) + self._outbound_rows(node, state, peers_across_cut)

    def _start_counting(self, node: WatchedNode, state: _NodeState) -> None:
        """Create the node's flow counters, one for each direction, inside its network namespace."""
        with self._nodes.inside(node):
            state.counters = {
                direction: UdpCounters(f"_{node.index}_{direction}", hook)
                for direction, hook in _HOOKS.items()
            }

    def _inbound_rows(self, node: WatchedNode, state: _NodeState, ports: set[int]) -> list[list[Any]]:
        """Return the ``udp_unidentified`` rows of the flows to ``ports`` from an address of no known node.

        For the other flows to these ports, add the sending nodes to ``state.senders``.
        """
        rows = []
        for source, _, source_port, port, packets in self._flows(node, state, "in"):
            if port not in ports:
                continue
            if senders := self._nodes_at(source, source_port):
                state.senders[port].update(sender.name for sender in senders)
            else:
                rows.append([node.name, "in", port, source_port, source.hex(), packets])
        return rows

    def _outbound_rows(
        self, node: WatchedNode, state: _NodeState, peers_across_cut: set[str]
    ) -> list[list[Any]]:
        """Return a row for each flow that the node sends and that may cross a partition.

        A flow to an address of no known node has the direction ``out``. A flow to one of ``peers_across_cut``
        has the direction ``across``. Flows to other nodes are left out.
        """
        rows = []
        for _, target, source_port, port, packets in self._flows(node, state, "out"):
            receivers = {receiver.name for receiver in self._nodes_at(target, port)}
            if not receivers or receivers & peers_across_cut:
                direction = "across" if receivers else "out"
                rows.append([node.name, direction, port, source_port, target.hex(), packets])
        return rows

    def _flows(
        self, node: WatchedNode, state: _NodeState, direction: str
    ) -> Iterator[tuple[bytes, bytes, int, int, int]]:
        """Yield (source address, target address, source port, target port, packets) for the node's flows.

        ``direction`` is ``in`` or ``out``. Only flows that may be with a node on another host matter. So
        loopback and multicast flows are left out, and so are flows on ignored ports, such as that of DNS.
        """
        if not state.counters:  # counting has not started
            return
        for version in (4, 6):
            for key, packets in state.counters[direction].read(version):
                source, target, source_port, port = decode(key)
                address = ip_address(target)
                is_local = source == target or address.is_loopback or address.is_multicast
                if not (is_local or self._is_ignored(node, port) or self._is_ignored(node, source_port)):
                    yield source, target, source_port, port, int.from_bytes(packets, "big")

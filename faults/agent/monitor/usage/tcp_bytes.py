"""The TCP payload that each node has sent to other nodes, and that they have acknowledged.

The socket tables have the open connections. The kernel also announces each socket that it destroys, with its
final counters, which covers connections that are too short for any table. A destroyed socket has no owner, so
that works only for a node with a network namespace of its own.
"""

from __future__ import annotations

import contextlib
import errno
import select
import socket
from collections import Counter
from functools import partial
from time import monotonic

from faults.agent.monitor.connections.nat_matching import UnmatchedEndpoint
from faults.agent.monitor.connections.socket_table import Sockets, Table
from faults.agent.monitor.connections.tcp_diag import (
    SHIFT,
    End,
    address_ids,
    open_destroy_socket,
    parse_endpoints,
)
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import MonitorLoop
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

CLOSING_S = 150.0
"""How long a socket can outlive its place in the tables, which list only established connections."""
_MAX_PENDING_BYTES = 1 << 23
_UNKNOWN_PEER = -1 << 40
"""In place of the peer's address ID."""


class TcpBytes:
    """Accumulates the bytes of each node across connections."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes, sockets: Sockets) -> None:
        self._loop, self._nodes, self._sockets = loop, nodes, sockets
        self._listeners: dict[str, socket.socket | None] = {}
        self._destroyed: dict[str, bytearray] = {}
        """Node → the kernel's announcements since the last update."""
        self._overflowed: set[str] = set()
        self._open: dict[End, tuple[int, int]] = {}
        self._closing: dict[End, tuple[float, int]] = {}
        """End → when it left the tables, and its counted bytes; oldest first."""
        self._totals: Counter[int] = Counter()
        """By node index."""
        self._indexes: dict[str, int] = {}
        self._updated_at = 0.0
        nodes.on_change(self._release)

    def update(self, table: Table) -> dict[str, int]:
        """Count a new table of all nodes. Return the totals of the nodes for which they are known."""
        self._follow_nodes()
        if table.at > self._updated_at:  # an older one may list sockets whose end is already counted
            self._count_open(_peer_ends(table), table.at)
            self._count_destroyed()
            self._updated_at = monotonic()
        # Without any recognized peer, the unknown addresses may be a proxy in front of the other nodes.
        hidden = {end.node for end in table.unmatched_endpoints if not self._totals[end.node]}
        overflowed, self._overflowed = self._overflowed, set()
        return {
            node.name: self._totals[node.index]
            for node in self._nodes
            if node.index not in hidden and node.name not in overflowed
        }

    def close(self) -> None:
        """Stop listening, which releases the namespaces."""
        self._release(frozenset(self._listeners))

    def _follow_nodes(self) -> None:
        """Listen in each private namespace, and reset the total of an index that a new node has taken."""
        for node in self._nodes:
            if self._indexes.get(node.name) != node.index:
                self._totals[node.index] = 0
            if node.name not in self._listeners and not node.shared and not node.lacks_namespace:
                self._listeners[node.name] = None
                with contextlib.suppress(OSError, Refused):
                    sock = self._listeners[node.name] = open_destroy_socket(self._nodes, node)
                    self._loop.watch(sock.fileno(), select.EPOLLIN, partial(self._receive, node.name, sock))
        self._indexes = {node.name: node.index for node in self._nodes}

    def _release(self, names: frozenset[str]) -> None:
        for name in names:
            if sock := self._listeners.pop(name, None):
                self._loop.forget(sock.fileno())
                sock.close()

    def _receive(self, node: str, sock: socket.socket, _events: int) -> None:
        pending = self._destroyed.setdefault(node, bytearray())
        try:
            for _ in range(256):
                message = sock.recv(4096)
                if len(pending) < _MAX_PENDING_BYTES:
                    pending += message
                else:
                    self._overflowed.add(node)
        except OSError as error:
            if error.errno == errno.ENOBUFS:
                self._overflowed.add(node)

    def _count_open(self, ends: dict[End, tuple[int, int]], now: float) -> None:
        totals, previous, closing = self._totals, self._open, self._closing
        for end, (_, acked) in ends.items():
            _, counted = previous.pop(end, None) or closing.pop(end, (0, 0))
            if acked != counted:
                totals[end[0] >> SHIFT] += _gain(counted, acked)
        closing.update((end, (now, counted)) for end, (_, counted) in previous.items())
        self._open = ends
        while closing and closing[oldest := next(iter(closing))][0] < now - CLOSING_S:
            del closing[oldest]

    def _count_destroyed(self) -> None:
        destroyed, self._destroyed = self._destroyed, {}
        ids = address_ids([*self._nodes.remote.values(), *self._nodes]) if destroyed else {}
        for node in self._nodes if destroyed else ():
            for message in _messages(destroyed.get(node.name, bytearray())):
                for end, acked in self._destroyed_ends(node, message, ids).items():
                    _, counted = self._open.pop(end, None) or self._closing.pop(end, (0, 0))
                    self._totals[node.index] += _gain(counted, acked)

    def _destroyed_ends(self, node: WatchedNode, message: bytearray, ids: dict[bytes, int]) -> dict[End, int]:
        """Return the end in an announcement with its final count, if it led to another node."""
        ends: dict[End, tuple[int, int]] = {}
        unmatched: list[UnmatchedEndpoint] = []
        parse_endpoints(message, len(message), node.index, ids, ends, set(), {}, unmatched)
        for one in unmatched:
            if not self._sockets.resolve_alias(one, node, ends, set()):
                key = _key(one)
                if key in self._open or key in self._closing:
                    ends[key] = one.last_ms, one.acked
        return {end: acked for end, (_, acked) in ends.items() if end[2] >> SHIFT != node.index}


def _gain(counted: int, acked: int) -> int:
    """Return a connection's new bytes. A lower count belongs to a new connection with the same ports."""
    return acked - counted if acked >= counted else acked


def _messages(buffer: bytearray) -> list[bytearray]:
    """Split netlink messages, which are parsed singly because two connections can have the same ports."""
    messages, offset = [], 0
    while offset < len(buffer):
        size = (memoryview(buffer)[offset : offset + 4].cast("I")[0] + 3) & ~3
        messages.append(buffer[offset : offset + size])
        offset += size
    return messages


def _key(end: UnmatchedEndpoint) -> End:
    return end.node << SHIFT, end.port, _UNKNOWN_PEER, end.peer_port


def _peer_ends(table: Table) -> dict[End, tuple[int, int]]:
    """Return the ends between two nodes, including those behind NAT that only the other end recognizes."""
    ends = dict(table.ends)
    if table.unmatched_endpoints:
        dialled = {
            (peer >> SHIFT, peer_port)
            for local, port, peer, peer_port in table.ends
            if (peer, peer_port, local, port) not in table.ends
        }
        for one in table.unmatched_endpoints:
            if (one.node, one.port) in dialled:
                ends[_key(one)] = one.last_ms, one.acked
    return ends

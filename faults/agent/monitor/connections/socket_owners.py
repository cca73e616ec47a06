"""Attribution of connections by socket owner, for nodes that share a network namespace.

Addresses are not sufficient there. An unbound socket gets the destination address, or another local address,
as its source. A connection that bypasses a partition would then look like a node connected to itself.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable, Mapping
from time import monotonic

from faults.agent.monitor.cgroup_pids import pids_in
from faults.agent.monitor.connections.nat_matching import UnmatchedEndpoint
from faults.agent.monitor.connections.tcp_diag import End, Row, node_of, unlisted_address_id, unmap_address
from faults.agent.monitor.node_registry import WatchedNode

REFRESH_EVERY_S = 1.0
"""The minimum interval between rescans for the owners of unattributed sockets."""

AmbiguousEndpoints = dict[tuple[bytes, bytes], int]
"""(address, port) → address ID, for endpoints whose address alone does not identify their node."""


class Owners:
    """A cache of the socket owners in one namespace."""

    def __init__(self) -> None:
        self._owner: dict[int, int] = {}  # inode → index of the node
        self._unowned: set[int] = set()
        self._pids: list[tuple[int, ...]] = []
        self._scanned_at = 0.0

    def of(self, nodes: Iterable[WatchedNode], inodes: set[int]) -> Mapping[int, int]:
        """Return inode → node index for the sockets that belong to a node."""
        nodes = list(nodes)
        pids = [n.pids for n in nodes]
        now = monotonic()
        if pids != self._pids or now - self._scanned_at >= REFRESH_EVERY_S:
            self._unowned.clear()
        if inodes - self._owner.keys() - self._unowned:
            self._owner = _unique_owners({node.index: open_socket_inodes(node.pids) for node in nodes})
            self._unowned = inodes - self._owner.keys()
            self._pids, self._scanned_at = pids, now
        return self._owner


def _unique_owners(inodes_by_owner: Mapping[int, set[int]]) -> dict[int, int]:
    """Map inodes to nodes, omitting sockets that several nodes inherited from a common parent."""
    owners: dict[int, int] = {}
    several: set[int] = set()
    for node, inodes in inodes_by_owner.items():
        several |= inodes & owners.keys()
        owners |= dict.fromkeys(inodes, node)
    return {inode: node for inode, node in owners.items() if inode not in several}


def processes_of(nodes: Iterable[WatchedNode]) -> list[tuple[str, int]]:
    """Return (node name, PID) for every process of these nodes."""
    nodes = list(nodes)
    processes = [(n.name, pid) for n in nodes for pid in (pids_in(n.group) if n.group else n.pids)]
    sole_nodes = {n.identity[1]: n.name for n in nodes if not n.group and not n.pids}
    for name in os.listdir("/proc") if sole_nodes else ():
        if name.isdecimal():
            with contextlib.suppress(OSError):
                if (node := sole_nodes.get(os.stat(f"/proc/{name}/ns/net").st_ino)) is not None:
                    processes.append((node, int(name)))
    return processes


def open_socket_inodes(pids: Iterable[int]) -> set[int]:
    """Return the inodes of all sockets that these processes have open."""
    inodes = set()
    for pid in pids:
        folder = f"/proc/{pid}/fd"
        try:
            names = os.listdir(folder)
        except OSError:  # the process has exited, or access is denied
            continue
        for name in names:
            try:
                target = os.readlink(f"{folder}/{name}")
            except OSError:
                continue
            if target.startswith("socket:["):
                inodes.add(int(target[8:-1]))
    return inodes


def ambiguous_endpoints(
    rows: Iterable[Row], owner: Mapping[int, int], index: Mapping[bytes, int]
) -> AmbiguousEndpoints:
    """Return the endpoints whose address does not identify their node."""
    endpoints = {}
    for row in rows:
        node = owner.get(row.inode)
        if node is not None and (number := _number(row.source, node, index)) != index.get(row.source):
            endpoints[unmap_address(row.source), row.port] = number
    return endpoints


def endpoints_of(
    rows: Iterable[Row],
    owner: Mapping[int, int],
    index: Mapping[bytes, int],
    foreign: AmbiguousEndpoints,
    strays: list[UnmatchedEndpoint],
) -> dict[End, tuple[int, int]]:
    """Return the endpoints of connections from this namespace's nodes to any other node.

    ``foreign`` combines the results of ``ambiguous_endpoints`` for all namespaces. Connections to unknown
    peers go to ``strays``.
    """
    rows = list(rows)
    here = {
        (unmap_address(r.source), r.port, unmap_address(r.target), r.peer_port): owner.get(r.inode)
        for r in rows
    }
    endpoints: dict[End, tuple[int, int]] = {}
    for row in rows:
        node = owner.get(row.inode)
        if node is None:
            continue
        source, target = unmap_address(row.source), unmap_address(row.target)
        back = (target, row.peer_port, source, row.port)
        peer: int | None
        if back in here:  # both ends are in this namespace
            other = here[back]
            peer = None if other is None else _number(row.target, other, index)
        else:
            peer = foreign.get((target, row.peer_port), index.get(row.target))
        if peer is None:
            strays.append(
                UnmatchedEndpoint(node, row.port, row.peer_port, *row.seen, row.received, row.target)
            )
        elif node_of(peer) != node:
            endpoints[_number(row.source, node, index), row.port, peer, row.peer_port] = row.seen
    return endpoints


def _number(address: bytes, node: int, index: Mapping[bytes, int]) -> int:
    """Return the ID of an address as used by this node."""
    number = index.get(address)
    return number if number is not None and node_of(number) == node else unlisted_address_id(node)

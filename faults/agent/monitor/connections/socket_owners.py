"""Attribution of connections by socket owner, for nodes that share a network namespace.

Addresses are not sufficient there. An unbound socket gets the destination address, or another local address,
as its source. A connection that bypasses a partition would then look like a node connected to itself.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterable, Mapping
from time import monotonic

from faults.agent.kernel.cgroup_pids import pids_in
from faults.agent.monitor.connections.nat_matching import UnmatchedEndpoint
from faults.agent.monitor.connections.tcp_diag import End, Row, node_of, unlisted_address_id, unmap_address
from faults.agent.worker.node_registry import WatchedNode

REFRESH_EVERY_S = 1.0
"""The minimum interval between rescans for the owners of unattributed sockets."""

AmbiguousEndpoints = dict[tuple[bytes, bytes], int]
"""(address, port) → address ID, for endpoints whose address alone does not identify their node."""


class Owners:
    """A cache of the socket owners in one namespace."""

    def __init__(self) -> None:
        self._node_by_inode: dict[int, int] = {}  # inode → index of the node
        self._unowned: set[int] = set()  # inodes for which the last scan of /proc found no owner
        self._pids: list[tuple[int, ...]] = []  # each node's processes at that scan
        self._scanned_at = 0.0

    def of(self, nodes: Iterable[WatchedNode], inodes: set[int]) -> Mapping[int, int]:
        """Return which node owns each socket, as socket inode → node index.

        Finding the owners takes a slow scan of /proc, so the result is cached. The scan is repeated only if
        ``inodes``, the sockets that exist now, has one that the last scan did not cover.
        """
        nodes = list(nodes)
        pids = [watched.pids for watched in nodes]
        now = monotonic()
        # ``_unowned`` keeps sockets without an owner from causing a scan every time. Give them another chance
        # periodically, and when the nodes' processes change.
        if pids != self._pids or now - self._scanned_at >= REFRESH_EVERY_S:
            self._unowned.clear()
        new_inodes = inodes - self._node_by_inode.keys() - self._unowned
        if new_inodes:
            self._node_by_inode = _unique_owners(
                {node.index: open_socket_inodes(node.pids) for node in nodes}
            )
            self._unowned = inodes - self._node_by_inode.keys()
            self._pids, self._scanned_at = pids, now
        return self._node_by_inode


def _unique_owners(inodes_by_owner: Mapping[int, set[int]]) -> dict[int, int]:
    """Map inodes to nodes, omitting sockets that several nodes inherited from a common parent."""
    owners: dict[int, int] = {}
    shared_inodes: set[int] = set()
    for node, inodes in inodes_by_owner.items():
        shared_inodes |= inodes & owners.keys()
        owners |= dict.fromkeys(inodes, node)
    return {inode: node for inode, node in owners.items() if inode not in shared_inodes}


def processes_of(nodes: Iterable[WatchedNode]) -> list[tuple[str, int]]:
    """Return (node name, PID) for every process of these nodes."""
    nodes = list(nodes)
    processes = [
        (watched.name, pid)
        for watched in nodes
        for pid in (pids_in(watched.group) if watched.group else watched.pids)
    ]
    # A node without a cgroup (``group``) or a PID list owns every process in its network namespace, whose
    # inode is ``identity[1]``.
    node_by_namespace = {
        watched.identity[1]: watched.name for watched in nodes if not watched.group and not watched.pids
    }
    if not node_by_namespace:
        return processes
    for name in os.listdir("/proc"):
        if name.isdecimal():
            with contextlib.suppress(OSError):
                if (node := node_by_namespace.get(os.stat(f"/proc/{name}/ns/net").st_ino)) is not None:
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
                inodes.add(int(target[len("socket:[") : -1]))  # the link reads "socket:[INODE]"
    return inodes


def ambiguous_endpoints(
    rows: Iterable[Row], owner: Mapping[int, int], index: Mapping[bytes, int]
) -> AmbiguousEndpoints:
    """Find the sockets whose address does not show which node owns them.

    A peer is normally identified by its address. That fails if, for example, two nodes in one namespace both
    connect from the same address. Such a socket must be identified by its address and port. The result maps
    that (address, port) to an address ID of the socket's owner.

    An address ID is a number that encodes a node and one of its addresses. Each node has one more ID that
    stands for any other address, and these sockets get that ID.

    ``rows`` are TCP sockets, ``owner`` maps their inodes to node indices, and ``index`` maps raw addresses to
    address IDs.
    """
    endpoints = {}
    for row in rows:
        node = owner.get(row.inode)
        if node is None:
            continue
        address_id = _address_id(row.source, node, index)
        if address_id != index.get(row.source):  # the address alone indicates another node, or none
            endpoints[unmap_address(row.source), row.port] = address_id
    return endpoints


def endpoints_of(
    rows: Iterable[Row],
    owner: Mapping[int, int],
    index: Mapping[bytes, int],
    foreign: AmbiguousEndpoints,
    strays: list[UnmatchedEndpoint],
) -> dict[End, tuple[int, int]]:
    """Return the endpoints of connections from this namespace's nodes to any other node.

    The result maps (local address ID, local port, peer address ID, peer port) to (milliseconds since the last
    ACK, bytes acknowledged). An address ID is a number that encodes a node and one of its addresses.

    ``rows`` are the namespace's TCP sockets, and ``owner`` maps their inodes to node indices. ``index`` maps
    raw addresses to address IDs. ``foreign`` has the IDs of the (address, port) pairs, in any namespace,
    whose address alone does not identify their node. Connections to unknown peers are appended to ``strays``.
    """
    rows = list(rows)
    local_owners = _owners_by_addresses(rows, owner)
    endpoints: dict[End, tuple[int, int]] = {}
    for row in rows:
        node = owner.get(row.inode)
        if node is None:
            continue
        source, target = unmap_address(row.source), unmap_address(row.target)
        reverse = (target, row.peer_port, source, row.port)
        peer_id: int | None
        if reverse in local_owners:  # both ends are in this namespace
            peer_node = local_owners[reverse]
            peer_id = None if peer_node is None else _address_id(row.target, peer_node, index)
        else:  # identify the peer by its address and port if that is necessary, or else by its address
            peer_id = foreign.get((target, row.peer_port), index.get(row.target))
        if peer_id is None:
            strays.append(
                UnmatchedEndpoint(node, row.port, row.peer_port, *row.seen, row.received, row.target)
            )
        elif node_of(peer_id) != node:
            local_id = _address_id(row.source, node, index)
            endpoints[local_id, row.port, peer_id, row.peer_port] = row.seen
    return endpoints


def _owners_by_addresses(
    rows: Iterable[Row], owner: Mapping[int, int]
) -> dict[tuple[bytes, bytes, bytes, bytes], int | None]:
    """Map each socket's (local address, local port, remote address, remote port) to its node's index or None.

    ``owner`` maps the inodes of the sockets in ``rows`` to node indices.
    """
    return {
        (unmap_address(row.source), row.port, unmap_address(row.target), row.peer_port): owner.get(row.inode)
        for row in rows
    }


def _address_id(address: bytes, node: int, address_ids: Mapping[bytes, int]) -> int:
    """Return an address's ID if it belongs to this node, otherwise the node's ID for unlisted ones."""
    address_id = address_ids.get(address)
    return address_id if address_id is not None and node_of(address_id) == node else unlisted_address_id(node)

"""Connections whose remote address matches no node. Through NAT, they may still cross a partition."""

from __future__ import annotations

from collections.abc import Container
from typing import Any

from faults.agent.monitor.connections.socket_table import Table


def unidentified_connections(table: Table, blocked: Container[int] | None) -> list[list[Any]]:
    """List the TCP connections whose remote address matches no node, for a ``streams`` reply.

    If ``blocked`` is given, only connections to those server ports are listed. The list is empty if all nodes
    are on this host, because the module ``nat_matching`` can then match both ends of a connection.

    A row is ``[node, "in" or "out", server port, client port, remote address in hex, bytes acknowledged,
    bytes received]``.
    """
    unknown_peer_endpoints, nodes_on_other_hosts = table.unmatched_endpoints, table.remote_nodes
    if not nodes_on_other_hosts:
        return []
    ends = {(end.node, end.port, end.peer_port) for end in unknown_peer_endpoints}
    rows = []
    for end in unknown_peer_endpoints:
        if end.port != end.peer_port and (end.node, end.peer_port, end.port) in ends:
            continue  # the node is connected to itself
        name = table.nodes[end.node].name
        local_port, remote_port = int.from_bytes(end.port, "big"), int.from_bytes(end.peer_port, "big")
        # The direction is unknown. Any connection may be outgoing, even from a listening port (as in libp2p).
        # One on a listening port may also be incoming.
        roles = [("out", remote_port, local_port)]
        if local_port in table.listening[name]:
            roles.append(("in", local_port, remote_port))
        for direction, server_port, client_port in roles:
            if blocked is None or server_port in blocked:
                rows.append(
                    [name, direction, server_port, client_port, end.peer.hex(), end.acked, end.received]
                )
    return rows

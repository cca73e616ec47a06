"""Matching the endpoints of connections that pass through NAT or a proxy.

Destination NAT (a published port, a service address) preserves the client's address and source port, so the
endpoints are matched by that port. A proxy has a separate connection to each node, so the endpoints are
matched by equal byte counts in both directions. Ambiguous matches are discarded, because a match is evidence
that a partition failed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

LEAST = 20
"""The minimum bytes for a match. Smaller counts often coincide."""
SYN_BYTES = 1
"""The SYN may count as one acknowledged byte."""


class UnmatchedEndpoint(NamedTuple):
    """An endpoint whose peer address matches no node: its node index, ports and byte counts."""

    node: int
    port: bytes
    peer_port: bytes
    last_ms: int
    acked: int
    received: int
    peer: bytes = b""
    """The remote address, which tells apart connections that have the same ports."""


def relayed_pairs(
    strays: Iterable[UnmatchedEndpoint], listening: Mapping[int, Iterable[int]]
) -> Iterator[tuple[UnmatchedEndpoint, UnmatchedEndpoint]]:
    """Yield the (client, server) endpoints that a proxy connects, recognized by their byte counts.

    Behind a proxy, neither end sees the other's address, but their counts mirror each other. For example, a
    client that sent 900 bytes and received 400 matches a server that received 900 and sent 400. Only a unique
    match counts.

    ``strays`` are the endpoints with an unknown peer. ``listening`` has the listening ports by node index.
    """
    listening_ports = {
        node: {port.to_bytes(2, "big") for port in numbers} for node, numbers in listening.items()
    }
    # The endpoints on a listening port, by their (acknowledged, received) bytes.
    servers: dict[tuple[int, int], list[UnmatchedEndpoint]] = {}
    clients = []
    for endpoint in strays:
        # Ignore connections with fewer than ``LEAST`` bytes, whose counts often coincide by chance.
        if endpoint.acked + endpoint.received >= LEAST:
            if endpoint.port in listening_ports.get(endpoint.node, ()):
                servers.setdefault((endpoint.acked, endpoint.received), []).append(endpoint)
            else:
                clients.append(endpoint)
    if not servers:
        return
    # ``acked`` counts the bytes sent. On either side it may also count the SYN, so try with and without it.
    for client in clients:
        matches = [
            server
            for server_received in (client.acked - SYN_BYTES, client.acked)
            for server_acked in (client.received, client.received + SYN_BYTES)
            for server in servers.get((server_acked, server_received), ())
        ]
        if len(matches) == 1 and matches[0].node != client.node:
            yield client, matches[0]

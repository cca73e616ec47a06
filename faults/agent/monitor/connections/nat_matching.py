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
    """Yield the (client, server) endpoints whose byte counts show that a proxy connects them."""
    ports = {node: {p.to_bytes(2, "big") for p in numbers} for node, numbers in listening.items()}
    servers: dict[tuple[int, int], list[UnmatchedEndpoint]] = {}
    clients = []
    for end in strays:
        if end.acked + end.received >= LEAST:
            if end.port in ports.get(end.node, ()):
                servers.setdefault((end.acked, end.received), []).append(end)
            else:
                clients.append(end)
    for end in clients if servers else ():
        matches = [
            server
            for sent in (end.acked - SYN_BYTES, end.acked)
            for received in (end.received, end.received + SYN_BYTES)
            for server in servers.get((received, sent), ())
        ]
        if len(matches) == 1 and matches[0].node != end.node:
            yield end, matches[0]

"""Resolution of the entries in peer lists (IDs, addresses, multiaddrs and URLs) to nodes."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import NamedTuple

from faults.fault import NodeInfo

_HEX = re.compile(r"(?:0[xX])?([0-9a-fA-F]+)")
_HOST = re.compile(r"\[([^]]+)\](?::\d+)?|([^:]+):\d+")
_MULTIADDR_HOST = re.compile(r"/(?:ip[46]|dns[46]?|dnsaddr)/([^/]+)")
_MULTIADDR_ID = re.compile(r"/(?:p2p|ipfs)/([^/]+)")


class Entry(NamedTuple):
    """The parts of a list entry; a missing part is empty."""

    id: str
    endpoint: str
    host: str
    ip: IPv4Address | IPv6Address | None


@lru_cache(maxsize=16384)
def parse_entry(text: str) -> Entry:
    """Split an entry of a peer list into its peer ID, endpoint, host and IP address.

    The entry is a multiaddr, a URL, or ``[ID@]HOST[:PORT]``. A bare word may be an ID or a host name, so it
    is returned as the endpoint.
    """
    if text.startswith(("/ip", "/dns", "/p2p")):
        endpoint = text.rpartition("/p2p-circuit")[2]  # the part before it describes the relay
        id_match, host_match = _MULTIADDR_ID.search(endpoint), _MULTIADDR_HOST.search(endpoint)
        peer = id_match[1] if id_match else ""
        host = host_match[1] if host_match else ""
    else:
        authority = re.split(r"[/?]", text.partition("://")[2])[0] if "://" in text else text
        peer, _, endpoint = authority.rpartition("@")
        host = (match[1] or match[2]) if (match := _HOST.fullmatch(endpoint)) else endpoint
    return Entry(_normalized(peer), _normalized(endpoint), host, _ip(host))


def _normalized(word: str) -> str:
    """Ignore the case and prefix of hexadecimal IDs. Base58 and Base64 are case-sensitive."""
    return match[1].lower() if (match := _HEX.fullmatch(word)) else word


def _ip(host: str) -> IPv4Address | IPv6Address | None:
    """Parse an IP address, unwrapping an IPv4-mapped one; None for a host name."""
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


class PeerDirectory:
    """The names, addresses and IDs of a run's nodes. IDs are remembered, as peers may list an old one."""

    def __init__(self, nodes: Iterable[NodeInfo]) -> None:
        self._names: set[str] = set()
        self._nodes_by_id: dict[str, set[str]] = {}
        self._nodes_by_ip: dict[IPv4Address | IPv6Address | None, set[str]] = {}
        self.identified: dict[str, str] = {}
        """Node → the ID that it reported last."""
        for node in nodes:
            self._names.add(node.name)
            self.add_address(node.name, node.address)

    def add_address(self, node: str, address: str) -> None:
        """Record an IP address of a node."""
        if ip := _ip(address):
            self._nodes_by_ip.setdefault(ip, set()).add(node)

    def add_id(self, node: str, reported: str) -> None:
        """Record the IDs or endpoints, separated by spaces, by which a node identifies itself."""
        self.identified[node] = reported
        for entry in map(parse_entry, reported.split()):
            self._nodes_by_id.setdefault(entry.id or entry.endpoint, set()).add(node)

    def resolve(self, text: str, *, ids_complete: bool) -> set[str] | None:
        """Work out which node an entry of a peer list refers to.

        Return a set of that one node, or an empty set if the peer is certainly not a node of this run. Return
        None if that cannot be decided: several nodes match, or none does but the peer could still be a node.

        ``ids_complete`` is whether every running node has reported its ID. Until then, an unknown ID may be a
        node's.
        """
        entry = parse_entry(text)
        by_id = self._nodes_by_id.get(entry.id) or self._nodes_by_id.get(entry.endpoint) or set()
        if entry.ip is None:
            short_name = entry.host.partition(".")[0]  # "n1" for "n1.example.org"
            by_host = {entry.host, short_name} & self._names
        else:
            by_host = self._nodes_by_ip.get(entry.ip, set())
        # Prefer the nodes that match both the ID and the host, then the ID, then the host.
        if candidates := (by_id & by_host) or by_id or by_host:
            return candidates if len(candidates) == 1 else None
        # An unknown address is an external peer, unless it is loopback or unspecified, which any node may
        # use.
        if entry.ip is not None and not entry.id:
            return None if entry.ip.is_loopback or entry.ip.is_unspecified else set()
        # An unknown ID or name may still belong to a node that has not reported its ID yet, unless it has a
        # public IP address, or a Tor or I2P name.
        is_remote = entry.ip is not None and entry.ip.is_global
        is_external = ids_complete or is_remote or entry.host.endswith((".onion", ".i2p"))
        return set() if is_external else None

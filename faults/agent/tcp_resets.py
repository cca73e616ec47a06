"""TCP connection resets: both endpoints are destroyed through sock_diag (SOCK_DESTROY).

Sockets are identified by kernel cookie, so a new connection between the same ports is unaffected. Programs
see ECONNABORTED, or ECONNRESET if the peer's socket was destroyed first.
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from faults.agent.discovery.location import in_namespace, pack_address
from faults.agent.kernel.netlink import ACK, DUMP, Netlink
from faults.agent.node_state import Location

_SOCK_DIAG = 4
_BY_FAMILY, _DESTROY = 20, 21
_OPEN = 1 << 1 | 1 << 4 | 1 << 5 | 1 << 8
"""The TCP states that can carry data: established and half-closed."""
_REQUEST = struct.Struct("=BBBxI")
_ID = slice(4, 52)
"""The position of ``inet_diag_sockid`` (ports, addresses, interface, cookie) in a response."""
_BUFFER = 1 << 18
_MAPPED = bytes(10) + b"\xff\xff"

Pair = tuple[str, str]


class ConnectionEnd(NamedTuple):
    """One endpoint of a connection: its node, address family, socket ID and connection key."""

    node: str
    family: int
    identity: bytes
    key: tuple[tuple[bytes, int], tuple[bytes, int]]
    """The sorted (address, port) pairs of both endpoints."""


class ResetResult(NamedTuple):
    """The node pairs that had connections, and the counts of destroyed and surviving connections."""

    pairs: list[list[str]]
    destroyed: int
    left: int
    problems: list[str]


def supported() -> bool:
    """Return whether SOCK_DESTROY is available and permitted, by trying a nonexistent socket."""
    link = Netlink(_SOCK_DIAG, 1 << 16)
    try:
        unused_id = b"\0\1\0\1" + bytes(36) + b"\xff" * 8
        link.ask(_DESTROY, ACK, _REQUEST.pack(socket.AF_INET, socket.IPPROTO_TCP, 0, 0xFFF) + unused_id)
    except FileNotFoundError:
        return True
    except OSError:
        return False
    finally:
        link.close()
    return True


def read_pairs(raw: Mapping[str, Any], known: Iterable[str]) -> set[Pair]:
    """Expand the protocol's ``pairs`` field into unordered pairs of nodes.

    Raises LookupError for an unknown node and ValueError for an invalid block index.
    """
    blocks: Sequence[Sequence[str]] = raw["blocks"]
    names = set(known)
    for name in (n for block in blocks for n in block):
        if name not in names:
            raise LookupError(f"there is no node {name!r}")
    try:
        chosen = [(blocks[i], blocks[j]) for i, j in raw["pairs"]]
    except IndexError:
        raise ValueError("a connection reset refers to a node group that is not in 'blocks'") from None
    return {(min(a, b), max(a, b)) for one, other in chosen for a in one for b in other if a != b}


def reset(places: Mapping[str, Location], pairs: set[Pair], *, own: Container[str]) -> ResetResult:
    """Destroy the existing connections between each pair of nodes. New connections are allowed.

    Only sockets of the nodes in ``own`` are destroyed. The agents of other hosts destroy theirs.
    """
    owners = {address: name for name in {n for p in pairs for n in p} for address in _addresses(places[name])}
    names = sorted(name for name in set(owners.values()) if name in own)
    links: dict[str, Netlink] = {}
    problems: list[str] = []
    try:
        for name in names:
            try:
                links[name] = _open_diag_socket(places[name])
            except OSError as problem:
                problems.append(f"{name}: its sockets cannot be listed: {problem.strerror}")
        ends: list[ConnectionEnd] = []
        for name, link in links.items():
            ends += [e for e in _endpoints(link, name, owners) if _pair(e, owners) in pairs]
        for end in ends:
            try:
                _destroy(links[end.node], end)
            except OSError as problem:
                text = f"{end.node}: {_describe_error(problem)}"
                problems += [] if text in problems else [text]
        still = {e for name, link in links.items() for e in _endpoints(link, name, owners)}
    finally:
        for link in links.values():
            link.close()
    left = {end.key for end in ends if end in still}
    hit = sorted({_pair(end, owners) for end in ends})
    return ResetResult([list(p) for p in hit], len({e.key for e in ends} - left), len(left), problems)


def _describe_error(problem: OSError) -> str:
    if problem.errno == errno.EOPNOTSUPP:
        return "this kernel cannot reset connections (it lacks CONFIG_INET_DIAG_DESTROY)"
    return f"a connection could not be reset: {problem.strerror or problem}"


def _addresses(location: Location) -> list[bytes]:
    """Return a node's packed addresses, with IPv4 addresses in their four-byte form."""
    return [pack_address(address) for address in location.addresses]


def _open_diag_socket(location: Location) -> Netlink:
    """Open a sock_diag socket in the node's namespace."""
    with in_namespace(location.namespace):
        return Netlink(_SOCK_DIAG, _BUFFER)


def _endpoints(link: Netlink, node: str, owners: Mapping[bytes, str]) -> list[ConnectionEnd]:
    """List a node's endpoints of connections to known nodes."""
    endpoints = []
    for family in (socket.AF_INET, socket.AF_INET6):
        ask = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, _OPEN) + bytes(48)
        for answer in link.ask(_BY_FAMILY, DUMP, ask):
            identity = answer[_ID]
            here, there = int.from_bytes(identity[:2], "big"), int.from_bytes(identity[2:4], "big")
            source = _address(answer[0], identity[4:20])
            target = _address(answer[0], identity[20:36])
            if owners.get(source) == node and target in owners:
                key = tuple(sorted([(source, here), (target, there)]))
                endpoints.append(ConnectionEnd(node, answer[0], identity, (key[0], key[1])))
    return endpoints


def _address(family: int, raw: bytes) -> bytes:
    if family == socket.AF_INET:
        return raw[:4]
    return raw[12:] if raw.startswith(_MAPPED) else raw


def _pair(end: ConnectionEnd, owners: Mapping[bytes, str]) -> Pair:
    names = [owners[address] for address, _ in end.key]
    return min(names), max(names)


def _destroy(link: Netlink, end: ConnectionEnd) -> None:
    """Destroy a socket, unless the RST from its peer has already closed it."""
    ask = _REQUEST.pack(end.family, socket.IPPROTO_TCP, 0, 0xFFF) + end.identity
    try:
        link.ask(_DESTROY, ACK, ask)
    except FileNotFoundError:
        return

"""TCP connection resets: both endpoints are destroyed through sock_diag (SOCK_DESTROY).

Sockets are identified by kernel cookie, so a new connection between the same ports is unaffected. Programs
see ECONNABORTED, or ECONNRESET if the peer's socket was destroyed first.

Connections that only one side has closed are reset too.
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Container, Iterable, Mapping, Sequence
from contextlib import closing
from typing import Any, NamedTuple

from faults.agent.address_aliases import AliasIndex
from faults.agent.discovery.location import in_namespace, pack_address
from faults.agent.kernel.netlink import ACK, DUMP, Netlink
from faults.agent.node_state import Location

_SOCK_DIAG = 4
_BY_FAMILY, _DESTROY = 20, 21
_OPEN = 1 << 1 | 1 << 4 | 1 << 5 | 1 << 8
"""The TCP states that can carry data: established and half-closed."""
_OWES_FIN = 1 << 4 | 1 << 9 | 1 << 11
"""FIN_WAIT1, LAST_ACK and CLOSING."""
_LINGERS = 1 << 5 | 1 << 6
"""FIN_WAIT2 and TIME_WAIT."""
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
    diag_socket = Netlink(_SOCK_DIAG, 1 << 16)
    try:
        # A socket ID with both ports 1, zero addresses and no cookie. 0xFFF below selects all TCP states.
        unused_id = b"\0\1\0\1" + bytes(36) + b"\xff" * 8
        diag_socket.ask(
            _DESTROY, ACK, _REQUEST.pack(socket.AF_INET, socket.IPPROTO_TCP, 0, 0xFFF) + unused_id
        )
    except FileNotFoundError:  # the kernel accepted the request and looked for the socket
        return True
    except OSError:
        return False
    finally:
        diag_socket.close()
    return True


def read_pairs(raw: Mapping[str, Any], known: Iterable[str]) -> set[Pair]:
    """Expand a connection reset's pairs of node groups into unordered pairs of nodes.

    ``raw["blocks"]`` lists the groups, and ``raw["pairs"]`` pairs of their indices. Raises LookupError for a
    node that is not in ``known`` and ValueError for an invalid index.
    """
    blocks: Sequence[Sequence[str]] = raw["blocks"]
    names = set(known)
    for name in (member for block in blocks for member in block):
        if name not in names:
            raise LookupError(f"there is no node {name!r}")
    try:
        block_pairs = [(blocks[i], blocks[j]) for i, j in raw["pairs"]]
    except IndexError:
        raise ValueError("a connection reset refers to a node group that is not in 'blocks'") from None
    return {
        (min(a, b), max(a, b))
        for first_block, second_block in block_pairs
        for a in first_block
        for b in second_block
        if a != b
    }


def reset(places: Mapping[str, Location], pairs: set[Pair], *, own: Container[str]) -> ResetResult:
    """Destroy the existing connections between each pair of nodes. New connections are allowed.

    ``places`` has each node's namespace and addresses. Only sockets of the local nodes (``own``) are
    destroyed; the agents of other hosts destroy theirs.
    """
    node_by_address = {
        address: name
        for name in {member for pair in pairs for member in pair}
        for address in _addresses(places[name])
    }
    names = sorted(name for name in set(node_by_address.values()) if name in own)
    diag_sockets: dict[str, Netlink] = {}
    problems: list[str] = []
    try:
        for name in names:
            try:
                diag_sockets[name] = _open_diag_socket(places[name])
            except OSError as problem:
                problems.append(f"{name}: its sockets cannot be listed: {problem.strerror}")
        endpoints: list[ConnectionEnd] = []
        for name, diag_socket in diag_sockets.items():
            endpoints += [
                candidate
                for candidate in _endpoints(diag_socket, name, node_by_address, places)
                if _node_pair(candidate, node_by_address) in pairs
            ]
        _destroy_all(endpoints, diag_sockets, problems)
        # List the sockets again to verify the reset.
        still_open = {
            candidate
            for name, diag_socket in diag_sockets.items()
            for candidate in _endpoints(diag_socket, name, node_by_address, places)
        }
    finally:
        for diag_socket in diag_sockets.values():
            diag_socket.close()
    return _summarize(endpoints, still_open, node_by_address, problems)


def destroy_closing(location: Location) -> str:
    """Destroy the TCP sockets that a node's dead processes left behind. Raises OSError.

    Return why one of them may still send its FIN, or an empty string.
    """
    with closing(_open_diag_socket(location)) as diag_socket:
        for family in (socket.AF_INET, socket.AF_INET6):
            request = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, _OWES_FIN | _LINGERS) + bytes(48)
            for reply in diag_socket.ask(_BY_FAMILY, DUMP, request):
                try:
                    _destroy(diag_socket, reply[0], reply[_ID])
                except OSError as problem:
                    if 1 << reply[1] & _OWES_FIN:  # older kernels cannot destroy a socket in TIME_WAIT
                        return _describe_error(problem)
    return ""


def _destroy_all(
    endpoints: Iterable[ConnectionEnd], diag_sockets: Mapping[str, Netlink], problems: list[str]
) -> None:
    """Destroy each endpoint through its node's sock_diag socket, and add new errors to ``problems``."""
    for endpoint in endpoints:
        try:
            _destroy(diag_sockets[endpoint.node], endpoint.family, endpoint.identity)
        except OSError as problem:
            text = f"{endpoint.node}: {_describe_error(problem)}"
            if text not in problems:
                problems.append(text)


def _summarize(
    endpoints: Sequence[ConnectionEnd],
    still_open: Container[ConnectionEnd],
    node_by_address: Mapping[bytes, str],
    problems: list[str],
) -> ResetResult:
    """Count the connections that were destroyed and that survived, given the ``endpoints`` before the reset.

    Both endpoints of a connection have the same ``key``, so each connection counts once.
    """
    surviving = {endpoint.key for endpoint in endpoints if endpoint in still_open}
    affected_pairs = sorted({_node_pair(endpoint, node_by_address) for endpoint in endpoints})
    return ResetResult(
        pairs=[list(pair) for pair in affected_pairs],
        destroyed=len({candidate.key for candidate in endpoints} - surviving),
        left=len(surviving),
        problems=problems,
    )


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


def _endpoints(
    diag_socket: Netlink, node: str, node_by_address: Mapping[bytes, str], places: Mapping[str, Location]
) -> list[ConnectionEnd]:
    """List a node's open TCP sockets that are connected to known nodes, through a sock_diag dump."""
    aliases = AliasIndex(alias for place in places.values() for alias in place.aliases)
    endpoints = []
    for family in (socket.AF_INET, socket.AF_INET6):
        # ``_OPEN`` selects the TCP states that can carry data. A dump takes an empty 48-byte socket ID.
        request = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, _OPEN) + bytes(48)
        for reply in diag_socket.ask(_BY_FAMILY, DUMP, request):
            socket_family, identity = reply[0], reply[_ID]
            # The socket ID has both ports, then both 16-byte addresses.
            source_port = int.from_bytes(identity[:2], "big")
            target_port = int.from_bytes(identity[2:4], "big")
            source = _unpack_address(socket_family, identity[4:20])
            target = _unpack_address(socket_family, identity[20:36])
            if aliases and (alias := aliases.find(node, source_port, target, target_port)):
                target, target_port = _addresses(places[alias.node])[0], alias.node_port
            if node_by_address.get(source) == node and target in node_by_address:
                # Sorting gives both endpoints of a connection the same key.
                lower_end, higher_end = sorted([(source, source_port), (target, target_port)])
                endpoints.append(ConnectionEnd(node, socket_family, identity, key=(lower_end, higher_end)))
    return endpoints


def _unpack_address(family: int, raw: bytes) -> bytes:
    """Reduce a 16-byte kernel address to four bytes if it is IPv4 or IPv4-mapped."""
    if family == socket.AF_INET:
        return raw[:4]
    return raw[12:] if raw.startswith(_MAPPED) else raw


def _node_pair(end: ConnectionEnd, node_by_address: Mapping[bytes, str]) -> Pair:
    """Return the sorted names of the two nodes that a connection joins."""
    names = [node_by_address[address] for address, _ in end.key]
    return min(names), max(names)


def _destroy(diag_socket: Netlink, family: int, identity: bytes) -> None:
    """Destroy a socket, unless the RST from its peer has already closed it."""
    # 0xFFF selects all TCP states.
    request = _REQUEST.pack(family, socket.IPPROTO_TCP, 0, 0xFFF) + identity
    try:
        diag_socket.ask(_DESTROY, ACK, request)
    except FileNotFoundError:
        return

"""The sock_diag netlink wire format for dumping the kernel's TCP socket table.

The legacy TCPDIAG_GETSOCK request returns IPv4 and IPv6 sockets in one dump, including tcp_info.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

from faults.agent.monitor.connections.nat_matching import UnmatchedEndpoint
from faults.agent.monitor.node_registry import WatchedNode, WatchedNodes
from faults.agent.reply import Refused

NETLINK_SOCK_DIAG = 4
ESTABLISHED, TIME_WAIT, LISTEN = 1, 6, 10
_GETSOCK = 18  # TCPDIAG_GETSOCK: sockets of both families
_REQUEST_DUMP = 0x301  # NLM_F_REQUEST | NLM_F_DUMP
_DONE, _ERROR = 3, 2
_INFO = 2  # INET_DIAG_INFO
_HEAD = struct.Struct("=IH10x")  # nlmsghdr: length, type
_SOCKET = struct.Struct("=xBxx2s2s16s16s32x")  # inet_diag_msg: state, ports, addresses
_WHOLE = struct.Struct("=xBxx2s2s16s16s28xI")  # the same with the inode
_ATTRIBUTE = struct.Struct("=HH")
_ACKED = struct.Struct("=I60xQ")  # tcp_info from tcpi_last_ack_recv (ms) to tcpi_bytes_acked
_FLOW = struct.Struct("=I60xQQ")  # and tcpi_bytes_received
_ACKED_AT = 56
_LOOPBACK, _LOOPBACK6 = 127, bytes(15) + b"\1"
_INFO_LEAST = 4 + _ACKED_AT + _FLOW.size
_RECEIVE_TIMEOUT = struct.pack("ll", 2, 0)
"""The receive timeout, as a timeval."""


def _dump_request(*states: int) -> bytes:
    state_mask = sum(1 << state for state in states)
    return struct.pack("=IHHII", 76, _GETSOCK, _REQUEST_DUMP, 1, 0) + struct.pack(
        "=BBBB48xII", socket.AF_INET, 0, 0, 1 << (_INFO - 1), state_mask, 0
    )


_DUMP_REQUEST = _dump_request(ESTABLISHED, LISTEN)
_CONNECTIONS = _dump_request(ESTABLISHED)
"""A much faster request that skips listening sockets, which all namespaces keep in one large table."""

End = tuple[int, bytes, int, bytes]
"""A connection endpoint: local address ID and port, remote address ID and port (big-endian ports)."""
SHIFT = 10
"""An address ID is ``node index << SHIFT``, plus the address's position among the node's addresses."""


_UNKNOWN = (1 << SHIFT) - 1


class Row(NamedTuple):
    """An established socket, with raw addresses (16 bytes) and ports. ``seen`` is as in ``dump``."""

    source: bytes
    port: bytes
    target: bytes
    peer_port: bytes
    inode: int
    seen: tuple[int, int]
    received: int


def node_of(address: int) -> int:
    """Return the node index of an address ID."""
    return address >> SHIFT


def address_position(address: int) -> int:
    """Return an address's position within its node: 0 for the primary or an unlisted address."""
    return (address & _UNKNOWN) % _UNKNOWN


def unlisted_address_id(node: int) -> int:
    """Return the ID for any source address that a node uses but does not list as its own."""
    return node << SHIFT | _UNKNOWN


def unmap_address(address: bytes) -> bytes:
    """Normalise an IPv4-mapped IPv6 address to the kernel's 16-byte IPv4 form."""
    return address[12:] + bytes(12) if address.startswith(_MAPPED) else address


def address_ids(nodes: Iterable[WatchedNode]) -> dict[bytes, int]:
    """Map the nodes' addresses, in the kernel's 16-byte form, to address IDs.

    A secondary address that several nodes share, such as a bridge inside each container, is omitted.
    """
    ids: dict[bytes, int] = {}
    further: dict[bytes, int] = {}
    for node in nodes:
        first = node.index << SHIFT
        ids |= dict.fromkeys(_encodings(node.address), first)
        for i, address in enumerate(node.others[: _UNKNOWN - 1], 1):
            for key in _encodings(address):
                further[key] = _SEVERAL if key in further else first + i
    return {key: number for key, number in further.items() if number != _SEVERAL} | ids


_SEVERAL = 1 << 62
_MAPPED = bytes(10) + b"\xff\xff"


def _encodings(address: str) -> tuple[bytes, ...]:
    """Return the kernel's encodings of an address. IPv4 has a plain and an IPv4-mapped form."""
    if ":" in address:
        return (socket.inet_pton(socket.AF_INET6, address),)
    four = socket.inet_aton(address)
    return four + bytes(12), _MAPPED + four


def open_diag_socket(nodes: WatchedNodes, node: WatchedNode) -> socket.socket:
    """Open a reusable sock_diag socket in the node's namespace."""
    sock = nodes.open(node, socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_SOCK_DIAG)
    sock.setblocking(True)  # the kernel replies synchronously; a Python timeout would add a poll per call
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _RECEIVE_TIMEOUT)
    return sock


def dump(
    sock: socket.socket,
    buffer: bytearray,
    own: int,
    index: Mapping[bytes, int],
    ends: dict[End, tuple[int, int]],
    listening: set[int],
    strange: Mapping[tuple[bytes, bytes], int],
    strays: list[UnmatchedEndpoint],
    *,
    connections_only: bool = False,
) -> None:
    """Read one namespace's table into ``ends`` and, unless ``connections_only``, ``listening``.

    ``own`` is the index of the namespace's node, and ``index`` maps raw addresses to IDs. Each endpoint maps
    to (milliseconds since the last ACK, bytes acknowledged). Only connections from the node's addresses to
    another node are kept. ``strange`` lists peers that their address does not identify (see
    ``socket_owners``). Connections to unknown addresses go to ``strays``. Raises Refused if the dump fails.
    """
    request = _CONNECTIONS if connections_only else _DUMP_REQUEST
    _request_dump(
        sock,
        buffer,
        lambda length: _read(buffer, length, own, index, ends, listening, strange, strays),
        request,
    )


def rows(sock: socket.socket, buffer: bytearray, listening: set[int]) -> list[Row]:
    """Return a namespace's established sockets and fill in ``listening``. Raises Refused."""
    result: list[Row] = []
    _request_dump(sock, buffer, lambda length: _read_whole(buffer, length, result, listening))
    return result


def closed_rows(sock: socket.socket, buffer: bytearray) -> list[Row]:
    """Return the connections that a namespace closed in the last minute. Raises Refused."""
    result: list[Row] = []
    _request_dump(sock, buffer, lambda n: _read_whole(buffer, n, result, set()), _dump_request(TIME_WAIT))
    return result


def _request_dump(
    sock: socket.socket, buffer: bytearray, read: Callable[[int], bool], request: bytes = _DUMP_REQUEST
) -> None:
    """Request a dump and call ``read`` with the length of each part until it returns True."""
    try:
        sock.send(request)
        while not read(sock.recv_into(buffer)):
            pass
    except OSError as error:
        raise Refused(
            f"the kernel's socket table cannot be read: {error.strerror or error}", "failed"
        ) from None


def _read(
    buffer: bytearray,
    length: int,
    own: int,
    index: Mapping[bytes, int],
    ends: dict[End, tuple[int, int]],
    listening: set[int],
    foreign_pairs: Mapping[tuple[bytes, bytes], int],
    strays: list[UnmatchedEndpoint],
) -> bool:
    head, fields, node = _HEAD.unpack_from, _SOCKET.unpack_from, index.get
    offset, info = 0, 0
    while offset < length:
        size, kind = head(buffer, offset)
        if kind == _DONE:
            return True
        if kind == _ERROR:
            raise _error(buffer, offset)
        state, port, peer_port, source, target = fields(buffer, offset + 16)
        if state == LISTEN:
            listening.add(int.from_bytes(port, "big"))
        else:
            peer = node(target)
            if foreign_pairs:
                peer = foreign_pairs.get((unmap_address(target), peer_port), peer)
            if (
                peer is not None
                and peer >> SHIFT != own
                and (here := node(source)) is not None
                and here >> SHIFT == own
            ):
                info = _info(buffer, offset, size, info)
                ends[here, port, peer, peer_port] = (
                    _ACKED.unpack_from(buffer, offset + info + _ACKED_AT) if info else (0, 0)
                )
            elif peer is None and target[0] != _LOOPBACK and target != _LOOPBACK6:
                info = _info(buffer, offset, size, info)
                if info:
                    last_ms, acked, received = _FLOW.unpack_from(buffer, offset + info + _ACKED_AT)
                    strays.append(UnmatchedEndpoint(own, port, peer_port, last_ms, acked, received, target))
        offset += size + 3 & ~3
    return False


def _read_whole(buffer: bytearray, length: int, result: list[Row], listening: set[int]) -> bool:
    offset, info = 0, 0
    while offset < length:
        size, kind = _HEAD.unpack_from(buffer, offset)
        if kind == _DONE:
            return True
        if kind == _ERROR:
            raise _error(buffer, offset)
        state, port, peer_port, source, target, inode = _WHOLE.unpack_from(buffer, offset + 16)
        if state == LISTEN:
            listening.add(int.from_bytes(port, "big"))
        else:
            info = _info(buffer, offset, size, info)
            *seen, received = _FLOW.unpack_from(buffer, offset + info + _ACKED_AT) if info else (0, 0, 0)
            result.append(Row(source, port, target, peer_port, inode, (seen[0], seen[1]), received))
        offset += size + 3 & ~3
    return False


def _error(buffer: bytearray, offset: int) -> OSError:
    code = -struct.unpack_from("=i", buffer, offset + 16)[0]
    return OSError(code or errno.EIO, os.strerror(code or errno.EIO))


def _info(buffer: bytearray, offset: int, size: int, guess: int) -> int:
    """Return the position of tcp_info relative to ``offset``, or 0 if absent. Try ``guess`` first."""
    unpack = _ATTRIBUTE.unpack_from
    if guess and guess + _INFO_LEAST <= size + 4:
        length, kind = unpack(buffer, offset + guess - 4)
        if kind == _INFO and length >= _INFO_LEAST:
            return guess
    position = 16 + 72
    while position + 4 <= size:
        length, kind = unpack(buffer, offset + position)
        if kind == _INFO and length >= _INFO_LEAST:
            return position + 4
        if length < 4:
            break
        position += length + 3 & ~3
    return 0

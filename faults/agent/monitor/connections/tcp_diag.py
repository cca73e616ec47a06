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

from faults.agent.kernel.syscalls import attach_filter
from faults.agent.monitor.connections.nat_matching import UnmatchedEndpoint
from faults.agent.protocol.reply import Refused
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

NETLINK_SOCK_DIAG = 4
ESTABLISHED, TIME_WAIT, LISTEN = 1, 6, 10
_GETSOCK = 18  # TCPDIAG_GETSOCK: sockets of both families
_REQUEST_DUMP = 0x301  # NLM_F_REQUEST | NLM_F_DUMP
_DONE, _ERROR = 3, 2
_INFO = 2  # INET_DIAG_INFO
_MESSAGE_HEADER = struct.Struct("=IH10x")  # nlmsghdr: length, type
_SOCKET = struct.Struct("=xBxx2s2s16s16s32x")  # inet_diag_msg: state, ports, addresses
_SOCKET_WITH_INODE = struct.Struct("=xBxx2s2s16s16s28xI")  # the same with the inode
_SOURCE_OFFSET = 24  # of the source address in a message
_DESTROY_GROUPS = 0b101  # SKNLGRP_INET_TCP_DESTROY and SKNLGRP_INET6_TCP_DESTROY
_ATTRIBUTE = struct.Struct("=HH")
_MESSAGE_HEADER_BYTES = _MESSAGE_HEADER.size
_IDLE_AND_ACKED = struct.Struct("=I60xQ")  # tcp_info from tcpi_last_ack_recv (ms) to tcpi_bytes_acked
_IDLE_ACKED_AND_RECEIVED = struct.Struct("=I60xQQ")  # and tcpi_bytes_received
_IDLE_OFFSET = 56
_LOOPBACK_FIRST_BYTE, _LOOPBACK6 = 127, bytes(15) + b"\1"
_MIN_INFO_BYTES = 4 + _IDLE_OFFSET + _IDLE_ACKED_AND_RECEIVED.size
_RECEIVE_TIMEOUT = struct.pack("ll", 2, 0)
"""The receive timeout, as a timeval."""


def _dump_request(*states: int) -> bytes:
    """Encode a request for the TCP sockets in these states, each with its tcp_info."""
    state_mask = sum(1 << state for state in states)
    extension_mask = 1 << (_INFO - 1)
    # nlmsghdr: message length, type, flags, sequence number, port ID
    header = struct.pack("=IHHII", 76, _GETSOCK, _REQUEST_DUMP, 1, 0)
    # inet_diag_req: family, two address lengths, extensions, an empty socket ID, states, tables
    return header + struct.pack("=BBBB48xII", socket.AF_INET, 0, 0, extension_mask, state_mask, 0)


_DUMP_REQUEST = _dump_request(ESTABLISHED, LISTEN)
_CONNECTIONS_REQUEST = _dump_request(ESTABLISHED)
"""A much faster request that skips listening sockets, which all namespaces keep in one large table."""

End = tuple[int, bytes, int, bytes]
"""A connection endpoint: local address ID and port, remote address ID and port (big-endian ports)."""
SHIFT = 10
"""An address ID is ``node index << SHIFT``, plus the address's position among the node's addresses."""


_UNLISTED = (1 << SHIFT) - 1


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
    # The low bits hold the position. The modulo turns the marker of an unlisted address into 0.
    return (address & _UNLISTED) % _UNLISTED


def unlisted_address_id(node: int) -> int:
    """Return the ID for any source address that a node uses but does not list as its own."""
    return node << SHIFT | _UNLISTED


def unmap_address(address: bytes) -> bytes:
    """Normalise an IPv4-mapped IPv6 address to the kernel's 16-byte IPv4 form."""
    return address[12:] + bytes(12) if address.startswith(_MAPPED) else address


def address_ids(nodes: Iterable[WatchedNode]) -> dict[bytes, int]:
    """Map each node's IP addresses, in the kernel's 16-byte form, to address IDs.

    An address ID is one integer that identifies a node and one of its addresses. Its high bits are the node's
    index. Its low bits are 0 for the primary address, and 1, 2, … for the secondary ones.

    A secondary address that several nodes share, such as a bridge inside each container, identifies no node
    and is omitted.
    """
    ids: dict[bytes, int] = {}
    secondary_ids: dict[bytes, int] = {}
    for node in nodes:
        primary_id = node.index << SHIFT
        ids |= dict.fromkeys(_encodings(node.address), primary_id)
        # The highest value of the low bits (``_UNLISTED``) is reserved, which limits the number of addresses.
        secondary_addresses = node.others[: _UNLISTED - 1]
        for position, address in enumerate(secondary_addresses, 1):
            for encoded in _encodings(address):
                secondary_ids[encoded] = _AMBIGUOUS if encoded in secondary_ids else primary_id + position
    unambiguous_ids = {
        encoded: address_id for encoded, address_id in secondary_ids.items() if address_id != _AMBIGUOUS
    }
    return unambiguous_ids | ids  # primary addresses take precedence


_AMBIGUOUS = 1 << 62
_MAPPED = bytes(10) + b"\xff\xff"


def _encodings(address: str) -> tuple[bytes, ...]:
    """Return the kernel's encodings of an address. IPv4 has a plain and an IPv4-mapped form."""
    if ":" in address:
        return (socket.inet_pton(socket.AF_INET6, address),)
    packed = socket.inet_aton(address)
    return packed + bytes(12), _MAPPED + packed


def open_diag_socket(nodes: WatchedNodes, node: WatchedNode) -> socket.socket:
    """Open a reusable sock_diag socket in the node's namespace."""
    sock = nodes.open(node, socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_SOCK_DIAG)
    sock.setblocking(True)  # the kernel replies synchronously; a Python timeout would add a poll per call
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, _RECEIVE_TIMEOUT)
    return sock


def open_destroy_socket(nodes: WatchedNodes, node: WatchedNode) -> socket.socket:
    """Subscribe to the TCP sockets that the kernel destroys in the node's namespace, as ``ss -E`` does.

    Sockets from an address to itself, such as those of polls and workloads, are dropped in the kernel.
    """
    sock = nodes.open(node, socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_SOCK_DIAG)
    program = []
    for word in range(4):
        source = _SOURCE_OFFSET + 4 * word
        # ld [source]; tax; ld [target]; jeq x, or else jump to the last instruction
        program += [(0x20, 0, 0, source), (0x07, 0, 0, 0), (0x20, 0, 0, source + 16)]
        program.append((0x1D, 0, 4 * (3 - word) + 1, 0))
    try:
        attach_filter(sock, [*program, (0x06, 0, 0, 0), (0x06, 0, 0, 0xFFFF)])  # ret: drop; ret: accept
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        sock.bind((0, _DESTROY_GROUPS))
    except OSError:
        sock.close()
        raise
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
    """Read the TCP sockets of one node's namespace through ``sock``. Raises Refused if the dump fails.

    Inputs:

    - ``own`` is the index of the node.
    - ``index`` maps raw IP addresses to address IDs, which identify a node and one of its addresses.
    - ``strange`` maps (address, port) to an address ID, for peers that the address alone does not identify.

    Outputs, which are filled in place:

    - ``ends`` gets each connection to another node, with (ms since the last ACK, bytes acknowledged).
    - ``listening`` gets the listening ports, unless ``connections_only`` is set.
    - ``strays`` gets the connections to unknown addresses.
    """
    request = _CONNECTIONS_REQUEST if connections_only else _DUMP_REQUEST
    _request_dump(
        sock,
        buffer,
        lambda length: parse_endpoints(buffer, length, own, index, ends, listening, strange, strays),
        request,
    )


def rows(sock: socket.socket, buffer: bytearray, listening: set[int]) -> list[Row]:
    """Return a namespace's established sockets and fill in ``listening``. Raises Refused."""
    result: list[Row] = []
    _request_dump(sock, buffer, lambda length: _parse_rows(buffer, length, result, listening))
    return result


def closed_rows(sock: socket.socket, buffer: bytearray) -> list[Row]:
    """Return the connections that a namespace closed in the last minute. Raises Refused."""
    result: list[Row] = []
    # A closed connection stays in the TIME_WAIT state for a minute. This dump has no listening sockets.
    request = _dump_request(TIME_WAIT)
    _request_dump(sock, buffer, lambda length: _parse_rows(buffer, length, result, listening=set()), request)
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


def parse_endpoints(
    buffer: bytearray,
    length: int,
    node_index: int,
    address_ids: Mapping[bytes, int],
    ends: dict[End, tuple[int, int]],
    listening: set[int],
    ambiguous: Mapping[tuple[bytes, bytes], int],
    unmatched: list[UnmatchedEndpoint],
) -> bool:
    """Parse one part of the kernel's dump of a node's TCP sockets. Return True if the dump is complete.

    ``buffer`` holds ``length`` bytes of sock_diag messages, one per socket of the node ``node_index``. Each
    socket is added to at most one of three outputs:

    - ``listening`` gets the port of a listening socket.
    - ``ends`` gets a connection to another node, with (ms since the last ACK, bytes acknowledged).
    - ``unmatched`` gets a connection to an unknown address.

    ``address_ids`` maps an IP address to its address ID, whose high bits (``>> SHIFT``) are the index of its
    node. If an address alone does not identify a peer, ``ambiguous`` has its ID by (address, port).
    """
    # Look the methods up once, because the loop runs for every socket.
    unpack_header = _MESSAGE_HEADER.unpack_from
    unpack_socket = _SOCKET.unpack_from
    address_id_of = address_ids.get
    offset = 0
    info_offset = 0  # where a message has its counters (tcp_info), or 0; reused as a guess for the next
    while offset < length:
        size, kind = unpack_header(buffer, offset)
        if kind == _DONE:
            return True
        if kind == _ERROR:
            raise _decode_error(buffer, offset)
        state, port, peer_port, source, target = unpack_socket(buffer, offset + _MESSAGE_HEADER_BYTES)
        if state == LISTEN:
            listening.add(int.from_bytes(port, "big"))
        else:
            peer_id = address_id_of(target)
            if ambiguous:
                peer_id = ambiguous.get((unmap_address(target), peer_port), peer_id)
            if (
                # The peer is another node, and the local address is one of this node's own.
                peer_id is not None
                and peer_id >> SHIFT != node_index
                and (local_id := address_id_of(source)) is not None
                and local_id >> SHIFT == node_index
            ):
                info_offset = _find_tcp_info(buffer, offset, size, info_offset)
                ends[local_id, port, peer_id, peer_port] = (
                    _IDLE_AND_ACKED.unpack_from(buffer, offset + info_offset + _IDLE_OFFSET)
                    if info_offset
                    else (0, 0)
                )
            elif peer_id is None and not _is_loopback(target):
                # The peer is neither a known node nor a loopback address. NAT may hide a node behind it.
                info_offset = _find_tcp_info(buffer, offset, size, info_offset)
                if info_offset:
                    last_ms, acked, received = _IDLE_ACKED_AND_RECEIVED.unpack_from(
                        buffer, offset + info_offset + _IDLE_OFFSET
                    )
                    unmatched.append(
                        UnmatchedEndpoint(node_index, port, peer_port, last_ms, acked, received, target)
                    )
        # Messages are aligned to 4 bytes.
        offset += (size + 3) & ~3
    return False


def _parse_rows(buffer: bytearray, length: int, socket_rows: list[Row], listening: set[int]) -> bool:
    """Parse ``length`` bytes of a sock_diag TCP dump, and return whether they end the dump.

    Add the ports of listening sockets to ``listening``, and all other sockets to ``socket_rows``. Each
    message has a 16-byte netlink header.
    """
    offset, info_offset = 0, 0
    while offset < length:
        size, kind = _MESSAGE_HEADER.unpack_from(buffer, offset)
        if kind == _DONE:
            return True
        if kind == _ERROR:
            raise _decode_error(buffer, offset)
        state, port, peer_port, source, target, inode = _SOCKET_WITH_INODE.unpack_from(buffer, offset + 16)
        if state == LISTEN:
            listening.add(int.from_bytes(port, "big"))
        else:
            info_offset = _find_tcp_info(buffer, offset, size, info_offset)
            idle_ms, acked, received = (
                _IDLE_ACKED_AND_RECEIVED.unpack_from(buffer, offset + info_offset + _IDLE_OFFSET)
                if info_offset
                else (0, 0, 0)
            )
            socket_rows.append(Row(source, port, target, peer_port, inode, (idle_ms, acked), received))
        # Messages are aligned to 4 bytes.
        offset += (size + 3) & ~3
    return False


def _decode_error(buffer: bytearray, offset: int) -> OSError:
    """Return the error that the netlink error message at ``offset`` reports."""
    # A negative errno follows the 16-byte message header.
    code = -struct.unpack_from("=i", buffer, offset + 16)[0]
    return OSError(code or errno.EIO, os.strerror(code or errno.EIO))


def _find_tcp_info(buffer: bytearray, offset: int, size: int, guess: int) -> int:
    """Return the position of tcp_info in the sock_diag message of ``size`` bytes at ``offset``; 0 if absent.

    Try ``guess``, its position in an earlier message, before scanning the attributes. Each attribute starts
    with a 4-byte header (length, type), and is padded to a multiple of 4 bytes.
    """
    unpack = _ATTRIBUTE.unpack_from
    header_bytes = 4
    # ``guess`` points past an attribute's header. ``_MIN_INFO_BYTES`` and ``length`` include the header.
    if guess and guess - header_bytes + _MIN_INFO_BYTES <= size:
        length, kind = unpack(buffer, offset + guess - header_bytes)
        if kind == _INFO and length >= _MIN_INFO_BYTES:
            return guess
    position = 16 + 72  # the attributes follow nlmsghdr and inet_diag_msg
    while position + header_bytes <= size:
        length, kind = unpack(buffer, offset + position)
        if kind == _INFO and length >= _MIN_INFO_BYTES:
            return position + header_bytes
        if length < header_bytes:  # a malformed attribute
            break
        position += (length + 3) & ~3  # round up to a multiple of 4
    return 0


def _is_loopback(address: bytes) -> bool:
    return unmap_address(address)[0] == _LOOPBACK_FIRST_BYTE or address == _LOOPBACK6

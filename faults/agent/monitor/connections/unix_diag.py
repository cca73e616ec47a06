"""The sock_diag wire format for listing the connected Unix sockets of a network namespace.

Network faults do not affect nodes that communicate over Unix sockets. Both endpoints belong to the client's
namespace, so only the owning processes identify the nodes.
"""

from __future__ import annotations

import errno
import socket
import struct

from faults.agent.protocol.reply import Refused

_BY_FAMILY = 20  # SOCK_DIAG_BY_FAMILY
_REQUEST_DUMP = 0x301
_DONE, _ERROR = 3, 2
_ESTABLISHED = 1 << 1
_SHOW, _NAME, _PEER = 0x1 | 0x4, 0, 2  # names and peers
_HEAD = struct.Struct("=IH10x")
_SOCKET = struct.Struct("=4xI8x")  # unix_diag_msg: inode
_ATTRIBUTE = struct.Struct("=HHI")
_DUMP_REQUEST = struct.pack("=IHHII", 40, _BY_FAMILY, _REQUEST_DUMP, 1, 0) + struct.pack(
    "=BBHIIIII", socket.AF_UNIX, 0, 0, _ESTABLISHED, 0, _SHOW, 0, 0
)


def connected(sock: socket.socket, buffer: bytearray) -> dict[int, int]:
    """Return inode → peer inode for named, connected sockets.

    The result is empty if the kernel lacks unix_diag. Raises Refused if the kernel does not respond.
    """
    peers: dict[int, int] = {}
    try:
        sock.send(_DUMP_REQUEST)
        while _read(buffer, sock.recv_into(buffer), peers):
            pass
    except OSError as error:
        raise Refused(f"Unix sockets cannot be read: {error.strerror or error}", "failed") from None
    return peers


def _read(buffer: bytearray, length: int, peers: dict[int, int]) -> bool:
    """Parse one part of a Unix socket dump, the first ``length`` bytes of ``buffer``; True if more follows.

    Each connected socket that is bound to a name is added to ``peers`` (inode → peer inode).
    """
    offset = 0
    while offset < length:
        size, kind = _HEAD.unpack_from(buffer, offset)
        if kind in (_DONE, _ERROR):
            return False
        # A message has a 16-byte netlink header, a 16-byte unix_diag_msg, and attributes padded to 4 bytes.
        (inode,) = _SOCKET.unpack_from(buffer, offset + 16)
        position = offset + 32  # of the first attribute
        has_name = False
        peer = None
        while position + _ATTRIBUTE.size <= offset + size:
            attribute_size, attribute_type, value = _ATTRIBUTE.unpack_from(buffer, position)
            if attribute_type == _NAME:
                has_name = True
            elif attribute_type == _PEER:
                peer = value
            if attribute_size < 4:  # shorter than an attribute's own header
                raise OSError(errno.EBADMSG, "the kernel's sock_diag response is malformed")
            position += (attribute_size + 3) & ~3  # round up to a multiple of 4
        if has_name and peer is not None:
            peers[inode] = peer
        offset += (size + 3) & ~3  # messages are padded in the same way
    return True

"""The NFQUEUE netlink protocol, and raw sockets for sending duplicate packets."""

from __future__ import annotations

import socket
import struct
from typing import NamedTuple

from faults.agent.conditions.links.classifier import BULK
from faults.agent.kernel.netlink import ACK, REQUEST, Netlink, attr, message

ACCEPT, DROP = 1, 0
_SUBSYSTEM = 3 << 8
_PACKET, _VERDICT, _CONFIG = 0, 1, 2
_NETLINK_NETFILTER, _SOL_NETLINK, _NETLINK_NO_ENOBUFS = 12, 270, 5
_BIND, _COPY_PACKET, _WHOLE_PIECES = 1, 2, 4
_HEAD = 40
"""Bytes copied from each bulk packet: enough to include the IPv6 addresses."""
_MOST_BYTES = 0xFFFF
_ALL = 0xFFFF_FFFF
_MOST_WAITING = 1 << 18
_BUFFER = 64 << 20
_AT_ONCE = 96 << 10
_MARK, _LENGTH, _BYTES = 3, 13, 10
_FIRST = 32
"""Offset of the first netlink attribute after NFQA_PACKET_HDR."""


class Packet(NamedTuple):
    """A queued packet. ``data`` is only its header in the bulk queue, otherwise the whole packet."""

    id: int
    mark: int
    size: int
    data: bytes


class Queue:
    """An NFQUEUE queue in the current network namespace. Raises OSError if it cannot be bound."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.lost = 0
        """Packets that the kernel dropped because they were not read in time."""
        self._last_id = 0
        self._netlink = Netlink(_NETLINK_NETFILTER, _BUFFER)
        self._buffer = bytearray(_MOST_BYTES + 1024)
        bulk = number == BULK
        try:
            self._netlink.socket.setsockopt(_SOL_NETLINK, _NETLINK_NO_ENOBUFS, 1)
            for body in (
                attr(1, struct.pack(">BBH", _BIND, 0, 0)),
                attr(2, struct.pack(">IB", _HEAD if bulk else _MOST_BYTES, _COPY_PACKET)),
                attr(3, struct.pack(">I", _MOST_WAITING)),
                # NFQA_CFG_FLAGS, then NFQA_CFG_MASK, which selects the flags to change.
                attr(5, struct.pack(">I", _WHOLE_PIECES if bulk else 0))
                + attr(4, struct.pack(">I", _WHOLE_PIECES)),
            ):
                self._netlink.transact([_message(number, _CONFIG, body, REQUEST | ACK)])
        except OSError:
            self._netlink.close()
            raise
        self._netlink.socket.setblocking(False)
        self._accept = _verdict(number, ACCEPT)
        self._drop = _verdict(number, DROP)

    def fileno(self) -> int:
        """Return the socket's file descriptor."""
        return self._netlink.socket.fileno()

    def receive(self) -> Packet | None:
        """Read the next queued packet, or return None if there is none."""
        buffer = self._buffer
        unpack = struct.unpack_from
        while True:
            try:
                size = self._netlink.socket.recv_into(buffer)
            except BlockingIOError:
                return None
            if buffer[5] == _SUBSYSTEM >> 8 and buffer[4] == _PACKET:
                break  # other messages are errors for verdicts on packets that no longer exist
        mark = length = 0
        data = b""
        at = _FIRST
        while at + 4 <= size:
            long, kind = unpack("=HH", buffer, at)
            if kind == _MARK:
                (mark,) = unpack(">I", buffer, at + 4)
            elif kind == _LENGTH:
                (length,) = unpack(">I", buffer, at + 4)
            elif kind == _BYTES:
                data = bytes(buffer[at + 4 : at + long])
            at += (long + 3) & ~3
        (number,) = unpack(">I", buffer, 24)
        self.lost += (number - self._last_id - 1) & _ALL  # dropped packets leave gaps in the IDs
        self._last_id = number
        return Packet(number, mark, length or len(data), data)

    def accept(self, packet: Packet) -> bytes:
        """Build an accept verdict for ``send``."""
        return self._accept + struct.pack(">I", packet.id)

    def accept_changed(self, packet: Packet, data: bytes) -> bytes:
        """Build an accept verdict that replaces the packet's contents with ``data``."""
        head = attr(2, struct.pack(">II", ACCEPT, packet.id))
        return _message(self.number, _VERDICT, attr(_MARK, bytes(4)) + attr(_BYTES, data) + head, REQUEST)

    def drop(self, packet: Packet) -> bytes:
        """Build a drop verdict for ``send``."""
        return self._drop + struct.pack(">I", packet.id)

    def send(self, verdicts: list[bytes]) -> None:
        """Send verdicts to the kernel, in order."""
        at, size = 0, 0
        for i, one in enumerate(verdicts):
            if size + len(one) > _AT_ONCE:
                self._netlink.socket.send(b"".join(verdicts[at:i]))
                at, size = i, 0
            size += len(one)
        if at < len(verdicts):
            self._netlink.socket.send(b"".join(verdicts[at:]))

    def close(self) -> None:
        """Close the queue, dropping any packets still in it."""
        self._netlink.close()


class Sender:
    """Raw sockets that send duplicates from the network namespace in which they were created."""

    def __init__(self) -> None:
        self._sockets = {
            4: socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.IPPROTO_RAW)
        }
        try:
            six = socket.socket(socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.IPPROTO_RAW)
        except OSError:
            return  # a kernel without IPv6
        self._sockets[6] = six

    def send(self, packet: bytes) -> None:
        """Send a packet to the destination in its IP header, dropping it on error."""
        version = packet[0] >> 4
        try:
            if version == 4:
                self._sockets[4].sendto(packet, (socket.inet_ntoa(packet[16:20]), 0))
            else:
                to = socket.inet_ntop(socket.AF_INET6, packet[24:40])
                self._sockets[6].sendto(packet, (to, 0))
        except (OSError, KeyError):
            return

    def close(self) -> None:
        """Close the sockets."""
        for one in self._sockets.values():
            one.close()


def _message(queue: int, kind: int, body: bytes, flags: int) -> bytes:
    return message(_SUBSYSTEM | kind, flags, struct.pack(">BBH", 0, 0, queue) + body)


def _verdict(queue: int, code: int) -> bytes:
    """Encode a verdict that clears the class mark, without the trailing four-byte packet ID."""
    body = attr(_MARK, bytes(4)) + attr(2, struct.pack(">II", code, 0))
    return _message(queue, _VERDICT, body, REQUEST)[:-4]

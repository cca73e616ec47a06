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
_BIND, _COPY_PACKET, _NFQA_CFG_F_GSO = 1, 2, 4
_HEADER_BYTES = 40
"""Bytes copied from each bulk packet: enough to include the IPv6 addresses."""
_MAX_PACKET_BYTES = 0xFFFF
_U32_MASK = 0xFFFF_FFFF
_MAX_QUEUE_LENGTH = 1 << 18
_BUFFER = 64 << 20
_MAX_SEND_BYTES = 96 << 10
_NFQA_MARK, _NFQA_CAP_LEN, _NFQA_PAYLOAD = 3, 13, 10
_NFQA_VERDICT_HDR = 2
_FIRST_ATTRIBUTE_OFFSET = 32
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
        """Bind and configure the queue with this number."""
        self.number = number
        self.lost = 0
        """Packets that the kernel dropped because they were not read in time."""
        self._last_id = 0
        self._netlink = Netlink(_NETLINK_NETFILTER, _BUFFER)
        self._buffer = bytearray(_MAX_PACKET_BYTES + 1024)
        bulk = number == BULK  # this queue copies only headers, and leaves GSO packets unsegmented
        copied_bytes = _HEADER_BYTES if bulk else _MAX_PACKET_BYTES
        bind = attr(1, struct.pack(">BBH", _BIND, 0, 0))  # NFQA_CFG_CMD
        copy_mode = attr(2, struct.pack(">IB", copied_bytes, _COPY_PACKET))  # NFQA_CFG_PARAMS
        max_length = attr(3, struct.pack(">I", _MAX_QUEUE_LENGTH))  # NFQA_CFG_QUEUE_MAXLEN
        flags = attr(5, struct.pack(">I", _NFQA_CFG_F_GSO if bulk else 0))  # NFQA_CFG_FLAGS
        flags_to_change = attr(4, struct.pack(">I", _NFQA_CFG_F_GSO))  # NFQA_CFG_MASK
        try:
            # An overflow must not fail a read; it is counted in ``lost`` instead.
            self._netlink.socket.setsockopt(_SOL_NETLINK, _NETLINK_NO_ENOBUFS, 1)
            for body in (bind, copy_mode, max_length, flags + flags_to_change):
                self._netlink.transact([_message(number, _CONFIG, body, REQUEST | ACK)])
        except OSError:
            self._netlink.close()
            raise
        self._netlink.socket.setblocking(False)
        # Encode both verdicts once. Only the packet's ID has to be appended.
        self._accept_prefix = _verdict(number, ACCEPT)
        self._drop_prefix = _verdict(number, DROP)

    def fileno(self) -> int:
        """Return the socket's file descriptor."""
        return self._netlink.socket.fileno()

    def receive(self) -> Packet | None:
        """Read the next queued packet, or return None if there is none."""
        buffer = self._buffer
        unpack = struct.unpack_from
        while True:
            try:
                message_size = self._netlink.socket.recv_into(buffer)
            except BlockingIOError:
                return None
            # Bytes 4 and 5 are the netlink message type: the message, then the subsystem.
            if buffer[5] == _SUBSYSTEM >> 8 and buffer[4] == _PACKET:
                break  # other messages are errors for verdicts on packets that no longer exist
        # Walk the attributes. Each has a 4-byte header (its size and type), followed by its value.
        mark = original_size = 0
        data = b""
        offset = _FIRST_ATTRIBUTE_OFFSET
        while offset + 4 <= message_size:
            attribute_size, attribute_type = unpack("=HH", buffer, offset)
            if attribute_type == _NFQA_MARK:
                (mark,) = unpack(">I", buffer, offset + 4)
            elif attribute_type == _NFQA_CAP_LEN:  # present only if the payload was truncated
                (original_size,) = unpack(">I", buffer, offset + 4)
            elif attribute_type == _NFQA_PAYLOAD:
                data = bytes(buffer[offset + 4 : offset + attribute_size])
            offset += (attribute_size + 3) & ~3  # attributes are aligned to 4 bytes
        (packet_id,) = unpack(">I", buffer, 24)  # the first field of NFQA_PACKET_HDR
        self.lost += (packet_id - self._last_id - 1) & _U32_MASK  # dropped packets leave gaps in the IDs
        self._last_id = packet_id
        return Packet(packet_id, mark, original_size or len(data), data)

    def accept(self, packet: Packet) -> bytes:
        """Build an accept verdict for ``send``."""
        return self._accept_prefix + struct.pack(">I", packet.id)

    def accept_changed(self, packet: Packet, data: bytes) -> bytes:
        """Build an accept verdict that replaces the packet's contents with ``data``."""
        # The zero mark below clears the packet's traffic class.
        verdict_header = attr(_NFQA_VERDICT_HDR, struct.pack(">II", ACCEPT, packet.id))
        return _message(
            self.number,
            _VERDICT,
            attr(_NFQA_MARK, bytes(4)) + attr(_NFQA_PAYLOAD, data) + verdict_header,
            REQUEST,
        )

    def drop(self, packet: Packet) -> bytes:
        """Build a drop verdict for ``send``."""
        return self._drop_prefix + struct.pack(">I", packet.id)

    def send(self, verdicts: list[bytes]) -> None:
        """Send verdicts to the kernel in order, in batches of limited size."""
        batch_start, batch_size = 0, 0
        for i, verdict in enumerate(verdicts):
            if batch_size + len(verdict) > _MAX_SEND_BYTES:
                self._netlink.socket.send(b"".join(verdicts[batch_start:i]))
                batch_start, batch_size = i, 0
            batch_size += len(verdict)
        if batch_start < len(verdicts):
            self._netlink.socket.send(b"".join(verdicts[batch_start:]))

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
            ipv6_socket = socket.socket(
                socket.AF_INET6, socket.SOCK_RAW | socket.SOCK_CLOEXEC, socket.IPPROTO_RAW
            )
        except OSError:
            return  # a kernel without IPv6
        self._sockets[6] = ipv6_socket

    def send(self, packet: bytes) -> None:
        """Send a packet to the destination in its IP header, dropping it on error."""
        # The version is in the first four bits. The slices below are the header's destination address.
        version = packet[0] >> 4
        try:
            if version == 4:
                self._sockets[4].sendto(packet, (socket.inet_ntoa(packet[16:20]), 0))
            else:
                destination = socket.inet_ntop(socket.AF_INET6, packet[24:40])
                self._sockets[6].sendto(packet, (destination, 0))
        except (OSError, KeyError):  # KeyError: the kernel has no IPv6
            return

    def close(self) -> None:
        """Close the sockets."""
        for raw_socket in self._sockets.values():
            raw_socket.close()


def _message(queue: int, kind: int, body: bytes, flags: int) -> bytes:
    """Encode an NFQUEUE netlink message for a queue."""
    return message(_SUBSYSTEM | kind, flags, struct.pack(">BBH", 0, 0, queue) + body)


def _verdict(queue: int, code: int) -> bytes:
    """Encode a verdict that clears the class mark, without the trailing four-byte packet ID."""
    # The 0 is a placeholder for the packet ID, so that the encoded lengths include it.
    body = attr(_NFQA_MARK, bytes(4)) + attr(_NFQA_VERDICT_HDR, struct.pack(">II", code, 0))
    return _message(queue, _VERDICT, body, REQUEST)[:-4]

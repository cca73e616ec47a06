"""Crafted packets that probe a node's real ports without reaching its programs.

To a packet filter they look like the node's own TCP or UDP traffic. A raw socket at the destination receives
a copy, and the kernel discards the original: the TCP segment belongs to no connection (nor does the resulting
RST), and the UDP datagram has a bad checksum. So a port can be probed with or without a listener.
A listener responds to a SYN, but the sender's kernel resets the handshake before a program can accept it.

If a firewall drops such packets, only the probes of another protocol or direction can verify a cut.
"""

from __future__ import annotations

import contextlib
import socket
import struct
from typing import NamedTuple

from faults.agent.kernel.syscalls import attach_filter
from faults.agent.worker.node_registry import WatchedNode, WatchedNodes

TCP, UDP = int(socket.IPPROTO_TCP), int(socket.IPPROTO_UDP)
_NAMES = {TCP: "tcp", UDP: "udp"}
_HEADER_BYTES = {TCP: 20, UDP: 8}
PROBE_PREFIX = b"SeaT"
"""The payload prefix of probe packets."""
SYN, _ACK = 0x02, 0x10
_IP_PKTINFO, _SO_RCVBUFFORCE = 8, 33
_BUFFER = 4 << 20
_CORRUPTION_MASK = 0x5A5A
MOST = 60 + 20 + 64
"""The maximum packet size in bytes, including headers."""


class PortProbe(NamedTuple):
    """A kind of port probe. ``to`` is True if ``port`` is the destination, False if the source."""

    port: str | int
    protocol: int
    to: bool

    @property
    def name(self) -> str:
        """The probe's name in the agent protocol."""
        return f"{_NAMES[self.protocol]} {'to' if self.to else 'from'}"


class Path(NamedTuple):
    """Both ends of a packet: addresses and ports. ``flags`` apply to TCP."""

    protocol: int
    here: str
    from_port: int
    there: str
    to_port: int
    flags: int = _ACK

    def send(self, sock: socket.socket, data: bytes, prefix: bytes = PROBE_PREFIX) -> None:
        """Send a probe through a raw socket, from the address ``here`` to ``there``. Raises OSError."""
        # The PKTINFO control message selects the packet's source address. Its other fields, the interface
        # index and (for IPv4) the destination, are four zero bytes each.
        source = socket.inet_pton(sock.family, self.here)
        if sock.family == socket.AF_INET:
            packet_info = (socket.IPPROTO_IP, _IP_PKTINFO, bytes(4) + source + bytes(4))
        else:
            packet_info = (socket.IPPROTO_IPV6, socket.IPV6_PKTINFO, source + bytes(4))
        sock.sendmsg([self.encapsulate(data, prefix)], [packet_info], 0, (self.there, 0))

    def encapsulate(self, data: bytes, prefix: bytes = PROBE_PREFIX) -> bytes:
        """Prepend the transport header and the probe prefix to ``data``."""
        data = prefix + data
        if self.protocol == TCP:
            header = struct.pack(
                ">HHIIBBHHH",
                self.from_port,
                self.to_port,
                1,  # sequence number
                int(self.flags == _ACK),  # acknowledgement number
                5 << 4,  # header length: five 32-bit words
                self.flags,
                1024,  # window
                0,  # checksum, at bytes 16 and 17, which is filled in below
                0,  # urgent pointer
            )
            return header[:16] + self._checksum(header + data) + header[18:] + data
        # A UDP header has the ports, the total length, and the checksum in its last two bytes.
        header = struct.pack(">HHHH", self.from_port, self.to_port, 8 + len(data), 0)
        # Corrupt the UDP checksum, so that no program receives the datagram. 0 would mean no checksum.
        (valid_checksum,) = struct.unpack(">H", self._checksum(header + data))
        wrong_checksum = (valid_checksum ^ _CORRUPTION_MASK) or 1
        return header[:6] + struct.pack(">H", wrong_checksum) + data

    def _checksum(self, packet: bytes) -> bytes:
        """Compute the TCP or UDP checksum: the complement of the one's-complement sum of 16-bit words.

        It includes the pseudo-header, with the source address ``here`` and the destination ``there``.
        """
        family = _family(self.here)
        addresses = socket.inet_pton(family, self.here) + socket.inet_pton(family, self.there)
        covered = addresses + struct.pack(">II", self.protocol, len(packet)) + packet
        covered += bytes(len(covered) % 2)  # pad to whole words
        total = sum(struct.unpack(f">{len(covered) // 2}H", covered))
        while total >> 16:  # add the carry back in
            total = (total & 0xFFFF) + (total >> 16)
        return struct.pack(">H", ~total & 0xFFFF)


def probe_payload(protocol: int, family: int, packet: bytes, prefix: bytes = PROBE_PREFIX) -> bytes:
    """Return the payload of a probe packet, or empty bytes for any other packet."""
    # Only IPv4 raw sockets deliver the IP header. Its first byte's low bits are its length in 4-byte words.
    ip_header_size = 4 * (packet[0] & 15) if family == socket.AF_INET and packet else 0
    payload = packet[ip_header_size + _HEADER_BYTES[protocol] :]
    return payload[len(prefix) :] if payload.startswith(prefix) else b""


def open_raw_socket(
    nodes: WatchedNodes, node: WatchedNode, protocol: int, prefix: bytes = PROBE_PREFIX
) -> socket.socket:
    """Open a raw socket that sends and receives probes in the node's network namespace.

    Raises Refused, or OSError if raw sockets are not permitted.
    """
    sock = nodes.open(node, node.family, socket.SOCK_RAW, protocol)
    try:
        _attach_probe_filter(sock, protocol, prefix)
    except OSError:
        sock.close()
        raise
    # Enlarge the receive buffer beyond the system limit if permitted, which takes CAP_NET_ADMIN.
    with contextlib.suppress(PermissionError):
        sock.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER)
    return sock


def _attach_probe_filter(sock: socket.socket, protocol: int, prefix: bytes) -> None:
    """Attach a BPF filter that accepts only probes. Raw IPv4 sockets also see the IP header."""
    offset = _HEADER_BYTES[protocol]
    (prefix_word,) = struct.unpack(">I", prefix)
    load = [(0x20, 0, 0, offset)]  # ld [offset]
    if sock.family == socket.AF_INET:
        load = [(0xB1, 0, 0, 0), (0x40, 0, 0, offset)]  # ldx 4*([0]&0xf); ld [x + offset]
    program = [
        *load,
        (0x15, 0, 1, prefix_word),  # jeq: skip the next instruction unless the payload has the prefix
        (0x06, 0, 0, 0xFFFF),  # ret: accept the packet
        (0x06, 0, 0, 0),  # ret: drop it
    ]
    attach_filter(sock, program)


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET

"""Netlink encoding, a netlink socket, and the rtnetlink messages that the agent uses.

Callers such as ``lab_network`` decide which objects to create in which namespace. Failures raise OSError,
with the kernel's extended ACK message if there is one.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterable, Iterator
from typing import NamedTuple

REQUEST, ACK, CREATE, EXCL, DUMP = 0x1, 0x4, 0x400, 0x200, 0x300
NLMSG_ERROR, NLMSG_DONE = 2, 3
NEW = REQUEST | ACK | CREATE | EXCL

RTM_NEWLINK, RTM_DELLINK, RTM_NEWADDR, RTM_NEWROUTE, RTM_NEWNEIGH = 16, 17, 20, 24, 28
RTM_NEWQDISC, RTM_DELQDISC, RTM_GETQDISC, RTM_NEWTCLASS, RTM_DELTCLASS = 36, 37, 38, 40, 41
TC_ROOT = 0xFFFF_FFFF
IFF_UP = 1
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_LINKINFO, _IFLA_GROUP, _IFLA_NET_NS_FD = 1, 3, 18, 27, 28
_IFLA_MTU, _IFLA_NUM_TX_QUEUES, _IFLA_NUM_RX_QUEUES, _IFLA_LINK_NETNSID = 4, 31, 32, 37
_RTM_GETLINK = 18
_NESTED = 0x8000
_NUD_PERMANENT = 0x80
SCOPE_UNIVERSE, SCOPE_LINK = 0, 253

_SOL_NETLINK, _NETLINK_CAP_ACK, _NETLINK_EXT_ACK = 270, 10, 11
_SO_SNDBUFFORCE, _SO_RCVBUFFORCE = 32, 33
_CHUNK = 48_000
"""Maximum bytes per send. This fits the default send buffer, which unprivileged users cannot exceed."""


def attr(kind: int, data: bytes = b"") -> bytes:
    """Encode a netlink attribute, padded to a multiple of four bytes."""
    size = len(data) + 4  # includes the 4-byte header, but not the padding
    padding = b"\0" * (-size % 4)
    return struct.pack("=HH", size, kind) + data + padding


def nest(kind: int, *parts: bytes) -> bytes:
    """Encode a nested attribute."""
    return attr(kind | _NESTED, b"".join(parts))


def u32(value: int) -> bytes:
    """Encode a 32-bit unsigned integer in host byte order."""
    return struct.pack("=I", value)


def text(value: str) -> bytes:
    """Encode a NUL-terminated string."""
    return value.encode() + b"\0"


def message(kind: int, flags: int, body: bytes, sequence: int = 0) -> bytes:
    """Encode a netlink message with its header."""
    # The 16-byte struct nlmsghdr: total length, type, flags, sequence number, and port ID (0).
    return struct.pack("=IHHII", 16 + len(body), kind, flags, sequence, 0) + body


def attributes(data: bytes) -> dict[int, bytes]:
    """Decode attributes by type. If a type repeats, the last value wins."""
    return dict(each(data))


def each(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield each netlink attribute in ``data`` as (type, payload)."""
    offset = 0
    while offset + 4 <= len(data):
        size, kind = struct.unpack_from("=HH", data, offset)
        if size < 4:
            return
        yield kind & 0x3FFF, data[offset + 4 : offset + size]  # the top two bits of the type are flags
        offset += (size + 3) & ~3  # attributes are aligned to 4 bytes


class Netlink:
    """A netlink socket, permanently bound to the network namespace in which it was opened."""

    def __init__(self, protocol: int = socket.NETLINK_ROUTE, buffer: int = 4 << 20) -> None:
        """Open the socket, with send and receive buffers of ``buffer`` bytes each."""
        socket_type = socket.SOCK_RAW | socket.SOCK_CLOEXEC
        self.socket = socket.socket(socket.AF_NETLINK, socket_type, protocol)
        for privileged_option, option in (
            (_SO_RCVBUFFORCE, socket.SO_RCVBUF),
            (_SO_SNDBUFFORCE, socket.SO_SNDBUF),
        ):
            try:
                self.socket.setsockopt(socket.SOL_SOCKET, privileged_option, buffer)
            except PermissionError:  # unprivileged: the size is capped at the system maximum
                self.socket.setsockopt(socket.SOL_SOCKET, option, buffer)
        # Make ACKs omit the request's payload (CAP_ACK), and include the kernel's error text (EXT_ACK).
        self.socket.setsockopt(_SOL_NETLINK, _NETLINK_CAP_ACK, 1)
        self.socket.setsockopt(_SOL_NETLINK, _NETLINK_EXT_ACK, 1)
        self.socket.bind((0, 0))  # the kernel assigns the address; no multicast groups
        self._sequence = 0

    def close(self) -> None:
        """Close the socket."""
        self.socket.close()

    def send(self, messages: Iterable[bytes]) -> int:
        """Send messages in one call and return their count. Each message must request an ACK."""
        batch = list(messages)
        self.socket.send(b"".join(batch))
        return len(batch)

    def acknowledged(self, count: int) -> None:
        """Read ``count`` ACKs, then raise the first error among them."""
        problem: OSError | None = None
        while count:
            for kind, _, _, body in split(self.socket.recv(1 << 16)):
                if kind == NLMSG_ERROR:  # an ACK is an error message whose code is 0
                    count -= 1
                    problem = problem or error_of(body)
        if problem:
            raise problem

    def transact(self, messages: Iterable[bytes]) -> None:
        """Send all messages in as few calls as possible and wait for every acknowledgement."""
        batch: list[bytes] = []
        batch_size = 0
        for encoded in messages:
            if batch and batch_size + len(encoded) > _CHUNK:
                self.acknowledged(self.send(batch))
                batch, batch_size = [], 0
            batch.append(encoded)
            batch_size += len(encoded)
        if batch:
            self.acknowledged(self.send(batch))

    def ask(self, kind: int, flags: int, body: bytes) -> list[bytes]:
        """Send a request and return the response bodies (all parts, if ``flags`` has ``DUMP``)."""
        self._sequence += 1
        self.socket.send(message(kind, REQUEST | flags, body, self._sequence))
        replies: list[bytes] = []
        while True:
            for message_type, _, sequence, data in split(self.socket.recv(1 << 18)):
                if sequence != self._sequence:
                    continue  # left over from an interrupted exchange
                if message_type == NLMSG_DONE:
                    return replies
                if message_type == NLMSG_ERROR:
                    problem = error_of(data)
                    if problem:
                        raise problem
                    return replies
                replies.append(data)
                is_dump = (flags & DUMP) == DUMP
                if not is_dump:  # only a dump has several parts
                    return replies


def split(data: bytes) -> Iterator[tuple[int, int, int, bytes]]:
    """Yield the messages in a received buffer as (type, flags, sequence, body)."""
    offset = 0
    while offset + 16 <= len(data):  # a header has 16 bytes
        size, kind, flags, sequence = struct.unpack_from("=IHHI", data, offset)
        yield kind, flags, sequence, data[offset + 16 : offset + size]
        offset += (size + 3) & ~3  # messages are aligned to 4 bytes


def error_of(body: bytes) -> OSError | None:
    """Return an ACK's error, including any extended ACK message, or None for success."""
    code = -struct.unpack_from("=i", body)[0]
    if not code:
        return None
    # After the error code and the request's header (20 bytes), attribute 1 is the kernel's message.
    detail = attributes(body[20:]).get(1, b"").rstrip(b"\0").decode(errors="replace")
    return OSError(code, os.strerror(code) + (f" ({detail})" if detail else ""))


def _link_header(index: int = 0, flags: int = 0, change: int = 0) -> bytes:
    """Encode a ``struct ifinfomsg``. ``change`` is the mask of the flags to set."""
    return struct.pack("=BxHiII", 0, 0, index, flags, change)


def veth(name: str, address: bytes, peer: str, peer_address: bytes, peer_namespace: int, group: int) -> bytes:
    """Build a request that creates a veth pair. ``address`` and ``peer_address`` are the MAC addresses.

    The interface ``name`` is created up, in the socket's namespace and in the interface group ``group``. The
    interface ``peer`` is created down, in the namespace whose file descriptor is ``peer_namespace``.
    """
    queues = attr(_IFLA_NUM_TX_QUEUES, u32(1)) + attr(_IFLA_NUM_RX_QUEUES, u32(1))
    peer_link = (
        _link_header()
        + attr(_IFLA_IFNAME, text(peer))
        + attr(_IFLA_ADDRESS, peer_address)
        + attr(_IFLA_NET_NS_FD, u32(peer_namespace))
        + queues
    )
    # IFLA_LINKINFO has IFLA_INFO_KIND (1) and IFLA_INFO_DATA (2), which holds VETH_INFO_PEER (1).
    body = (
        _link_header(flags=IFF_UP, change=IFF_UP)
        + attr(_IFLA_IFNAME, text(name))
        + attr(_IFLA_ADDRESS, address)
        + attr(_IFLA_GROUP, u32(group))
        + queues
        + nest(_IFLA_LINKINFO, attr(1, b"veth\0"), nest(2, attr(1, peer_link)))
    )
    return message(RTM_NEWLINK, NEW, body)


def link_up(index: int) -> bytes:
    """Build a netlink request that brings a network interface up."""
    return message(RTM_NEWLINK, REQUEST | ACK, _link_header(index, IFF_UP, IFF_UP))


def delete_group(group: int) -> bytes:
    """Build a netlink request that deletes all network interfaces in an interface group."""
    return message(RTM_DELLINK, REQUEST | ACK, _link_header() + attr(_IFLA_GROUP, u32(group)))


def address(index: int, ip: bytes, prefix: int) -> bytes:
    """Build a netlink request that assigns an IPv4 address to a network interface."""
    # struct ifaddrmsg, then IFA_LOCAL (2) and IFA_ADDRESS (1).
    body = struct.pack("=BBBBi", socket.AF_INET, prefix, 0, 0, index) + attr(2, ip) + attr(1, ip)
    return message(RTM_NEWADDR, NEW, body)


def route(to: bytes | None, link: int, *, via: bytes | None = None) -> bytes:
    """Build a netlink request that adds a route through interface ``link``, optionally ``via`` a gateway.

    ``to`` is one packed IPv4 address, or None for the default route.
    """
    prefix_length = 32 if to else 0
    scope = SCOPE_UNIVERSE if via else SCOPE_LINK
    # struct rtmsg for the main table (254), a static route (4) and the unicast type (1).
    body = struct.pack("=BBBBBBBBI", socket.AF_INET, prefix_length, 0, 0, 254, 4, scope, 1, 0)
    # RTA_DST (1), RTA_GATEWAY (5) and RTA_OIF (4).
    body += (attr(1, to) if to else b"") + (attr(5, via) if via else b"") + attr(4, u32(link))
    return message(RTM_NEWROUTE, NEW, body)


def neighbour(link: int, ip: bytes, hardware: bytes) -> bytes:
    """Build a netlink request that adds a permanent neighbour entry, which avoids ARP requests."""
    body = struct.pack("=BxxxiHBB", socket.AF_INET, link, _NUD_PERMANENT, 0, 0)
    # NDA_DST (1) is the IP address, and NDA_LLADDR (2) the MAC address.
    return message(RTM_NEWNEIGH, NEW, body + attr(1, ip) + attr(2, hardware))


def _traffic_header(link: int, handle: int, parent: int) -> bytes:
    """Encode a ``struct tcmsg``. The attributes TCA_KIND (1) and TCA_OPTIONS (2) may follow it."""
    return struct.pack("=BxxxiIII", 0, link, handle, parent, 0)


def add_qdisc(link: int, kind: str, options: bytes, *, parent: int = TC_ROOT, handle: int = 0) -> bytes:
    """Build a request that adds a qdisc to interface ``link``. It fails if the parent already has one."""
    # The attributes are TCA_KIND (1) and TCA_OPTIONS (2).
    body = _traffic_header(link, handle, parent) + attr(1, text(kind)) + attr(2, options)
    return message(RTM_NEWQDISC, NEW, body)


def delete_qdisc(link: int, *, parent: int = TC_ROOT, handle: int = 0) -> bytes:
    """Build a request that deletes a qdisc of interface ``link``, with its descendants."""
    return message(RTM_DELQDISC, REQUEST | ACK, _traffic_header(link, handle, parent))


def traffic_class(link: int, number: int, parent: int, kind: str, options: bytes) -> bytes:
    """Build a request that adds a class with handle ``number`` to a ``kind`` qdisc of interface ``link``."""
    # The attributes are TCA_KIND (1) and TCA_OPTIONS (2).
    body = _traffic_header(link, number, parent) + attr(1, text(kind)) + attr(2, options)
    return message(RTM_NEWTCLASS, NEW, body)


def delete_class(link: int, number: int) -> bytes:
    """Build a request that deletes a class and its leaf qdisc. It fails while the class has child classes."""
    return message(RTM_DELTCLASS, REQUEST | ACK, _traffic_header(link, number, 0))


class Interface(NamedTuple):
    """A network interface. ``kind`` is its driver, and ``master_kind`` that of its bridge or bond."""

    link: int
    mtu: int
    kind: str
    master_kind: str
    leaves_namespace: bool


def list_interfaces(socket_: Netlink, link: int = 0) -> list[Interface]:
    """List the interface with index ``link``, or all of the socket's namespace if it is 0."""
    interfaces = []
    for body in socket_.ask(_RTM_GETLINK, 0 if link else DUMP, _link_header(link)):
        fields = attributes(body[16:])
        info = attributes(fields.get(_IFLA_LINKINFO, b""))  # IFLA_INFO_KIND (1), IFLA_INFO_SLAVE_KIND (4)
        kind, master_kind = (info.get(key, b"").rstrip(b"\0").decode() for key in (1, 4))
        index, mtu = struct.unpack("=iI", body[4:8] + fields[_IFLA_MTU])
        interfaces.append(Interface(index, mtu, kind, master_kind, _IFLA_LINK_NETNSID in fields))
    return interfaces


class Qdisc(NamedTuple):
    """A queueing discipline as the kernel describes it."""

    link: int
    handle: int
    parent: int
    kind: str
    options: bytes


def list_qdiscs(socket_: Netlink, link: int = 0) -> list[Qdisc]:
    """List the qdiscs of the interface with index ``link``, or of the socket's whole namespace if it is 0."""
    qdiscs = []
    for body in socket_.ask(RTM_GETQDISC, DUMP, _traffic_header(0, 0, 0)):
        index, handle, parent = struct.unpack_from("=iII", body, 4)  # skip the address family and padding
        if link in (0, index):
            # The 20-byte struct tcmsg is followed by TCA_KIND (1) and TCA_OPTIONS (2).
            fields = attributes(body[20:])
            kind = fields.get(1, b"").rstrip(b"\0").decode()
            qdiscs.append(Qdisc(index, handle, parent, kind, fields.get(2, b"")))
    return qdiscs

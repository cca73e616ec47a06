"""Reads a network namespace's address translations from the kernel's connection tracking (ctnetlink)."""

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Iterator
from typing import NamedTuple

from faults.agent.kernel import netlink

SOURCE_NAT, DESTINATION_NAT = 0x10, 0x20
ANY_STATUS = 0
_NETLINK_NETFILTER = 12
_GET = 1 << 8 | 1  # NFNL_SUBSYS_CTNETLINK, IPCTNL_MSG_CT_GET
_ORIGINAL, _REPLY, _STATUS, _PROTOCOL_INFO, _STATUS_MASK = 1, 2, 3, 4, 26
_ASSURED = 0x4
_CLOSED = (b"\x07", b"\x08")  # TIME_WAIT and CLOSE

Endpoint = tuple[str, int]


class Translation(NamedTuple):
    """A TCP or UDP flow from ``client`` to ``dialled``. It reaches ``server``, which sees ``masked``."""

    client: Endpoint
    dialled: Endpoint
    server: Endpoint
    masked: Endpoint
    is_finished: bool = False
    """Whether it is a TCP connection that was established, and has ended."""
    is_udp: bool = False


def is_in_use() -> bool:
    """Return whether this namespace tracks any connection. Unlike a dump, this loads no kernel module."""
    with contextlib.suppress(OSError), open("/proc/sys/net/netfilter/nf_conntrack_count") as file:
        return file.read().strip() != "0"
    return False


def has_virtual_servers() -> bool:
    """Return whether this namespace uses IPVS, which translates flows without setting a NAT bit."""
    with contextlib.suppress(OSError), open("/proc/thread-self/net/ip_vs") as file:
        return any(line.startswith(("TCP", "UDP", "FWM")) for line in file)
    return False


def open_socket() -> netlink.Netlink:
    """Open a socket for ``translations`` in this namespace. Raises OSError."""
    return netlink.Netlink(_NETLINK_NETFILTER, 1 << 18)


def translations(client: netlink.Netlink, status: int) -> Iterator[list[Translation]]:
    """Yield the translated flows that have the bit ``status``, in batches. Raises OSError."""
    bits = struct.pack(">I", status)
    request = bytes(4) + (netlink.attr(_STATUS, bits) + netlink.attr(_STATUS_MASK, bits) if status else b"")
    client.socket.send(netlink.message(_GET, netlink.REQUEST | netlink.DUMP, request))
    while True:
        batch: list[Translation] = []
        for kind, _, _, body in netlink.split(client.socket.recv(1 << 15)):
            if kind in (netlink.NLMSG_DONE, netlink.NLMSG_ERROR):
                yield batch
                return
            fields = netlink.attributes(body[4:])
            flags = int.from_bytes(fields.get(_STATUS, b""), "big")
            if flags & status == status:  # Linux before 5.15 does not filter
                tcp = netlink.attributes(netlink.attributes(fields.get(_PROTOCOL_INFO, b"")).get(1, b""))
                is_finished = bool(flags & _ASSURED) and tcp.get(1) in _CLOSED
                with contextlib.suppress(KeyError):  # a protocol without ports
                    ends = *_ends(fields[_ORIGINAL]), *_ends(fields[_REPLY])
                    flow = Translation(*ends, is_finished, is_udp=_PROTOCOL_INFO not in fields)
                    if status or flow.dialled != flow.server:
                        batch.append(flow)
        yield batch


def _ends(direction: bytes) -> tuple[Endpoint, Endpoint]:
    parts = netlink.attributes(direction)
    addresses, ports = netlink.attributes(parts[1]), netlink.attributes(parts[2])
    family, source = (socket.AF_INET, 1) if 1 in addresses else (socket.AF_INET6, 3)
    return (
        (socket.inet_ntop(family, addresses[source]), int.from_bytes(ports[2], "big")),
        (socket.inet_ntop(family, addresses[source + 1]), int.from_bytes(ports[3], "big")),
    )

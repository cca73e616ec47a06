"""Packet counters for the UDP flows of one network namespace, in dynamic nftables sets.

The table belongs to the netlink socket (Linux 5.12), so the kernel deletes it when the monitor process exits,
however that happens. It needs neither a lease nor an undo record, and other programs cannot flush it.
"""

from __future__ import annotations

import errno
import os
import re
import socket
import struct
from collections.abc import Sequence

from faults.agent.kernel import nft

MAX_FLOWS = 65_535
"""The kernel's default capacity of a dynamic set. An explicit size would preallocate the hash table."""
_EXPIRY_MS = 30_000
_PRIORITY = 200
"""After the usual filters, so that dropped packets are not counted."""
_VERSIONS = {4: (nft.NFPROTO_IPV4, nft.TYPE_IPV4, 12, 4), 6: (nft.NFPROTO_IPV6, nft.TYPE_IPV6, 8, 16)}
"""IP version → nftables family, address type, offset of the source address, and address length."""
_SOCKET = re.compile(r"^ *\d+: (\w+):(\w+)(?: +\S+){7} +(\d+)", re.MULTILINE)


def _attribute_pattern(length: int, kind: int) -> bytes:
    """Return the regular expression for the header of a netlink attribute with this payload length."""
    return re.escape(struct.pack("=HH", 4 + length, kind))


def _element_pattern(key_length: int) -> re.Pattern[bytes]:
    """Build the regular expression that captures each element's key, bytes and packets in a netlink set dump.

    A generic attribute parser is several times slower. In an element's counter, the attribute types
    (``kind``) are 1 for bytes, 2 for packets and 3 for padding; the key's value has type 1.
    """
    key = _attribute_pattern(key_length, kind=1) + b"(.{%d})" % key_length
    # The wildcards skip the attribute headers around the expression's name.
    expression_name = b".{8,16}?counter\0.{4}"
    optional_padding = b"(?:%s)?" % _attribute_pattern(0, kind=3)
    byte_count = optional_padding + _attribute_pattern(8, kind=1) + b"(.{8})"
    packet_count = optional_padding + _attribute_pattern(8, kind=2) + b"(.{8})"
    return re.compile(key + expression_name + byte_count + packet_count, re.DOTALL)


_ELEMENT_PATTERNS = {
    version: _element_pattern(2 * length + 4) for version, (_, _, _, length) in _VERSIONS.items()
}


def decode(key: bytes) -> tuple[bytes, bytes, int, int]:
    """Split a flow key into source address, destination address, source port and destination port."""
    length = (len(key) - 4) // 2
    source_port, port = struct.unpack(">HH", key[-4:])
    return key[:length], key[length:-4], source_port, port


def bound_ports() -> dict[int, int]:
    """Return inode → port for the UDP sockets of this thread's namespace, except on 127.0.0.0/8."""
    ports = {}
    for path in filter(os.path.exists, ("/proc/thread-self/net/udp", "/proc/thread-self/net/udp6")):
        with open(path) as file:
            for address, port, inode in _SOCKET.findall(file.read()):
                # An IPv4 address is 8 hex digits in host byte order. Longer ones are IPv6.
                if len(address) > 8 or struct.pack("=I", int(address, 16))[0] != 127:
                    ports[int(inode)] = int(port, 16)
    return ports


def _match_udp(version: int) -> tuple[bytes, ...]:
    """Build the nftables expressions that match the UDP packets of one IP version."""
    register = nft.REG32_00
    if version == 4:
        load_protocol = nft.load_network(9, 1, register)  # byte 9 of the IPv4 header
    else:
        load_protocol = nft.load_meta(nft.META_L4PROTO, register)
    return load_protocol, nft.same(register, bytes([socket.IPPROTO_UDP]))


def _count_flow(version: int, set_id: int) -> tuple[bytes, ...]:
    """Build the nftables expressions that count a packet in the set ``flows``, by its addresses and ports."""
    _, _, source_offset, address_size = _VERSIONS[version]
    # The key is assembled in consecutive registers of four bytes each.
    source_register = nft.REG32_00
    target_register = source_register + address_size // 4
    ports_register = target_register + address_size // 4
    return (
        # The addresses are loaded separately, because the kernel has a fast path for up to four bytes.
        nft.load_network(source_offset, address_size, source_register),
        nft.load_network(source_offset + address_size, address_size, target_register),
        nft.load_transport(0, 4, ports_register),  # the first four bytes of the UDP header are both ports
        nft.count_in_set("flows", set_id, source_register, _EXPIRY_MS),
    )


class UdpCounters:
    """The counters of the namespace in which the object is created. Its methods raise OSError.

    ``selectors`` are alternative lists of nftables expressions. They select other packets than all UDP.
    """

    def __init__(
        self, suffix: str = "", hook: int = nft.HOOK_INPUT, selectors: Sequence[Sequence[bytes]] = ()
    ) -> None:
        """Prepare to count packets at a netfilter ``hook``. ``suffix`` makes the table's name unique.

        Each of ``selectors`` is a list of nftables expressions that match packets to count. Without any, all
        UDP packets are counted.
        """
        self._name = f"udp_flows_seatrial_{os.getpid()}{suffix}"
        self._hook, self._selectors = hook, selectors
        self._versions: set[int] = set()
        """The IP versions whose table has been created."""
        self._nft = nft.Nft()

    def read(self, version: int) -> list[tuple[bytes, bytes]]:
        """Return the key and big-endian packet count of each flow of this IP ``version`` (4 or 6).

        The first call for a version starts counting.
        """
        return [(key, packets) for key, _, packets in self._dump(version)]

    def read_sizes(self, version: int) -> list[tuple[bytes, int, int]]:
        """Like ``read``, but return each flow's key, bytes (with headers) and packets."""
        return [
            (key, int.from_bytes(size, "big"), int.from_bytes(packets, "big"))
            for key, size, packets in self._dump(version)
        ]

    def _dump(self, version: int) -> list[tuple[bytes, bytes, bytes]]:
        if version not in self._versions:
            self._nft.commit(self._commands(version))
            self._versions.add(version)
        family, _, _, _ = _VERSIONS[version]
        dump = b"".join(self._nft.dump_set(self._name, "flows", family=family))
        flows: list[tuple[bytes, bytes, bytes]] = _ELEMENT_PATTERNS[version].findall(dump)
        if len(flows) >= MAX_FLOWS:
            raise OSError(errno.ENOSPC, f"there are more than {MAX_FLOWS} flows")
        if not flows and b"counter\0" in dump:
            raise OSError(errno.EPROTO, "the kernel reports counters in an unknown format")
        return flows

    def close(self) -> None:
        """Stop counting and release the namespace."""
        self._nft.close()

    def _commands(self, version: int) -> list[bytes]:
        """Build the table that counts the packets of one IP version by addresses and ports."""
        family, address_type, _, address_size = _VERSIONS[version]
        # The key's type and length. It concatenates both addresses and a 32-bit value that holds both ports.
        # nftables encodes a concatenation with 6 bits for each part's type.
        key_type = (
            address_type << 12 | address_type << 6 | nft.TYPE_MARK,
            2 * address_size + 4,
        )
        set_id = 1
        count_flow = _count_flow(version, set_id)
        flags = nft.SET_TIMEOUT | nft.SET_DYNAMIC
        # Each selector matches packets to count, and gets its own rule. The default is all UDP packets.
        selectors = self._selectors or [_match_udp(version)]
        return [
            nft.table(self._name, family=family, owned=True),
            nft.new_set(self._name, "flows", set_id, key_type, flags=flags, family=family),
            nft.chain(self._name, "count", self._hook, _PRIORITY, family=family),
            *(nft.rule(self._name, "count", *selector, *count_flow, family=family) for selector in selectors),
        ]

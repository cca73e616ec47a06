"""The nftables table for partitions in one namespace: encoding, ownership tag and removal.

::

    table inet seatrial {                           # its comment names the owning run
        set alive { type nf_proto; flags timeout; }             # renewed with the lease
        set any4  { type ipv4_addr; }                           # fully blocked sources
        set to4   { type ipv4_addr . ipv4_addr . inet_service; }    # from, to, port of the node
        set from4 { type ipv4_addr . ipv4_addr . inet_service; }    # from, to, port of the peer
        (the same for IPv6)
        chain ingress { type filter hook prerouting priority -350;
            meta nfproto != @alive accept           # lease expired: heal without the agent
            meta l4proto != icmp ip saddr . ip daddr . th dport @to4 drop
            meta l4proto != icmp ip saddr . ip daddr . th sport @from4 drop
            iif lo accept
            icmpv6 type 133-137 accept              # neighbor discovery, IPv6's equivalent of ARP
            ip saddr @any4 drop
        }
    }

The first cut that rejects adds two copies of the sets, and rules in front of these. They accept an RST or an
ICMP error that matches a ``refusal_`` set, and pass a match of a ``reject_`` set to ``reject_chain``.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterable, Mapping
from typing import Any

from faults.agent.conditions.cuts import reject_chain
from faults.agent.conditions.cuts.set_elements import REFUSAL, REJECT, Sets
from faults.agent.conditions.leased_table import FAMILY, alive_set, remove_from, unless_alive
from faults.agent.discovery.location import pack_address
from faults.agent.kernel import nft

TABLE = "seatrial"
_CHAIN = "ingress"
_PRIORITY = -350
_ROUTER_SOLICITATION, _REDIRECT = 133, 137
_KINDS = ("any", "to", "from")
SETS = {f"{kind}{v}": 2 + i for i, (kind, v) in enumerate((k, v) for v in "46" for k in _KINDS)}
ALL_SETS = {name: 2 + i for i, name in enumerate(p + name for p in ("", REJECT, REFUSAL) for name in SETS)}
_RST = b"\x04"
_LOOPBACK = struct.pack("=I", 1)
"""The index of ``lo``, the same in every namespace."""


def owner_comment(run: str) -> str:
    """Return the table comment that identifies the owning run."""
    return f"run {run}"


def undo_table(record: Mapping[str, Any]) -> str | None:
    """Undo a ``table`` record: remove the run's table if it and its namespace still exist."""
    remove_from(int(record["inode"]), TABLE, owner_comment(str(record["run"])))
    return None


def batch(sets: Sets, flushed: Iterable[str] = SETS) -> bytes:
    """Build the transaction that replaces the contents of the partition table's sets with ``sets``."""
    commands = [nft.flush(TABLE, name, family=FAMILY) for name in flushed]
    for name, elements in sets.items():
        commands += nft.elements(TABLE, name, sorted(elements), family=FAMILY)
    return nft.prepare(commands)


def ruleset(spare: tuple[str, int] | None) -> list[bytes]:
    """Build the commands that create the sets, chain and rules of a namespace's partition table.

    ``spare`` is a (client address, server port) pair that is never blocked.
    """
    return [
        alive_set(TABLE),
        *_address_sets(),
        nft.chain(TABLE, _CHAIN, nft.HOOK_PREROUTING, _PRIORITY, family=FAMILY),
        *(nft.rule(TABLE, _CHAIN, *expressions, family=FAMILY) for expressions in _rules(spare)),
    ]


def reject_ruleset(spare: tuple[str, int] | None) -> list[bytes]:
    """Build the commands that extend an existing table for cuts that reject."""
    register = nft.REG32_00
    accept, refuse = nft.verdict(nft.ACCEPT), nft.go_to(reject_chain.CHAIN)
    load_flags = [*nft.is_transport(socket.IPPROTO_TCP), nft.load_transport(13, 1, register)]
    is_reset = [*load_flags, nft.masked(register, _RST), nft.same(register, _RST)]
    is_external = [nft.load_meta(nft.META_IIF, register), nft.differs(register, _LOOPBACK)]
    rules = [unless_alive(), [*_match_neighbor_discovery(), accept]]
    if spare:
        rules.append([*_match_client(*spare), accept])
    for version, icmp, unreachable in (("4", socket.IPPROTO_ICMP, 3), ("6", socket.IPPROTO_ICMPV6, 1)):
        load_type = [*nft.is_transport(icmp), nft.load_transport(0, 1, register)]
        is_error = [*load_type, nft.same(register, bytes([unreachable]))]
        rules.append([*is_error, *_match_set("any", version, REFUSAL), accept])
        rules += [[*is_reset, *_match_set(kind, version, REFUSAL), accept] for kind in _KINDS]
        rules += [[*_match_set(kind, version, REJECT), refuse] for kind in ("to", "from")]
        rules.append([*is_external, *_match_set("any", version, REJECT), refuse])
    return [
        *_address_sets(REJECT),
        *_address_sets(REFUSAL),
        *reject_chain.commands(TABLE, FAMILY),
        *(nft.rule(TABLE, _CHAIN, *rule, family=FAMILY, first=True) for rule in reversed(rules)),
    ]


def _address_sets(prefix: str = "") -> list[bytes]:
    """Build the commands that create the empty nftables sets of blocked traffic.

    There are three sets for each IP version. ``any`` blocks all packets from a source address. ``to`` blocks
    a (source address, destination address, destination port), and ``from`` does the same by source port.
    """
    commands: list[bytes] = []
    for version, address_type, address_size in (("4", nft.TYPE_IPV4, 4), ("6", nft.TYPE_IPV6, 16)):
        # nftables encodes the type of a compound key by packing the types of its parts, 6 bits each.
        compound_type = address_type << 12 | address_type << 6 | nft.TYPE_PORT
        compound_size = 2 * address_size + 4  # in bytes; the port is padded to 4
        address_pair_and_port = (compound_type, compound_size)
        key_types = {
            "any": (address_type, address_size),
            "to": address_pair_and_port,
            "from": address_pair_and_port,
        }
        for kind in _KINDS:
            name = prefix + kind + version
            commands.append(nft.new_set(TABLE, name, ALL_SETS[name], key_types[kind], family=FAMILY))
    return commands


def _rules(spare: tuple[str, int] | None) -> list[list[bytes]]:
    """Return the expressions of each rule, in order. ``spare`` is a (client, port) that is never blocked."""
    register = nft.REG32_00
    accept, drop = nft.verdict(nft.ACCEPT), nft.verdict(nft.DROP)
    rules = [unless_alive()]  # accept everything once the lease has expired
    if spare:
        rules.append([*_match_client(*spare), accept])
    # Drop by port, for IPv4 and IPv6.
    rules += [[*_match_set(kind, version), drop] for version in "46" for kind in ("to", "from")]
    # Accept loopback traffic and neighbor discovery, and only then drop by source address.
    rules.append([nft.load_meta(nft.META_IIF, register), nft.same(register, _LOOPBACK), accept])
    rules.append([*_match_neighbor_discovery(), accept])
    rules += [[*_match_set("any", version), drop] for version in "46"]
    return rules


def _match_neighbor_discovery() -> list[bytes]:
    """Build expressions that match IPv6 neighbor and router discovery."""
    register = nft.REG32_00
    return [
        nft.load_protocol(register),
        nft.same(register, bytes([nft.NFPROTO_IPV6])),
        nft.load_meta(nft.META_L4PROTO, register),
        nft.same(register, bytes([socket.IPPROTO_ICMPV6])),
        nft.load_transport(offset=0, length=1, register=register),  # the ICMPv6 message type
        nft.between(register, bytes([_ROUTER_SOLICITATION]), bytes([_REDIRECT])),
    ]


def _match_client(client: str, port: int) -> list[bytes]:
    """Build expressions that match packets from ``client`` to the local ``port``."""
    register = nft.REG32_00
    # The offset and size, in bytes, locate the source address in the IP header.
    protocol, source_offset, address_size = (
        (nft.NFPROTO_IPV6, 8, 16) if ":" in client else (nft.NFPROTO_IPV4, 12, 4)
    )
    return [
        nft.load_protocol(register),
        nft.same(register, bytes([protocol])),
        nft.load_network(source_offset, address_size, register),
        nft.same(register, pack_address(client)),
        nft.load_transport(offset=2, length=2, register=register),  # destination port
        nft.same(register, struct.pack(">H", port)),
    ]


def _match_set(kind: str, version: str, prefix: str = "") -> list[bytes]:
    """Build nftables expressions that look a packet of this IP version up in the set ``kind``.

    The key of ``any`` is the source address. The keys of ``to`` and ``from`` add the destination address, and
    the destination or source port respectively.
    """
    register = nft.REG32_00
    protocol, source_offset, address_size = (
        (nft.NFPROTO_IPV4, 12, 4) if version == "4" else (nft.NFPROTO_IPV6, 8, 16)
    )
    icmp = socket.IPPROTO_ICMP if version == "4" else socket.IPPROTO_ICMPV6
    # Use the same expression order as nft(8), so that a saved and restored table compares equal.
    expressions = [
        *(nft.unless_icmp(register, icmp) if kind != "any" else ()),
        nft.load_protocol(register),
        nft.same(register, bytes([protocol])),
        nft.load_network(source_offset, address_size, register),
    ]
    if kind != "any":
        # Append the destination address and a port to the key, in consecutive 32-bit registers.
        registers_per_address = address_size // 4
        port_offset = 2 if kind == "to" else 0  # the destination port follows the 2-byte source port
        expressions.append(
            nft.load_network(source_offset + address_size, address_size, register + registers_per_address)
        )
        expressions.append(nft.load_transport(port_offset, 2, register + 2 * registers_per_address))
    name = prefix + kind + version
    return [*expressions, nft.lookup(name, ALL_SETS[name], register)]

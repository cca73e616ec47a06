"""Partitions for the local driver: one nftables table, updated in a single transaction.

The table is in the switch, the network namespace that routes all traffic between the nodes.

The rules are fixed; only the set contents change. A block is a group of nodes that are cut alike::

    set alive { type nf_proto; flags timeout; }     # one element, renewed with the lease
    map block { type ipv4_addr : mark; }            # the block of each node
    set cut   { type mark . ipv4_addr; }            # a block, and a node that it must not reach
    map port_block { type ipv4_addr : mark; }       # blocks for port-specific partitions
    set to    { type mark . ipv4_addr . inet_service; }     # source block, destination, destination port
    set from  { type mark . ipv4_addr . inet_service; }     # source block, destination, source port
    chain forward {
        meta nfproto != @alive accept               # lease expired: heal without the agent
        meta mark set ip saddr map @block
        meta mark . ip daddr @cut drop
        meta mark set ip saddr map @port_block
        meta l4proto != icmp meta mark . ip daddr . th dport @to drop
        meta l4proto != icmp meta mark . ip daddr . th sport @from drop
    }

Splitting 1,000 nodes in half therefore takes 2,000 elements. A transaction replaces all sets atomically, but
a packet traversing the chain may look up its block before the commit and the cut after it. Each change uses
fresh block numbers, so that such a packet matches nothing. For port-specific partitions, nodes of one block
get different numbers if they declare different ports.

Cuts that reject are repeated in a second table of the same form, which comes first and is created on demand.
"""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterable, Mapping

from faults.agent.conditions.cuts import reject_chain
from faults.agent.conditions.cuts.desired_partitions import DesiredPartitions, refuse_unknown
from faults.agent.kernel import nft
from faults.agent.lab_network import LabLocation
from faults.agent.protocol.ports import Ports, numbers

TABLE = "seatrial"
_ALIVE, _BLOCK, _CUT = ("alive", 1), ("block", 2), ("cut", 3)
_PORT_BLOCK, _TO, _FROM = ("port_block", 4), ("to", 5), ("from", 6)
_REPLACED_SETS = {
    _CUT[0]: "the nftables set of partitions",
    _BLOCK[0]: "the nftables map of partition groups",
    _PORT_BLOCK[0]: "the nftables map of port partition groups",
    _TO[0]: "the nftables set of blocked ports",
    _FROM[0]: "the nftables set of blocked ports",
}
"""The sets and maps that a change replaces, with their descriptions for messages."""
_PROTOCOL = bytes([nft.NFPROTO_IPV4])
_SOURCE_OFFSET, _DESTINATION_OFFSET = 12, 16
_LAST_BLOCK = 0x7FFF_0000


Contents = Mapping[str, Mapping[bytes, bytes]]
"""The elements (key → value) of each set and map, by name. Values in a set are empty."""


class PreparedTransaction:
    """A precomputed transaction and the set contents that committing it produces."""

    __slots__ = ("batch", "cuts", "held", "rejected")

    def __init__(self, batch: bytes, held: Contents, cuts: bool) -> None:
        self.batch = batch
        self.held = held
        self.cuts = cuts
        self.rejected: PreparedTransaction | None = None


_NOTHING = PreparedTransaction(batch=b"", held={name: {} for name in _REPLACED_SETS}, cuts=False)


class SwitchPartitions:
    """The partition table in the network namespace in which this object was created."""

    def __init__(self, *, rejects: bool = False) -> None:
        self._rejects = rejects
        self._table = f"{TABLE}_reject" if rejects else TABLE
        self._rejecting: SwitchPartitions | None = None
        self._nft = nft.Nft()
        self._next_block = 1
        """The next unused ID for a group of partitioned nodes."""
        self._installed = _NOTHING
        """The last committed transaction."""
        self._rules: list[bytes] = []
        self._generation = -1
        """The kernel's count of ruleset changes when the table was last known to be intact."""
        self._lease_expiry = 0.0
        self._damage: str | None = None
        """How another program has changed the table, if it has."""
        self._install(now=0.0)

    @property
    def cutting(self) -> bool:
        """Whether a partition is active."""
        return self._installed.cuts

    def _install(self, now: float) -> None:
        """Recreate the table, empty except for the remaining lease."""
        left_s = self._lease_expiry - now
        # The lease is the only element of the set ``alive``. The rules drop packets until it times out.
        alive_set_name, _ = _ALIVE
        lease = (
            nft.elements(self._table, alive_set_name, [_PROTOCOL], timeout_ms=int(left_s * 1000))
            if left_s > 0
            else []
        )
        # Adding the table first lets the deletion succeed even if the table did not exist.
        self._nft.commit(
            [
                nft.table(self._table),
                nft.delete_table(self._table),
                *_ruleset(self._table, rejects=self._rejects),
                *lease,
            ]
        )
        self._rules = self._nft.rules(self._table)
        self._generation = self._nft.generation()
        self._installed = _NOTHING
        self._damage = None

    def prepare(
        self, wanted: DesiredPartitions, places: Mapping[str, LabLocation], now: float
    ) -> PreparedTransaction:
        """Build the nftables transaction that replaces all active partitions with ``wanted``.

        Raises KeyError for a node that is not in ``places`` and ValueError for an undeclared port.
        """
        refuse_unknown(wanted, places)
        # Every change numbers its node groups (blocks) afresh. Wrap around before the numbers run out.
        if self._next_block + len(places) + len(wanted.blocks) > _LAST_BLOCK:
            self._next_block = 1
        contents = {**self._full_cut_elements(wanted, places), **self._port_cut_elements(wanted, places)}
        commands = [nft.flush(self._table, name) for name in _REPLACED_SETS]
        map_names = [name for name, _id in (_BLOCK, _PORT_BLOCK)]
        for name, elements in contents.items():
            is_map = name in map_names  # a map takes keys and values, a set only the keys
            commands += nft.elements(self._table, name, elements if is_map else sorted(elements))
        prepared = PreparedTransaction(batch=nft.prepare(commands), held=contents, cuts=bool(wanted))
        if wanted.rejected:
            prepared.rejected = self._rejecting_table(now).prepare(wanted.rejected, places, now)
        return prepared

    def _rejecting_table(self, now: float) -> SwitchPartitions:
        if self._rejecting is None:
            try:
                self._rejecting = SwitchPartitions(rejects=True)
            except OSError as problem:
                raise ValueError(reject_chain.UNSUPPORTED.format(problem.strerror)) from None
            if self._lease_expiry > now:
                self._rejecting.renew(self._lease_expiry - now, now)
        return self._rejecting

    def _allocate_marks(self, count: int) -> list[bytes]:
        """Allocate ``count`` new IDs for groups of partitioned nodes, encoded as packet marks."""
        first, self._next_block = self._next_block, self._next_block + count
        return [struct.pack("=I", first + i) for i in range(count)]

    def _full_cut_elements(
        self, desired: DesiredPartitions, locations: Mapping[str, LabLocation]
    ) -> Contents:
        """Return the elements of the ``block`` map and the ``cut`` set, which drop all traffic of a link.

        A block is a group of nodes. The map gives each sender's address the packet mark of its block, and the
        set holds each blocked pair of mark and destination address.
        """
        sender_blocks = sorted({block for block, _ in desired.cut})
        marks = dict(zip(sender_blocks, self._allocate_marks(len(sender_blocks))))
        involved_blocks = {block for pair in desired.cut for block in pair}
        addresses = {
            block: [socket.inet_aton(locations[name].address) for name in desired.blocks[block]]
            for block in involved_blocks
        }
        mark_by_address = {address: mark for block, mark in marks.items() for address in addresses[block]}
        # A key is the bytes of the mark followed by those of the address.
        cut_keys = (
            marks[from_block] + destination
            for from_block, to_block in desired.cut
            for destination in addresses[to_block]
        )
        (block_map_name, _), (cut_set_name, _) = _BLOCK, _CUT
        return {block_map_name: mark_by_address, cut_set_name: dict.fromkeys(cut_keys, b"")}

    def _port_cut_elements(
        self, desired: DesiredPartitions, locations: Mapping[str, LabLocation]
    ) -> Contents:
        """Return the nftables elements that implement the cuts of selected ports, by name of map or set.

        The rules first mark a packet by its sender's address, using the ``port_block`` map. They drop it if
        (mark, destination address, destination port) is in the ``to`` set, which blocks requests to a cut
        port. They also drop it if (mark, destination address, source port) is in the ``from`` set, which
        blocks replies from a cut port.
        """
        senders = self._marked_senders(desired, locations)
        # A set is a mapping with empty values. A block is a group of nodes. ``numbers`` translates the cut's
        # ports to the port numbers that one node uses.
        to_set: dict[bytes, bytes] = {}
        from_set: dict[bytes, bytes] = {}
        for from_block, to_block, cut_ports in desired.port_cut:
            for receiver in (locations[name] for name in desired.port_blocks[to_block]):
                address = socket.inet_aton(receiver.address)
                dst_ports = numbers(receiver.ports, cut_ports)
                for sender_ports, _, mark in senders[from_block]:
                    to_set |= {mark + address + _pack_port(port): b"" for port in dst_ports}
                    src_ports = numbers(sender_ports, cut_ports)
                    from_set |= {mark + address + _pack_port(port): b"" for port in src_ports}
        mark_by_address = {
            socket.inet_aton(node.address): mark
            for groups in senders.values()
            for _, nodes, mark in groups
            for node in nodes
        }
        (map_name, _), (to_set_name, _), (from_set_name, _) = _PORT_BLOCK, _TO, _FROM
        return {map_name: mark_by_address, to_set_name: to_set, from_set_name: from_set}

    def _marked_senders(
        self, desired: DesiredPartitions, locations: Mapping[str, LabLocation]
    ) -> dict[int, list[tuple[Ports, list[LabLocation], bytes]]]:
        """Allocate packet marks to the senders of port-specific partitions.

        Each sending block (a group of nodes) is split into subgroups that declare the same ports, and each
        subgroup gets its own mark. Return block → its subgroups, each as (ports, nodes, mark).
        """
        subgroups_by_block = {
            block: _group_by_ports(locations[name] for name in desired.port_blocks[block])
            for block in {from_block for from_block, _, _ in desired.port_cut}
        }
        subgroup_count = sum(map(len, subgroups_by_block.values()))
        marks = iter(self._allocate_marks(subgroup_count))
        return {
            block: [(ports, nodes, next(marks)) for ports, nodes in subgroups]
            for block, subgroups in subgroups_by_block.items()
        }

    def commit(self, prepared: PreparedTransaction, now: float) -> None:
        """Apply a prepared transaction. ``now`` is the agent's monotonic time in seconds.

        Because this is a new request, a modified or missing table is reinstalled first. Raises OSError; a
        failed transaction changes nothing.
        """
        if (rejecting := self._rejecting) and (prepared.rejected or rejecting.cutting):
            rejecting.commit(prepared.rejected or rejecting.prepare(DesiredPartitions(), {}, now), now)
        if self._damage:
            self._install(now)
        try:
            self._nft.commit_prepared(prepared.batch)
        except FileNotFoundError:
            self._install(now)
            self._nft.commit_prepared(prepared.batch)
        # Track the kernel's ruleset generation, so that this commit is not taken for an external change.
        self._generation += 1
        self._installed = prepared

    def renew(self, seconds: float, now: float) -> float | None:
        """Extend the lease of the partitions to ``seconds`` from ``now``.

        Returns the time at which the previous lease expired, or None if it had not. Raises OSError
        (FileNotFoundError if the table is missing, which ``check`` reports).
        """
        lapsed_at = self._lease_expiry if self._lease_expiry and self._lease_expiry < now else None
        # The lease is the one element of the set ``alive``. The rules drop packets only until it times out.
        lease = nft.elements(self._table, _ALIVE[0], [_PROTOCOL], timeout_ms=max(1, int(seconds * 1000)))
        self._nft.commit([nft.flush(self._table, _ALIVE[0]), *lease])
        self._generation += 1  # so that this commit is not taken for an external change
        self._lease_expiry = now + seconds
        if self._rejecting:
            self._rejecting.renew(seconds, now)
        return lapsed_at

    def check(self) -> str | None:
        """Describe how the table differs from what was installed, or return None.

        The kernel increments its ruleset generation at every change. The table is read back only if the
        generation differs from the one at which it was last known to be intact.
        """
        if self._rejecting and self._rejecting.cutting and (damage := self._rejecting.check()):
            return damage
        generation = self._nft.generation()
        if generation == self._generation:
            return self._damage
        self._damage = self._describe_damage()
        if not self._damage:
            self._generation = generation
        return self._damage

    def _describe_damage(self) -> str | None:
        """Describe the first difference between the kernel's table and the installed one, if any."""
        if not self._nft.has_table(self._table):
            return f"the nftables table {self._table} is gone from the switch"
        if self._nft.rules(self._table) != self._rules:
            return "the nftables rules for partitions were changed by another program"
        try:
            for name, description in _REPLACED_SETS.items():
                committed = self._installed.held[name]
                if self._nft.contents(self._table, name) != committed:
                    return f"{description} was changed by another program"
            if self._lease_expiry and not self._nft.contents(self._table, _ALIVE[0]):
                return "the nftables lease element for the partitions is gone"
        except FileNotFoundError:
            return "one of Seatrial's nftables sets is gone"
        return None

    def follow(self, places: Mapping[str, LabLocation], now: float) -> None:
        """Do nothing: local-driver nodes never change namespace or address."""

    def rest(self) -> None:
        """Remove the table of rejecting cuts. The main table stays, since only Seatrial uses the switch."""
        if self._rejecting:
            self._rejecting.remove()
            self._rejecting.close()
            self._rejecting = None

    def remove(self) -> None:
        """Delete the table if it exists."""
        self.rest()
        self._nft.commit([nft.table(self._table), nft.delete_table(self._table)])

    def close(self) -> None:
        """Close the netlink socket. Active partitions last until the lease expires."""
        if self._rejecting:
            self._rejecting.close()
        self._nft.close()


def _group_by_ports(nodes: Iterable[LabLocation]) -> list[tuple[Ports, list[LabLocation]]]:
    """Group nodes by their declared ports."""
    by_ports: dict[frozenset[tuple[str, int]], list[LabLocation]] = {}
    for node in nodes:
        by_ports.setdefault(frozenset(node.ports.items()), []).append(node)
    return [(dict(ports), members) for ports, members in by_ports.items()]


def _pack_port(number: int) -> bytes:
    """Encode a port for a set key, padded to the 4 bytes of an nftables register."""
    return struct.pack(">Hxx", number)


def _ruleset(table: str, *, rejects: bool) -> list[bytes]:
    """Build the commands that create the local driver's partition table, with empty sets.

    Its rules accept every packet once the lease has expired. Otherwise they mark a packet with its sender's
    group, and drop it if that mark and its destination (and port, for port partitions) are in a set.
    """
    # A key is (type, size in bytes). A concatenated type has 6 bits for each component.
    mark_type = (nft.TYPE_MARK, 4)
    address_type = (nft.TYPE_IPV4, 4)
    cut_key_type = (nft.TYPE_MARK << 6 | nft.TYPE_IPV4, 8)
    port_key_type = (nft.TYPE_MARK << 12 | nft.TYPE_IPV4 << 6 | nft.TYPE_PORT, 12)
    register = nft.REG32_00
    # Each set constant is a (name, ID). The only element of ``_ALIVE`` times out with the lease.
    lease_expired = (
        nft.load_protocol(register), nft.lookup(*_ALIVE, register, missing=True), nft.verdict(nft.ACCEPT)
    )  # fmt: skip
    action = nft.go_to(reject_chain.CHAIN) if rejects else nft.verdict(nft.DROP)
    rules = (
        lease_expired,
        _mark_expressions(_BLOCK),
        _drop_expressions(_CUT, action),
        _mark_expressions(_PORT_BLOCK),
    )
    # The transport header has the source port at offset 0 and the destination port at 2.
    port_rules = [_drop_expressions(_TO, action, port_at=2), _drop_expressions(_FROM, action, port_at=0)]
    if rejects:  # the next table has its own block numbers
        port_rules.append([nft.load_mark(register), nft.masked(register, bytes(4)), nft.set_mark(register)])
    return [
        nft.table(table),
        nft.new_set(table, *_ALIVE, (nft.TYPE_NFPROTO, 1), flags=nft.SET_TIMEOUT),
        nft.new_set(table, *_BLOCK, address_type, data=mark_type),
        nft.new_set(table, *_CUT, cut_key_type),
        nft.new_set(table, *_PORT_BLOCK, address_type, data=mark_type),
        nft.new_set(table, *_TO, port_key_type),
        nft.new_set(table, *_FROM, port_key_type),
        *(reject_chain.commands(table, nft.NFPROTO_IPV4) if rejects else ()),
        nft.forward_chain(table, "forward", priority=-1 if rejects else 0),
        *(nft.rule(table, "forward", *expressions) for expressions in (*rules, *port_rules)),
    ]


def _mark_expressions(block_map: tuple[str, int]) -> list[bytes]:
    """Build nftables expressions that mark a packet with the ID of its sender's partition group.

    ``block_map`` is the (name, ID) of the nftables map from IPv4 source addresses to group IDs.
    """
    register = nft.REG32_00
    return [
        nft.load_network(_SOURCE_OFFSET, 4, register),  # the 4-byte source address
        nft.lookup(*block_map, register, into=register),
        nft.set_mark(register),
    ]


def _drop_expressions(cut: tuple[str, int], action: bytes, port_at: int | None = None) -> list[bytes]:
    """Build nftables expressions that drop a packet whose mark and destination address are in a set.

    ``cut`` is the set's (name, ID). With ``port_at``, the key also includes the 2-byte port at that offset in
    the transport header, and ICMP packets, which have no ports, are never dropped.
    """
    # The lookup reads its key from consecutive registers, beginning with the mark's.
    mark_register, address_register, port_register = nft.REG32_00, nft.REG32_01, nft.REG32_02
    load_port = [] if port_at is None else [nft.load_transport(port_at, 2, port_register)]
    skip_icmp = [] if port_at is None else nft.unless_icmp(mark_register, socket.IPPROTO_ICMP)
    load_key = [
        nft.load_mark(mark_register),
        nft.load_network(_DESTINATION_OFFSET, 4, address_register),
        *load_port,
    ]
    return [*skip_icmp, *load_key, nft.lookup(*cut, mark_register), action]

"""The nftables table that classifies the packets of shaped links in one network namespace.

As for partitions, the rules are fixed and one transaction replaces the contents of all sets::

    set alive { type nf_proto; flags timeout; }        # renewed with the lease
    map group4 { type ipv4_addr : mark; }              # source -> group
    map class4 { type mark . ipv4_addr : mark; }       # group and destination -> class
    set whole { type mark; }                           # classes for which the engine needs whole packets
    chain shape {
        meta nfproto != @alive accept                  # lease expired: packets pass unshaped
        meta protocol ip meta mark set ip saddr map @group4
        meta protocol ip meta mark set meta mark . ip daddr map @class4 goto queue
    }
    chain queue { meta mark @whole queue num 24225 bypass; queue num 24224 bypass }

In a node's namespace, loopback is exempt and there are no groups (``ip saddr . ip daddr map @class4``), so
other software's marks are overwritten only on shaped packets. With HTB, which classifies by priority, ``meta
priority set`` replaces the last mark and the queue. Groups are renumbered on every change, so a packet that
traverses the chain during a commit matches no class and passes unshaped.

Before ``class4``, the maps ``to4`` and ``from4`` are tried, whose keys end with a port.

Once a peer has an alias, further maps classify by both addresses and the peer's port (``remote4``), or by
both ports (``local4``).
"""

from __future__ import annotations

import socket
import struct
from typing import NamedTuple

from faults.agent.conditions.links.impairments import Layout
from faults.agent.kernel import nft

TABLE = "seatrial_links"
BULK, WHOLE = 24224, 24225
"""NFQUEUE numbers: BULK copies only headers of GSO packets; WHOLE copies entire single packets."""
_ALIVE = ("alive", 1)
_NEEDS_WHOLE = ("whole", 6)
_ALIAS_MAPS = {"remote4": 7, "local4": 8, "remote6": 9, "local6": 10}
_PORT_MAPS = {"to4": 11, "from4": 12, "to6": 13, "from6": 14}
_CHAIN, _QUEUE_CHAIN = "shape", "queue"
_LAST_GROUP = 0x7FFF_0000
_LOOPBACK = 1
_MARK_TYPE = (nft.TYPE_MARK, 4)
"""The data type of a packet's mark, and its size in bytes."""

_SetRef = tuple[str, int]
"""A set's name and number."""

Sets = dict[str, dict[bytes, bytes]]
"""The elements of each set, by set name."""


class _IpVersion(NamedTuple):
    """An IP version's header layout, in bytes, and its two nftables maps."""

    ether_type: int
    address_type: int
    address_size: int
    source_offset: int
    destination_offset: int
    group_map: _SetRef
    class_map: _SetRef


_IP_VERSIONS = (
    _IpVersion(0x0800, nft.TYPE_IPV4, 4, 12, 16, ("group4", 2), ("class4", 3)),
    _IpVersion(0x86DD, nft.TYPE_IPV6, 16, 8, 24, ("group6", 4), ("class6", 5)),
)


class NetfilterHook(NamedTuple):
    """The table's netfilter family, hook and priority, and its action on classified packets.

    A ``queue`` of "native" or "target" sends packets to the delay engine; an empty one sets their priority
    for HTB. ``grouped`` means that all nodes' packets pass this hook. ``note`` is the table comment that
    identifies its owner.
    """

    family: int
    hook: int
    priority: int
    queue: str
    grouped: bool
    note: str = ""


class Rules:
    """The classification table of the current network namespace. The first ``commit`` creates it."""

    def __init__(self, spot: NetfilterHook) -> None:
        self._nft = nft.Nft()
        self._hook = spot
        self._next_group = 1
        self._sets: Sets | None = None
        """The committed set contents, or None while no table is installed."""
        self._rules: list[bytes] = []
        self._generation = -1
        self._lease_expiry = 0.0
        self._expired_at: float | None = None

    @property
    def is_installed(self) -> bool:
        """Whether this object has installed the table."""
        return self._sets is not None

    def conflict(self) -> str | None:
        """Return an error message if a foreign table of the same name exists, otherwise None."""
        if self._sets is None and self._nft.has_table(TABLE, family=self._hook.family):
            return f"the nftables table {TABLE} does not belong to this run; `seatrial heal` removes it"
        return None

    def commit(self, layout: Layout, per_packet: frozenset[int], now: float) -> None:
        """Replace the assignment of packets to traffic classes, in one nftables transaction.

        ``layout`` maps packets' addresses to traffic classes. For the classes in ``per_packet``, the delay
        engine needs entire packets and not only headers. ``now`` is monotonic time in seconds.

        Usually only the contents of the table's sets are replaced. The whole table is installed on the first
        call, and again if another program has changed it. Raises OSError, in which case nothing has changed.
        """
        sets = self._set_elements(layout, per_packet)
        reinstall = self._sets is None or self._find_damage(now) is not None
        commands = self._install_commands(now) if reinstall else []
        existing = () if reinstall else self._sets or ()
        new_alias_maps = [name for name in sets if name in _ALIAS_MAPS and name not in existing]
        for name in new_alias_maps:
            commands += self._alias_rules(name)
        for name, content in sets.items():
            if name in existing:
                commands.append(nft.flush(TABLE, name, family=self._hook.family))
            is_map = any(content.values())  # the elements of a plain set have empty values
            elements = content if is_map else list(content)
            commands += nft.elements(TABLE, name, elements, family=self._hook.family)
        self._nft.commit(commands)
        self._sets = sets
        # Track the kernel's ruleset generation, so that this commit is not taken for an external change.
        self._generation = self._nft.generation() if reinstall else self._generation + 1
        if reinstall or new_alias_maps:
            self._rules = self._nft.rules(TABLE, family=self._hook.family)

    def _set_elements(self, layout: Layout, per_packet: frozenset[int]) -> Sets:
        """Encode a layout as the elements of each nftables set, with newly allocated group numbers.

        The group map takes a source address to its group, and the class map takes a source and a destination
        to a traffic class. With the delay engine, a further set lists the classes in ``per_packet``, for
        which it needs whole packets.
        """
        first_group = self._allocate_groups(layout)
        sets: Sets = {}
        if self._hook.queue:  # packets go to the delay engine
            set_name, _ = _NEEDS_WHOLE
            sets[set_name] = {_pack_u32(class_number): b"" for class_number in sorted(per_packet)}

        def source_key(source: int | bytes) -> bytes:
            """Encode a link's source: a group index, or a packed address if there are no groups."""
            return _pack_u32(first_group + source) if isinstance(source, int) else source

        for ip_version in _IP_VERSIONS:
            (group_map_name, _), (class_map_name, _) = ip_version.group_map, ip_version.class_map
            if self._hook.grouped:
                sets[group_map_name] = {
                    address: _pack_u32(first_group + group_index)
                    for address, group_index in layout.groups.items()
                    if len(address) == ip_version.address_size
                }
            sets[class_map_name] = {
                source_key(source) + address: _pack_u32(class_number)
                for (source, address), class_number in layout.classes.items()
                if len(address) == ip_version.address_size
            }
        sets.update({name: {} for name in _PORT_MAPS})
        for (side, port), classes in layout.ports.items():
            for (source, address), class_number in classes.items():
                key = source_key(source) + address + struct.pack(">Hxx", port)
                sets[side + ("4" if len(address) == 4 else "6")][key] = _pack_u32(class_number)
        sets.update({name: {} for name in self._sets or () if name in _ALIAS_MAPS})
        for (near, far, remote_port, local_port), class_number in layout.aliases.items():
            name = ("local" if local_port else "remote") + ("4" if len(far) == 4 else "6")
            key = (
                near + far + b"".join(struct.pack(">Hxx", port) for port in (remote_port, local_port) if port)
            )
            sets.setdefault(name, {})[key] = _pack_u32(class_number)
        return sets

    def _allocate_groups(self, layout: Layout) -> int:
        """Reserve consecutive numbers for the layout's groups of nodes, and return the first.

        Each layout gets new numbers, so that a packet marked before a commit matches no class after it.
        """
        group_count = max(layout.groups.values(), default=0) + 1
        if self._next_group + group_count > _LAST_GROUP:
            self._next_group = 1  # wrap around
        first_group = self._next_group
        self._next_group += group_count
        return first_group

    def renew(self, seconds: float, now: float) -> None:
        """Extend the lease to ``seconds`` from ``now``. Raises OSError."""
        if self._lease_expiry and self._lease_expiry < now:  # it had lapsed, which ``check`` reports
            self._expired_at = self._lease_expiry
        self._lease_expiry = now + seconds
        if self._sets is None:  # no table is installed
            return
        flush = nft.flush(TABLE, _ALIVE[0], family=self._hook.family)
        self._nft.commit([flush, *self._lease_commands(now)])
        self._generation += 1  # so that this commit is not taken for an external change

    def _lease_commands(self, now: float) -> list[bytes]:
        """Build the commands that fill the ``alive`` set for the rest of the lease, if any remains."""
        remaining_ms = int((self._lease_expiry - now) * 1000)
        if remaining_ms <= 0:
            return []
        protocols = [bytes([family]) for family in (nft.NFPROTO_IPV4, nft.NFPROTO_BRIDGE, nft.NFPROTO_IPV6)]
        return nft.elements(TABLE, _ALIVE[0], protocols, timeout_ms=remaining_ms, family=self._hook.family)

    def check(self, now: float) -> str | None:
        """Describe an expired lease or an external change to the table, or return None.

        Cheap unless another process has changed the ruleset.
        """
        if self._sets is None:
            return None
        if self._expired_at is not None:
            self._expired_at = None
            return "the lease was not renewed in time"
        return self._find_damage(now)

    def _find_damage(self, now: float) -> str | None:
        """Describe an external change to the table, or return None.

        The table is read back only if the ruleset's generation number has changed.
        """
        if self._sets is None:  # no table is installed
            return None
        generation = self._nft.generation()
        if generation == self._generation:
            return None
        damage = self._describe_damage(self._sets, now)
        if not damage:  # the change was to another table, so do not check this generation again
            self._generation = generation
        return damage

    def _describe_damage(self, sets: Sets, now: float) -> str | None:
        """Describe the first difference between the kernel's table and the installed one, if any."""
        family = self._hook.family
        if not self._nft.has_table(TABLE, family=family):
            return f"the nftables table {TABLE} is gone"
        if self._nft.rules(TABLE, family=family) != self._rules:
            return "the nftables rules for traffic shaping were changed by another program"
        try:
            for name, content in sets.items():
                if self._nft.contents(TABLE, name, family=family) != content:
                    return f"the nftables set {name} was changed by another program"
            alive = self._nft.contents(TABLE, _ALIVE[0], family=family)
            if self._lease_expiry > now and not alive:
                return "the nftables lease elements for traffic shaping are gone"
        except FileNotFoundError:
            return "one of Seatrial's nftables sets is gone"
        return None

    def remove(self) -> None:
        """Delete the table if it exists and belongs to this run. Raises OSError."""
        if self._sets is None:  # no table is installed
            return
        family = self._hook.family
        # ``note`` is the table comment that identifies this run as the owner.
        if self._nft.table_comment(TABLE, family=family) == self._hook.note:
            self._nft.commit([nft.delete_table(TABLE, family=family)])
        self._sets = None

    def close(self) -> None:
        """Close the netlink socket. The rules stay active until the lease expires."""
        self._nft.close()

    def _install_commands(self, now: float) -> list[bytes]:
        """Build the commands that recreate the table, empty except for the remaining lease."""
        hook, family = self._hook, self._hook.family
        table_exists = self._sets is not None and self._nft.has_table(TABLE, family=family)
        commands = [nft.delete_table(TABLE, family=family)] if table_exists else []
        commands += [
            nft.table(TABLE, family=family, note=hook.note),
            nft.new_set(TABLE, *_ALIVE, (nft.TYPE_NFPROTO, 1), flags=nft.SET_TIMEOUT, family=family),
            nft.chain(TABLE, _CHAIN, hook.hook, hook.priority, family=family),
        ]
        commands.append(nft.rule(TABLE, _CHAIN, *_accept_if_lease_expired(), family=family))
        if not hook.grouped:  # in a node's own namespace, loopback traffic is exempt
            commands.append(nft.rule(TABLE, _CHAIN, *_accept_loopback(hook), family=family))
        if hook.queue:  # the delay engine is used, rather than netem
            commands += self._queue_commands()
        for ip_version in _IP_VERSIONS:
            commands += self._classification_rules(ip_version)
        return commands + self._lease_commands(now)

    def _classification_rules(self, ip_version: _IpVersion) -> list[bytes]:
        """Build the class map of one IP version, and the rule that looks up a packet's traffic class in it.

        The map's key is the packet's source followed by its destination address. If the hook is ``grouped``,
        the source is a group of nodes, which an earlier rule stores in the packet's mark. Otherwise it is the
        source address.
        """
        hook = self._hook
        address_type, address_size = ip_version.address_type, ip_version.address_size
        source_register = nft.REG32_00
        commands: list[bytes] = []
        if hook.grouped:
            commands += self._source_group_rules(ip_version)
            source_type, source_size = _MARK_TYPE
            load_source = nft.load_mark(source_register)
        else:
            source_type, source_size = address_type, address_size
            load_source = nft.load_network(ip_version.source_offset, address_size, source_register)
        # The destination directly follows the source in the registers, which hold 4 bytes each.
        destination_register = source_register + source_size // 4
        # The key is (type, size in bytes). A concatenated type has 6 bits for each component.
        key_type = (source_type << 6 | address_type, source_size + address_size)
        load_destination = nft.load_network(ip_version.destination_offset, address_size, destination_register)
        load_key = (*_match_protocol(ip_version), load_source, load_destination)
        version, icmp = ("4", socket.IPPROTO_ICMP) if address_size == 4 else ("6", socket.IPPROTO_ICMPV6)
        port_key_type = (key_type[0] << 6 | nft.TYPE_PORT, key_type[1] + 4)
        for name, offset in ((f"to{version}", 2), (f"from{version}", 0)):
            load_port = nft.load_transport(offset, 2, source_register + key_type[1] // 4)
            load_port_key = (*nft.unless_icmp(source_register, icmp), *load_key, load_port)
            commands += self._class_map_rules((name, _PORT_MAPS[name]), port_key_type, load_port_key)
        return commands + self._class_map_rules(ip_version.class_map, key_type, load_key)

    def _alias_rules(self, name: str) -> list[bytes]:
        """Build one of ``_ALIAS_MAPS``, and the rule that looks packets up in it."""
        ip_version = _IP_VERSIONS[name.endswith("6")]
        near, far = (ip_version.source_offset, 0), (ip_version.destination_offset, 2)  # of address and port
        if self._hook.hook == nft.HOOK_PREROUTING:
            near, far = far, near
        loads, key_type, size = [*_match_protocol(ip_version)], 0, 0
        for offset, _ in (near, far):
            loads.append(nft.load_network(offset, ip_version.address_size, nft.REG32_00 + size // 4))
            key_type, size = key_type << 6 | ip_version.address_type, size + ip_version.address_size
        for _, offset in (far, near) if name.startswith("local") else (far,):
            loads.append(nft.load_transport(offset, 2, nft.REG32_00 + size // 4))
            key_type, size = key_type << 6 | nft.TYPE_PORT, size + 4
        return self._class_map_rules((name, _ALIAS_MAPS[name]), (key_type, size), tuple(loads))

    def _class_map_rules(
        self, class_map: _SetRef, key_type: tuple[int, int], load_key: tuple[bytes, ...]
    ) -> list[bytes]:
        hook, register = self._hook, nft.REG32_00
        # The delay engine (``hook.queue``) reads the class from the packet's mark, and HTB from its priority.
        assign_class = (
            nft.lookup(*class_map, register, into=register),
            nft.set_meta(nft.META_MARK if hook.queue else nft.META_PRIORITY, register),
            nft.go_to(_QUEUE_CHAIN) if hook.queue else nft.verdict(nft.ACCEPT),
        )
        return [
            nft.new_set(TABLE, *class_map, key_type, data=_MARK_TYPE, family=hook.family),
            nft.rule(TABLE, _CHAIN, *load_key, *assign_class, family=hook.family),
        ]

    def _source_group_rules(self, ip_version: _IpVersion) -> list[bytes]:
        """Build the map from source addresses to groups, and the rule that marks a packet with its group."""
        family, register = self._hook.family, nft.REG32_00
        key_type = (ip_version.address_type, ip_version.address_size)
        mark_source_group = (
            nft.load_network(ip_version.source_offset, ip_version.address_size, register),
            nft.lookup(*ip_version.group_map, register, into=register),
            nft.set_mark(register),
        )
        return [
            nft.new_set(TABLE, *ip_version.group_map, key_type, data=_MARK_TYPE, family=family),
            nft.rule(TABLE, _CHAIN, *_match_protocol(ip_version), *mark_source_group, family=family),
        ]

    def _queue_commands(self) -> list[bytes]:
        """Build the chain that sends a classified packet to the WHOLE or the BULK queue.

        These are the delay engine's NFQUEUE queues: WHOLE copies entire packets to it, and BULK only headers.
        """
        family = self._hook.family
        native = self._hook.queue == "native"
        register = nft.REG32_00
        return [
            nft.new_set(TABLE, *_NEEDS_WHOLE, _MARK_TYPE, family=family),
            nft.plain_chain(TABLE, _QUEUE_CHAIN, family=family),
            nft.rule(
                TABLE,
                _QUEUE_CHAIN,
                nft.load_mark(register),
                nft.lookup(*_NEEDS_WHOLE, register),
                nft.queue(WHOLE, native=native),
                family=family,
            ),
            nft.rule(TABLE, _QUEUE_CHAIN, nft.queue(BULK, native=native), family=family),
        ]


def _pack_u32(value: int) -> bytes:
    return struct.pack("=I", value)


def _match_protocol(ip_version: _IpVersion) -> tuple[bytes, bytes]:
    """Build the expressions that restrict a rule to the packets of one IP version."""
    return (
        nft.load_meta(nft.META_PROTOCOL, nft.REG32_00),
        nft.same(nft.REG32_00, struct.pack(">H", ip_version.ether_type)),
    )


def _accept_if_lease_expired() -> tuple[bytes, ...]:
    """Build the expressions that pass a packet unshaped once the ``alive`` set's elements have timed out."""
    return (
        nft.load_protocol(nft.REG32_00),
        nft.lookup(*_ALIVE, nft.REG32_00, missing=True),
        nft.verdict(nft.ACCEPT),
    )


def _accept_loopback(hook: NetfilterHook) -> tuple[bytes, ...]:
    """Build the expressions that pass a packet unshaped if it uses the loopback interface."""
    # Before routing, only the input interface (IIF) is known. Otherwise use the output interface (OIF).
    interface_key = nft.META_IIF if hook.hook == nft.HOOK_PREROUTING else nft.META_OIF
    return (
        nft.load_meta(interface_key, nft.REG32_00),
        nft.same(nft.REG32_00, _pack_u32(_LOOPBACK)),
        nft.verdict(nft.ACCEPT),
    )

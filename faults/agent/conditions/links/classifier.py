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
"""

from __future__ import annotations

import struct
from typing import NamedTuple

from faults.agent.conditions.links.impairments import Layout
from faults.agent.kernel import nft

TABLE = "seatrial_links"
BULK, WHOLE = 24224, 24225
"""NFQUEUE numbers: BULK copies only headers of GSO packets; WHOLE copies entire single packets."""
_ALIVE = ("alive", 1)
_NEEDS_WHOLE = ("whole", 6)
_FAMILIES = (
    # EtherType, address type and length, source and destination offsets, group map, class map.
    (0x0800, nft.TYPE_IPV4, 4, 12, 16, ("group4", 2), ("class4", 3)),
    (0x86DD, nft.TYPE_IPV6, 16, 8, 24, ("group6", 4), ("class6", 5)),
)
_CHAIN, _QUEUE_CHAIN = "shape", "queue"
_LAST_GROUP = 0x7FFF_0000
_LOOPBACK = 1

_Named = tuple[str, int]
"""A set's name and number."""

Sets = dict[str, dict[bytes, bytes]]
"""The elements of each set, by set name."""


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
        self._spot = spot
        self._next_group = 1
        self._sets: Sets | None = None
        """The committed set contents, or None while no table is installed."""
        self._rules: list[bytes] = []
        self._generation = -1
        self._alive_until = 0.0
        self._late_since: float | None = None

    @property
    def is_installed(self) -> bool:
        """Whether this object has installed the table."""
        return self._sets is not None

    def conflict(self) -> str | None:
        """Return an error message if a foreign table of the same name exists, otherwise None."""
        if self._sets is None and self._nft.has_table(TABLE, family=self._spot.family):
            return f"the nftables table {TABLE} does not belong to this run; `seatrial heal` removes it"
        return None

    def commit(self, layout: Layout, whole: frozenset[int], now: float) -> None:
        """Replace the classification in one transaction, reinstalling the table if it was modified.

        ``whole`` lists the classes for which the engine needs entire packets; ``now`` is monotonic time in
        seconds. Raises OSError, in which case nothing has changed.
        """
        wanted = self._fill(layout, whole)
        fresh = self._sets is None or self._damage(now) is not None
        commands = self._install(now) if fresh else []
        for name, content in wanted.items():
            if not fresh:
                commands.append(nft.flush(TABLE, name, family=self._spot.family))
            keys = content if any(content.values()) else list(content)
            commands += nft.elements(TABLE, name, keys, family=self._spot.family)
        self._nft.commit(commands)
        self._sets = wanted
        self._generation = self._nft.generation() if fresh else self._generation + 1
        if fresh:
            self._rules = self._nft.rules(TABLE, family=self._spot.family)

    def _fill(self, layout: Layout, per_packet: frozenset[int]) -> Sets:
        count = max(layout.groups.values(), default=0) + 1
        if self._next_group + count > _LAST_GROUP:
            self._next_group = 1
        first, self._next_group = self._next_group, self._next_group + count
        sets: Sets = (
            {_NEEDS_WHOLE[0]: {_number(n): b"" for n in sorted(per_packet)}} if self._spot.queue else {}
        )
        for _, _, length, _, _, group, of in _FAMILIES:
            if self._spot.grouped:
                sets[group[0]] = {
                    address: _number(first + i)
                    for address, i in layout.groups.items()
                    if len(address) == length
                }
            sets[of[0]] = {
                (_number(first + key) if isinstance(key, int) else key) + address: _number(n)
                for (key, address), n in layout.classes.items()
                if len(address) == length
            }
        return sets

    def renew(self, seconds: float, now: float) -> None:
        """Extend the lease to ``seconds`` from ``now``. Raises OSError."""
        if self._alive_until and self._alive_until < now:
            self._late_since = self._alive_until
        self._alive_until = now + seconds
        if self._sets is None:
            return
        flush = nft.flush(TABLE, _ALIVE[0], family=self._spot.family)
        self._nft.commit([flush, *self._lease_commands(now)])
        self._generation += 1

    def _lease_commands(self, now: float) -> list[bytes]:
        left_ms = int((self._alive_until - now) * 1000)
        if left_ms <= 0:
            return []
        protocols = [bytes([f]) for f in (nft.NFPROTO_IPV4, nft.NFPROTO_BRIDGE, nft.NFPROTO_IPV6)]
        return nft.elements(TABLE, _ALIVE[0], protocols, timeout_ms=left_ms, family=self._spot.family)

    def check(self, now: float) -> str | None:
        """Describe an expired lease or an external change to the table, or return None.

        Cheap unless another process has changed the ruleset.
        """
        if self._sets is None:
            return None
        if self._late_since is not None:
            self._late_since = None
            return "the lease was not renewed in time"
        return self._damage(now)

    def _damage(self, now: float) -> str | None:
        if self._sets is None:
            return None
        generation = self._nft.generation()
        if generation == self._generation:
            return None
        missing = self._missing(self._sets, now)
        if not missing:
            self._generation = generation
        return missing

    def _missing(self, sets: Sets, now: float) -> str | None:
        family = self._spot.family
        if not self._nft.has_table(TABLE, family=family):
            return f"the nftables table {TABLE} is gone"
        if self._nft.rules(TABLE, family=family) != self._rules:
            return "the nftables rules for traffic shaping were changed by another program"
        try:
            for name, content in sets.items():
                if self._nft.contents(TABLE, name, family=family) != content:
                    return f"the nftables set {name} was changed by another program"
            alive = self._nft.contents(TABLE, _ALIVE[0], family=family)
            if self._alive_until > now and not alive:
                return "the nftables lease elements for traffic shaping are gone"
        except FileNotFoundError:
            return "one of Seatrial's nftables sets is gone"
        return None

    def remove(self) -> None:
        """Delete the table if it exists and belongs to this run. Raises OSError."""
        if self._sets is None:
            return
        family = self._spot.family
        if self._nft.table_comment(TABLE, family=family) == self._spot.note:
            self._nft.commit([nft.delete_table(TABLE, family=family)])
        self._sets = None

    def close(self) -> None:
        """Close the netlink socket. The rules stay active until the lease expires."""
        self._nft.close()

    def _install(self, now: float) -> list[bytes]:
        """Build the commands that recreate the table, empty except for the remaining lease."""
        spot, family, first = self._spot, self._spot.family, nft.REG32_00
        table_exists = self._sets is not None and self._nft.has_table(TABLE, family=family)
        commands = [nft.delete_table(TABLE, family=family)] if table_exists else []
        commands += [
            nft.table(TABLE, family=family, note=spot.note),
            nft.new_set(TABLE, *_ALIVE, (nft.TYPE_NFPROTO, 1), flags=nft.SET_TIMEOUT, family=family),
            nft.chain(TABLE, _CHAIN, spot.hook, spot.priority, family=family),
        ]
        dead = (
            nft.load_protocol(first),
            nft.lookup(*_ALIVE, first, missing=True),
            nft.verdict(nft.ACCEPT),
        )
        commands.append(nft.rule(TABLE, _CHAIN, *dead, family=family))
        if not spot.grouped:
            side = nft.META_IIF if spot.hook == nft.HOOK_PREROUTING else nft.META_OIF
            inner = (nft.load_meta(side, first), nft.same(first, _number(_LOOPBACK)), nft.verdict(nft.ACCEPT))
            commands.append(nft.rule(TABLE, _CHAIN, *inner, family=family))
        if spot.queue:
            commands += self._queueing()
        for one in _FAMILIES:
            commands += self._classification_rules(*one)
        return commands + self._lease_commands(now)

    def _classification_rules(
        self, wire: int, kind: int, length: int, source: int, target: int, group: _Named, of: _Named
    ) -> list[bytes]:
        """Build the sets and rules for one IP version."""
        spot, family, mark, first = self._spot, self._spot.family, (nft.TYPE_MARK, 4), nft.REG32_00
        protocol = (nft.load_meta(nft.META_PROTOCOL, first), nft.same(first, struct.pack(">H", wire)))
        commands: list[bytes] = []
        if spot.grouped:
            key, second = (nft.TYPE_MARK, 4), first + 1
            by_source = (
                nft.load_network(source, length, first),
                nft.lookup(*group, first, into=first),
                nft.set_mark(first),
            )
            commands += [
                nft.new_set(TABLE, *group, (kind, length), data=mark, family=family),
                nft.rule(TABLE, _CHAIN, *protocol, *by_source, family=family),
            ]
            from_where = nft.load_mark(first)
        else:
            key, second = (kind, length), first + length // 4
            from_where = nft.load_network(source, length, first)
        # The type of a concatenation, as the nft program numbers it.
        both = (key[0] << 6 | kind, key[1] + length)
        pick = (
            from_where,
            nft.load_network(target, length, second),
            nft.lookup(*of, first, into=first),
            nft.set_meta(nft.META_MARK if spot.queue else nft.META_PRIORITY, first),
            nft.go_to(_QUEUE_CHAIN) if spot.queue else nft.verdict(nft.ACCEPT),
        )
        commands += [
            nft.new_set(TABLE, *of, both, data=mark, family=family),
            nft.rule(TABLE, _CHAIN, *protocol, *pick, family=family),
        ]
        return commands

    def _queueing(self) -> list[bytes]:
        family, native, first = self._spot.family, self._spot.queue == "native", nft.REG32_00
        return [
            nft.new_set(TABLE, *_NEEDS_WHOLE, (nft.TYPE_MARK, 4), family=family),
            nft.plain_chain(TABLE, _QUEUE_CHAIN, family=family),
            nft.rule(
                TABLE,
                _QUEUE_CHAIN,
                nft.load_mark(first),
                nft.lookup(*_NEEDS_WHOLE, first),
                nft.queue(WHOLE, native=native),
                family=family,
            ),
            nft.rule(TABLE, _QUEUE_CHAIN, nft.queue(BULK, native=native), family=family),
        ]


def _number(value: int) -> bytes:
    return struct.pack("=I", value)

"""Parsing of the desired state's link impairments, and their packet classification per namespace. No I/O.

A table that sees all nodes' packets classifies them in two steps, as for partitions: source to group, then
(group, destination) to class. 1,000 nodes in five zones thus need a few thousand elements instead of a
million. In a node's own namespace, (source, destination) maps directly to a class.

The state's ``links`` is ``{"blocks": [[names]], "shaped": [[i, j, condition]]}``, for the direction from
block i to block j. A condition has any of ``delay_s``, ``jitter_s``, ``loss``, ``duplicate``, ``reorder``,
``corrupt`` and ``rate_bit_s``. Its ``at_ports``, a list of ``[ports, condition]``, adds conditions for the
packets that a cut of these ports would match.

Jitter is uniformly distributed, and ``reorder`` is the probability that a packet skips the delay. Each
directed link has its own rate limit, which counts IP packets, and with netem also their Ethernet headers.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence, Set
from itertools import product
from types import MappingProxyType
from typing import Any, NamedTuple

from faults.agent.address_aliases import Alias
from faults.agent.protocol.ports import Port, read_port_references

_PROBABILITIES = ("loss", "duplicate", "reorder", "corrupt")
BACKLOG_S = 0.25
"""Maximum queueing delay on a rate-limited link. Excess packets are dropped, as in a router."""
_MIN_BACKLOG_BYTES = 16_000
"""Minimum queue capacity in bytes."""


class Impairment(NamedTuple):
    """The impairments of a link: the fields of the model's LinkCondition, 0 if unset."""

    delay_s: float = 0.0
    jitter_s: float = 0.0
    loss: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    corrupt: float = 0.0
    rate_bit_s: float = 0.0

    def plus(self, other: Impairment) -> Impairment:
        """Combine two impairments by the rules of the model's LinkCondition."""
        return Impairment(
            delay_s=self.delay_s + other.delay_s,
            jitter_s=self.jitter_s + other.jitter_s,
            rate_bit_s=min(filter(None, (self.rate_bit_s, other.rate_bit_s)), default=0.0),
            **{name: 1 - (1 - getattr(self, name)) * (1 - getattr(other, name)) for name in _PROBABILITIES},
        )

    @property
    def per_packet(self) -> bool:
        """Whether decisions are made per packet, so that GSO packets must be segmented first."""
        return bool(self.loss or self.duplicate or self.reorder or self.corrupt)

    @property
    def backlog_bytes(self) -> int:
        """The queue capacity of the rate limiter."""
        return max(_MIN_BACKLOG_BYTES, int(self.rate_bit_s * BACKLOG_S / 8))

    @property
    def longest_s(self) -> float:
        """The maximum time for which a packet can be held."""
        queueing_s = self.backlog_bytes * 8 / self.rate_bit_s if self.rate_bit_s else 0.0
        return self.delay_s + self.jitter_s + queueing_s


PortRules = Sequence[tuple[Sequence[Port], Impairment]]


class PortMatch(NamedTuple):
    """The packets ``to`` a port of the receiver, or ``from`` a port of the sender."""

    side: str
    port: int


class Links(NamedTuple):
    """The desired link impairments: groups of nodes, and (group, group, condition) triples."""

    blocks: Sequence[Sequence[str]]
    shaped: Sequence[tuple[int, int, Impairment]]
    port_rules: Mapping[tuple[int, int], PortRules] = MappingProxyType({})
    """By pair of groups: the further impairments of single ports, until ``resolve_ports`` makes them rows."""
    matches: Mapping[int, PortMatch] = MappingProxyType({})
    """By index into ``shaped``: the port to which a row is limited."""

    def covers(self, row: int, alias: Alias) -> bool:
        """Return whether a row of ``shaped`` applies to the port behind an alias."""
        return row not in self.matches or self.matches[row].port == alias.server_port

    @property
    def receivers(self) -> list[str]:
        """The destination nodes of shaped links, without duplicates."""
        return list(dict.fromkeys(name for _, to_block, _ in self.shaped for name in self.blocks[to_block]))

    @property
    def names(self) -> list[str]:
        """The nodes at either end of a shaped link, each once."""
        # A link refers to its sending and receiving groups of nodes by their indices in ``blocks``.
        used_blocks = {block for from_block, to_block, _ in self.shaped for block in (from_block, to_block)}
        return list(dict.fromkeys(name for block in sorted(used_blocks) for name in self.blocks[block]))


def read_links(raw: Mapping[str, Any] | None) -> Links:
    """Parse ``links`` of the desired state. Raises ValueError if it is invalid."""
    if not raw:
        return Links((), ())
    blocks = [list(map(str, block)) for block in raw.get("blocks") or ()]
    shaped, port_rules = [], {}
    for from_block, to_block, fields in raw.get("shaped") or ():
        if not (0 <= from_block < len(blocks) and 0 <= to_block < len(blocks)):
            raise ValueError("a link condition refers to a node group that is not in 'blocks'")
        common = dict(fields)
        rules = [
            (read_port_references(ports), _parse_impairment(more))
            for ports, more in common.pop("at_ports", ())
        ]
        if rules:
            port_rules[int(from_block), int(to_block)] = rules
        if any(impairment := _parse_impairment(common)) or rules:
            shaped.append((int(from_block), int(to_block), impairment))
    return Links(blocks, shaped, port_rules)


def _parse_impairment(fields: Mapping[str, Any]) -> Impairment:
    """Parse the fields of one link's impairment. Raises ValueError."""
    unknown = set(fields) - set(Impairment._fields)
    if unknown:
        raise ValueError(f"unknown link impairment: {', '.join(sorted(unknown))}")
    impairment = Impairment(**{name: float(value or 0.0) for name, value in fields.items()})
    for name, value in impairment._asdict().items():
        maximum = 1.0 if name in _PROBABILITIES else 1e15
        if not 0 <= value <= maximum:
            raise ValueError(f"{value:g} is not a valid {name} for a link")
    return impairment


Key = tuple[Impairment, str]
"""A traffic class's identity: its impairment and the node it is reserved for (empty if shared)."""


class Layout(NamedTuple):
    """The packet classification maps of one namespace, with packed addresses.

    ``groups`` maps source address → group, and ``classes`` maps (group, destination address) → class. Without
    groups, ``classes`` maps (source address, destination address) → class, and ``aliases`` maps (the local
    address, a peer's translated address, its port, the local port or 0 for any) → class. ``ports`` is like
    ``classes``, for single ports, and takes precedence.
    """

    groups: dict[bytes, int]
    classes: dict[tuple[int | bytes, bytes], int]
    aliases: Mapping[tuple[bytes, bytes, int, int], int] = MappingProxyType({})
    ports: Mapping[PortMatch, Mapping[tuple[int | bytes, bytes], int]] = MappingProxyType({})

    @property
    def class_numbers(self) -> set[int]:
        """The classes that any packet can get."""
        return {number for classes in (self.classes, *self.ports.values()) for number in classes.values()}


Addresses = Callable[[str], Collection[bytes]]
Number = Callable[[Key], int]


def lay_out_all(links: Links, addresses: Addresses, number: Number, *, by_source: bool) -> Layout:
    """Assign a traffic class to each shaped link, for the namespace that routes between all local nodes.

    A map entry for each pair of nodes would be too large, so a packet is classified in two steps. ``groups``
    maps its source address to a group number. ``classes`` maps that group and its destination address to a
    class number.

    Normally, each block (set of nodes) of senders is one group. With ``by_source``, a block that has a
    rate-limited link is split into one group for each sender, so that the senders do not share the bandwidth.

    ``addresses(node)`` returns a node's packed addresses. ``number((impairment, node))`` returns the number
    of the class that is reserved for the node, or of the shared class if the node is "".
    """
    groups: dict[bytes, int] = {}
    classes: dict[tuple[int | bytes, bytes], int] = {}
    ports: dict[PortMatch, dict[tuple[int | bytes, bytes], int]] = {}
    per_source_blocks = {
        from_block for from_block, _, impairment in links.shaped if by_source and impairment.rate_bit_s
    }
    group_numbers: dict[tuple[int, str], int] = {}  # (block, owner) → a number, in order of first use
    for row, (from_block, to_block, impairment) in enumerate(links.shaped):
        row_classes = ports.setdefault(links.matches[row], {}) if row in links.matches else classes
        # A group's owner is its only sender, or "" if the group is the whole block.
        owners = links.blocks[from_block] if from_block in per_source_blocks else [""]
        for owner in owners:
            group = group_numbers.setdefault((from_block, owner), len(group_numbers))
            members = [owner] if owner else links.blocks[from_block]
            for name in members:
                groups.update(dict.fromkeys(addresses(name), group))
            # Only a rate limit needs a class per source. Other impairments share an unreserved class.
            reserved_for = owner if impairment.rate_bit_s else ""
            class_number = number((impairment, reserved_for))
            for target in links.blocks[to_block]:
                row_classes.update({(group, address): class_number for address in addresses(target)})
    return Layout(groups, classes, ports=ports)


def lay_out_of(
    links: Links,
    addresses: Addresses,
    number: Number,
    own: Collection[str],
    *,
    sending: bool,
    aliases: Callable[[str], Iterable[Alias]] = lambda name: (),
) -> Layout:
    """Assign a traffic class to each shaped link of the nodes ``own``, for use in their own namespace.

    With ``sending``, the links from those nodes are classified, otherwise the links to them. The result maps
    (source address, destination address) to a class number.

    Links with the same impairment normally share a class. When sending, a rate-limited link gets a class that
    is reserved for its destination, so that destinations do not share the bandwidth.

    ``addresses(node)`` returns a node's packed addresses. ``number((impairment, node))`` returns the number
    of the class that is reserved for the node, or of the shared class if the node is "".
    """
    classes: dict[tuple[int | bytes, bytes], int] = {}
    by_alias: dict[tuple[bytes, bytes, int, int], int] = {}
    ports: dict[PortMatch, dict[tuple[int | bytes, bytes], int]] = {}
    for row, (from_block, to_block, condition) in enumerate(links.shaped):
        row_classes = ports.setdefault(links.matches[row], {}) if row in links.matches else classes
        sources, targets = links.blocks[from_block], links.blocks[to_block]
        # Restrict the local end of the link to ``own``: the sources when sending, otherwise the targets.
        if sending:
            sources = [name for name in sources if name in own]
        else:
            targets = [name for name in targets if name in own]
        for source in sources:
            for target in targets:
                if source == target:
                    continue
                reserved_for = target if sending and condition.rate_bit_s else ""
                class_number = number((condition, reserved_for))
                for from_address in addresses(source):
                    for to_address in addresses(target):
                        if len(from_address) == len(to_address):  # the same IP version
                            row_classes[from_address, to_address] = class_number
                local, peer = (source, target) if sending else (target, source)
                for alias in (a for a in aliases(peer) if a.is_seen_by(local) and links.covers(row, a)):
                    for near, far in product(addresses(local), pack([alias.address])):
                        if len(near) == len(far):
                            by_alias[near, far, alias.port, alias.viewer_port] = class_number
    return Layout({}, classes, by_alias, ports)


def late_links(links: Links, before: Set[Alias], after: Set[Alias], *, sending: bool) -> dict[str, Alias]:
    """Return the nodes that should have shaped a flow before its alias was known, each with such an alias.

    Senders shape with ``sending``, otherwise receivers.
    """
    covered = {(a.address, a.port, a.node) for a in before if not a.viewer}
    blocks = [set(block) for block in links.blocks]
    ends = [(blocks[i], blocks[j]) if sending else (blocks[j], blocks[i]) for i, j, _ in links.shaped]
    return {
        name: alias
        for alias in sorted(after - before)
        if (alias.address, alias.port, alias.node) not in covered
        for name in (alias.viewer or alias.first_clients).split()
        if any(
            name in near and alias.node in far and links.covers(row, alias)
            for row, (near, far) in enumerate(ends)
        )
    }


def pack(addresses: Iterable[str]) -> list[bytes]:
    """Pack IP addresses, without any ``%zone``, into 4 or 16 bytes each. Raises OSError if one is invalid."""
    return [
        socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address.partition("%")[0])
        for address in addresses
    ]


def reject_indistinguishable(namespaces: Mapping[str, int], addresses: Mapping[str, Iterable[str]]) -> None:
    """Raise ValueError if two nodes share a network namespace or an address.

    Both mappings are keyed by node name. A namespace is given by its inode, or 0 if the node has none now.
    """
    # Namespace inode or address → the first node that has it. ``setdefault`` returns that node.
    first_owner: dict[int | str, str] = {}
    for name, inode in namespaces.items():
        if inode and first_owner.setdefault(inode, name) != name:
            raise ValueError(
                f"{first_owner[inode]} and {name} share a network namespace, so the traffic between them "
                "cannot be shaped"
            )
        for address in addresses[name]:
            if first_owner.setdefault(address, name) != name:
                owners = f"{first_owner[address]} and {name}"
                raise ValueError(
                    f"{owners} share the address {address}: their traffic cannot be distinguished"
                )


def reject_mixed_duplication(links: Links, *, by_source: bool) -> None:
    """Raise ValueError if a duplicating netem would share an interface with another netem.

    Some kernels forbid that. The interface is the receiver's with ``by_source``, otherwise the sender's.
    """
    # For each block (group of nodes), the impairments on its interfaces, each with its number of netems.
    netems_by_block: dict[int, list[tuple[Impairment, int]]] = {}
    for from_block, to_block, condition in dict.fromkeys(links.shaped):
        interface_block, peer_block = (to_block, from_block) if by_source else (from_block, to_block)
        # A rate limit has one class, and so one netem, for each peer.
        class_count = len(links.blocks[peer_block]) if condition.rate_bit_s else 1
        if condition.delay_s or condition.jitter_s or condition.per_packet:  # only these need a netem
            netems_by_block.setdefault(interface_block, []).append((condition, class_count))
    for block, netems in netems_by_block.items():
        has_several_netems = len(netems) > 1 or any(count > 1 for _, count in netems)
        if has_several_netems and any(impairment.duplicate for impairment, _ in netems):
            raise ValueError(
                "this kernel's netem cannot combine packet duplication with other link faults on one "
                f"interface: {', '.join(links.blocks[block])}"
            )

"""Translation of partitions into nftables set elements for each receiver's namespace. No I/O.

For a node with its own namespace, all packets from a partitioned peer's addresses are dropped. For a node in
a shared namespace, only packets to its declared ports and replies from the peer's declared ports are dropped.
Port-specific partitions use the same elements in both cases.
"""

from __future__ import annotations

import struct
from collections.abc import Hashable, Iterable, Mapping, Sequence

from faults.agent.conditions.cuts.desired_partitions import Blocks, DesiredPartitions, refuse_unknown
from faults.agent.discovery.location import NodeLocation, pack_address
from faults.agent.discovery.remote_nodes import PEER
from faults.agent.monitor.node_registry import probe_ports
from faults.agent.ports import numbers

Sets = Mapping[str, frozenset[bytes]]
"""The set elements of one namespace, by set name. Omitted sets are empty."""
Addresses = Mapping[str, Sequence[str]]
"""Node name → the addresses by which other nodes know it."""
_IPV4_ENDS = 8


def wanted_sets(wanted: DesiredPartitions, places: Mapping[str, NodeLocation]) -> dict[int, Sets]:
    """Compute the set elements for each namespace, by inode. Raises as ``ReceiverPartitions.prepare``."""
    known = _known(places)
    found: dict[int, dict[str, set[bytes]]] = {}
    _cut_whole(wanted.blocks, wanted.cut, places, known, found)
    _cut_ports(wanted, places, known, found)
    return {
        inode: {kind: frozenset(elements) for kind, elements in sets.items() if elements}
        for inode, sets in found.items()
        if any(sets.values())
    }


def _cut_whole(
    blocks: Blocks,
    cut: Sequence[Sequence[int]],
    locations: Mapping[str, NodeLocation],
    known: Addresses,
    found: dict[int, dict[str, set[bytes]]],
) -> None:
    _reject_same_address(blocks, dict.fromkeys(((i, j) for i, j in cut), True), known)
    senders: dict[int, set[int]] = {}
    for i, j in cut:
        senders.setdefault(j, set()).add(i)
    for j, from_blocks in senders.items():
        names = [n for i in sorted(from_blocks) for n in blocks[i]]
        block_addresses = _any_of((locations[n] for n in names), known)
        for name in blocks[j]:
            location = locations[name]
            others = [locations[n] for n in names if n != name]
            if not others or location.away:
                continue
            sets = found.setdefault(location.inode, {})
            for kind, elements in (
                block_addresses if location.own else _to_and_from(location, others, locations, known)
            ).items():
                sets.setdefault(kind, set()).update(elements)


def _cut_ports(
    desired: DesiredPartitions,
    locations: Mapping[str, NodeLocation],
    addresses: Addresses,
    sets_by_inode: dict[int, dict[str, set[bytes]]],
) -> None:
    refuse_unknown(desired, locations)
    ports_by_pair: dict[tuple[int, int], frozenset[Hashable]] = {}
    for i, j, cut_ports in desired.port_cut:
        ports_by_pair[i, j] = ports_by_pair.get((i, j), frozenset()) | set(cut_ports)
    _reject_same_address(desired.port_blocks, ports_by_pair, addresses)
    for i, j, cut_ports in desired.port_cut:
        senders = [locations[name] for name in desired.port_blocks[i]]
        for receiver in (locations[name] for name in desired.port_blocks[j]):
            receiver_ports = numbers(receiver.ports, cut_ports)
            for sender in senders if not receiver.away else ():
                if sender is receiver:
                    continue
                pairs = _address_pairs(
                    (*addresses[sender.name], *sender.beside), (receiver.address, *receiver.others)
                )
                sets = sets_by_inode.setdefault(receiver.inode, {})
                for direction, ports in (("to", receiver_ports), ("from", numbers(sender.ports, cut_ports))):
                    _add(sets, direction, pairs, ports)


def _known(locations: Mapping[str, NodeLocation]) -> Addresses:
    """Return the addresses of each node.

    An absent node keeps its last addresses, because it may return with them, unless another node now has
    them.
    """
    absent = {name for name, location in locations.items() if location.away and location.what.way != PEER}
    taken = {a for name, location in locations.items() if name not in absent for a in location.addresses}
    return {
        name: tuple(a for a in location.addresses if name not in absent or a not in taken)
        for name, location in locations.items()
    }


def _any_of(senders: Iterable[NodeLocation], known: Addresses) -> dict[str, set[bytes]]:
    sets: dict[str, set[bytes]] = {}
    for sender in senders:
        if not sender.addresses:
            raise ValueError(f"{sender.name} has no address, so it cannot be partitioned from other nodes")
        for address in (*known[sender.name], *sender.beside):
            sets.setdefault("any6" if ":" in address else "any4", set()).add(pack_address(address))
    return sets


def _to_and_from(
    location: NodeLocation,
    senders: Iterable[NodeLocation],
    locations: Mapping[str, NodeLocation],
    known: Addresses,
) -> dict[str, set[bytes]]:
    if not location.ports:
        raise ValueError(
            f"{location.name} cannot be partitioned: it shares its network namespace and declares no ports; "
            "declare 'ports' to identify its traffic"
        )
    same_address = sum(
        p.inode == location.inode and p.address == location.address for p in locations.values()
    )
    ports = [*location.ports.values(), *probe_ports(same_address)]
    sets: dict[str, set[bytes]] = {}
    for sender in senders:
        ends = _address_pairs(known[sender.name], location.addresses)
        _add(sets, "to", ends, ports)
        _add(sets, "from", ends, sender.ports.values())
    return sets


def _address_pairs(senders: Iterable[str], receivers: Sequence[str]) -> list[bytes]:
    """Return every packed (source, destination) address pair of the same IP version."""
    return [
        pack_address(a) + pack_address(b)
        for a in senders
        for b in receivers
        if b and (":" in a) == (":" in b)
    ]


def _add(sets: dict[str, set[bytes]], kind: str, ends: Iterable[bytes], ports: Iterable[int]) -> None:
    """Add each address pair with each port to the ``to`` or ``from`` set of its IP version."""
    numbers = [_port(port) for port in ports]
    for one in ends:
        version = "4" if len(one) == _IPV4_ENDS else "6"
        sets.setdefault(f"{kind}{version}", set()).update(one + number for number in numbers)


def _port(number: int) -> bytes:
    return struct.pack(">Hxx", number)


def _reject_same_address(
    blocks: Blocks, cut: Mapping[tuple[int, int], Hashable], node_addresses: Addresses
) -> None:
    """Raise ValueError if a partition separates, or treats differently, nodes that share an address.

    Equal values in ``cut`` mean that two block pairs are cut in the same way.
    """
    owners: dict[str, list[str]] = {}
    for name, addresses in node_addresses.items():
        for address in addresses:
            owners.setdefault(address, []).append(name)
    sharing_groups = {tuple(names) for names in owners.values() if len(names) > 1}
    if not sharing_groups:
        return
    block_of = {name: i for i, block in enumerate(blocks) for name in block}

    def how(a: str, b: str) -> Hashable:
        return cut.get((block_of[a], block_of[b])) if a in block_of and b in block_of else None

    for names in sharing_groups:
        for one in names:
            for other in names:
                if one != other and how(one, other):
                    raise ValueError(
                        f"{one} and {other} have the same address: they cannot be partitioned from each other"
                    )
        for peer in node_addresses:
            if peer in names:
                continue
            for treatments in ({how(n, peer) for n in names}, {how(peer, n) for n in names}):
                if len(treatments) > 1:
                    raise ValueError(
                        f"{' and '.join(names)} have the same address: {peer} cannot be partitioned from "
                        "only one of them"
                    )

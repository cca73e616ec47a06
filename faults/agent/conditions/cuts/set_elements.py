"""Translation of partitions into nftables set elements for each receiver's namespace. No I/O.

For a node with its own namespace, all packets from a partitioned peer's addresses are dropped. For a node in
a shared namespace, only packets to its declared ports and replies from the peer's declared ports are dropped.
Port-specific partitions use the same elements in both cases.

The runner's SSH connection always passes. A cut misses a client that connects to a node in the same namespace
from an unbound socket, because its packets have the destination's address as their source. Nodes that share
an address cannot be cut from each other or have different cuts, and a node in a shared namespace must declare
ports.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from itertools import product

from faults.agent.address_aliases import Alias
from faults.agent.conditions.cuts.desired_partitions import Blocks, DesiredPartitions, refuse_unknown
from faults.agent.discovery.location import NodeLocation, pack_address
from faults.agent.discovery.remote_nodes import PEER
from faults.agent.protocol.ports import Port, numbers
from faults.agent.worker.node_registry import probe_ports

Sets = Mapping[str, frozenset[bytes]]
"""The set elements of one namespace, by set name. Omitted sets are empty."""
Addresses = Mapping[str, Sequence[str]]
"""Node name → the addresses by which other nodes know it."""
REJECT, REFUSAL = "reject_", "refusal_"
"""Prefixes of the sets of packets to reject, and of those that may be a peer's rejection of our own."""
_IPV4_PAIR_BYTES = 8


def wanted_sets(wanted: DesiredPartitions, places: Mapping[str, NodeLocation]) -> dict[int, Sets]:
    """Compute the nftables set elements that enforce the partitions ``wanted``, by network namespace inode.

    ``places`` holds the nodes' locations. Empty sets are omitted. Raises LookupError for an unknown node, and
    ValueError if the nodes' addresses and ports cannot express the partitions.
    """
    node_addresses = _addresses_by_node(places)
    sets_by_inode: dict[int, dict[str, set[bytes]]] = {}
    _add_full_cuts(wanted.blocks, wanted.cut, places, node_addresses, sets_by_inode)
    _add_port_cuts(wanted, places, node_addresses, sets_by_inode)
    if wanted.rejected:
        for prefix, cuts in ((REJECT, wanted.rejected), (REFUSAL, wanted.rejected.reversed())):
            for inode, more in wanted_sets(cuts, places).items():
                sets_by_inode.setdefault(inode, {}).update({prefix + name: set(more[name]) for name in more})
    return {
        inode: {kind: frozenset(elements) for kind, elements in sets.items() if elements}
        for inode, sets in sets_by_inode.items()
        if any(sets.values())
    }


def _add_full_cuts(
    blocks: Blocks,
    cut: Sequence[Sequence[int]],
    locations: Mapping[str, NodeLocation],
    node_addresses: Addresses,
    sets_by_inode: dict[int, dict[str, set[bytes]]],
) -> None:
    """Add the set elements that drop all traffic across the cuts to ``sets_by_inode``.

    ``blocks`` are groups of node names, and ``cut`` holds (sender, receiver) pairs of their indices.
    """
    is_cut = dict.fromkeys(((from_block, to_block) for from_block, to_block in cut), True)
    _reject_same_address(blocks, is_cut, node_addresses)
    sender_blocks: dict[int, set[int]] = {}
    for from_block, to_block in cut:
        sender_blocks.setdefault(to_block, set()).add(from_block)
    for to_block, from_blocks in sender_blocks.items():
        sender_names = [sender for from_block in sorted(from_blocks) for sender in blocks[from_block]]
        block_addresses = _source_address_elements(
            (locations[sender] for sender in sender_names), node_addresses
        )
        for name in blocks[to_block]:
            location = locations[name]
            # A block may be cut from itself, but a node is never its own sender.
            other_senders = [locations[sender] for sender in sender_names if sender != name]
            if not other_senders or location.has_no_namespace:
                continue
            sets = sets_by_inode.setdefault(location.inode, {})
            # In a node's own namespace, drop by source address. In a shared one, drop only its ports.
            if location.own:
                elements_by_set = block_addresses
            else:
                elements_by_set = _port_elements(location, other_senders, locations, node_addresses)
            for set_name, elements in elements_by_set.items():
                sets.setdefault(set_name, set()).update(elements)
            for sender in other_senders:
                _add_aliases(sets, location, sender.aliases)


def _add_port_cuts(
    desired: DesiredPartitions,
    locations: Mapping[str, NodeLocation],
    addresses: Addresses,
    sets_by_inode: dict[int, dict[str, set[bytes]]],
) -> None:
    """Add the nftables set elements of port-specific partitions to each receiver's sets in ``sets_by_inode``.

    Each entry of ``desired.port_cut`` cuts some ports from one block (group of nodes) to another. It gives
    the blocks as indices into ``desired.port_blocks``.
    """
    refuse_unknown(desired, locations)
    ports_by_pair: dict[tuple[int, int], frozenset[Hashable]] = {}
    for from_block, to_block, cut_ports in desired.port_cut:
        earlier_ports = ports_by_pair.get((from_block, to_block), frozenset())
        ports_by_pair[from_block, to_block] = earlier_ports | set(cut_ports)
    _reject_same_address(desired.port_blocks, ports_by_pair, addresses)
    for from_block, to_block, cut_ports in desired.port_cut:
        senders = [locations[name] for name in desired.port_blocks[from_block]]
        for receiver in (locations[name] for name in desired.port_blocks[to_block]):
            _add_receiver_port_cuts(receiver, senders, cut_ports, addresses, sets_by_inode)


def _add_receiver_port_cuts(
    receiver: NodeLocation,
    senders: Sequence[NodeLocation],
    cut_ports: Collection[Port],
    addresses: Addresses,
    sets_by_inode: dict[int, dict[str, set[bytes]]],
) -> None:
    """Add the elements that cut one receiver from the senders, on ``cut_ports``, to its namespace's sets.

    The ``to`` sets drop packets to the receiver's cut ports, and the ``from`` sets drop packets from the
    sender's cut ports.
    """
    receiver_ports = numbers(receiver.ports, cut_ports)
    if receiver.has_no_namespace:
        return
    for sender in senders:
        if sender is receiver:
            continue
        # Include the sender's link-local and the receiver's secondary addresses.
        pairs = _address_pairs(
            (*addresses[sender.name], *sender.link_local_addresses), (receiver.address, *receiver.others)
        )
        sets = sets_by_inode.setdefault(receiver.inode, {})
        sender_ports = numbers(sender.ports, cut_ports)
        _add_port_elements(sets, "to", pairs, receiver_ports)
        _add_port_elements(sets, "from", pairs, sender_ports)
        server_ports = {*receiver_ports, *sender_ports}
        _add_aliases(sets, receiver, [alias for alias in sender.aliases if alias.server_port in server_ports])


def _add_aliases(sets: dict[str, set[bytes]], receiver: NodeLocation, aliases: Iterable[Alias]) -> None:
    """Add the elements that drop the packets that reach ``receiver`` from these aliases."""
    for alias in aliases:
        if alias.is_seen_by(receiver.name):
            direction, port = ("to", alias.viewer_port) if alias.viewer_port else ("from", alias.port)
            _add_port_elements(sets, direction, _address_pairs([alias.address], receiver.addresses), [port])


def _addresses_by_node(locations: Mapping[str, NodeLocation]) -> Addresses:
    """Return the addresses by which the partition rules recognize each node.

    An absent node, such as a stopped container, keeps its last addresses, because it may return with them. It
    loses an address that a present node now has, because the rules would otherwise cut that node.
    """
    # Absent nodes have no network namespace now, and are not nodes of another host (``PEER``).
    absent = {
        name
        for name, location in locations.items()
        if location.has_no_namespace and location.what.way != PEER
    }
    taken = {
        address
        for name, location in locations.items()
        if name not in absent
        for address in location.addresses
    }
    addresses: dict[str, tuple[str, ...]] = {}
    for name, location in locations.items():
        if name in absent:
            addresses[name] = tuple(address for address in location.addresses if address not in taken)
        else:
            addresses[name] = tuple(location.addresses)
    return addresses


def _source_address_elements(
    senders: Iterable[NodeLocation], node_addresses: Addresses
) -> dict[str, set[bytes]]:
    """Return the elements of the ``any`` sets that drop every packet from these senders."""
    sets: dict[str, set[bytes]] = {}
    for sender in senders:
        if not sender.addresses:
            raise ValueError(f"{sender.name} has no address, so it cannot be partitioned from other nodes")
        for address in (*node_addresses[sender.name], *sender.link_local_addresses):
            sets.setdefault("any6" if ":" in address else "any4", set()).add(pack_address(address))
    return sets


def _port_elements(
    receiver: NodeLocation,
    senders: Iterable[NodeLocation],
    locations: Mapping[str, NodeLocation],
    node_addresses: Addresses,
) -> dict[str, set[bytes]]:
    """Return the elements of the ``to`` and ``from`` sets for a receiver in a shared namespace.

    They drop packets from the senders to the receiver's ports, and replies from the senders' ports.
    """
    if not receiver.ports:
        raise ValueError(
            f"{receiver.name} cannot be partitioned: it shares its network namespace and declares no ports; "
            "declare 'ports' to identify its traffic"
        )
    nodes_at_address = sum(
        other.inode == receiver.inode and other.address == receiver.address for other in locations.values()
    )
    # Also block the ports on which Seatrial's own reachability probes arrive at this address.
    ports = [*receiver.ports.values(), *probe_ports(nodes_at_address)]
    sets: dict[str, set[bytes]] = {}
    for sender in senders:
        address_pairs = _address_pairs(node_addresses[sender.name], receiver.addresses)
        _add_port_elements(sets, "to", address_pairs, ports)
        _add_port_elements(sets, "from", address_pairs, sender.ports.values())
    return sets


def _address_pairs(senders: Iterable[str], receivers: Sequence[str]) -> list[bytes]:
    """Return every packed (source, destination) address pair of the same IP version."""
    return [
        pack_address(source) + pack_address(destination)
        for source in senders
        for destination in receivers
        if destination and (":" in source) == (":" in destination)
    ]


def _add_port_elements(
    sets: dict[str, set[bytes]], direction: str, address_pairs: Iterable[bytes], ports: Iterable[int]
) -> None:
    """Add each address pair with each port to the ``to`` or ``from`` set of its IP version."""
    packed_ports = [_pack_port(port) for port in ports]
    for pair in address_pairs:
        version = "4" if len(pair) == _IPV4_PAIR_BYTES else "6"
        sets.setdefault(f"{direction}{version}", set()).update(
            pair + packed_port for packed_port in packed_ports
        )


def _pack_port(number: int) -> bytes:
    """Encode a port for a set key, padded to the 4 bytes of an nftables register."""
    return struct.pack(">Hxx", number)


def _reject_same_address(
    blocks: Blocks, cut: Mapping[tuple[int, int], Hashable], node_addresses: Addresses
) -> None:
    """Raise ValueError if a partition separates, or treats differently, nodes that share an address.

    ``blocks`` are groups of node names, and ``cut`` is keyed by (sender, receiver) pairs of their indices.
    Equal values in ``cut`` mean that two such pairs are cut in the same way.
    """
    owners: dict[str, list[str]] = {}
    for name, addresses in node_addresses.items():
        for address in addresses:
            owners.setdefault(address, []).append(name)
    sharing_groups = {tuple(names) for names in owners.values() if len(names) > 1}
    if not sharing_groups:
        return
    block_of = {name: index for index, block in enumerate(blocks) for name in block}

    def cut_between(sender: str, receiver: str) -> Hashable:
        """Return the value in ``cut`` for the link from sender to receiver, or None if it is not cut."""
        if sender not in block_of or receiver not in block_of:
            return None
        return cut.get((block_of[sender], block_of[receiver]))

    for names in sharing_groups:
        _require_same_cuts(names, node_addresses.keys(), cut_between)


def _require_same_cuts(
    names: Sequence[str], all_nodes: Iterable[str], cut_between: Callable[[str, str], Hashable]
) -> None:
    """Raise ValueError unless the cuts treat the nodes ``names``, which share an address, as one node.

    ``cut_between(sender, receiver)`` returns how a link is cut, or None if it is not.
    """
    for first, second in product(names, repeat=2):
        if first != second and cut_between(first, second):
            raise ValueError(
                f"{first} and {second} have the same address: they cannot be partitioned from each other"
            )
    for peer in all_nodes:
        if peer in names:
            continue
        cuts_to_peer = {cut_between(member, peer) for member in names}
        cuts_from_peer = {cut_between(peer, member) for member in names}
        if len(cuts_to_peer) > 1 or len(cuts_from_peer) > 1:
            raise ValueError(
                f"{' and '.join(names)} have the same address: {peer} cannot be partitioned from "
                "only one of them"
            )

"""Peers: nodes on other hosts, whose addresses and ports their agents report through the runner.

Partitions, link impairments and connection resets that involve a peer are applied at the local end. This
agent never discovers, starts, stops or measures a peer.
"""

from __future__ import annotations

from collections.abc import Container, Mapping, Sequence
from typing import Any

from faults.agent.discovery.location import NodeLocation, pack_address
from faults.agent.discovery.lookup import Description
from faults.agent.protocol.ports import Ports, read_ports

PEER = "peer"
"""The placeholder discovery method of a peer."""


def read_peers(
    addresses: Mapping[str, Sequence[str]], ports: Mapping[str, Any], own: Container[str]
) -> dict[str, NodeLocation]:
    """Build the peers' locations by name, skipping the local nodes ``own``.

    A node's ports may be a plain list of numbers. Raises ValueError.
    """
    peers = {}
    for name, peer_addresses in addresses.items():
        if name in own:
            continue
        try:
            for address in peer_addresses:
                pack_address(address)
        except (OSError, TypeError):
            raise ValueError(f"{name}: {peer_addresses!r} is not a list of IP addresses") from None
        declared_ports = ports.get(name)
        if isinstance(declared_ports, list):
            declared_ports = {str(port): port for port in declared_ports}
        peers[name] = peer(name, peer_addresses, read_ports(name, declared_ports))
    return peers


def peer(name: str, addresses: Sequence[str], ports: Ports) -> NodeLocation:
    """Create the location of a node that another agent manages."""
    return NodeLocation(name, Description(PEER, name), ports=ports, addresses=addresses)

"""The local driver's network (the lab): one network namespace per node.

The nodes are connected through the agent's own namespace, which is called the switch.

The network is routed, not bridged. Each node has a /32 address, a veth interface, a loopback, and a default
route to a gateway with a permanent neighbour entry. The switch has a route and a neighbour entry per node. So
there are no ARP packets to lose and no bridge port limit, and the switch's partition rules see each packet
between nodes once. IPv6 is disabled, because it could bypass a partition. Namespaces are held by file
descriptor, so they leave nothing on disk and disappear with the last process that holds them.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Mapping, Sequence
from types import MappingProxyType

from faults.agent.kernel import netlink
from faults.agent.kernel.netlink import Netlink
from faults.agent.kernel.syscalls import CLONE_NEWNET, net_namespace, setns, unshare
from faults.agent.protocol.ports import Ports

_NODES_PER_SUBNET = 254
_MAX_NODES = _NODES_PER_SUBNET * 256
_GATEWAY = socket.inet_aton("169.254.1.1")
_GATEWAY_MAC = bytes.fromhex("02fe00000001")
_GROUP = 7
"""The interface group of all veth links in the switch, which one request can delete together."""
_LOOPBACK_INTERFACE = 1
_NODE_INTERFACE = 2
"""The index of a node's interface. The only other interface is the loopback."""
_BATCH_SIZE = 200
"""Batch size for creating nodes. Each node in a batch holds a netlink socket."""


def address(index: int) -> str:
    """Return the IPv4 address for a 1-based node index: from 10.77.0.1, skipping .0 and .255.

    Raises ValueError beyond 65024 nodes.
    """
    if not 1 <= index <= _MAX_NODES:
        raise ValueError(
            f"a local network supports 1 to {_MAX_NODES} nodes; there is no address for node number {index}"
        )
    subnet, host = divmod(index - 1, _NODES_PER_SUBNET)
    return f"10.77.{subnet}.{host + 1}"


class LabLocation:
    """A local-driver node's index, address and network namespace (open descriptor and inode)."""

    __slots__ = ("address", "index", "inode", "namespace", "ports")
    is_discovered = False
    shared = False
    has_no_namespace = False
    cgroup_and_sandbox: Mapping[str, object] = MappingProxyType({})
    subnets: Mapping[str, str] = MappingProxyType({})
    others = aliases = ()

    def __init__(self, index: int, namespace: int) -> None:
        self.index = index
        self.address = address(index)
        self.namespace = namespace
        self.inode = os.fstat(namespace).st_ino
        self.ports: Ports = {}
        """The ports that the node declares."""

    @property
    def addresses(self) -> tuple[str, ...]:
        """The node's addresses. A local-driver node has exactly one."""
        return (self.address,)


class Lab:
    """The local driver's network: node namespaces, and a switch namespace that routes between them.

    Create it in the agent's main thread, whose network namespace becomes the switch.
    """

    def __init__(self) -> None:
        """Configure the current network namespace as the switch, which routes between the nodes."""
        self.switch = net_namespace()
        self.places: list[LabLocation] = []
        self._netlink = Netlink()
        _sysctl("ipv6/conf/all/disable_ipv6", "1")
        _sysctl("ipv6/conf/default/disable_ipv6", "1")
        # Give new namespaces their own small TCP hash table, which makes socket dumps ten times faster.
        _sysctl("ipv4/tcp_child_ehash_entries", "64")
        _sysctl("ipv4/ip_forward", "1")
        # The switch's own address lets it reach nodes during partitions, which affect only forwarded packets.
        self._netlink.transact(
            [netlink.link_up(_LOOPBACK_INTERFACE), netlink.address(_LOOPBACK_INTERFACE, _GATEWAY, prefix=32)]
        )

    def add(self, count: int) -> list[LabLocation]:
        """Create the network namespaces of ``count`` new nodes, with their links, addresses and routes.

        Raises OSError or ValueError.
        """
        first = len(self.places) + 1
        address(first + count - 1)  # raises ValueError if there would be too many nodes
        added: list[LabLocation] = []
        for start in range(first, first + count, _BATCH_SIZE):
            added += self._add_batch(range(start, min(start + _BATCH_SIZE, first + count)))
        return added

    def _add_batch(self, indices: Sequence[int]) -> list[LabLocation]:
        """Create, connect and configure the namespaces of the nodes with these indices."""
        created: list[tuple[LabLocation, Netlink]] = []
        try:
            try:
                for index in indices:
                    created.append(self._create_namespace(index))
            finally:
                setns(self.switch)  # return from the last node's namespace to the agent's own
            self._connect_to_switch([location for location, _ in created])
            for location, node_netlink in created:
                node_netlink.send(_namespace_requests(location))
            for _, node_netlink in created:
                node_netlink.acknowledged(6)  # one ACK for each of the requests
        finally:
            for _, node_netlink in created:
                node_netlink.close()
        locations = [location for location, _ in created]
        self.places += locations
        return locations

    def _create_namespace(self, index: int) -> tuple[LabLocation, Netlink]:
        """Enter a new namespace for a node, and return its location and a netlink socket inside it."""
        setns(self.switch)  # a new namespace inherits defaults from its creator's namespace
        unshare(CLONE_NEWNET)
        _sysctl("ipv6/conf/all/disable_ipv6", "1")
        _sysctl("ipv6/conf/default/disable_ipv6", "1")
        return LabLocation(index, net_namespace()), Netlink(buffer=1 << 16)

    def _connect_to_switch(self, locations: Sequence[LabLocation]) -> None:
        """Connect each node to the switch, the routing namespace: add a veth pair, route and neighbour."""
        veth_pairs = [
            netlink.veth(
                name=f"v{location.index}",
                address=_GATEWAY_MAC,
                peer="eth0",
                peer_address=_mac_address(location.index),
                peer_namespace=location.namespace,
                group=_GROUP,
            )
            for location in locations
        ]
        self._netlink.transact(veth_pairs)
        links = {name: index for index, name in socket.if_nameindex()}
        route_messages: list[bytes] = []
        for location in locations:
            link, ip = links[f"v{location.index}"], socket.inet_aton(location.address)
            route_messages += [
                netlink.route(ip, link),
                netlink.neighbour(link, ip, _mac_address(location.index)),
            ]
        self._netlink.transact(route_messages)

    def close(self) -> None:
        """Delete all links and close the namespaces, which persist while they contain a process."""
        if self.places:
            self._netlink.transact([netlink.delete_group(_GROUP)])
        for location in self.places:
            os.close(location.namespace)
        self.places = []
        self._netlink.close()
        os.close(self.switch)


def _namespace_requests(location: LabLocation) -> list[bytes]:
    """Return the six netlink requests that configure a node's namespace."""
    return [
        netlink.link_up(_LOOPBACK_INTERFACE),
        netlink.link_up(_NODE_INTERFACE),
        netlink.address(_NODE_INTERFACE, socket.inet_aton(location.address), prefix=32),
        netlink.neighbour(_NODE_INTERFACE, _GATEWAY, _GATEWAY_MAC),
        netlink.route(_GATEWAY, _NODE_INTERFACE),
        netlink.route(None, _NODE_INTERFACE, via=_GATEWAY),  # the default route
    ]


def _mac_address(index: int) -> bytes:
    """Return a locally administered MAC address that contains the node's index."""
    return b"\x02\x00" + struct.pack(">I", index)


def _sysctl(name: str, value: str) -> None:
    """Set a sysctl in the calling thread's network namespace, unless the kernel lacks it."""
    try:
        fd = os.open(f"/proc/sys/net/{name}", os.O_WRONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        return
    try:
        os.write(fd, value.encode())
    finally:
        os.close(fd)

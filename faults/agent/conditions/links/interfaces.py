"""The network interfaces at which traffic is shaped.

With the local driver, they are in the namespace that routes between nodes (the switch). For existing nodes,
they are in each node's own namespace.
"""

from __future__ import annotations

import socket
from contextlib import closing
from typing import NamedTuple, Protocol

from faults.agent.conditions.links.classifier import NetfilterHook
from faults.agent.discovery.location import in_namespace
from faults.agent.kernel import netlink, nft
from faults.agent.kernel.syscalls import net_namespace
from faults.agent.lab_network import LabLocation
from faults.agent.node_state import Node

_LOOPBACK = 1
_MASTERS = ("bridge", "bond", "team")
_ENCAPSULATING = ("vlan", "vxlan", "geneve", "ipip", "sit", "gre")
_RAW, _MANGLE = -300, -150
"""Standard netfilter chain priorities."""


class LinkEnd(NamedTuple):
    """A network interface: a borrowed descriptor of its namespace, and its interface index."""

    namespace: int
    link: int


class InterfaceSource(Protocol):
    """The interfaces on which nodes' traffic is shaped.

    If ``central``, all traffic between nodes crosses one namespace, and ``ends`` returns that namespace's
    egress interfaces toward a node. Otherwise it returns the node's own interfaces, except loopback.
    ``family`` is the nftables address family that sees the packets.
    """

    central: bool
    family: int

    def ends(self, node: Node) -> list[LinkEnd]:
        """Return a node's interfaces. Raises OSError or LookupError if there are none."""


class LabInterfaces:
    """The local driver's interfaces: node i is behind ``v{i}`` in the namespace that routes all traffic.

    Construct this object in that namespace.
    """

    central = True
    family = nft.NFPROTO_INET

    def __init__(self) -> None:
        self._switch = net_namespace()
        self._interface_by_node: dict[int, int] = {}

    def ends(self, node: Node) -> list[LinkEnd]:
        """Return the routing namespace's interface that leads to the node."""
        assert isinstance(node.location, LabLocation)
        node_index = node.location.index
        if node_index not in self._interface_by_node:
            # Refresh the cache. The interface that leads to node i is named "v{i}".
            self._interface_by_node = {
                int(name[1:]): interface_index
                for interface_index, name in socket.if_nameindex()
                if name[0] == "v" and name[1:].isdecimal()
            }
        return [LinkEnd(self._switch, self._interface_by_node[node_index])]


class AttachedInterfaces:
    """An existing network, whose namespaces Seatrial did not create."""

    central = False
    family = nft.NFPROTO_INET

    def ends(self, node: Node) -> list[LinkEnd]:
        """Return the node's interfaces except loopback; empty while it has no namespace.

        A packet keeps its class through stacked interfaces, so only one of each stack is returned.
        """
        namespace = node.location.namespace
        if namespace < 0:
            return []
        with in_namespace(namespace), closing(netlink.Netlink(buffer=1 << 16)) as client:
            return [
                LinkEnd(namespace, one.link)
                for one in netlink.list_interfaces(client)
                if one.link != _LOOPBACK
                and one.master_kind not in _MASTERS
                and (one.kind not in _ENCAPSULATING or one.leaves_namespace)
            ]


def choose_hook(ground: InterfaceSource, *, netem: bool, queue: str, note: str) -> NetfilterHook:
    """Choose where in a packet's path the nftables table assigns it to a traffic class.

    ``ground`` has the interfaces at which traffic is shaped. ``netem`` says whether netem shapes it, rather
    than the agent's delay engine. ``queue`` is the kind of NFQUEUE rule that passes packets to that engine.
    ``note`` is the comment that identifies the table's owner.
    """
    if ground.central:
        # One namespace routes the packets of all nodes (``grouped``). Classify them as they are forwarded.
        # The priority 1 makes that happen after the partition rules.
        return NetfilterHook(
            ground.family, nft.HOOK_FORWARD, priority=1, queue=queue, grouped=True, note=note
        )
    # Otherwise, the table is in a node's own namespace.
    if netem:  # netem shapes packets as they leave
        return NetfilterHook(
            ground.family, nft.HOOK_POSTROUTING, priority=_MANGLE, queue="", grouped=False, note=note
        )
    # The delay engine takes packets as they arrive, before chains with the standard priority "raw" see them.
    return NetfilterHook(
        ground.family, nft.HOOK_PREROUTING, priority=_RAW - 10, queue=queue, grouped=False, note=note
    )

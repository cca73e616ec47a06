"""The monitor process's node registry, and sockets in the nodes' network namespaces.

A socket stays in the namespace in which it was created, so the process enters a namespace only to create it.
The socket then communicates as the node does. It can also reach services on the node's loopback, which link
faults do not affect.
"""

from __future__ import annotations

import ctypes
import errno
import os
import socket
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from faults.agent.address_aliases import Alias, AliasIndex
from faults.agent.protocol.ports import Ports
from faults.agent.protocol.reply import Refused

CLONE_NEWNET = 0x40000000
_BASE_PORTS = (9, 19)
_PORT_STEP = 20
_NO_NAMESPACE = -1
_libc = ctypes.CDLL(None, use_errno=True)


class _OpenedNode(NamedTuple):
    """A node's address, with an open descriptor and the identity (device, inode) of its namespace."""

    address: str
    ns: int
    identity: tuple[int, int]
    subnets: tuple[tuple[str, str], ...] = ()


def is_address(text: str) -> bool:
    """Return whether the text is an IPv4 or IPv6 address literal."""
    try:
        socket.inet_pton(socket.AF_INET6 if ":" in text else socket.AF_INET, text)
    except (OSError, ValueError):
        return False
    return True


def probe_ports(alike: int) -> list[int]:
    """Return the UDP ports that heartbeats and reachability scans use at one address.

    ``alike`` is the number of nodes that share this address and its namespace. Each needs its own two ports,
    so each further node's ports are ``_PORT_STEP`` higher. For example, two nodes use 9, 19, 29 and 39.
    """
    return [base + _PORT_STEP * slot for slot in range(alike) for base in _BASE_PORTS]


class AddressUnavailable(Refused):
    """The node is unreachable because it currently lacks its namespace or its address."""


@dataclass(frozen=True)
class WatchedNode:
    """A monitored node.

    ``index`` is its position in the network. ``ns`` is its namespace descriptor (-1 if it has none), and
    ``identity`` that namespace's device and inode. ``slot`` distinguishes nodes that share a namespace and an
    address. ``group`` is a container's or pod's cgroup, and ``sandbox`` the PID of a pod's sandbox process,
    which is not part of the node. ``others`` are secondary addresses of either family. In a shared
    namespace, ``pids`` attribute connections to the node.
    """

    name: str
    index: int
    address: str
    ns: int
    identity: tuple[int, int]
    slot: int = 0
    group: str = ""
    sandbox: int = 0
    others: tuple[str, ...] = ()
    pids: tuple[int, ...] = ()
    shared: bool = False
    """Whether ``pids`` lists the node's processes, even if it is empty."""
    subnets: tuple[tuple[str, str], ...] = ()
    """The (address, subnet) pairs of ``family``, if the node has a namespace of its own on this host."""
    data: str = ""
    log: str = ""
    is_container: bool = False

    @property
    def is_multihomed(self) -> bool:
        """Whether the address that a probe uses depends on the other node."""
        return len(self.subnets) > 1

    def addresses_to(self, receiver: WatchedNode) -> tuple[str, str]:
        """Return a probe's source and destination: in a common subnet, or else the primary addresses.

        Between two of its networks, Docker drops a packet or masquerades it, and then no fault matches it.
        """
        for destination, subnet in receiver.subnets:
            for source, own_subnet in self.subnets:
                if own_subnet == subnet and source != destination:  # equal for a bridge inside each node
                    return source, destination
        return self.address, receiver.address

    def port(self, base: int) -> int:
        """Return the node's UDP port for heartbeats (base 9) or scans (19). 0 (any port) stays 0."""
        return base + _PORT_STEP * self.slot if base else 0

    @property
    def lacks_namespace(self) -> bool:
        """Whether it has no network namespace now."""
        return self.ns == _NO_NAMESPACE

    @property
    def family(self) -> socket.AddressFamily:
        """Address family of the node's address."""
        return socket.AF_INET6 if ":" in self.address else socket.AF_INET


def enter(ns: int) -> None:
    """Move this thread into the network namespace behind the descriptor; raises OSError."""
    if _libc.setns(ns, CLONE_NEWNET):
        code = ctypes.get_errno()
        raise OSError(code, f"cannot enter a node's network namespace: {os.strerror(code)}")


class WatchedNodes:
    """The nodes by name, in order, and the local ports of the monitor process's TCP connections."""

    def __init__(self) -> None:
        self._own_namespace_fd = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self.own_namespace_inode = os.fstat(self._own_namespace_fd).st_ino
        """The inode of the monitor process's own network namespace."""
        self._nodes: dict[str, WatchedNode] = {}
        self._listeners: list[Callable[[frozenset[str]], None]] = []
        self.probe_connections: set[tuple[str, int]] = set()
        """The (node, local port) of each TCP connection that the monitor process itself has open."""
        self._own_udp: set[tuple[str, int]] = set()
        """The (node, local port) of each UDP socket that the monitor process has bound."""
        self.remote: dict[str, WatchedNode] = {}
        """Nodes on other hosts. They have negative indexes and no namespace descriptor."""
        self.ports: Mapping[str, Ports] = {}
        """The declared ports of all nodes, including nodes on other hosts."""
        self.aliases = AliasIndex()

    def behind(
        self, viewer: WatchedNode, own_port: int, address: bytes, port: int
    ) -> tuple[WatchedNode, Alias] | None:
        """Return the node and alias behind the remote end of a flow of ``viewer``, if it is translated."""
        alias = self.aliases.find(viewer.name, own_port, address, port)
        node = alias and (self._nodes.get(alias.node) or self.remote.get(alias.node))
        return (node, alias) if alias and node else None

    def untranslated(
        self, viewer: WatchedNode, own_port: int, address: bytes, port: int
    ) -> tuple[bytes, int]:
        """Return the real packed address and port of the remote end of a flow of ``viewer``."""
        if found := self.behind(viewer, own_port, address, port):
            node, alias = found
            return socket.inet_pton(node.family, node.address), alias.node_port
        return address, port

    def on_change(self, call: Callable[[frozenset[str]], None]) -> None:
        """Register a callback that runs when nodes change their network namespace or address.

        ``call`` receives the names of those nodes, whose sockets become invalid. For nodes on this host, it
        runs before the change, while their old namespaces are still open.
        """
        self._listeners.append(call)

    def put(self, described: Iterable[dict[str, Any]]) -> None:
        """Atomically add nodes, replace them by name, or remove them (``"ns": null``).

        Each item is ``{"name", "address", "ns": path}``; the path is opened immediately. ``"away": true``
        marks a node that temporarily has no namespace and is unreachable. Raises Refused.
        """
        described = list(described)
        # Open all namespaces first, so that a failure leaves the registry unchanged.
        opened = self._open_all(described)
        # Notify the listeners before the change, while the old namespace descriptors are still open.
        changed = frozenset(
            node_name
            for node_name, opened_node in opened.items()
            if node_name in self._nodes and self._differs(node_name, opened_node)
        )
        for listener in self._listeners:
            if changed:
                listener(changed)
        for name, opened_node in opened.items():
            is_unchanged = name in self._nodes and name not in changed
            if opened_node is not None and is_unchanged:
                _close_namespace(opened_node.ns)  # the node keeps its old namespace descriptor
            else:
                self._replace_node(name, opened_node)
        self._update_details(described)

    def _open_all(self, described: list[dict[str, Any]]) -> dict[str, _OpenedNode | None]:
        """Open each described node's namespace; a node to remove gets None. Raises Refused.

        After a failure, the namespaces that were already opened are closed again.
        """
        opened: dict[str, _OpenedNode | None] = {}
        try:
            for item in described:
                opened[str(item["name"])] = None if item["ns"] is None else self._open_node(item)
        except BaseException:
            for opened_node in opened.values():
                if opened_node is not None:
                    _close_namespace(opened_node.ns)
            raise
        return opened

    def _replace_node(self, name: str, opened_node: _OpenedNode | None) -> None:
        """Close a node's old namespace, if any, and register ``opened_node``; None removes the node."""
        existing = self._nodes.get(name)
        if existing is not None:
            _close_namespace(existing.ns)
        if opened_node is None:
            self._nodes.pop(name, None)
            return
        address, ns, identity, subnets = opened_node
        index = existing.index if existing is not None else self._next_index()
        slot = self._free_slot(name, address, identity)  # offsets the node's probe ports
        self._nodes[name] = WatchedNode(name, index, address, ns, identity, slot, subnets=subnets)

    def _update_details(self, described: Iterable[dict[str, Any]]) -> None:
        """Update the details that do not affect a node's sockets: processes, paths, secondary addresses."""
        for item in described:
            if existing := self._nodes.get(str(item["name"])):
                cgroup, sandbox_pid = str(item.get("group", "")), int(item.get("sandbox", 0))
                secondary_addresses = tuple(map(str, item.get("others") or ()))
                pids = tuple(map(int, item.get("pids") or ()))
                self._nodes[existing.name] = replace(
                    existing,
                    group=cgroup,
                    sandbox=sandbox_pid,
                    others=secondary_addresses,
                    pids=pids,
                    data=str(item.get("data") or ""),
                    log=str(item.get("log") or ""),
                    is_container=bool(item.get("contained")),
                    shared="pids" in item,  # only a node in a shared namespace has its processes listed
                )

    def put_remote(self, addresses: Mapping[str, Sequence[str]]) -> None:
        """Replace the nodes on other hosts (name → addresses)."""
        remote: dict[str, WatchedNode] = {}
        for name, (address, *others) in addresses.items():
            # Nodes that share an address get different slots, and so different probe ports.
            slot = sum(other.address == address for other in remote.values())
            # Remote nodes have negative indexes and no namespace.
            remote[name] = WatchedNode(
                name,
                index=-1 - len(remote),
                address=address,
                ns=_NO_NAMESPACE,
                identity=(0, 0),
                slot=slot,
                others=tuple(others),
            )
        previous, self.remote = self.remote, remote
        changed = frozenset(
            other for other in previous.keys() | remote.keys() if previous.get(other) != remote.get(other)
        )
        for listener in self._listeners:
            if changed:
                listener(changed)

    def _free_slot(self, name: str, address: str, identity: tuple[int, int]) -> int:
        """Return the lowest slot that no other node with this address and namespace has.

        A slot offsets a node's probe ports, so that such nodes do not compete for them.
        """
        taken = {
            node.slot
            for node in self
            if node.name != name and (node.address, node.identity) == (address, identity)
        }
        return next(slot for slot in range(len(taken) + 1) if slot not in taken)

    def _next_index(self) -> int:
        return max((node.index for node in self._nodes.values()), default=-1) + 1

    def _differs(self, name: str, opened_node: _OpenedNode | None) -> bool:
        """Return whether a result of ``_open_node`` (None: removal) changes the address or namespace."""
        old = self._nodes[name]
        if opened_node is None:
            return True
        return opened_node != (old.address, opened_node.ns, old.identity, old.subnets)

    @staticmethod
    def _open_node(item: dict[str, Any]) -> _OpenedNode:
        """Open a node's namespace, and return its address, descriptor and identity. Raises Refused."""
        name, address, path = str(item["name"]), str(item["address"]), str(item["ns"])
        if not is_address(address):
            raise Refused(f"node {name}: {address!r} is not an IP address")
        if item.get("away"):  # the node temporarily has no namespace
            return _OpenedNode(address, _NO_NAMESPACE, (0, 0))
        try:
            ns = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        except OSError as error:
            raise Refused(
                f"node {name}: cannot open its network namespace {path}: {error.strerror}", "missing"
            ) from None
        status = os.fstat(ns)
        subnets = tuple(one for one in item.get("subnets", {}).items() if (":" in one[0]) == (":" in address))
        return _OpenedNode(address, ns, (status.st_dev, status.st_ino), subnets)

    def ports_of(self, name: str) -> Ports:
        """Return a node's declared ports."""
        return self.ports.get(name, {})

    def describe(self) -> list[dict[str, Any]]:
        """Return all nodes in the format of ``put``, for a child process."""
        own_pid = os.getpid()
        return [
            {
                "name": node.name,
                "address": node.address,
                "ns": f"/proc/{own_pid}/fd/{node.ns}",
                "away": node.lacks_namespace,
            }
            for node in self
        ]

    def __len__(self) -> int:
        return len(self._nodes)

    def __iter__(self) -> Iterator[WatchedNode]:
        return iter(self._nodes.values())

    def get(self, name: str) -> WatchedNode:
        """Return a node by name. Raises Refused if it is unknown."""
        node = self._nodes.get(name)
        if node is None:
            raise Refused(f"no node is named {name!r}", "missing")
        return node

    def anywhere(self, name: str) -> WatchedNode:
        """Return a node of this host or of another. Raises Refused if it is unknown."""
        return self.remote.get(name) or self.get(name)

    def select(self, names: Iterable[str] | None) -> list[WatchedNode]:
        """Return the named nodes (None: all) in network order. Raises Refused for an unknown name."""
        selected = list(self) if names is None else [self.get(n) for n in dict.fromkeys(names)]
        return sorted(selected, key=lambda n: n.index)

    @contextmanager
    def inside(self, node: WatchedNode) -> Iterator[None]:
        """Enter the node's network namespace for the duration of the context. Raises Refused."""
        if node.lacks_namespace:
            raise AddressUnavailable(f"node {node.name} has no network namespace now", "failed")
        try:
            enter(node.ns)
        except OSError as error:
            raise Refused(f"node {node.name}: {error.strerror}", "failed") from None
        try:
            yield
        finally:
            enter(self._own_namespace_fd)

    def open(self, node: WatchedNode, family: int, kind: int, protocol: int = 0) -> socket.socket:
        """Create a non-blocking socket in the node's namespace."""
        with self.inside(node):
            return socket.socket(family, kind | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, protocol)

    def udp(self, node: WatchedNode, port: int, purpose: str) -> socket.socket:
        """Create a UDP socket in the node's namespace, bound to its address, or to all if it is multihomed.

        ``port`` is a base port, which ``node.port`` offsets for nodes that share an address. ``purpose``
        names the socket's use in error messages. Raises Refused if the port is in use, and
        AddressUnavailable if the address is missing.
        """
        sock = self.open(node, node.family, socket.SOCK_DGRAM)
        try:
            sock.bind(("" if node.is_multihomed else node.address, node.port(port)))
        except OSError as error:
            sock.close()
            if error.errno == errno.EADDRNOTAVAIL:
                raise AddressUnavailable(
                    f"node {node.name} does not currently have the address {node.address}", "failed"
                ) from None
            raise Refused(
                f"node {node.name}: UDP port {node.port(port)} is needed for {purpose} but is in use: "
                f"{error.strerror}",
                "failed",
            ) from None
        self._own_udp.add((node.name, sock.getsockname()[1]))
        return sock

    def is_probe_port(self, node: WatchedNode, port: int) -> bool:
        """Return whether Seatrial's own probes use, or have used, this UDP port of a node."""
        return port in map(node.port, _BASE_PORTS) or (node.name, port) in self._own_udp

    def close(self) -> None:
        """Close all namespace descriptors."""
        for node in self:
            _close_namespace(node.ns)
        self._nodes.clear()
        os.close(self._own_namespace_fd)


def _close_namespace(ns: int) -> None:
    if ns != _NO_NAMESPACE:
        os.close(ns)

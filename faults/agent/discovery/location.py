"""A discovered node's location: its network namespace, addresses, declared ports and processes.

The agent releases a namespace that nothing else references, so that it does not delay the teardown of the
namespace's interfaces.

The first of these rules that applies defines a node's processes:

- the processes of its container or pod;
- all processes in its network namespace, unless the agent, the host or another node uses it (``shared``);
- the processes in its cgroup, if it was discovered by cgroup;
- the discovered process and all its descendants, including orphans.
"""

from __future__ import annotations

import contextlib
import functools
import os
import socket
import struct
from collections.abc import Callable, Iterator, Mapping, Sequence
from ipaddress import ip_network
from time import monotonic
from types import MappingProxyType

from faults.agent.address_aliases import Alias
from faults.agent.discovery.container_cgroups import CONTAINER, POD
from faults.agent.discovery.container_cgroups import container_processes as inside_of
from faults.agent.discovery.container_engines import is_name
from faults.agent.discovery.lookup import (
    CONTAINER_METHODS,
    Description,
    FoundProcesses,
    NotFound,
    find,
    find_in,
)
from faults.agent.discovery.pod_containers import PodContainers
from faults.agent.kernel.cgroup_pids import pids_in
from faults.agent.kernel.members import ExcludedProcesses, Member, read
from faults.agent.kernel.mounts import list_mounts
from faults.agent.kernel.netlink import DUMP, Netlink, each
from faults.agent.kernel.syscalls import net_namespace, setns
from faults.agent.protocol.ports import Ports
from faults.agent.undo import start_ticks

_RTM_GETADDR = 22
_ADDRESS, _LOCAL = 1, 2
_SCOPE_GLOBAL, _SCOPE_LINK = 0, 253
_SCOPES = {socket.AF_INET: (_SCOPE_GLOBAL,), socket.AF_INET6: (_SCOPE_GLOBAL, _SCOPE_LINK)}
_NO_NAMESPACE = -1
_QUERY_INTERVAL_S = 2.0
_NO_PORTS: Ports = MappingProxyType({})


@contextlib.contextmanager
def in_namespace(namespace: int) -> Iterator[None]:
    """Enter a network namespace, given by descriptor, for the ``with`` block. Raises OSError."""
    original_namespace = net_namespace()
    try:
        setns(namespace)
        try:
            yield
        finally:
            setns(original_namespace)
    finally:
        os.close(original_namespace)


class NodeLocation:
    """The location of a discovered node. ``update`` updates it from a discovery result.

    ``namespace`` is an open descriptor of its network namespace and ``inode`` identifies it; they are -1 and
    0 while the node has none. ``addresses`` are its last known addresses, IPv4 first. ``shared`` means that
    the host, the agent or another node uses the same namespace.
    """

    is_discovered = True
    """The node belongs to an existing network. The local driver's nodes have a ``LabLocation`` instead."""

    def __init__(
        self, name: str, what: Description, *, ports: Ports = _NO_PORTS, addresses: Sequence[str] = ()
    ) -> None:
        """Create a location that is not discovered yet.

        ``what`` is the discovery method and its argument. Any ``addresses`` replace the discovered ones.
        """
        self.name = name
        self.what = what
        self.is_discovery_suspended = False
        """Whether the node was removed externally and has no replacement yet."""
        self.ports = ports
        self.configured_addresses = tuple(addresses)
        self.namespace = _NO_NAMESPACE
        self.inode = 0
        self.addresses: tuple[str, ...] = self.configured_addresses
        self.subnets: Mapping[str, str] = {}
        """Discovered address → its subnet, in CIDR notation."""
        self.aliases: Sequence[Alias] = ()
        self.link_local_addresses: tuple[str, ...] = ()
        """Link-local IPv6 addresses. They are not reported, but partitions cover them."""
        self.undeclared: tuple[str, ...] = ()
        """Namespace addresses other than the configured ones. They are monitored but not partitioned."""
        self.shared = False
        """Whether the network namespace also has processes that are not the node's."""
        self.main: Member | None = None
        """The node's main process."""
        self.group: str | None = None
        """The node's cgroup."""
        self.sandbox: Member | None = None
        """A pod's pause process, which holds its namespaces open."""
        self.containers = PodContainers()
        self._related_pids: dict[int, int] = {}
        """PID → start time of the main process and of its known descendants."""
        self.host_namespace_polls = 0
        """Number of consecutive polls that unexpectedly found the node in the host's namespace."""
        self._next_query_at = 0.0
        self._netlink: Netlink | None = None

    @property
    def own(self) -> bool:
        """Whether the namespace is private, so that all processes in it belong to the node."""
        return not self.shared

    @property
    def contained(self) -> bool:
        """Whether the node is a container or pod, whose cgroup defines its processes."""
        return self.what.way in CONTAINER_METHODS

    @property
    def named(self) -> bool:
        """Whether the node is found by container name, which may later refer to a new container."""
        return self.what.way == CONTAINER and is_name(self.what.value)

    @property
    def cgroup_and_sandbox(self) -> Mapping[str, object]:
        """The node's cgroup and sandbox pid, with which the monitor process finds its processes."""
        if self.group is None:
            return {}
        return {"group": self.group, "sandbox": self.sandbox.pid if self.sandbox else 0}

    @property
    def has_no_namespace(self) -> bool:
        """Whether the node has no namespace now."""
        return self.namespace == _NO_NAMESPACE

    @property
    def address(self) -> str:
        """The node's primary address; empty if it never had one."""
        return self.addresses[0] if self.addresses else ""

    @property
    def others(self) -> tuple[str, ...]:
        """The other source addresses that the node may use.

        These are its secondary and link-local addresses and, in a private namespace, the
        addresses that were not configured.
        """
        secondary = self.addresses[1:]
        unconfigured = () if self.shared else self.undeclared
        return (*secondary, *self.link_local_addresses, *unconfigured)

    def reset(self, what: Description | None) -> None:
        """Forget the node's namespace and processes, so that ``discover`` starts afresh.

        ``what`` is the new discovery method and its argument. None keeps the old one, but suspends discovery.
        """
        self.leave()
        self.is_discovery_suspended = what is None
        self.what = what or self.what
        self.main = self.group = self.sandbox = None
        self._related_pids = {}
        self.host_namespace_polls = 0

    def discover(self, foreign: ExcludedProcesses) -> FoundProcesses | None:
        """Discover the node's processes, falling back on its last main process if that still runs.

        Returns None if the node is absent. ``foreign`` has the processes that never belong to a node. Raises
        ValueError as ``find`` does.
        """
        if self.is_discovery_suspended:  # the node was removed, and has no replacement yet
            return None
        running_main = self._running_main(foreign)
        discovery_method = self.what.way
        if running_main and discovery_method == "command":
            return running_main  # keep the matched process for as long as it runs
        try:
            return self._find(foreign)
        except NotFound:
            return running_main

    def follow_restart(self, container: str, foreign: ExcludedProcesses) -> None:
        """Switch to a new instance of a pod's ``container``, which the kubelet reports only seconds later."""
        if self.what.way == CONTAINER and self.group and not self.is_discovery_suspended:
            members = inside_of(POD, os.path.dirname(self.group), foreign).members
            if (new_id := self.containers.id_of(container, members)) and new_id != self.what.value:
                self.what, self.group = Description(CONTAINER, new_id), None

    def _running_main(self, foreign: ExcludedProcesses) -> FoundProcesses | None:
        """Return the last known main process, if it is still running."""
        if self.main is None:
            return None
        process = read(self.main.pid, foreign)
        if process is None or process.started != self.main.started:
            return None
        return FoundProcesses(process, f"/proc/{process.pid}/ns/net", self.group)

    def _find(self, foreign: ExcludedProcesses) -> FoundProcesses:
        """Find the node's processes. Raises NotFound.

        A full discovery (``find``) can be slow, because it may query systemd or the container engine. So for
        a container, pod or systemd unit whose cgroup is known, look in that cgroup first. If it is empty, a
        named container or a unit may have restarted in a new cgroup. For those, a full discovery follows, but
        at most every ``_QUERY_INTERVAL_S``.

        ``foreign`` has the processes that never belong to a node.
        """
        method, cgroup = self.what.way, self.group
        if cgroup is None:
            return find(self.what, foreign)
        try:
            if self.contained:  # a container or pod
                return find_in(method, cgroup, foreign)
            if method == "unit":  # a systemd unit
                return find(Description("cgroup", cgroup), foreign)
        except NotFound:
            # Only a container name or a systemd unit can come to refer to another cgroup.
            may_have_new_cgroup = self.named or method == "unit"
            if not may_have_new_cgroup or monotonic() < self._next_query_at:
                raise
            self._next_query_at = monotonic() + _QUERY_INTERVAL_S
        return find(self.what, foreign)

    def record_start(self, pid: int) -> None:
        """Record a process that the agent has started as the node's main process."""
        started = start_ticks(pid)  # read() would skip it while it is still in the agent's session
        self.main = Member(pid, state="R", comm="", started=started, parent=os.getpid())
        self._related_pids[pid] = started

    def update(self, found: FoundProcesses) -> bool:
        """Store a discovery result, and return whether the network namespace changed. Raises OSError.

        A new namespace is opened, with a netlink socket inside it, before the previous one is released.
        """
        self.main = found.main
        self.group = found.group or self.group
        self.sandbox = found.sandbox
        if found.main:
            self._related_pids[found.main.pid] = found.main.started
        inode = os.stat(found.namespace).st_ino
        if inode == self.inode:
            return False
        fd = os.open(found.namespace, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        try:
            # All namespace files are on one file system, nsfs.
            if os.fstat(fd).st_dev != os.stat("/proc/self/ns/net").st_dev:
                raise OSError(f"{found.namespace} is not a network namespace")
            with in_namespace(fd):
                netlink = Netlink(buffer=1 << 16)
        except BaseException:
            os.close(fd)
            raise
        self.leave()
        self.inode = os.fstat(fd).st_ino
        self.namespace = fd
        self._netlink = netlink
        return True

    def refresh_addresses(self) -> bool:
        """Refresh the addresses and return whether they changed. If none is left, keep the last."""
        if self._netlink is None:
            return False
        subnets, link_local = _read_addresses(self._netlink)
        global_addresses = tuple(subnets)
        # Configured addresses never change. Only the other addresses are recorded.
        if self.configured_addresses:
            self.undeclared = tuple(
                address
                for address in (*global_addresses, *link_local)
                if address not in self.configured_addresses
            )
            return False
        is_unchanged = (global_addresses, link_local) == (self.addresses, self.link_local_addresses)
        if is_unchanged or not (global_addresses or link_local):
            return False
        self.addresses = global_addresses or self.addresses
        self.subnets = subnets or self.subnets
        self.link_local_addresses = link_local
        return True

    def leave(self) -> None:
        """Close all references to the namespace."""
        if self._netlink is not None:
            self._netlink.close()
            self._netlink = None
        if self.namespace != _NO_NAMESPACE:
            os.close(self.namespace)
        self.namespace, self.inode = _NO_NAMESPACE, 0

    def members(
        self, excluded: ExcludedProcesses, process_table: Callable[[], Mapping[int, Member]]
    ) -> list[Member]:
        """List the node's processes without relying on its network namespace, which may be shared.

        They are the members of its cgroup if it has one, without the ``excluded`` ones. Otherwise they are
        its main process and all known descendants, taken from ``process_table``.
        """
        if self.contained:  # a container or pod; ``group`` is its cgroup
            container_members = inside_of(self.what.way, self.group, excluded).members if self.group else []
            if self.what.way == POD:
                self.containers.record(container_members)
            return container_members
        if self.group is not None:
            return [member for pid in pids_in(self.group) if (member := read(pid, excluded))]
        return self._track_descendants(process_table())

    def _track_descendants(self, processes: Mapping[int, Member]) -> list[Member]:
        """Update the node's known processes from the process table, and return them."""
        # Keep the known processes that still run. The start time detects a reused pid.
        related = {
            pid: started
            for pid, started in self._related_pids.items()
            if pid in processes and processes[pid].started == started
        }
        # Add their descendants, one generation at a time.
        found_more = True
        while found_more:
            children = {
                process.pid: process.started
                for process in processes.values()
                if process.parent in related and process.pid not in related
            }
            related.update(children)
            found_more = bool(children)
        self._related_pids = related
        return [processes[pid] for pid in related]

    def is_sidecar(self, pid: int, container: str | None) -> bool:
        """Check whether a listed process of a pod is outside the node's ``container``, if that is known."""
        return self.what.way == POD and container is not None and not self.containers.is_in(pid, container)

    def is_bind_mounted(self) -> bool:
        """Return whether the namespace is bind-mounted, and so persists without processes."""
        try:
            return bool(_bind_mounts_of(self.inode))
        except OSError:
            return True  # unknown, so assume that the namespace persists


@functools.cache
def host_addresses() -> tuple[str, ...]:
    """Return the global addresses of the agent's own network namespace."""
    with contextlib.closing(Netlink(buffer=1 << 16)) as netlink:
        return tuple(_read_addresses(netlink)[0])


def _read_addresses(netlink: Netlink) -> tuple[dict[str, str], tuple[str, ...]]:
    """Return a namespace's global addresses with their subnets, IPv4 first, and its link-local IPv6 ones."""
    by_scope: dict[int, dict[str, str]] = {_SCOPE_GLOBAL: {}, _SCOPE_LINK: {}}
    # Each reply is an 8-byte ``struct ifaddrmsg``, followed by attributes.
    for body in netlink.ask(_RTM_GETADDR, DUMP, struct.pack("=BBBBi", 0, 0, 0, 0, 0)):
        family, prefix_length, _, scope = struct.unpack_from("=BBBB", body)
        if family not in _SCOPES or scope not in _SCOPES[family]:
            continue
        fields = dict(each(body[8:]))  # attribute type → value
        packed = fields.get(_LOCAL) or fields.get(_ADDRESS)
        if packed:
            subnet = ip_network((packed, prefix_length), strict=False)
            by_scope[scope][socket.inet_ntop(family, packed)] = str(subnet)
    ipv4_first = sorted(by_scope[_SCOPE_GLOBAL].items(), key=lambda entry: ":" in entry[0])
    return dict(ipv4_first), tuple(by_scope[_SCOPE_LINK])


def pack_address(address: str) -> bytes:
    """Pack an IP address into 4 or 16 bytes. Raises OSError if it is invalid."""
    return socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)


def namespace_of(inode: int) -> int | None:
    """Open the network namespace with this inode, through a member process or a bind mount.

    Returns the descriptor, or None if the namespace no longer exists.
    """
    for pid in (entry for entry in os.listdir("/proc") if entry.isdecimal()):
        try:
            if os.stat(f"/proc/{pid}/ns/net").st_ino == inode:
                return os.open(f"/proc/{pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        except OSError:
            continue
    for mount_point in _bind_mounts_of(inode):
        with contextlib.suppress(OSError):
            return os.open(mount_point, os.O_RDONLY | os.O_CLOEXEC)
    return None


def _bind_mounts_of(inode: int) -> list[str]:
    """List a network namespace's bind mounts, in this container or on the host. Raises OSError."""
    return [
        f"{process}/root{mount.point}"
        for process in ("/proc/self", "/proc/1")
        for mount in list_mounts(f"{process}/mountinfo")
        if mount.root == f"net:[{inode}]"
    ]

"""Reachability scans: one datagram from every node's namespace to every other node.

Sending and receiving alternate in time slices, to avoid buffer overflows. A missing datagram is resent once
if local overload may be the cause (a full buffer, a failed send). Under injected latency or packet loss, the
scan waits longer and resends more often (``tolerances``). In a multi-host scan, all hosts start at the same
time with the same ``mark``. Each sends from its own nodes to all nodes, and records arrivals at its own
nodes.
"""

from __future__ import annotations

import contextlib
import functools
import random
import socket
import struct
import sys
import zlib
from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import dataclass
from time import monotonic
from typing import Any

from faults.agent.monitor.probes.heartbeats import OURS, dropped
from faults.agent.monitor.probes.mmsg import Receiver, Sender
from faults.agent.monitor.probes.port_routes import Routes, RouteSockets
from faults.agent.monitor.probes.reachability_matrix import compress
from faults.agent.monitor.probes.tolerances import ProbeTolerances
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import SLICE_S, MonitorLoop, Task
from faults.agent.worker.node_registry import AddressUnavailable, WatchedNode, WatchedNodes

PORT = 19
WAIT_S = 0.25
APART_S = 0.1
"""The allowance for another host starting its scan late."""
_STALL_S = 0.1
_MAX_RETRIES = 64
_NO_FD = -1
_ROUTED = struct.Struct(">QQ")  # the numbers of the sender and the receiver


@dataclass(frozen=True)
class ScanResult:
    """A scan's start time, duration and block-compressed reachability matrix."""

    at: float
    took_s: float
    reach: dict[str, Any]

    def describe(self) -> dict[str, Any]:
        """Return the scan in the protocol's reply format."""
        return {"at": self.at, "took_s": self.took_s, "reach": self.reach}


class _Group:
    """The nodes of a scan, with their sockets and prebuilt messages."""

    def __init__(self, nodes: list[WatchedNode], socks: list[socket.socket | None]) -> None:
        """Prepare a scan of these nodes. ``socks`` has None for remote nodes and those without an address."""
        self.names = [node.name for node in nodes]
        # The positions in ``nodes`` of the nodes on other hosts. A negative ``node.index`` marks such a node.
        self.remote_indexes = {position for position, node in enumerate(nodes) if node.index < 0}
        # Hosts do not share their node order, so a scan across hosts derives the IDs from the names.
        self.numbers = (
            [zlib.crc32(name.encode()) for name in self.names] if self.remote_indexes else range(len(nodes))
        )
        """Sender IDs, which are the same on every host."""
        self._nodes = nodes
        self.socks = socks
        self.fds = [_NO_FD if sock is None else sock.fileno() for sock in socks]
        positions = range(len(nodes))
        if any(node.is_multihomed for node in nodes):
            sender_to = functools.cache(Sender)
            self.senders = [sender_to(tuple(self.destination(a, b) for b in positions)) for a in positions]
        else:
            self.senders = [Sender([(node.address, node.port(PORT)) for node in nodes])] * len(nodes)

    def destination(self, sender: int, receiver: int) -> tuple[str, int]:
        """Return the address and port at which one node probes another."""
        _, address = self._nodes[sender].addresses_to(self._nodes[receiver])
        return address, self._nodes[receiver].port(PORT)

    def unseen(self) -> list[tuple[int, int]]:
        """Return the (local sender, remote receiver) pairs, whose arrivals only other hosts see."""
        remote = self.remote_indexes
        local = [position for position in range(len(self.names)) if position not in remote]
        return [(sender, receiver) for sender in local for receiver in remote]

    def drops(self) -> list[int]:
        """Return each socket's count of datagrams dropped by buffer overflow."""
        return [0 if sock is None else dropped(sock) for sock in self.socks]


class ReachabilityScanner:
    """Runs scans serially, and keeps the last scan of all nodes in ``latest``."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes) -> None:
        self._loop, self._nodes = loop, nodes
        self._socks: dict[str, socket.socket] = {}
        self._groups: dict[tuple[str, ...], _Group] = {}
        self._receiver = Receiver()
        self._route_sockets = RouteSockets(nodes, prefix=b"SeaS", base_port=PORT)
        self.routes: Routes = {}
        self._queued_scans: list[Callable[[], None]] = []
        self._busy = False
        self.latest: ScanResult | None = None
        self.tolerances = ProbeTolerances()
        nodes.on_change(self._on_nodes_changed)

    def scan(
        self,
        names: Iterable[str] | None,
        done: Callable[[ScanResult], Any],
        failed: Callable[[Exception], Any],
        *,
        wait_s: float = WAIT_S,
        mark: int | None = None,
        at: float = 0.0,
    ) -> None:
        """Queue a scan of these nodes (None: all), to start no earlier than ``at``.

        ``wait_s`` is the base time to wait for the datagrams, and ``mark`` the scan's ID, which all hosts
        must share (None: random). ``done`` receives the result, or ``failed`` an exception such as Refused.
        """
        chosen = None if names is None else list(names)

        def start() -> None:
            self._busy = True
            self._loop.task(
                self._run_scan(chosen, wait_s, mark, at), after_cleanup(done), after_cleanup(failed)
            )

        def after_cleanup(callback: Callable[[Any], Any]) -> Callable[[Any], None]:
            def finish(value: Any) -> None:
                self._busy = False
                self._route_sockets.close()
                callback(value)
                # The callback may itself have started a scan.
                if self._queued_scans and not self._busy:
                    start_next = self._queued_scans.pop(0)
                    start_next()

            return finish

        if self._busy:
            self._queued_scans.append(start)
        else:
            start()

    def close(self) -> None:
        """Close all sockets."""
        self._on_nodes_changed(frozenset(self._socks))

    def _on_nodes_changed(self, names: frozenset[str]) -> None:
        """Close the sockets of these nodes and drop the cached groups, which fails a running scan."""
        self._groups.clear()
        self._route_sockets.close()
        for name in names & self._socks.keys():
            self._socks.pop(name).close()

    def _group(self, names: list[str] | None) -> _Group:
        """Return the nodes with these names (None: all) as a group that is ready to be scanned.

        Groups are cached. A group is rebuilt while one of its local nodes has no socket, because opening that
        socket may succeed now.
        """
        remote = self._nodes.remote
        local_names = None if names is None else [name for name in names if name not in remote]
        nodes = self._nodes.select(local_names)
        nodes += [member for member in remote.values() if names is None or member.name in names]
        key = tuple(member.name for member in nodes)
        group = self._groups.get(key)
        # Remote nodes never have a socket, so any further None in ``socks`` belongs to a local node.
        if group is None or group.socks.count(None) > len(group.remote_indexes):
            for node in nodes:
                if node.name not in self._socks and node.name not in remote:
                    # A node without its address is unreachable in both directions.
                    with contextlib.suppress(AddressUnavailable):
                        self._socks[node.name] = self._nodes.udp(node, PORT, "sweeps")
            group = self._groups[key] = _Group(nodes, [self._socks.get(member.name) for member in nodes])
        return group

    def _run_scan(
        self, names: list[str] | None, wait_s: float, mark: int | None, start_at: float
    ) -> Task[ScanResult]:
        """Send a datagram between all pairs, wait, retry missing ones if warranted, and return the result.

        The scan starts no earlier than ``start_at``. ``wait_s`` is the base time to wait for the datagrams,
        and ``mark`` the scan's ID, which all hosts share.
        """
        group = self._group(names)  # bind first: other hosts may start slightly earlier
        self._listen_on_routes(group)
        if start_at > monotonic():
            yield start_at
            self._check_namespaces(group)
        started_at = monotonic()
        injected_delay_s = self.tolerances.slack(group.names)
        late_host_allowance_s = APART_S if group.remote_indexes else 0.0
        wait_s += injected_delay_s + late_host_allowance_s
        arrivals = _Arrivals(
            group.numbers, group.remote_indexes, random.getrandbits(31) if mark is None else mark
        )
        drops_before = group.drops()
        send_overloaded = yield from self._send_to_all(group, arrivals)
        yield from self._wait_for_arrivals(group, arrivals, wait_s)
        # Whether overload of this host, not the network, may have lost a datagram.
        local_loss = send_overloaded or drops_before != group.drops()
        if retries := self._retries(group, arrivals, local_loss):
            yield from self._resend(group, arrivals, retries)
            yield from self._wait_for_arrivals(group, arrivals, wait_s)
        result = ScanResult(started_at, monotonic() - started_at, compress(group.names, arrivals.missing()))
        if len(group.names) == len(self._nodes):
            self.latest = result
        return result

    def _listen_on_routes(self, group: _Group) -> None:
        """Open raw sockets at the nodes that have a route through a firewall, for their crafted probes."""
        for pair, route in self.routes.items():
            for name in set(pair).intersection(group.names):
                self._route_sockets.listen(name, route.protocol)

    def _send_to_all(self, group: _Group, arrivals: _Arrivals) -> Task[bool]:
        """Send a datagram from each local node to all others; return whether local overload failed a send.

        After each time slice, receive the arrivals and yield to the event loop.
        """
        is_overloaded = False
        slice_end = monotonic() + SLICE_S
        local_senders = [sender for sender in range(len(group.names)) if sender not in group.remote_indexes]
        for sender in local_senders:
            failed = group.senders[sender].to_others(group.fds[sender], sender, arrivals.number(sender))
            # ``OURS`` are the send errors caused by local overload.
            is_overloaded = is_overloaded or any(code in OURS for _, code in failed)
            for receiver in group.remote_indexes:
                self._send_routed(group, arrivals, sender, receiver)
            if monotonic() >= slice_end:
                self._drain(group, arrivals)
                yield None
                self._check_namespaces(group)
                slice_end = monotonic() + SLICE_S
        return is_overloaded

    def _wait_for_arrivals(self, group: _Group, arrivals: _Arrivals, wait_s: float) -> Task[None]:
        """Receive until the scan is complete or times out. Stalls extend the deadline."""
        # Poll with exponential backoff, from 2 ms to 50 ms.
        pause_s = 0.002
        deadline = monotonic() + wait_s
        self._drain(group, arrivals)
        while not arrivals.complete() and (now := monotonic()) < deadline:
            wake_at = min(now + pause_s, deadline)
            yield wake_at
            self._check_namespaces(group)
            wakeup_delay_s = monotonic() - wake_at
            if wakeup_delay_s > _STALL_S:
                deadline += wakeup_delay_s
            pause_s = min(2 * pause_s, 0.05)
            self._drain(group, arrivals)

    def _retries(
        self, group: _Group, arrivals: _Arrivals, local_loss: bool
    ) -> list[tuple[tuple[int, int], int]]:
        """Decide which datagrams to resend. Return ((sender index, receiver index), copies) for each.

        A missing datagram normally means that the pair is unreachable. It is resent only if there may be
        another cause: an overload of this host (``local_loss``), or injected delay or packet loss
        (``tolerances``).
        """
        if not local_loss and not self.tolerances:
            return []
        # This host cannot see what has arrived on other hosts, so those pairs (``unseen``) count as missing.
        missing = [*arrivals.missing(), *group.unseen()]
        return [(pair, copies) for pair in missing if (copies := self._retry_count(group, pair, local_loss))]

    def _retry_count(self, group: _Group, pair: tuple[int, int], local_loss: bool) -> int:
        """Return the number of retries for a (sender, receiver) pair whose first datagram is missing.

        Under injected packet loss, a pair is unreachable only after ``loss_streak`` lost datagrams in a row.
        ``local_loss`` means that overload of this host may have lost the datagram.
        """
        sender, receiver = pair
        _, loss_streak = self.tolerances.of(group.names[sender], group.names[receiver])
        rest_of_streak = loss_streak - 1  # the first datagram has been sent already
        min_retries = 1 if local_loss else 0
        return min(max(rest_of_streak, min_retries), _MAX_RETRIES)

    def _resend(
        self, group: _Group, arrivals: _Arrivals, retries: list[tuple[tuple[int, int], int]]
    ) -> Task[None]:
        """Resend the scan's datagrams; ``retries`` has ((sender index, receiver index), number of copies).

        After each time slice, receive the arrivals and yield to the event loop.
        """
        slice_end = monotonic() + SLICE_S
        for (sender, receiver), copies in retries:
            payload, sock = arrivals.number(sender).to_bytes(8, sys.byteorder), group.socks[sender]
            for _ in range(copies):
                self._send_routed(group, arrivals, sender, receiver)
            if sock:  # a sender that is remote or lacks its address has none
                with contextlib.suppress(OSError):  # the pair stays unreachable
                    for _ in range(copies):
                        sock.sendto(payload, group.destination(sender, receiver))
            if monotonic() >= slice_end:
                self._drain(group, arrivals)
                yield None
                self._check_namespaces(group)
                slice_end = monotonic() + SLICE_S

    def _send_routed(self, group: _Group, arrivals: _Arrivals, sender: int, receiver: int) -> None:
        """Send a crafted probe from one node to another, if the pair has a route through a firewall."""
        if route := self.routes.get((group.names[sender], group.names[receiver])):
            self._route_sockets.send(
                group.names[sender], route, _ROUTED.pack(arrivals.number(sender), arrivals.number(receiver))
            )

    def _check_namespaces(self, group: _Group) -> None:
        """Raise Refused if a node has changed since the group was built."""
        if group not in self._groups.values():
            raise Refused("a node's network namespace was replaced during the reachability scan", "failed")

    def _drain(self, group: _Group, arrivals: _Arrivals) -> None:
        """Record the datagrams and routed probes that have arrived at the local nodes."""
        receive = self._receiver.receive
        for receiver_index in arrivals.open():  # the receivers that are still missing a datagram
            arrivals.add(receiver_index, receive(group.fds[receiver_index]))
        for name, data in self._route_sockets.receive():
            if len(data) == _ROUTED.size:
                sender, receiver = _ROUTED.unpack(data)
                receiver_index = group.names.index(name)
                if receiver == arrivals.number(receiver_index):  # it belongs to this scan and this node
                    arrivals.add(receiver_index, [sender])


class _Arrivals:
    """The senders (``numbers``) still missing at each receiver, except the receivers in ``remote``."""

    def __init__(self, numbers: Sequence[int], remote: Container[int], mark: int) -> None:
        """Begin a scan, in which each local node awaits a datagram from every other node.

        ``numbers`` are the nodes' sender IDs, ``remote`` has the indexes of the nodes on other hosts, and
        ``mark`` identifies the scan. A datagram is one 64-bit value: the scan's ID in the upper half, and the
        sender's ID in the lower half. A late datagram of another scan therefore does not count.
        """
        scan_id = (mark & 0x7FFFFFFF) + 1  # never 0, and fits in 32 bits
        self._mark = scan_id << 32
        self._positions = {number: i for i, number in enumerate(numbers)}
        self._numbers = [self._mark | number for number in numbers]
        all_datagrams = set(self._numbers)
        self._missing_senders = [
            set() if receiver in remote else all_datagrams - {own_datagram}
            for receiver, own_datagram in enumerate(self._numbers)
        ]

    def number(self, i: int) -> int:
        """Return the 64-bit value that the node with index ``i`` sends as its datagram in this scan."""
        return self._numbers[i]

    def add(self, j: int, numbers: Iterable[int]) -> None:
        """Record arrivals at receiver ``j``, ignoring unknown values."""
        self._missing_senders[j].difference_update(numbers)

    def open(self) -> list[int]:
        """Return the receivers that are still missing a datagram."""
        return [receiver for receiver, senders in enumerate(self._missing_senders) if senders]

    def complete(self) -> bool:
        """Return whether all datagrams have arrived."""
        return not any(self._missing_senders)

    def missing(self) -> list[tuple[int, int]]:
        """Return the (sender index, receiver index) pairs whose datagram has not arrived."""
        index_by_sender_id = self._positions
        # A datagram is one 64-bit value: the scan's ID, and then the sender's ID in the lower 32 bits.
        sender_id_mask = 0xFFFFFFFF
        return [
            (index_by_sender_id[datagram & sender_id_mask], receiver)
            for receiver, missing_datagrams in enumerate(self._missing_senders)
            for datagram in missing_datagrams
        ]

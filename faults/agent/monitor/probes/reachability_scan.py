"""Reachability scans: one datagram from every node's namespace to every other node.

Sending and receiving alternate in time slices, to avoid buffer overflows. A missing datagram is resent once
if local overload may be the cause (a full buffer, a failed send). Under injected latency or packet loss, the
scan waits longer and resends more often (``tolerances``). In a multi-host scan, all hosts start at the same
time with the same ``mark``. Each sends from its own nodes to all nodes, and records arrivals at its own
nodes.
"""

from __future__ import annotations

import contextlib
import random
import socket
import struct
import sys
import zlib
from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import dataclass
from time import monotonic
from typing import Any

from faults.agent.monitor.event_loop import SLICE_S, MonitorLoop, Task
from faults.agent.monitor.node_registry import AddressUnavailable, WatchedNode, WatchedNodes
from faults.agent.monitor.probes.heartbeats import OURS, dropped
from faults.agent.monitor.probes.mmsg import Receiver, Sender
from faults.agent.monitor.probes.port_routes import Routes, RouteSockets
from faults.agent.monitor.probes.reachability_matrix import compress
from faults.agent.monitor.probes.tolerances import ProbeTolerances
from faults.agent.reply import Refused

PORT = 19
WAIT_S = 0.25
APART_S = 0.1
"""The allowance for another host starting its scan late."""
_STALL_S = 0.1
_MOST_AGAIN = 64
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
    """The nodes of a scan, with their sockets and prebuilt messages. ``far`` indexes remote nodes."""

    def __init__(self, nodes: list[WatchedNode], socks: list[socket.socket | None]) -> None:
        self.names = [n.name for n in nodes]
        self.far = {i for i, n in enumerate(nodes) if n.index < 0}
        self.numbers = [zlib.crc32(n.encode()) for n in self.names] if self.far else range(len(nodes))
        """Sender IDs, which are the same on every host."""
        self.hosts = [(n.address, n.port(PORT)) for n in nodes]
        self.socks = socks
        self.fds = [_NO_FD if s is None else s.fileno() for s in socks]
        self.sender = Sender(self.hosts)

    def unseen(self) -> list[tuple[int, int]]:
        """Return the (local sender, remote receiver) pairs, whose arrivals only other hosts see."""
        return [(i, j) for i in range(len(self.names)) if i not in self.far for j in self.far]

    def drops(self) -> list[int]:
        """Return each socket's count of datagrams dropped by buffer overflow."""
        return [0 if s is None else dropped(s) for s in self.socks]


class ReachabilityScanner:
    """Runs scans serially, and keeps the last scan of all nodes in ``latest``."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes) -> None:
        self._loop, self._nodes = loop, nodes
        self._socks: dict[str, socket.socket] = {}
        self._groups: dict[tuple[str, ...], _Group] = {}
        self._receiver = Receiver()
        self._raw = RouteSockets(nodes, b"SeaS", PORT)
        self.routes: Routes = {}
        self._waiting: list[Callable[[], None]] = []
        self._busy = False
        self.latest: ScanResult | None = None
        self.patience = ProbeTolerances()
        nodes.on_change(self._replaced)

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

        ``done`` receives the result, or ``failed`` an exception such as Refused.
        """
        chosen = None if names is None else list(names)

        def start() -> None:
            self._busy = True
            self._loop.task(self._task(chosen, wait_s, mark, at), finished(done), finished(failed))

        def finished(call: Callable[[Any], Any]) -> Callable[[Any], None]:
            def resume(value: Any) -> None:
                self._busy = False
                self._raw.close()
                call(value)
                if self._waiting and not self._busy:
                    self._waiting.pop(0)()

            return resume

        if self._busy:
            self._waiting.append(start)
        else:
            start()

    def close(self) -> None:
        """Close all sockets."""
        self._replaced(frozenset(self._socks))

    def _replaced(self, names: frozenset[str]) -> None:
        self._groups.clear()
        self._raw.close()
        for name in names & self._socks.keys():
            self._socks.pop(name).close()

    def _group(self, names: list[str] | None) -> _Group:
        remote = self._nodes.far
        nodes = self._nodes.select(None if names is None else [n for n in names if n not in remote])
        nodes += [n for n in remote.values() if names is None or n.name in names]
        key = tuple(n.name for n in nodes)
        known = self._groups.get(key)
        if known is None or known.socks.count(None) > len(known.far):
            for node in nodes:
                if node.name not in self._socks and node.name not in remote:
                    with contextlib.suppress(
                        AddressUnavailable
                    ):  # the node is unreachable in both directions
                        self._socks[node.name] = self._nodes.udp(node, PORT, "sweeps")
            known = self._groups[key] = _Group(nodes, [self._socks.get(n.name) for n in nodes])
        return known

    def _task(self, names: list[str] | None, wait_s: float, mark: int | None, at: float) -> Task[ScanResult]:
        group = self._group(names)  # bind first: other hosts may start slightly earlier
        for pair, route in self.routes.items():
            for name in set(pair).intersection(group.names):
                self._raw.listen(name, route.protocol)
        if at > monotonic():
            yield at
            self._check_namespaces(group)
        started_at = monotonic()
        wait_s += self.patience.slack(group.names) + (APART_S if group.far else 0.0)
        arrivals = _Arrivals(group.numbers, group.far, random.getrandbits(31) if mark is None else mark)
        drops = group.drops()
        local_loss = False
        slice_end = monotonic() + SLICE_S
        for i in [i for i in range(len(group.names)) if i not in group.far]:
            failed = group.sender.to_others(group.fds[i], i, arrivals.number(i))
            local_loss = local_loss or any(code in OURS for _, code in failed)
            for j in group.far:
                self._send_routed(group, arrivals, i, j)
            if monotonic() >= slice_end:
                self._drain(group, arrivals)
                yield None
                self._check_namespaces(group)
                slice_end = monotonic() + SLICE_S
        yield from self._await(group, arrivals, wait_s)
        local_loss = local_loss or drops != group.drops()
        missing = [*arrivals.missing(), *group.unseen()] if local_loss or self.patience else []
        retries = [(pair, copies) for pair in missing if (copies := self._copies(group, pair, local_loss))]
        if retries:
            yield from self._resend(group, arrivals, retries)
            yield from self._await(group, arrivals, wait_s)
        result = ScanResult(started_at, monotonic() - started_at, compress(group.names, arrivals.missing()))
        if len(group.names) == len(self._nodes):
            self.latest = result
        return result

    def _await(self, group: _Group, arrivals: _Arrivals, wait_s: float) -> Task[None]:
        """Receive until the scan is complete or times out. Stalls extend the deadline."""
        deadline, pause_s = monotonic() + wait_s, 0.002
        self._drain(group, arrivals)
        while not arrivals.complete() and (now := monotonic()) < deadline:
            wake_at = min(now + pause_s, deadline)
            yield wake_at
            self._check_namespaces(group)
            late_s = monotonic() - wake_at
            if late_s > _STALL_S:
                deadline += late_s
            pause_s = min(2 * pause_s, 0.05)
            self._drain(group, arrivals)

    def _copies(self, group: _Group, pair: tuple[int, int], local_loss: bool) -> int:
        """Return the number of retries for a pair whose first datagram is missing."""
        _, loss_streak = self.patience.of(group.names[pair[0]], group.names[pair[1]])
        return min(max(loss_streak - 1, int(local_loss)), _MOST_AGAIN)

    def _resend(self, group: _Group, seen: _Arrivals, pairs: list[tuple[tuple[int, int], int]]) -> Task[None]:
        until = monotonic() + SLICE_S
        for (i, j), copies in pairs:
            number, sock = seen.number(i).to_bytes(8, sys.byteorder), group.socks[i]
            for _ in range(copies):
                self._send_routed(group, seen, i, j)
            with contextlib.suppress(OSError):  # the pair stays unreachable
                for _ in range(copies if sock else 0):
                    sock.sendto(number, group.hosts[j])  # type: ignore[union-attr]
            if monotonic() >= until:
                self._drain(group, seen)
                yield None
                self._check_namespaces(group)
                until = monotonic() + SLICE_S

    def _send_routed(self, group: _Group, seen: _Arrivals, i: int, j: int) -> None:
        if route := self.routes.get((group.names[i], group.names[j])):
            self._raw.send(group.names[i], route, _ROUTED.pack(seen.number(i), seen.number(j)))

    def _check_namespaces(self, group: _Group) -> None:
        if group not in self._groups.values():
            raise Refused("a node's network namespace was replaced during the reachability scan", "failed")

    def _drain(self, group: _Group, seen: _Arrivals) -> None:
        take = self._receiver.receive
        for j in seen.open():
            seen.add(j, take(group.fds[j]))
        for name, data in self._raw.receive():
            if len(data) == _ROUTED.size:
                (sender, receiver), j = _ROUTED.unpack(data), group.names.index(name)
                if receiver == seen.number(j):
                    seen.add(j, [sender])


class _Arrivals:
    """The senders (``numbers``) still missing at each receiver, except the receivers in ``far``."""

    def __init__(self, numbers: Sequence[int], remote: Container[int], mark: int) -> None:
        self._mark = (mark & 0x7FFFFFFF) + 1 << 32
        self._positions = {number: i for i, number in enumerate(numbers)}
        self._numbers = [self._mark | number for number in numbers]
        everybody = set(self._numbers)
        self._lack = [set() if j in remote else everybody - {own} for j, own in enumerate(self._numbers)]

    def number(self, i: int) -> int:
        """Return the value that sender ``i`` sends."""
        return self._numbers[i]

    def add(self, j: int, numbers: Iterable[int]) -> None:
        """Record arrivals at receiver ``j``, ignoring unknown values."""
        self._lack[j].difference_update(numbers)

    def open(self) -> list[int]:
        """Return the receivers that are still missing a datagram."""
        return [j for j, lack in enumerate(self._lack) if lack]

    def complete(self) -> bool:
        """Return whether all datagrams have arrived."""
        return not any(self._lack)

    def missing(self) -> list[tuple[int, int]]:
        """Return the (sender, receiver) pairs whose datagram has not arrived."""
        positions = self._positions
        return [(positions[number & 0xFFFFFFFF], j) for j, lack in enumerate(self._lack) for number in lack]

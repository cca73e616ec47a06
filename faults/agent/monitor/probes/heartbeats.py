"""One-way heartbeats between watched pairs of nodes, which detect changes in reachability.

Small datagrams go from a to b at a fixed rate and are evaluated in send order (``heartbeat_pair``), so even a
single loss is detected. A change is dated at the send time of the first affected heartbeat. Timeouts use the
monitor process's *own time*, which excludes its stalls, so that a stall is not reported as packet loss.

For a pair on two hosts, the sending host reports how long it has sent without a gap, and the receiving host
evaluates. Node ports are probed in the same way, with crafted packets (``port_packets``).
Behind a firewall, all heartbeats are crafted packets (``port_routes``).

``beat`` and ``port_beat`` report a pair's initial reachability and each change. Between hosts, their
``since`` is on the sender's clock, and null if no heartbeat ever arrived. The runner accepts such a cut only
once the interval of a ``sending`` event covers it. ``blind`` reports a stall of this process in which it sent
nothing.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Callable, Iterable
from functools import partial
from time import monotonic
from typing import Any

from faults.agent.monitor.probes import port_packets
from faults.agent.monitor.probes.heartbeat_pair import LOST_AFTER_S, Pair
from faults.agent.monitor.probes.port_packets import TCP, UDP, Path, PortProbe
from faults.agent.monitor.probes.port_routes import Routes, queued_packets
from faults.agent.monitor.probes.tolerances import ProbeTolerances
from faults.agent.protocol.ports import HEARTBEAT_PORT, Port, number_of
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import MonitorLoop, MonitorTimer
from faults.agent.worker.node_registry import AddressUnavailable, WatchedNodes

PORT = HEARTBEAT_PORT
BLIND_S = 1.0
"""A longer stall is reported as a gap in observation (``blind``)."""
SLOW_PERIOD_S = 1.0
"""The interval of heartbeats while no fault is near."""
REPORT_EVERY_S = 0.25
"""The interval of ``sending`` events, which confirm heartbeats sent to other hosts."""
_BEAT = struct.Struct(">QId")  # the pair's key, sequence number, when it was sent
SO_MEMINFO = 55
_DROPS = 8  # index of the count of dropped datagrams in SO_MEMINFO
OURS = frozenset({errno.EAGAIN, errno.ENOBUFS, errno.ENOMEM})
"""Send errors caused by local overload rather than by the network."""

_NO_TOLERANCES = ProbeTolerances()
_Key = tuple[str, int]
"""An endpoint: a node name and a protocol (``Pair.protocol``)."""


def dropped(sock: socket.socket) -> int:
    """Return how many datagrams the kernel dropped because this socket's buffer was full."""
    # SO_MEMINFO returns an array of 4-byte counters, which may end before the one at index ``_DROPS``.
    offset = 4 * _DROPS
    needed_bytes = offset + 4
    raw = sock.getsockopt(socket.SOL_SOCKET, SO_MEMINFO, needed_bytes)
    if len(raw) < needed_bytes:
        return 0
    return int(struct.unpack_from("=I", raw, offset)[0])


class _Endpoint:
    """A node's heartbeat socket for one protocol, and its drop count at the last check."""

    __slots__ = ("drops", "sock")

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self.drops = dropped(sock)


class Heartbeats:
    """Sends, receives and judges heartbeats; calls ``emit`` with ``beat`` events."""

    def __init__(
        self, loop: MonitorLoop, nodes: WatchedNodes, emit: Callable[[dict[str, Any]], None]
    ) -> None:
        self._loop, self._nodes, self._emit = loop, nodes, emit
        self._endpoints: dict[_Key, _Endpoint] = {}
        self._pairs: list[Pair] = []
        self._cut: set[tuple[Any, ...]] = set()  # the (from, to) and (from, to, port) that faults cut
        self._needed_endpoint_count = 0  # ``_rebuild_indexes`` derives this and the next four fields
        self._receivers: list[tuple[_Key, socket.socket]] = []
        self._by_key: dict[int, Pair] = {}
        self._sending_pairs: list[Pair] = []
        self._receiving_pairs: list[Pair] = []
        self._stale = False
        """Whether a node's namespace or address has changed since the last ``_rebuild_indexes``."""
        self._on_schedule_since = 0.0
        """The time since which all heartbeats were sent on schedule."""
        self._reported_at = 0.0  # the time of the last ``sending`` event
        self._period = 0.05  # seconds between ticks
        self.is_slow = False
        self._next_tick_at = 0.0
        self._timer: MonitorTimer | None = None
        self._stall_free_time_s = 0.0
        """The clock for timeouts: the time that has passed, without the stalls of this process."""
        self._last_tick_at = 0.0
        nodes.on_change(self._on_nodes_changed)

    def watch(
        self,
        pairs: Iterable[tuple[str, str]],
        hz: float,
        patience: ProbeTolerances = _NO_TOLERANCES,
        mark: str | int | None = None,
        ports: Iterable[tuple[str, str, Port]] = (),
        routes: Routes | None = None,
    ) -> int:
        """Replace the watched (sender, receiver) pairs and ports, and return their count.

        ``hz`` is the heartbeat rate, and ``patience`` has the pairs' tolerances for delay and loss. ``mark``
        seeds the pairs' IDs, so both hosts of a pair must use the same value. Each entry (sender, receiver,
        port) of ``ports`` probes packets to the receiver's port and from the sender's port. ``routes`` has
        the routes through a firewall for the pairs that ordinary UDP cannot reach.

        Raises Refused, or OSError if raw sockets are unavailable; nothing changes in either case.
        """
        node_pairs = list(dict.fromkeys(pairs))
        port_pairs = list(dict.fromkeys(ports))
        if not 1 <= hz <= 100:
            raise Refused("the heartbeat rate 'hz' must be between 1 and 100")
        for a, b, *_ in (*node_pairs, *port_pairs):
            if a == b:
                raise Refused(f"a pair needs two nodes, not {a} twice")
        mark = os.urandom(8).hex() if mark is None else mark
        watched = [Pair(mark, a, b, patience.of(a, b)) for a, b in node_pairs]
        watched += [
            Pair(mark, a, b, patience.of(a, b), probe)
            for a, b, port in port_pairs
            for probe in self._port_probes(a, b, port)
        ]
        for pair in watched:
            pair.route = (routes or {}).get((pair.a, pair.b))
        self._replace_endpoints(watched)
        self._pairs = watched
        self.expect_silence(self._cut)  # mark which of the new pairs the active faults cut
        self._period = 1 / hz
        self.is_slow = False
        self._restart_timer()
        return len(node_pairs) + len(port_pairs)

    def _replace_endpoints(self, pairs: list[Pair]) -> None:
        """Open the sockets that ``pairs`` need, and close all others. Nothing changes if one cannot open."""
        needed = self._local_endpoints(pairs)
        opened: dict[_Key, _Endpoint] = {}
        try:
            for key in needed - self._endpoints.keys():
                if endpoint := self._open_endpoint(key):
                    opened[key] = endpoint
        except (Refused, OSError):
            for endpoint in opened.values():
                endpoint.sock.close()
            raise
        self._endpoints.update(opened)
        for key in self._endpoints.keys() - needed:
            self._endpoints.pop(key).sock.close()

    def expect_silence(self, cut: Iterable[Iterable[Any]]) -> None:
        """Set the pairs ``(from, to)`` and the ports ``(from, to, port)`` that faults cut from now on."""
        self._cut = set(map(tuple, cut))
        for pair in self._pairs:
            port = pair.port_probe.port if pair.port_probe else None
            pair.cut = (pair.a, pair.b) in self._cut or (pair.a, pair.b, port) in self._cut

    def set_slow(self, slow: bool) -> None:
        """Send one heartbeat a second, or resume the full rate at once.

        Heartbeats between hosts never slow down, because their receivers rely on the rate.
        """
        has_remote_nodes = bool(self._nodes.remote)
        was_slow = self.is_slow
        self.is_slow = slow and not has_remote_nodes
        if was_slow and not self.is_slow:
            self._restart_timer()

    def close(self) -> None:
        """Stop all heartbeats."""
        self.watch(pairs=(), hz=20)  # any valid rate will do

    def _port_probes(self, a: str, b: str, port: Port) -> list[PortProbe]:
        """List the TCP and UDP probes of a port, at each of the two nodes that has it. Raises Refused."""
        # The port is probed as the destination port if the receiver ``b`` has it, and as the source port if
        # the sender ``a`` has it.
        directions = [
            is_destination
            for name, is_destination in ((b, True), (a, False))
            if number_of(self._nodes.ports_of(name), port)
        ]
        if not directions:
            raise Refused(f"neither {a} nor {b} has a port {port!r}")
        return [
            PortProbe(port, protocol, is_destination)
            for protocol in (TCP, UDP)
            for is_destination in directions
        ]

    def _paths(self, pair: Pair) -> list[Path]:
        """Return the paths (protocol, addresses and ports) over which to send a pair's crafted heartbeats.

        The sender (``a``) must be on this host. A pair needs crafted packets for one or both of these
        reasons:

        - It has a port probe, which tests whether one of a node's ports is cut. The packets have that port at
          one end, and the heartbeat port (``PORT``) at the other.
        - It has a route, because the receiver (``b``) is behind a firewall. The packets must then use the
          addresses and ports that the route lists.
        """
        sender = self._nodes.get(pair.a)
        receiver = self._nodes.anywhere(pair.b)
        probe, route = pair.port_probe, pair.route
        if probe is None:
            return route.paths(self._nodes, sender, sender.port(PORT)) if route else []
        probes_receiver_port = probe.to
        if probes_receiver_port:
            src_port = sender.port(PORT)
            dst_port = number_of(self._nodes.ports_of(pair.b), probe.port) or 0
        else:  # the probed port is the sender's
            src_port = number_of(self._nodes.ports_of(pair.a), probe.port) or 0
            dst_port = receiver.port(PORT)
        if route and route.protocol == probe.protocol:
            receiver_port = number_of(self._nodes.ports_of(pair.b), probe.port)
            route_paths = route.paths(self._nodes, sender, src_port)
            if probes_receiver_port:
                return [path for path in route_paths if path.to_port == receiver_port]
            # Only the sender's port is tested, so avoid the receiver's port of the same name.
            return [path for path in route_paths if path.to_port != receiver_port]
        source, destination = sender.addresses_to(receiver)
        return [Path(probe.protocol, source, src_port, destination, dst_port)]

    def _open_endpoint(self, key: _Key) -> _Endpoint | None:
        """Open the socket of a (node, protocol); None without an address, so its heartbeats count as lost."""
        name, protocol = key
        node = self._nodes.get(name)
        try:
            # Protocol 0 means ordinary UDP heartbeats. The others are crafted packets.
            if protocol:
                return _Endpoint(port_packets.open_raw_socket(self._nodes, node, protocol))
            return _Endpoint(self._nodes.udp(node, PORT, "heartbeats"))
        except AddressUnavailable:
            return None

    def _destination(self, pair: Pair) -> tuple[str, int]:
        receiver = self._nodes.anywhere(pair.b)
        _, address = self._nodes.anywhere(pair.a).addresses_to(receiver)
        return address, receiver.port(PORT)

    def _local_endpoints(self, pairs: Iterable[Pair]) -> set[_Key]:
        """Return the (node, protocol) of each socket that these pairs need on this host."""
        return {
            (name, pair.protocol)
            for pair in pairs
            for name in (pair.a, pair.b)
            if name not in self._nodes.remote
        }

    def _restart_timer(self) -> None:
        """Rebuild the indexes, and restart the ticks at once if any pair is watched."""
        if self._timer is not None:
            self._timer.cancel()
        self._rebuild_indexes()
        if self._pairs:
            self._next_tick_at = self._last_tick_at = self._on_schedule_since = monotonic()
            self._timer = self._loop.at(self._next_tick_at, self._tick)

    def _on_nodes_changed(self, names: frozenset[str]) -> None:
        """Reset the heartbeats of the named nodes, whose network namespace or address has changed.

        Their sockets are closed, and the next tick opens new ones. Their pending heartbeats are discarded, so
        that the change does not look like packet loss.
        """
        self._stale = True
        for key in [(name, protocol) for name, protocol in self._endpoints if name in names]:
            self._endpoints.pop(key).sock.close()
        for pair in self._pairs:
            if pair.a in names or pair.b in names:
                pair.forget()

    def _reopen(self) -> None:
        """Open the missing sockets. Stop watching the pairs whose socket fails, and report that."""
        for key in self._local_endpoints(self._pairs) - self._endpoints.keys():
            try:
                if endpoint := self._open_endpoint(key):
                    self._endpoints[key] = endpoint
            except (Refused, OSError) as error:
                affected = [
                    pair for pair in self._pairs if key in ((pair.a, pair.protocol), (pair.b, pair.protocol))
                ]
                self._pairs = [pair for pair in self._pairs if pair not in affected]
                self._emit({"event": "problem", "at": monotonic(), "text": f"heartbeats: {error}"})
        self._rebuild_indexes()

    def _rebuild_indexes(self) -> None:
        """Recompute everything that depends on the watched pairs or the nodes' addresses.

        A tick runs many times a second, so it uses these precomputed addresses and lists. In each pair, ``a``
        is the sender and ``b`` the receiver. ``remote`` has the nodes on other hosts.
        """
        remote = self._nodes.remote
        for pair in self._pairs:
            pair.destination = self._destination(pair)
            if pair.protocol and pair.a not in remote:  # this host sends crafted packets, not ordinary UDP
                pair.paths = self._paths(pair)
            # ``due`` is when a remote sender's next heartbeat is expected. It must not be in the past.
            pair.due = max(pair.due, self._stall_free_time_s)
        self._stale = False
        self._needed_endpoint_count = len(self._local_endpoints(self._pairs))
        self._by_key = {watched.key: watched for watched in self._pairs}
        self._sending_pairs = [watched for watched in self._pairs if watched.a not in remote]
        self._receiving_pairs = [watched for watched in self._pairs if watched.b not in remote]
        receivers = dict.fromkeys((watched.b, watched.protocol) for watched in self._receiving_pairs)
        self._receivers = [(key, self._endpoints[key].sock) for key in receivers if key in self._endpoints]

    def _tick(self) -> None:
        """Send one heartbeat for each pair, evaluate the arrivals, and schedule the next tick."""
        now = monotonic()
        self._advance_clock(now)
        if self._stale or len(self._endpoints) < self._needed_endpoint_count:
            self._reopen()
        for pair in self._sending_pairs:
            self._send(pair)
        self._drain()
        for pair in self._receiving_pairs:
            self._judge(pair)
        # If any receiver is on another host, confirm periodically that heartbeats are being sent.
        if len(self._receiving_pairs) < len(self._pairs) and now - self._reported_at >= REPORT_EVERY_S:
            self._reported_at = now
            self._emit({"event": "sending", "at": now, "from": self._on_schedule_since})
        self._schedule_next_tick(now)

    def _advance_clock(self, now: float) -> None:
        """Advance the clock for timeouts to the tick at ``now``, and handle any stall since the last tick.

        That clock leaves out this process's stalls, so that a stall does not look like packet loss.
        """
        elapsed_s = now - self._last_tick_at
        self._stall_free_time_s += min(elapsed_s, 2 * self._period)  # any time beyond two periods is a stall
        # A stall ends the period of steady sending. A long one is also reported as a gap in observation.
        if elapsed_s > LOST_AFTER_S:
            self._on_schedule_since = now
        if elapsed_s > BLIND_S:
            self._emit({"event": "blind", "at": now, "from": self._last_tick_at, "to": now})
        self._last_tick_at = now

    def _schedule_next_tick(self, now: float) -> None:
        """Set the timer for the next tick: a period later or, in slow mode, after ``SLOW_PERIOD_S``."""
        self._next_tick_at += self._period
        if self._next_tick_at < now:  # late by a period or more: skip the missed ticks
            self._next_tick_at = now + self._period
        # In slow mode, pause only once every pending heartbeat has been evaluated.
        if self.is_slow and not any(pair.waiting for pair in self._receiving_pairs):
            self._next_tick_at = now + SLOW_PERIOD_S
            self._last_tick_at = self._next_tick_at - self._period  # do not count the pause as a stall
        self._timer = self._loop.at(self._next_tick_at, self._tick)

    def _send(self, pair: Pair) -> None:
        """Send the next heartbeat from a pair's sender (``a``) to its receiver (``b``).

        An ordinary heartbeat is one UDP datagram. A pair that probes a port or crosses a firewall instead
        sends a crafted packet over each of its ``paths``. A heartbeat that cannot be sent counts as lost,
        unless this host was overloaded.
        """
        sent_at, sequence = monotonic(), pair.sequence
        beat = pair.sent(sent_at, self._stall_free_time_s)  # adds it to the pending heartbeats
        endpoint = self._endpoints.get((pair.a, pair.protocol))
        data = _BEAT.pack(pair.key, sequence, sent_at)
        # Protocol 0 means an ordinary heartbeat, for which the loop runs once, without a path.
        paths: Iterable[Path | None] = pair.paths if pair.protocol else (None,)
        for path in paths:
            try:
                if endpoint and path:
                    path.send(endpoint.sock, data)
                elif endpoint:
                    endpoint.sock.sendto(data, pair.destination)
            except OSError as error:
                is_local_overload = error.errno in OURS
                if is_local_overload:
                    beat.is_uncertain = True
                    self._on_schedule_since = sent_at
        if pair.b in self._nodes.remote:
            pair.forget()  # keep nothing pending, because only the receiver's host sees what arrives

    def _drain(self) -> None:
        """Read the queued heartbeats from every receiver's socket, and record their arrival."""
        by_key, remote = self._by_key, self._nodes.remote
        for (name, protocol), sock in self._receivers:
            for packet in queued_packets(sock):
                data = port_packets.probe_payload(protocol, sock.family, packet) if protocol else packet
                if len(data) != _BEAT.size:
                    continue
                key, sequence, sent_at = _BEAT.unpack(data)
                pair = by_key.get(key)
                if pair is None or pair.b != name:
                    continue  # the intended receiver is gone, and another node has its address
                if pair.a in remote:
                    pair.arrive_remote(sequence, sent_at, self._stall_free_time_s, self._period)
                else:
                    pair.arrive(sequence)

    def _judge(self, pair: Pair) -> None:
        """Check which of a pair's heartbeats arrived, and emit an event whenever its reachability changes."""
        if pair.a in self._nodes.remote:
            # The sender is on another host, so predict from the rate which heartbeats it has sent by now.
            pair.expect(self._stall_free_time_s, self._period)
        # Before a heartbeat counts as lost, this rules out that the receiver's socket buffer overflowed.
        check_drops = partial(self._check_drops, (pair.b, pair.protocol))
        for reachable, since in pair.judge(self._stall_free_time_s, check_drops):
            self._emit({**pair.event_fields(), "at": monotonic(), "through": reachable, "since": since})

    def _check_drops(self, receiver: _Key) -> None:
        """Mark pending heartbeats as uncertain if the receiver's buffer overflowed."""
        endpoint = self._endpoints.get(receiver)
        if endpoint is None:
            return
        drops = dropped(endpoint.sock)
        if drops != endpoint.drops:
            endpoint.drops = drops
            for pair in self._pairs:
                if (pair.b, pair.protocol) == receiver:
                    for beat in pair.waiting:
                        beat.is_uncertain = True

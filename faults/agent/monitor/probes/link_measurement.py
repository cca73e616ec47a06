"""Link measurement: packet loss, duplication, reordering, corruption, latency and bandwidth.

UDP datagrams go from one node's namespace to another's, so every figure is one-way. Between hosts, both
agents run the same schedule and report their own ends, and each pair also has a flow in the opposite
direction: the sum of the two delays is a round trip, in which the clocks' offset cancels.

Pairs are measured concurrently: first with a low-rate steady stream, then, to verify
a bandwidth limit, with a packet train that exceeds the limit. UDP checksums are disabled, so that corruption
does not appear as loss.

To measure at a node's port, raw sockets send the datagrams from that port of the sender. If only the receiver
has the port, they go to it with a wrong checksum, so that its program does not get them.

Local overload is not attributed to the network: a buffer overflow sets ``doubt``, delays read during a stall
are discarded, and the send lag is reported.

The request sends ``count`` packets of ``size`` bytes per pair within ``over`` seconds. With ``rate``, the
first ``trains`` pairs (by default all) also get a packet train. The reply's ``pairs`` maps ``"a b"`` to its
figures, with rates at the IP level. ``reordered`` counts the packets that arrived before one sent earlier. If
``counts_valid`` is true, a ``doubt`` invalidates only the timing.
"""

from __future__ import annotations

import contextlib
import errno
import math
import random
import select
import socket
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from time import monotonic
from typing import Any

from faults.agent.monitor.probes.flow_stats import HEAD, LEAST, Flow, packet, parse_header, quantile
from faults.agent.monitor.probes.heartbeats import OURS, dropped
from faults.agent.monitor.probes.port_packets import PROBE_PREFIX, UDP, Path, open_raw_socket, probe_payload
from faults.agent.protocol.ports import Port, number_of, read_port_references
from faults.agent.protocol.reply import Refused
from faults.agent.worker.event_loop import SLICE_S, MonitorLoop, Task
from faults.agent.worker.node_registry import WatchedNodes

WAIT_S = 1.0
MAX_PAIRS = 64
MAX_COUNT = 100_000
_DEFAULT_PAYLOAD_BYTES = 1000  # bytes; large, so that corruption usually hits the payload
_HEADER_BYTES = {socket.AF_INET: 28, socket.AF_INET6: 48}
_BUFFER = 4 << 20
_TICK_S = 0.02
_STALL_S = 0.02
"""A longer wake-up lag is a stall, and invalidates the delays read during it."""
_STREAM_FRACTION = 0.5  # maximum fraction of the bandwidth limit that the steady stream uses
_OVERLOAD_FACTOR = 1.5  # a train's offered rate, as a multiple of the limit
_MIN_DELIVERY_RATIO = 0.25  # lowest delivery ratio for which a train compensates by sending faster
_TRAIN_S = (0.75, 3.0)
_TRAIN_PACKETS = 40
_SILENT_S = 0.25  # idle time after which a train is considered complete
_MAX_TOTAL_BIT_S = 60e6  # total bit/s of concurrent trains
_MAX_TRAIN_BIT_S = 300e6  # maximum bit/s of one train, unless it is sent in bulk
_BULK_BIT_S = 50e6  # above this limit, a train within a host is sent and read many packets at a time
_BULK_PACKETS, _BULK_PAYLOAD_BYTES = 52, 1200  # together below 64 kB
_UDP_SEGMENT, _UDP_GRO = 103, 104
_OWED_PACKETS, _OVERTIME_S = 400, 0.05  # a stream that is late by this time ends, once it has sent so many
_SO_SNDBUFFORCE, _SO_RCVBUFFORCE = 32, 33
_BURST_PAUSE_S = 0.002
_STALL_MARGIN_S = 0.005  # delays read this soon after a stall are discarded too
_FIRST_SHARED_PORT, _SHARED_PORTS = 61_000, 4000  # above the ephemeral ports
_NO_CHECK = 11  # SO_NO_CHECK
_NO_CHECK6 = (101, 102)  # UDP_NO_CHECK6_TX, UDP_NO_CHECK6_RX


@dataclass(frozen=True)
class MeasurementRequest:
    """The ordered pairs to measure, packets per pair, duration, and bandwidth to verify (bit/s).

    ``wait_s`` is how long to wait for late packets after the last send. Between hosts, ``at`` is the common
    start time, and ``mark`` determines the packets' IDs and ports.
    """

    pairs: tuple[tuple[str, str], ...]
    count: int = 400
    over_s: float = 2.0
    rate: float | None = None
    wait_s: float = WAIT_S
    at: float = 0.0
    mark: int = 0
    trains: int | None = None
    """The number of pairs, counted from the first, whose bandwidth is tested. None stands for all."""
    port: Port | None = None
    size: int = _DEFAULT_PAYLOAD_BYTES

    @classmethod
    def read(cls, fields: Mapping[str, Any]) -> MeasurementRequest:
        """Parse a request's fields. Raises Refused, KeyError, TypeError or ValueError."""
        pairs = tuple(dict.fromkeys((str(a), str(b)) for a, b in fields["pairs"]))
        rate = fields.get("rate")
        request = cls(
            pairs,
            count=int(fields.get("count") or 400),
            over_s=float(fields.get("over") or 2.0),
            rate=None if rate is None else float(rate),
            wait_s=WAIT_S if fields.get("wait") is None else float(fields["wait"]),
            at=min(float(fields.get("at") or 0.0), monotonic() + WAIT_S),
            mark=int(fields.get("mark") or 0),
            trains=None if fields.get("trains") is None else int(fields["trains"]),
            port=None if fields.get("port") is None else read_port_references([fields["port"]])[0],
            size=min(max(int(fields.get("size") or _DEFAULT_PAYLOAD_BYTES), LEAST), _DEFAULT_PAYLOAD_BYTES),
        )
        if not 1 <= len(pairs) <= MAX_PAIRS:
            raise Refused(f"measure: between 1 and {MAX_PAIRS} pairs can be measured at once")
        for a, b in pairs:
            if a == b:
                raise Refused(f"measure: a pair needs two nodes, not {a} twice")
        if not 1 <= request.count <= MAX_COUNT:
            raise Refused(f"measure: 'count' must be between 1 and {MAX_COUNT}")
        if not 0.01 <= request.over_s <= 600 or not 0 <= request.wait_s <= 600:
            raise Refused("measure: 'over' must be between 0.01 and 600 s, 'wait' at most 600 s")
        if request.rate is not None and not request.rate >= 1000:
            raise Refused("measure: 'rate' must be at least 1000 bits/s")
        return request


class Measurer:
    """Runs measurements. Each has its own sockets, so they can run concurrently."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes) -> None:
        self._loop, self._nodes = loop, nodes
        self._running: set[_Measurement] = set()
        nodes.on_change(self._on_nodes_changed)

    def measure(
        self,
        wanted: MeasurementRequest,
        done: Callable[[dict[str, Any]], Any],
        failed: Callable[[Exception], Any],
    ) -> None:
        """Measure, then call ``done`` with the reply, or ``failed``. Raises Refused if set-up fails."""
        measurement = _Measurement(self._loop, self._nodes, wanted)
        self._running.add(measurement)

        def after_cleanup(callback: Callable[[Any], Any]) -> Callable[[Any], None]:
            def finish(value: Any) -> None:
                self._running.discard(measurement)
                measurement.close()
                callback(value)

            return finish

        self._loop.task(measurement.task(), after_cleanup(done), after_cleanup(failed))

    def close(self) -> None:
        """End all measurements."""
        for measurement in self._running:
            measurement.close()
        self._running.clear()

    def _on_nodes_changed(self, names: frozenset[str]) -> None:
        """Mark the measurements that involve these nodes as broken, which makes them fail."""
        for measurement in self._running:
            if names & measurement.names:
                measurement.broken = True


class _Measurement:
    """A running measurement."""

    def __init__(self, loop: MonitorLoop, nodes: WatchedNodes, request: MeasurementRequest) -> None:
        self._loop, self._request = loop, request
        self.names = {n for pair in request.pairs for n in pair}
        self.broken = False
        self._remote = self.names & nodes.remote.keys()
        returns = [(b, a) for a, b in request.pairs if {a, b} & self._remote and (b, a) not in request.pairs]
        self._flows = [Flow(i, a, b) for i, (a, b) in enumerate((*request.pairs, *returns))]
        self._port = _FIRST_SHARED_PORT + request.mark % _SHARED_PORTS if self._remote else 0
        ids = random.Random(request.mark if self._remote else None)
        self._stream_id, self._train_id = ids.randbytes(8), ids.randbytes(8)  # IDs for the packet headers
        self._send_lags: list[float] = []
        self._stalls: list[tuple[float, float]] = []
        self._socks: dict[str, socket.socket] = {}
        self._reserved: dict[str, socket.socket] = {}
        """The UDP sockets that only hold a port, while raw sockets send and receive."""
        self._node_ports = {
            name: number_of(nodes.ports_of(name), request.port) for name in self.names if request.port
        }
        self._overhead = _HEADER_BYTES[socket.AF_INET]  # IP and UDP headers; raised if a node uses IPv6
        self._stream_payload_bytes = request.size
        self._is_bulk = False
        try:
            for name in sorted(self.names - self._remote):
                self._socks[name] = self._open(nodes, name)
        except BaseException:
            self.close()
            raise
        self._ports = {name: sock.getsockname()[1] for name, sock in (self._reserved or self._socks).items()}
        self._ports |= {name: nodes.remote[name].port(self._port) for name in self._remote}
        self._nodes = {name: nodes.anywhere(name) for name in self.names}
        self._initial_drops = self._stream_drops = self._drops()

    def _drops(self) -> dict[str, int]:
        return {name: dropped(sock) for name, sock in self._socks.items()}

    def _open(self, nodes: WatchedNodes, name: str) -> socket.socket:
        """Open a node's UDP socket, without checksums and with large buffers, and start receiving on it."""
        node = nodes.get(name)
        sock = nodes.udp(node, port=self._port, purpose="a measurement")
        prefix_bytes = len(PROBE_PREFIX) if self._request.port else 0
        self._overhead = max(self._overhead, _HEADER_BYTES[node.family] + prefix_bytes)
        # With checksums, the kernel would drop corrupted packets, which would then count as lost.
        if node.family == socket.AF_INET6:
            for option in _NO_CHECK6:
                sock.setsockopt(socket.IPPROTO_UDP, option, 1)
        else:
            sock.setsockopt(socket.SOL_SOCKET, _NO_CHECK, 1)
        if self._request.port:
            self._reserved[name] = sock
            sock = open_raw_socket(nodes, node, UDP)
            sock.bind((self._reserved[name].getsockname()[0], 0))
        # The privileged options may exceed the system's limit on buffer sizes.
        for privileged_option, ordinary_option in (
            (_SO_RCVBUFFORCE, socket.SO_RCVBUF),
            (_SO_SNDBUFFORCE, socket.SO_SNDBUF),
        ):
            try:
                sock.setsockopt(socket.SOL_SOCKET, privileged_option, _BUFFER)
            except OSError:
                sock.setsockopt(socket.SOL_SOCKET, ordinary_option, _BUFFER)
        self._loop.watch(sock.fileno(), select.EPOLLIN, lambda _: self._drain(name))
        return sock

    def close(self) -> None:
        """Close the sockets."""
        for sock in self._socks.values():
            self._loop.forget(sock.fileno())
            sock.close()
        self._socks.clear()
        for sock in self._reserved.values():
            sock.close()

    # -- measurement phases

    def task(self) -> Task[dict[str, Any]]:
        """Send the packets, wait for late arrivals and return the statistics.

        A low-rate stream comes first. If a bandwidth limit (``rate``) is to be verified, each pair then gets
        a *train*: a burst of packets that exceeds the limit. ``late_s`` in the result is the p90 of the send
        lag.
        """
        if self._remote:
            yield self._request.at
        started_at = monotonic()
        yield from self._send_stream()
        last_sent_at = monotonic()
        yield from self._wait_for_packets(last_sent_at + self._request.wait_s, self._all_arrived)
        self._stream_drops = self._drops()
        if self._request.rate is not None:
            if self._request.rate > _BULK_BIT_S and not self._remote and not self._request.port:
                self._enable_bulk()
            for batch in self._batches(self._request.rate):
                yield from self._send_trains(batch, self._request.rate)
                last_sent_at = monotonic()
                yield from self._wait_for_packets(
                    last_sent_at + self._request.wait_s, partial(_trains_finished, batch)
                )
        return {
            "at": round(started_at, 6),
            "until": round(last_sent_at, 6),
            "late_s": round(quantile(sorted(self._send_lags), 0.9) or 0.0, 6),
            "pairs": {f"{flow.a} {flow.b}": self._statistics(flow) for flow in self._flows},
        }

    def _send_stream(self) -> Task[None]:
        """Send each flow's low-rate packets, one at a random time in each equal slot of the duration.

        A flow is one (sender, receiver) pair. Yield to the event loop, with the time to wake up, whenever no
        packet is due or the time slice is used up.
        """
        count, duration_s = self._limit_stream()
        start = monotonic() + 0.002  # the first slot begins in 2 ms
        slice_end = 0.0
        for due, index, number in self._stream_schedule(start, duration_s, count):
            while (now := monotonic()) < due or now > slice_end:
                wake_at = min(max(due, now), now + _TICK_S)
                yield wake_at
                self._record_stall(wake_at)
                slice_end = monotonic() + SLICE_S
            if number >= _OWED_PACKETS and now > start + duration_s + _OVERTIME_S:
                return  # a measurement that outlasts its fault would not count
            self._send_lags.append(now - due)
            self._send(self._flows[index], number)
            self._drain(self._flows[index].b)  # or the rest of a burst would count as delay
            self._record_stall(now)

    def _stream_schedule(
        self, start: float, duration_s: float, count: int
    ) -> Iterator[tuple[float, int, int]]:
        """Yield (due time, flow index, sequence number) for ``count`` packets per flow, in order of time.

        The duration is divided into ``count`` equal slots, and a packet is due at a random time in its slot.
        """
        own = [flow for flow in self._flows if flow.a not in self._remote]
        forward = [flow for flow in own if not self._is_return(flow)]
        for number in range(count):
            yield from sorted(
                (start + duration_s * (number + random.random()) / count, flow.index, number)
                for flow in (forward if number % 4 else own)
            )

    def _is_return(self, flow: Flow) -> bool:
        """Return whether a flow only completes a round trip. It then has few and small packets."""
        return flow.index >= len(self._request.pairs)

    def _limit_stream(self) -> tuple[int, float]:
        """Fit the low-rate probe stream into the link's bandwidth limit, so that it causes no queueing.

        Return (packets per node pair, duration). The stream may use ``_STREAM_FRACTION`` of the limit, if
        there is one. To fit, first make the packets smaller (``_stream_payload_bytes``), and then send fewer.
        """
        count, duration_s, rate = self._request.count, self._request.over_s, self._request.rate
        if rate is not None:
            budget_bytes = rate * _STREAM_FRACTION * duration_s / 8
            fitting_payload_bytes = budget_bytes / count - self._overhead
            payload_bytes = min(self._request.size, fitting_payload_bytes)
            self._stream_payload_bytes = int(max(LEAST, payload_bytes))  # ``LEAST`` is the smallest payload
            fitting_count = int(budget_bytes / (self._stream_payload_bytes + self._overhead))
            count = max(1, min(count, fitting_count))
        return count, duration_s

    def _send(self, flow: Flow, sequence: int) -> None:
        """Send one packet of the steady stream. Count it as unsent if local overload prevents that."""
        header = HEAD.pack(self._stream_id, flow.index, sequence, monotonic())
        size = LEAST if self._is_return(flow) else self._stream_payload_bytes
        try:
            self._socks[flow.a].sendto(*self._addressed(flow, packet(header, size)))
        except OSError as error:
            if error.errno in OURS:  # the errors of local overload
                flow.unsent += 1
                return
        flow.sent += 1  # other send errors count as packet loss

    def _addressed(self, flow: Flow, payload: bytes) -> tuple[bytes, Any]:
        """Return the arguments of ``sendto`` for a flow's packet."""
        here, there = self._nodes[flow.a].addresses_to(self._nodes[flow.b])
        from_port, to_port = self._ports[flow.a], self._ports[flow.b]
        if not self._request.port:
            return payload, (there, to_port)
        if sender_port := self._node_ports[flow.a]:
            data = PROBE_PREFIX + payload
            return struct.pack(">HHHH", sender_port, to_port, 8 + len(data), 0) + data, (there, 0)
        path = Path(UDP, here, from_port, there, self._node_ports[flow.b] or to_port)
        return path.encapsulate(payload), (there, 0)

    def _all_arrived(self, now: float) -> bool:
        """Return whether every flow has received as many distinct packets as it has sent."""
        return all(len(flow.received_copies) >= flow.sent for flow in self._flows)

    def _wait_for_packets(self, deadline: float, is_done: Callable[[float], bool]) -> Task[None]:
        """Wait for packets in flight, extending the deadline by any stalls. Two hosts wait equally long."""
        while (now := monotonic()) < deadline and (self._remote or not is_done(now)):
            wake_at = min(now + _TICK_S, deadline)
            yield wake_at
            deadline += self._record_stall(wake_at)

    def _record_stall(self, wake_at: float) -> float:
        """Return by how many seconds the wake-up due at ``wake_at`` is late, or 0 if that is negligible.

        Record such a stall, so that delays read during it or just after it are discarded. Raises Refused if
        a node has changed since the measurement began.
        """
        if self.broken:
            raise Refused("a node's network namespace was replaced during the measurement", "failed")
        now = monotonic()
        if now - wake_at <= _STALL_S:
            return 0.0
        self._stalls.append((wake_at, now + _STALL_MARGIN_S))
        return now - wake_at

    # -- trains

    def _enable_bulk(self) -> None:
        """Let one system call carry ``_BULK_PACKETS`` packets (GSO and GRO), if the kernel can."""
        with contextlib.suppress(OSError):
            for sock in self._socks.values():
                sock.setsockopt(socket.IPPROTO_UDP, _UDP_GRO, 1)
                sock.setsockopt(socket.IPPROTO_UDP, _UDP_SEGMENT, _BULK_PAYLOAD_BYTES)
                # Segmentation needs checksums.
                if sock.family == socket.AF_INET6:
                    sock.setsockopt(socket.IPPROTO_UDP, _NO_CHECK6[0], 0)
                else:
                    sock.setsockopt(socket.SOL_SOCKET, _NO_CHECK, 0)
            self._is_bulk = True

    def _batches(self, rate: float) -> list[list[Flow]]:
        """Split the flows into batches whose trains together stay within ``_MAX_TOTAL_BIT_S``."""
        size = max(1, int(_MAX_TOTAL_BIT_S / (rate * _OVERLOAD_FACTOR)))
        flows = self._flows[: len(self._request.pairs[: self._request.trains])]
        return [flows[i : i + size] for i in range(0, len(flows), size)]

    def _send_trains(self, flows: list[Flow], rate: float) -> Task[None]:
        """Send each flow a packet train that exceeds ``rate`` (bit/s), and record the rate offered.

        A train is a short run of equal packets, whose arrival rate shows the link's bandwidth.
        """
        # An overlay network between hosts has a smaller MTU.
        payload_bytes = min(_train_size(rate), 1228 if self._remote else 1500) - self._overhead
        payload_bytes, per_call = (
            (_BULK_PAYLOAD_BYTES, _BULK_PACKETS) if self._is_bulk else (payload_bytes, 1)
        )
        packet_bits = 8 * (payload_bytes + self._overhead) * per_call
        # The train lasts long enough for ``_TRAIN_PACKETS`` to pass at the limit, within fixed bounds.
        shortest_s, longest_s = _TRAIN_S
        duration_s = min(max(shortest_s, _TRAIN_PACKETS * packet_bits / rate), longest_s)
        flows = [flow for flow in flows if flow.a not in self._remote]
        offered_bit_s = _offered_bit_s([] if self._remote else flows, rate)
        packets_per_s = min(offered_bit_s, _MAX_TRAIN_BIT_S * per_call) / packet_bits
        # A train repeats one packet, whose sequence number and send time are unused.
        packets = {
            flow.index: HEAD.pack(self._train_id, flow.index, 0, 0.0).ljust(payload_bytes, b"\0") * per_call
            for flow in flows
        }
        sent_counts = dict.fromkeys(packets, 0)

        start = now = monotonic()
        while now < start + duration_s:
            slice_end = now + SLICE_S
            for flow in flows:
                due_by_next_tick = int((now - start + _TICK_S) * packets_per_s)
                due_count = due_by_next_tick - sent_counts[flow.index]
                sent_counts[flow.index] += self._burst(flow, packets[flow.index], due_count, slice_end)
            wake_at = monotonic() + _BURST_PAUSE_S
            yield wake_at
            self._record_stall(wake_at)
            now = monotonic()
        for flow in flows:
            flow.offered = sent_counts[flow.index] * packet_bits / (now - start)

    def _burst(self, flow: Flow, data: bytes, count: int, slice_end: float) -> int:
        """Send up to ``count`` copies of the packet ``data``, and return the number sent.

        Stop early if the socket's buffer is full (EAGAIN) or the time ``slice_end`` has passed. Any other
        error counts as sent, because a burst above the bandwidth limit is expected to overflow the link's
        queue.
        """
        sock = self._socks[flow.a]
        data, destination = self._addressed(flow, data)
        for sent in range(count):
            try:
                sock.sendto(data, destination)
            except OSError as error:
                if error.errno == errno.EAGAIN:
                    return sent
            if self._is_bulk:  # a few such packets can fill the receiver's buffer
                self._drain(flow.b)
            if sent % 16 == 15 and monotonic() > slice_end:  # check the time slice every 16 packets
                return sent + 1
        return max(count, 0)

    # -- receiving

    def _drain(self, name: str) -> None:
        """Read and record the packets queued at a node's socket, for at most one time slice."""
        sock = self._socks.get(name)
        if sock is None:
            return
        slice_end = monotonic() + SLICE_S
        while True:
            try:
                data = sock.recv(65536 if self._is_bulk else 2048)
            except OSError:
                return
            now = monotonic()
            self._record_packet(name, probe_payload(UDP, sock.family, data) if self._reserved else data, now)
            if now > slice_end:
                return

    def _record_packet(self, name: str, data: bytes, now: float) -> None:
        """Record a probe packet that the node ``name`` received.

        It belongs either to a train, which is a burst that measures bandwidth, or to the low-rate stream that
        measures loss and latency. Other packets are ignored.
        """
        # A packet starts with an 8-byte ID and a 4-byte flow index.
        if data[:8] == self._train_id:
            flow_index = int.from_bytes(data[8:12], "big")
            flow = self._flows[flow_index % len(self._flows)]  # a corrupted index may be out of range
            packets = math.ceil(len(data) / _BULK_PAYLOAD_BYTES) if self._is_bulk else 1
            flow.train.append((now, len(data) + packets * self._overhead))
            return
        header = parse_header(data)
        if header is None:
            return
        measurement_id, index, sequence, sent_at = HEAD.unpack(header)
        if measurement_id != self._stream_id:
            return
        receiver = self._flows[index].b
        if receiver == name:
            self._flows[index].record_arrival(data, header, sequence, sent_at, now)

    def _statistics(self, flow: Flow) -> dict[str, Any]:
        """Return a flow's statistics, with a warning (``doubt``) if local overload affected them."""
        if flow.b in self._remote:
            return {"sent": flow.sent, "offered_bit_s": None if flow.offered is None else round(flow.offered)}
        figures, warning = flow.statistics(self._stalls), self._warning(flow)
        if dropped(self._socks[flow.b]) > self._stream_drops[flow.b]:  # the train was too fast to read
            figures["rate_bit_s"] = None
        if flow.a in self._remote:
            del figures["sent"], figures["offered_bit_s"]
        return {**figures, "doubt": warning or figures["doubt"], "counts_valid": warning is None}

    def _warning(self, flow: Flow) -> str | None:
        """Return a message if local overload made a flow's packet counts unreliable, otherwise None."""
        lost = self._stream_drops[flow.b] - self._initial_drops[flow.b]
        if lost:
            return f"Seatrial's receive buffer at {flow.b} overflowed: {lost} probe packets were dropped"
        if flow.unsent > flow.sent:
            return f"this machine could not send {flow.unsent} of {flow.sent + flow.unsent} packets"
        return None


def _trains_finished(flows: Iterable[Flow], now: float) -> bool:
    """Return whether every train has delivered packets and then been idle for ``_SILENT_S``."""
    # ``train`` holds the (arrival time, bytes) of each received packet.
    return all(flow.train and now - flow.train[-1][0] > _SILENT_S for flow in flows)


def _offered_bit_s(flows: list[Flow], rate: float) -> float:
    """Return the bit rate at which to send bursts, so that these flows exceed the bandwidth limit ``rate``.

    Lossy links need a higher rate, so that the packets that survive still exceed the limit.
    """
    # Use the worst delivery ratio that the preceding low-rate stream measured among these flows.
    delivery_ratio = min((len(flow.received_copies) / max(1, flow.sent) for flow in flows), default=1.0)
    return _OVERLOAD_FACTOR * rate / max(delivery_ratio, _MIN_DELIVERY_RATIO)


def _train_size(rate: float) -> int:
    """Return the IP packet size in bytes for a burst that tests a bandwidth limit of ``rate`` bit/s."""
    if rate >= 10e6:
        return 1500  # the usual MTU
    # At lower rates, shrink the packets so that ``_TRAIN_PACKETS`` of them pass in the longest burst. Leave
    # room for the probe's own header (``LEAST`` bytes) and for the IPv6 and UDP headers.
    _, longest_s = _TRAIN_S
    ideal_bytes = rate * longest_s / 8 / _TRAIN_PACKETS
    min_bytes = LEAST + _HEADER_BYTES[socket.AF_INET6]
    max_bytes = 1228  # a payload of 1200 bytes with the IPv4 and UDP headers
    return int(min(max_bytes, max(min_bytes, ideal_bytes)))

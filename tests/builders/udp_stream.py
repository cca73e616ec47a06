"""A UDP stream between two namespaces that records each datagram's outcome, independently of the agent."""

from __future__ import annotations

import contextlib
import os
import select
import socket
import statistics
import struct
import time
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from faults.agent.kernel.scheduling_priority import set_realtime

_NO_CHECKSUM = 11
"""SO_NO_CHECK: else the receiving kernel would drop what was corrupted."""
_RECEIVE_FORCE = 33


@dataclass(frozen=True)
class Arrivals:
    """The arrivals among ``sent`` datagrams, as (number, latency in seconds, whether intact)."""

    sent: int
    arrived: tuple[tuple[int, float, bool], ...]
    within_s: float
    """From the first sending to the last arrival."""
    times: tuple[float, ...]

    def rate_bit_s(self, packet_bytes: int) -> float:
        return median_rate_bit_s(self.times, packet_bytes)

    @property
    def delays(self) -> list[float]:
        """Sorted, in seconds."""
        return sorted(d for _, d, _ in self.arrived)

    @property
    def median(self) -> float:
        return self.delays[len(self.arrived) // 2]

    @property
    def lost(self) -> float:
        """The share that did not arrive at all."""
        return 1 - len({n for n, _, _ in self.arrived}) / self.sent

    @property
    def doubled(self) -> float:
        """The share that arrived more than once, of those sent."""
        return (len(self.arrived) - len({n for n, _, _ in self.arrived})) / self.sent

    @property
    def corrupted(self) -> float:
        """The share that arrived with other bytes."""
        return sum(not whole for _, _, whole in self.arrived) / self.sent

    @property
    def overtaken(self) -> float:
        """The share of arrivals that came after a later one."""
        latest, count = -1, 0
        for n, _, _ in self.arrived:
            count += n < latest
            latest = max(latest, n)
        return count / max(1, len(self.arrived))


def median_rate_bit_s(times: Sequence[float], packet_bytes: int) -> float:
    """The median throughput of seven parts of a stream. A stall of the host distorts only two."""
    step = max(1, (len(times) - 1) // 7)
    durations_s = [later - earlier for earlier, later in pairwise(times[::step])]
    return 8 * packet_bytes * step / statistics.median(durations_s) if durations_s else 0.0


@contextlib.contextmanager
def ahead_of_other_tests():
    """A datagram is dated when it is read, so a wait for the CPU would count as the link's delay."""
    policy, priority = os.sched_getscheduler(0), os.sched_getparam(0)
    set_realtime()
    try:
        yield
    finally:
        os.sched_setscheduler(0, policy, priority)


def stream(
    sender: socket.socket,
    receiver: socket.socket,
    to: tuple[str, int],
    *,
    count: int,
    every_s: float = 0.001,
    size: int = 200,
    patience_s: float = 1.0,
) -> Arrivals:
    """Send ``count`` datagrams and wait until nothing came for ``patience_s``."""
    sender.setsockopt(socket.SOL_SOCKET, _NO_CHECKSUM, 1)
    receiver.setsockopt(socket.SOL_SOCKET, _RECEIVE_FORCE, 8 << 20)
    receiver.setblocking(False)
    body = bytes(i * 7 & 255 for i in range(size - 12))
    found: list[tuple[int, float, bool]] = []
    arrival_times: list[float] = []
    first = last = time.monotonic()
    times: dict[int, float] = {}

    def take() -> bool:
        nonlocal last
        try:
            data = receiver.recv(size + 64)
        except BlockingIOError:  # no datagram, or the kernel validated and dropped it
            return False
        last = time.monotonic()
        arrival_times.append(last)
        number, at = struct.unpack_from("=Id", data)
        whole = times.get(number) == at and data[12:] == body
        # A corrupted head: it is one of those that are missing, and its delay is not known.
        found.append((number if number in times else -1, last - times.get(number, last), whole))
        return True

    def receive(until: float) -> None:
        while True:
            while take():
                pass
            left = until - time.monotonic()
            if left <= 0:
                return
            select.select([receiver], [], [], left)

    for number in range(count):
        receive(first + number * every_s)
        times[number] = now = time.monotonic()
        sender.sendto(struct.pack("=Id", number, now) + body, to)
    end = time.monotonic()
    while (quiet := max(end, last) + patience_s) > time.monotonic():
        receive(min(quiet, time.monotonic() + 0.05))
    return Arrivals(count, tuple(found), last - first, tuple(arrival_times))

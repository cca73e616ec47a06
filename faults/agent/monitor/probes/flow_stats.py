"""The packet format and per-pair statistics of link measurements. Callers supply timestamps."""

from __future__ import annotations

import struct
import zlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

HEAD = struct.Struct(">8sIId")
"""The header: measurement ID, pair index, sequence number, send time in seconds."""
_COPIES = 3  # header copies, so that a corrupted packet can still be identified
_COPY_BYTES = HEAD.size + 4
LEAST = _COPIES * _COPY_BYTES
"""The smallest packet, in bytes."""
_BURST_FRACTION = 0.4  # initial fraction of a packet train to ignore: the token bucket may still be full
_MIN_MEASURED_FRACTION = 0.1  # a shorter part of a train may consist of one burst
_QUANTILES = {"min": 0.0, "median": 0.5, "p90": 0.9, "max": 1.0}


@dataclass
class Flow:
    """The packets sent and received for one ordered pair. Times are monotonic seconds."""

    index: int
    a: str
    b: str
    sent: int = 0
    unsent: int = 0
    received_copies: dict[int, int] = field(default_factory=dict)  # number → copies
    order: list[int] = field(default_factory=list)  # sequence numbers in order of first arrival
    delays: list[tuple[float, float]] = field(default_factory=list)  # (arrival, delay)
    corrupted: int = 0
    train: list[tuple[float, int]] = field(default_factory=list)  # (arrival, bytes at IP level)
    offered: float | None = None

    def record_arrival(self, data: bytes, head: bytes, number: int, sent: float, now: float) -> None:
        """Record the arrival of a packet of the steady stream.

        ``head`` is its verified header, ``number`` its sequence number, and ``sent`` its send time.
        """
        # Only the first copy enters the other statistics.
        self.received_copies[number] = self.received_copies.get(number, 0) + 1
        if self.received_copies[number] == 1:
            self.order.append(number)
            self.delays.append((now, now - sent))
            self.corrupted += data != packet(head, len(data))

    def statistics(self, stalls: Sequence[tuple[float, float]]) -> dict[str, Any]:
        """Return the statistics for the reply, ignoring arrival times read during ``stalls`` (from, to)."""

        def is_timely(read_at: float) -> bool:
            return not any(start <= read_at <= end for start, end in stalls)

        reliable_delays = sorted(delay for at, delay in self.delays if is_timely(at))
        mostly_stalled = len(reliable_delays) < len(self.delays) / 2
        # ``received_copies`` counts the copies received by sequence number, and ``doubt`` is a warning.
        return {
            "sent": self.sent,
            "received": len(self.received_copies),
            "duplicated": sum(copies > 1 for copies in self.received_copies.values()),
            "reordered": self._count_reordered(),
            "corrupted": self.corrupted,
            "delay_s": {
                name: None if mostly_stalled else _rounded(quantile(reliable_delays, fraction))
                for name, fraction in _QUANTILES.items()
            },
            "rate_bit_s": _throughput(self.train, is_timely),
            "offered_bit_s": None if self.offered is None else round(self.offered),
            "doubt": "this machine was too busy to read the probe packets in time"
            if mostly_stalled
            else None,
        }

    def _count_reordered(self) -> int:
        """Count reordered packets: those that arrived before a packet sent earlier."""
        # Go backwards through the arrivals, tracking the lowest sequence number that arrived later.
        lowest, reordered = float("inf"), 0
        for number in reversed(self.order):
            reordered += number > lowest
            lowest = min(lowest, number)
        return reordered


def packet(head: bytes, size: int) -> bytes:
    """Build a packet of ``size`` bytes whose content is determined by its header."""
    return ((head + zlib.crc32(head).to_bytes(4, "big")) * _COPIES).ljust(size, b"\0")


def parse_header(data: bytes) -> bytes | None:
    """Return the first header copy with a valid CRC, or None if there is none."""
    # The first ``LEAST`` bytes hold several copies of the header, so that one survives corruption.
    for start in range(0, LEAST, _COPY_BYTES):
        header, crc = data[start : start + HEAD.size], data[start + HEAD.size : start + _COPY_BYTES]
        if len(crc) == 4 and zlib.crc32(header) == int.from_bytes(crc, "big"):
            return header
    return None


def quantile(ordered: list[float], q: float) -> float | None:
    """Return the ``q`` quantile of a sorted list, or None if the list is empty."""
    return ordered[min(len(ordered) - 1, int(q * len(ordered)))] if ordered else None


def _throughput(train: list[tuple[float, int]], is_timely: Callable[[float], bool]) -> int | None:
    """Return a packet train's throughput in bit/s, or None if too few packets arrived to measure it.

    ``train`` holds each packet's (arrival time, bytes). Its initial token bucket burst is excluded. A packet
    that was read late counts, but cannot begin or end the measured period.
    """
    until = next((t for t, _ in reversed(train) if is_timely(t)), None)
    if until is None:
        return None
    length_s = until - train[0][0]
    burst_end = train[0][0] + _BURST_FRACTION * length_s
    since = next(t for t, _ in train if t >= burst_end and is_timely(t))
    sizes = [size for t, size in train if since < t <= until]
    if len(sizes) < 4 or until - since < _MIN_MEASURED_FRACTION * length_s:
        return None
    return round(8 * sum(sizes) / (until - since))


def _rounded(value: float | None) -> float | None:
    return None if value is None else round(value, 6)

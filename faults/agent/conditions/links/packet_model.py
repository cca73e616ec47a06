"""Per-packet decisions on a shaped link: loss, corruption, duplication and release time. No I/O.

The order follows netem: loss and duplication, then rate, then delay. The rate limit models a link that
transmits one packet at a time, and drops packets that would exceed the backlog.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random

from faults.agent.conditions.links.impairments import Impairment

RandomSource = Callable[[], float]
"""A source of uniform random numbers between 0 and 1."""


class PacketModel:
    """The impairment model of one traffic class. ``chance`` is called once per random decision."""

    __slots__ = (
        "_backlog_s",
        "_corrupt",
        "_delay_s",
        "_duplicate",
        "_idle_at",
        "_jitter_s",
        "_loss",
        "_random",
        "_rate",
        "_reorder",
        "timed",
    )  # fmt: skip

    def __init__(self, condition: Impairment, chance: RandomSource) -> None:
        self._random = chance
        self._delay_s, self._jitter_s = condition.delay_s, condition.jitter_s
        self._loss, self._duplicate = condition.loss, condition.duplicate
        self._reorder, self._corrupt = condition.reorder, condition.corrupt
        self._rate = condition.rate_bit_s
        self._backlog_s = condition.backlog_bytes * 8 / self._rate if self._rate else 0.0
        self._idle_at: dict[bytes, float] = {}
        self.timed = bool(self._rate)
        """Whether the release time depends on a packet's link and size."""

    def copies(self) -> int:
        """Choose how many copies of a packet to deliver: 0 (lost), 1 or 2."""
        copies = 1
        if self._duplicate and self._random() < self._duplicate:
            copies += 1
        if self._loss and self._random() < self._loss:
            copies -= 1
        return copies

    def corrupts(self) -> bool:
        """Decide whether to flip a bit in a packet."""
        return self._corrupt > 0 and self._random() < self._corrupt

    def due(self, now: float, link: bytes, size: int) -> float | None:
        """Return a packet's release time in seconds, on the clock of ``now``; None if the link is full.

        ``link`` identifies the link within the class. It and ``size`` (bytes) matter only with a rate limit.
        """
        sent_at = now
        if self._rate:
            # The link transmits one packet at a time, so wait until it has sent the earlier ones.
            sent_at = max(now, self._idle_at.get(link, 0.0))
            if sent_at - now > self._backlog_s:
                return None
            sent_at += size * 8 / self._rate
            self._idle_at[link] = sent_at
        if self._reorder and self._random() < self._reorder:
            return sent_at  # skip the delay, so that it overtakes earlier packets
        if self._jitter_s:  # uniform within ± the jitter
            return sent_at + max(0.0, self._delay_s + self._jitter_s * (2 * self._random() - 1))
        return sent_at + self._delay_s


def flip_bit(packet: bytes, random: Random) -> bytes:
    """Flip one random bit after the IP header, in the part that transport checksums cover."""
    # An IPv6 header has a fixed size. An IPv4 header gives its size in 32-bit words.
    ip_version, ipv4_header_words = packet[0] >> 4, packet[0] & 15
    header_size = 40 if ip_version == 6 else ipv4_header_words * 4
    if header_size >= len(packet):
        return packet
    corrupted = bytearray(packet)
    corrupted[random.randrange(header_size, len(packet))] ^= 1 << random.randrange(8)
    return bytes(corrupted)

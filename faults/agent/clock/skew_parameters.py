"""Clock skew as a function of real time: parameters, evaluation and binary encoding.

No I/O. The blob computes the same function with machine integers, and a test compares the two.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping
from dataclasses import asdict, dataclass, fields

from faults.agent.clock.errors import Refusal

SECOND = 1_000_000_000
BLOCK = struct.Struct("<IIqqqqqqq")
_INT64 = range(-(1 << 63), 1 << 63)


@dataclass(frozen=True)
class Line:
    """Clock skew parameters: an offset, a drift rate and a strobe.

    ``fake = x + ((x - ref) * rate >> 32) + (odd half period of x - ref ? strobe : 0) + offset``

    x is CLOCK_REALTIME in ns. ``rate_q32`` is a signed fraction of 2^32 (500 ppm is 2147484; -2^32 freezes
    the clock), and the shift rounds down. The half periods on both sides of ``ref_ns`` are even. A
    ``strobe_half_ns`` of 0 disables the strobe.
    """

    offset_ns: int = 0
    rate_q32: int = 0
    ref_ns: int = 0
    strobe_half_ns: int = 0
    strobe_ns: int = 0

    @classmethod
    def read(cls, values: Mapping[str, object]) -> Line:
        """Parse the protocol dictionary. Omitted fields are 0; an invalid field raises Refusal."""
        unknown = set(values) - {field.name for field in fields(cls)}
        if unknown:
            raise Refusal(f"unknown clock skew parameter {min(unknown)!r}")
        numbers: dict[str, int] = {}
        for name, value in values.items():
            if not isinstance(value, int) or isinstance(value, bool) or value not in _INT64:
                raise Refusal(f"clock skew parameter {name} must be a 64-bit integer, not {value!r}")
            numbers[name] = value
        if numbers.get("strobe_half_ns", 0) < 0:
            raise Refusal("clock skew parameter strobe_half_ns must not be negative")
        return cls(**numbers)

    def describe(self) -> dict[str, int]:
        """Return the clock skew parameters as a dictionary for the agent protocol."""
        return asdict(self)

    def correction(self, elapsed: int) -> int:
        """Return the part of the skew that varies with time, in ns: the drift plus the strobe.

        ``elapsed`` is the real time in ns since ``ref_ns``, and may be negative. A strobe makes the clock
        jump back and forth: it adds ``strobe_ns`` during every second interval of ``strobe_half_ns``.
        """
        added_ns = (elapsed * self.rate_q32) >> 32  # the drift rate is in units of 2^-32
        if self.strobe_half_ns and (abs(elapsed) // self.strobe_half_ns) % 2 == 1:
            added_ns += self.strobe_ns
        return added_ns

    def fake(self, true_ns: int) -> int:
        """Return the skewed time in ns when the real CLOCK_REALTIME is ``true_ns``."""
        return true_ns + self.correction(true_ns - self.ref_ns) + self.offset_ns

    def error(self, true_ns: int) -> int:
        """Return how many ns the skewed clock is ahead at real time ``true_ns``."""
        return self.fake(true_ns) - true_ns

    def pack(self, tai_ahead_ns: int = 0) -> bytes:
        """Encode a 64-byte parameter block. ``tai_ahead_ns`` is CLOCK_TAI - CLOCK_REALTIME."""
        varies_over_time = 1 if self.rate_q32 or (self.strobe_half_ns and self.strobe_ns) else 0
        seconds, nanoseconds = divmod(self.offset_ns, SECOND)
        half_period_ns = self.strobe_half_ns
        return BLOCK.pack(
            varies_over_time,
            0,  # padding
            seconds,
            nanoseconds,
            self.ref_ns,
            self.rate_q32,
            half_period_ns,
            self.strobe_ns,
            tai_ahead_ns,
        )

    @classmethod
    def unpack(cls, block: bytes) -> Line:
        """Decode a parameter block; the inverse of ``pack``."""
        _, _, seconds, nanoseconds, ref_ns, rate_q32, half_period_ns, strobe_ns, _ = BLOCK.unpack(block)
        return cls(seconds * SECOND + nanoseconds, rate_q32, ref_ns, half_period_ns, strobe_ns)

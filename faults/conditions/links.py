"""Traffic shaping: latency, jitter, packet loss, bandwidth, duplication, reordering, corruption."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import ClassVar

from faults.conditions.condition import OnLinks


@dataclass(frozen=True)
class LinkCondition(OnLinks, key="links"):
    """The traffic shaping of a directed link.

    The one-way latency is uniform in ``delay_s`` ± ``jitter_s``. ``loss``, ``duplicate``, ``reorder`` (skip
    the delay) and ``corrupt`` (flip one bit) are per-packet probabilities, 0..1. ``rate_bit_s`` is the
    bandwidth limit, or None for unlimited.
    """

    pairs: ClassVar[str] = "shaped"
    once: ClassVar[bool] = False

    delay_s: float = 0.0
    jitter_s: float = 0.0
    loss: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    corrupt: float = 0.0
    rate_bit_s: float | None = None

    def __or__(self, other: LinkCondition) -> LinkCondition:
        """Add delays and jitters, combine probabilities as independent, and take the lower bandwidth."""
        rates = [r for r in (self.rate_bit_s, other.rate_bit_s) if r is not None]
        return LinkCondition(
            delay_s=round(self.delay_s + other.delay_s, 9),
            jitter_s=round(self.jitter_s + other.jitter_s, 9),
            loss=_either(self.loss, other.loss),
            duplicate=_either(self.duplicate, other.duplicate),
            reorder=_either(self.reorder, other.reorder),
            corrupt=_either(self.corrupt, other.corrupt),
            rate_bit_s=min(rates) if rates else None,
        )

    def describe(self) -> dict[str, float]:
        """Serialise the parameters that have an effect."""
        parts = {name: getattr(self, name) for name in SHAPES}
        return {name: value for name, value in parts.items() if value}

    @classmethod
    def read(cls, data: Mapping[str, float]) -> LinkCondition:
        """Rebuild the traffic shaping from its serialised form (see ``describe``)."""
        return cls(**data)


SHAPES = tuple(f.name for f in fields(LinkCondition))
"""The field names of a link condition."""


def _either(p: float, q: float) -> float:
    """Return P(A or B) for independent events, rounded so that the order does not matter."""
    return round(1 - (1 - p) * (1 - q), 12)

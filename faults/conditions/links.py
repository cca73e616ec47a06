"""Traffic shaping: latency, jitter, packet loss, bandwidth, duplication, reordering, corruption."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, fields, replace
from math import inf
from typing import Any, ClassVar

from faults.conditions.condition import OnLinks
from faults.conditions.ports import Port

ORDINARY_DELAY_S, ORDINARY_LOSS, ORDINARY_RATE_BIT_S = 0.25, 0.05, 100e6
"""The worst link on which a healthy quorum must still work."""


@dataclass(frozen=True)
class LinkCondition(OnLinks, key="links"):
    """The traffic shaping of a directed link.

    The one-way latency is uniform in ``delay_s`` ± ``jitter_s``. ``loss``, ``duplicate``, ``reorder`` (skip
    the delay) and ``corrupt`` (flip one bit) are per-packet probabilities, 0..1. ``rate_bit_s`` is the
    bandwidth limit, or None for unlimited. ``at_ports`` adds conditions for the packets to certain ports of
    the receiver, or from those ports of the sender.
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
    at_ports: tuple[tuple[tuple[Port, ...], LinkCondition], ...] = ()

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
            at_ports=tuple(sorted((*self.at_ports, *other.at_ports), key=repr)),
        )

    def at_port(self, references: Collection[Port]) -> LinkCondition:
        """Return the shaping of the port with this number and these names; without any, of other traffic."""
        combined = replace(self, at_ports=()) if self.at_ports else self
        for ports, added in self.at_ports:
            if any(port in references for port in ports):
                combined |= added
        return combined

    def at_worst(self) -> LinkCondition:
        """Return a bound on the shaping of any port."""
        return self.at_port([port for ports, _ in self.at_ports for port in ports])

    def is_ordinary(self, baseline: LinkCondition) -> bool:
        """Return whether the latency, loss and bandwidth are each ordinary, or no worse than ``baseline``.

        Jitter counts as latency, and corruption as loss. Duplication and reordering hold no packet back.
        """
        worst, usual = self.at_worst(), baseline.at_worst()
        return (
            worst.delay_s + worst.jitter_s <= max(ORDINARY_DELAY_S, usual.delay_s + usual.jitter_s) + 1e-9
            and _either(worst.loss, worst.corrupt) <= max(ORDINARY_LOSS, _either(usual.loss, usual.corrupt))
            and (worst.rate_bit_s or inf) >= min(ORDINARY_RATE_BIT_S, usual.rate_bit_s or inf)
        )

    def describe(self) -> dict[str, Any]:
        """Serialise the parameters that have an effect."""
        parts = {name: getattr(self, name) for name in SHAPES}
        parts["at_ports"] = [[list(ports), added.describe()] for ports, added in self.at_ports]
        return {name: value for name, value in parts.items() if value}

    @classmethod
    def read(cls, data: Mapping[str, Any]) -> LinkCondition:
        """Rebuild the traffic shaping from its serialised form (see ``describe``)."""
        at_ports = tuple((tuple(ports), cls.read(added)) for ports, added in data.get("at_ports", ()))
        return cls(**{**data, "at_ports": at_ports})


SHAPES = tuple(f.name for f in fields(LinkCondition) if f.name != "at_ports")
"""The field names of a link condition."""


def _either(p: float, q: float) -> float:
    """Return P(A or B) for independent events, rounded so that the order does not matter."""
    return round(1 - (1 - p) * (1 - q), 12)

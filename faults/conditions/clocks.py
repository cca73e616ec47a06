"""The clock skew condition."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from faults.conditions.condition import OnNodes

EPSILON_S = 1e-6
"""The difference below which two clocks count as equal."""


@dataclass(frozen=True)
class ClockCondition(OnNodes, key="clocks"):
    """The skew of a node's wall clock, as a sum of components.

    ``offset_s`` is constant. Each drift is (start time, ppm). Each strobe is (start time, amplitude in s,
    half period in s), and adds its amplitude in the second half of each period. ``frozen_since`` freezes the
    clock at its skewed reading at that time. Times are timeline seconds. The condition applies to both
    existing and new processes of the node.
    """

    words: ClassVar[str] = "with clock skew"

    offset_s: float = 0.0
    drifts: tuple[tuple[float, float], ...] = ()
    strobes: tuple[tuple[float, float, float], ...] = ()
    frozen_since: float | None = None

    def __or__(self, other: ClockCondition) -> ClockCondition:
        """Add both skews. The earliest freeze wins."""
        freeze_times = [since for since in (self.frozen_since, other.frozen_since) if since is not None]
        return ClockCondition(
            # Offsets are summed to the nanosecond, so that the order of the sum makes no difference.
            offset_s=round(self.offset_s + other.offset_s, 9),
            drifts=tuple(sorted(self.drifts + other.drifts)),
            strobes=tuple(sorted(self.strobes + other.strobes)),
            frozen_since=min(freeze_times) if freeze_times else None,
        )

    def error_at(self, t: float) -> float:
        """Return the seconds by which the node's clock is ahead at timeline time ``t``."""
        until = t if self.frozen_since is None else min(t, self.frozen_since)  # a freeze stops all changes
        error = self.offset_s + sum(max(0.0, until - since) * ppm * 1e-6 for since, ppm in self.drifts)
        for since, amplitude, half_period in self.strobes:
            # The epsilon keeps rounding errors from losing a half period: 0.3 / 0.1 is just below 3.
            half_periods = int(max(0.0, until - since) / half_period + 1e-9)
            if half_periods % 2:  # a strobe adds its amplitude in every second half period
                error += amplitude
        # A frozen clock falls behind by the time since it froze.
        return error - (t - until)

    def differs(self, other: ClockCondition, start: float, end: float) -> bool:
        """Return whether this clock and ``other`` show different times in [``start``, ``end``).

        A few instants are enough to compare. An offset, a drift or a freeze shows at the start or the end of
        the interval. A strobe jumps by its amplitude and back, so it may show at neither, and is checked at
        its first jump.
        """
        strobes = (*self.strobes, *other.strobes)
        first_jumps = [since + half_period for since, amplitude, half_period in strobes if amplitude]
        # ``end`` may be infinite, so look no further than an hour after the start and those jumps.
        horizon = max([start, *first_jumps]) + 3600
        last_time = min(end, horizon) - EPSILON_S  # ``end`` itself is outside the interval
        times = [t for t in (start, last_time, *first_jumps) if start <= t <= last_time]
        return any(abs(self.error_at(t) - other.error_at(t)) >= EPSILON_S for t in times)

    def describe(self) -> dict[str, Any]:
        """Serialise the components. The result is empty if there is no skew."""
        if self == ClockCondition():
            return {}
        return {
            "offset_s": self.offset_s,
            "drifts": [list(d) for d in self.drifts],
            "strobes": [list(s) for s in self.strobes],
            "frozen_since": self.frozen_since,
        }

    @classmethod
    def read(cls, data: Mapping[str, Any]) -> ClockCondition:
        """Parse the output of ``describe``. Journals may omit inactive components."""
        return cls(
            float(data.get("offset_s") or 0.0),
            tuple((float(since), float(ppm)) for since, ppm in data.get("drifts") or ()),
            tuple(
                (float(since), float(amplitude), float(half_period))
                for since, amplitude, half_period in data.get("strobes") or ()
            ),
            data.get("frozen_since"),
        )

    @classmethod
    def moved(cls, data: Mapping[str, Any], move: Callable[[float], float]) -> dict[str, Any]:
        """Convert the start times of drifts, strobes and the freeze to another clock, using ``move``."""
        frozen = data["frozen_since"]
        return {
            **data,
            "drifts": [[move(since), ppm] for since, ppm in data["drifts"]],
            "strobes": [
                [move(since), amplitude, half_period] for since, amplitude, half_period in data["strobes"]
            ],
            "frozen_since": None if frozen is None else move(frozen),
        }

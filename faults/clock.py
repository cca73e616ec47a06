"""Clock skew: offset, drift, freeze and strobe of a node's wall clock."""

from __future__ import annotations

from collections.abc import Iterable

from pydantic import model_validator

from faults.fault import Chosen, Fault, Hit, Pool
from faults.fields import DriftField, DurationField, OffsetField, Range, StrobeField, Targets
from faults.model import ClockCondition, NetworkModel
from faults.random_ranges import sample_ranges, sampled_value
from faults.select import select


class Clock(Fault, Targets, kind="clock"):
    """Skews the wall clock of the targets, and restores it when the step ends.

    Set at least one of ``offset``, ``drift``, ``freeze`` and ``strobe``. A range such as ``-2s..+2s`` gives
    each node a random value, determined by the seed.

    Relative sleeps are not affected. Waits for an absolute wall-clock time (``sem_timedwait``, ``wait_until``
    with ``system_clock``) use the kernel's clock, which is not skewed. A process that is 30 s ahead therefore
    waits 30 s too long, even after the fault heals, and a process that is behind wakes early.

    The skew is injected through the vDSO, on x86-64 and aarch64 only. On aarch64, a system call with a
    timeout can rarely fail with EINTR if it blocks just as the clock changes.
    """

    offset: OffsetField | None = None
    """Constant amount added to the clock."""
    drift: DriftField | None = None
    """Rate at which the skew grows from the start of the fault."""
    freeze: bool = False
    """Whether to stop the clock."""
    strobe: StrobeField | None = None
    """Amount by which the clock alternately jumps forward and back. Requires ``every``."""
    every: DurationField | None = None
    """Interval between strobe jumps, and the delay before the first jump."""

    @model_validator(mode="after")
    def _validate_skew(self) -> Clock:
        if self.offset is None and self.drift is None and self.strobe is None and not self.freeze:
            raise ValueError("give at least one of 'offset', 'drift', 'strobe' and 'freeze: true'")
        if (self.strobe is None) != (self.every is None):
            raise ValueError("'strobe' and 'every' must be set together, as in strobe: 200ms, every: 100ms")
        if self.every is not None and (self.every.is_protocol or self.every.seconds() <= 0):
            raise ValueError("'every' must be a positive duration in ms, s, m or h, such as 100ms")
        return self

    def choose(self, pool: Pool) -> Chosen:
        """Select the targets, and a random offset (s), drift (ppm) and strobe (s) for each."""
        targets = select(self, pool)
        ranges: dict[str, Range | None] = {"offset": self.offset, "drift": self.drift, "strobe": self.strobe}
        configured_ranges = {
            name: value_range for name, value_range in ranges.items() if value_range is not None
        }
        return Chosen(targets, draws=sample_ranges(configured_ranges, targets, pool.rng))

    def effect(self, model: NetworkModel, hit: Hit) -> NetworkModel:
        """Add each target's clock skew, measured from the time at which the target became active."""
        since_s = hit.since_s
        for node in hit.targets():
            offset = _value_or_zero(hit, "offset", self.offset, node)
            drift = _value_or_zero(hit, "drift", self.drift, node)
            strobe = _value_or_zero(hit, "strobe", self.strobe, node)
            half_period_s = self.every.seconds() if self.every else 0.0
            clock = ClockCondition(
                offset_s=offset,
                drifts=((since_s, drift),) if drift else (),
                strobes=((since_s, strobe, half_period_s),) if strobe else (),
                frozen_since=since_s if self.freeze else None,
            )
            model = model.with_clock(node, clock)
        return model

    def conflict(self, other: Fault, nodes: Iterable[str]) -> str | None:
        """Return an error message if both faults strobe the clock of a shared node, otherwise None."""
        shared = list(nodes)
        if shared and isinstance(other, Clock) and self.strobe and other.strobe:
            return f"two clock strobes overlap on {', '.join(shared[:5])}{' …' if len(shared) > 5 else ''}"
        return None

    def claims(self) -> frozenset[str]:
        """Require evidence that the processes see the skewed time."""
        return frozenset({"clock"})


def _value_or_zero(hit: Hit, name: str, value_range: Range | None, node: str) -> float:
    """Return the value drawn for a node in the field ``name``, or 0 if that field is not set."""
    return 0.0 if value_range is None else sampled_value(hit, name, value_range, node)

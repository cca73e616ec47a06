"""Traffic shaping fields: latency, jitter, loss, bandwidth, duplication, reordering, corruption.

Link faults and a network's baseline links share these fields. Link selection is defined elsewhere.
"""

from __future__ import annotations

from typing import Annotated, Any

from faults.fields import CLOCK_UNITS, NUMBER, Duration, FieldParser, Values, parse_duration, problem
from faults.model import LinkCondition
from faults.quantities import BitRateField, DuplicationField, ProbabilityField

MAX_DELAY_S = 60.0
"""The maximum delay. In practice, protocols treat later packets as lost."""


def _parse_delay(value: Any) -> Duration:
    if isinstance(value, str) and ".." in value:
        raise problem("delay", "'{v}' is a range: give a single delay, and use 'jitter' to vary it", v=value)
    delay = parse_duration(value)
    if delay.is_protocol:
        raise problem(
            "delay", "'{v}' is protocol time: write link delays in ms or s, such as 40ms", v=str(delay)
        )
    if delay.seconds() > MAX_DELAY_S:
        raise problem("delay", "{v} is out of range: a delay must be at most 60s", v=str(delay))
    return delay


_DELAY = rf"{NUMBER}(?:{'|'.join(CLOCK_UNITS)})"
DelayField = Annotated[
    Duration,
    FieldParser(_parse_delay, {"type": "string", "pattern": f"^{_DELAY}$", "examples": ["40ms"]}),
]


class Shape(Values):
    """Traffic shaping for one direction of a link. At least one field must be set.

    A delay or percentage of zero has no effect, and serves as the control value of a sweep.
    """

    delay: DelayField | None = None
    """One-way latency added to every packet, at most 60s."""
    jitter: DelayField | None = None
    """Uniform random variation (±) of the delay. Requires ``delay`` and must not exceed it."""
    loss: ProbabilityField | None = None
    """Percentage of packets that are dropped."""
    rate: BitRateField | None = None
    """Bandwidth limit in bits per second."""
    duplicate: DuplicationField | None = None
    """Percentage of packets that are sent twice."""
    reorder: ProbabilityField | None = None
    """Percentage of packets that skip the delay and so arrive out of order. Requires ``delay``."""
    corrupt: ProbabilityField | None = None
    """Percentage of packets in which one bit is flipped."""

    def condition(self) -> LinkCondition:
        """Convert the fields to the model's link condition."""

        def probability(name: str) -> float:
            percentage = getattr(self, name)
            return 0.0 if percentage is None else float(percentage.base)

        return LinkCondition(
            delay_s=self.delay.seconds() if self.delay else 0.0,
            jitter_s=self.jitter.seconds() if self.jitter else 0.0,
            loss=probability("loss"),
            duplicate=probability("duplicate"),
            reorder=probability("reorder"),
            corrupt=probability("corrupt"),
            rate_bit_s=self.rate.base if self.rate else None,
        )


SHAPE_KEYS = tuple(Shape.model_fields)


def check_shape(shape: Shape) -> None:
    """Reject an empty shape, jitter above the delay, and jitter or reordering without a delay."""
    if all(getattr(shape, key) is None for key in SHAPE_KEYS):
        raise ValueError(f"give at least one of {', '.join(SHAPE_KEYS)}")
    if shape.jitter is not None:
        if shape.delay is None:
            raise problem("jitter", "'jitter' varies a delay: give 'delay' as well", needs=("delay",))
        if shape.jitter.seconds() > shape.delay.seconds():
            raise problem(
                "jitter",
                "a jitter of {jitter} is more than the delay of {delay}: lower 'jitter' or raise 'delay'",
                jitter=str(shape.jitter),
                delay=str(shape.delay),
            )
    if shape.reorder is not None and shape.reorder.value and not shape.condition().at_worst().delay_s:
        raise problem(
            "reorder", "'reorder' lets some packets skip the delay: give 'delay' as well", needs=("delay",)
        )

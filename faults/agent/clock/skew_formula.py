"""Compilation of a clock condition into a *line*: the formula that patched clocks evaluate.

A condition consists of a constant offset, drifts with their start times, strobes and a freeze, in seconds on
the agent's monotonic clock. The line, in nanoseconds of CLOCK_REALTIME, is
``fake = x + ((x - ref) * rate >> 32) + (odd half period ? strobe : 0) + offset``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypedDict

_Q32_ONE = 1 << 32
_NS = 1_000_000_000


class SkewFormula(TypedDict):
    """Parameters for the clock tracer, in nanoseconds of CLOCK_REALTIME (``rate_q32``: in 2^-32)."""

    offset_ns: int
    rate_q32: int
    ref_ns: int
    strobe_half_ns: int
    strobe_ns: int


def compile_skew(clock: Mapping[str, Any], wall_minus_monotonic_ns: int) -> SkewFormula | None:
    """Compile ``{"offset_s", "drifts", "strobes", "frozen_since"}``. Return None for no skew.

    Drifts with different start times are merged into one rate and a compensating offset. A strobe makes the
    clock jump back and forth by its amplitude; more than one raises ValueError. Start times are monotonic,
    and ``wall_minus_monotonic_ns`` converts them to wall-clock times.
    """
    offset_s = float(clock.get("offset_s") or 0.0)
    drifts = [(float(since), float(ppm)) for since, ppm in clock.get("drifts") or ()]
    strobes = [
        (float(since), float(amplitude), float(half_period_s))
        for since, amplitude, half_period_s in clock.get("strobes") or ()
        if amplitude
    ]
    frozen_since = clock.get("frozen_since")
    if frozen_since is not None:
        return _frozen_formula(clock, float(frozen_since), wall_minus_monotonic_ns)
    if len(strobes) > 1:
        raise ValueError("two clock strobes overlap; a clock can have only one strobe at a time")
    rate = sum(ppm for _, ppm in drifts) * 1e-6
    # The formula counts time from one reference: the strobe's start, or else the latest drift's start.
    if strobes:
        since, amplitude, half_period_s = strobes[0]
        reference_s, strobe_ns, half_ns = since, round(amplitude * _NS), round(half_period_s * _NS)
    else:
        reference_s = max((drift_since for drift_since, _ in drifts), default=0.0)
        strobe_ns = half_ns = 0
    offset_at_reference_s = offset_s + sum((reference_s - since) * ppm * 1e-6 for since, ppm in drifts)
    formula = SkewFormula(
        offset_ns=round(offset_at_reference_s * _NS),
        rate_q32=round(rate * _Q32_ONE),
        ref_ns=_to_wall_ns(reference_s, wall_minus_monotonic_ns) if strobes or drifts else 0,
        strobe_half_ns=half_ns,
        strobe_ns=strobe_ns,
    )
    has_skew = formula["offset_ns"] or formula["rate_q32"] or formula["strobe_ns"]
    return formula if has_skew else None


def _frozen_formula(
    clock: Mapping[str, Any], frozen_since: float, wall_minus_monotonic_ns: int
) -> SkewFormula:
    """Return the formula of a clock that keeps the reading it had at the monotonic time ``frozen_since``."""
    return SkewFormula(
        offset_ns=round(offset_at(clock, frozen_since) * _NS),
        rate_q32=-_Q32_ONE,  # a drift rate of -1 cancels the passing of time
        ref_ns=_to_wall_ns(frozen_since, wall_minus_monotonic_ns),
        strobe_half_ns=0,
        strobe_ns=0,
    )


def offset_at(clock: Mapping[str, Any], t: float) -> float:
    """Return the modelled clock offset in seconds at monotonic time ``t``. Positive is ahead.

    It is the sum of the constant offset, the drifts (in ppm since their start) and the strobes in ``clock``.
    """
    frozen_since = clock.get("frozen_since")
    running_until = t if frozen_since is None else min(t, float(frozen_since))
    offset_s = float(clock.get("offset_s") or 0.0)
    offset_s += sum(max(0.0, running_until - since) * ppm * 1e-6 for since, ppm in clock.get("drifts") or ())
    for since, amplitude, half_period_s in clock.get("strobes") or ():
        # The epsilon keeps rounding errors from losing a half period: 0.3 / 0.1 is just below 3.
        half_periods = int(max(0.0, running_until - since) / half_period_s + 1e-9)
        if half_periods % 2:  # a strobe adds its amplitude in every second half period
            offset_s += amplitude
    # A frozen clock falls behind by the time since it froze.
    return float(offset_s - (t - running_until))


def skewed_time(line: SkewFormula, wall_ns: int) -> int:
    """Return the reading, at true time ``wall_ns``, of a clock with the skew parameters ``line``."""
    elapsed_ns = wall_ns - line["ref_ns"]
    # The drift rate is a fixed-point number with 32 fractional bits.
    skewed_ns = wall_ns + (elapsed_ns * line["rate_q32"] >> 32) + line["offset_ns"]
    # The strobe adds its amplitude in every second half period.
    half_period_ns = line["strobe_half_ns"]
    half_periods = abs(elapsed_ns) // half_period_ns if half_period_ns else 0
    if half_periods % 2:
        skewed_ns += line["strobe_ns"]
    return skewed_ns


def _to_wall_ns(monotonic_s: float, wall_minus_monotonic_ns: int) -> int:
    return round(monotonic_s * _NS) + wall_minus_monotonic_ns

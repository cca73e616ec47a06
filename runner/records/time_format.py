"""Formats measured times with no more digits than their resolution justifies."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence


def digits(value: float, resolution: float, rounding: Callable[[float], int] = round) -> str:
    """Format a number to the first digit of its resolution: 1.234 at 0.5 is ``1.2``, at 0.02 ``1.23``."""
    # The factor keeps a measured interval of 0.099 from adding a digit.
    decimals = max(0, math.ceil(-math.log10(1.1 * max(resolution, 0.001))))
    return f"{rounding(round(value * 10**decimals, 6)) / 10**decimals:.{decimals}f}"


def under(limit: float) -> str:
    """Format an upper limit, rounded up."""
    return f"under {digits(max(limit, 0.01), 0.1 if limit > 0.1 else 0.01, math.ceil)}"


def format_measured(seconds: float, bounds: Sequence[float]) -> str:
    """Format a time that lies within ``bounds``. One that may be 0 is only a limit."""
    low, high = bounds
    return f"{digits(seconds, max(high - low, 0.01)) if low > 0 else under(high)} s"

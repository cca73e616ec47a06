"""The one definition of a quorum: *more than* a fraction of the stake, compared exactly.

The fraction is stored as a float. "At least" a fraction is stored as the float just below it.
"""

from __future__ import annotations

import math
import re
from contextlib import suppress
from fractions import Fraction
from functools import lru_cache

DEFAULT_QUORUM = 2 / 3
QUORUM_PATTERN = r"(?:more than |(at least ))?(\d{1,6} ?/ ?\d{1,6}|\d+(?:\.\d{1,4})? ?%|[01]?\.\d{1,6})"


def parse_quorum(text: str) -> float | None:
    """Parse ``3/4``, ``75%``, ``0.75`` or ``at least 3/4``. Return None unless a network can meet it."""
    if match := re.fullmatch(QUORUM_PATTERN, text):
        at_least, number = match[1], match[2].replace(" ", "")
        with suppress(ZeroDivisionError):
            fraction = Fraction(number.rstrip("%")) / (100 if "%" in number else 1)
            if 0 < fraction < 1 or (at_least and fraction == 1):
                return math.nextafter(float(fraction), 0) if at_least else float(fraction)
    return None


@lru_cache
def threshold(quorum: float) -> Fraction:
    """Return the exact fraction that a quorum exceeds, such as 2/3 for its nearest float."""
    simple = Fraction(quorum).limit_denominator(10**6)
    return simple if float(simple) == quorum else Fraction(quorum)


def exact(stake: float) -> Fraction:
    """Return a stake, or a sum of stakes, without its rounding error: 0.1 + 0.2 gives 3/10."""
    return Fraction(int(stake)) if stake == int(stake) else Fraction(f"{stake:.15g}")


@lru_cache(maxsize=1024)
def is_quorum(stake: float, total: float, quorum: float) -> bool:
    """Return whether ``stake`` is a quorum of ``total``. No stake is never a quorum."""
    return exact(stake) > exact(total) * threshold(quorum)


def tolerated(size: int, quorum: float) -> int:
    """Return f: how many of ``size`` equal voters can fail while the others are a quorum."""
    return max(0, size - math.floor(size * threshold(quorum)) - 1)

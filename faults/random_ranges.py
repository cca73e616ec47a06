"""Seeded random values for each target, from the ranges in a fault's fields."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence

from faults.fault import Hit
from faults.fields import Range

DECIMALS = 6


def sample_ranges(
    ranges: Mapping[str, Range], targets: Sequence[str], rng: random.Random
) -> dict[str, dict[str, float]]:
    """Return field → target → value in the base unit. A fixed value consumes no random number."""
    return {
        name: {t: r.low if r.is_fixed else round(rng.uniform(r.low, r.high), DECIMALS) for t in targets}
        for name, r in ranges.items()
    }


def sampled_value(hit: Hit, name: str, asked: Range, node: str) -> float:
    """Return a node's random value, or the range's lower end if a reused selection lacks it."""
    return hit.chosen.draws.get(name, {}).get(node, asked.low)

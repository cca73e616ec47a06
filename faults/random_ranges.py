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
        name: {
            target: span.low if span.is_fixed else round(rng.uniform(span.low, span.high), DECIMALS)
            for target in targets
        }
        for name, span in ranges.items()
    }


def sampled_value(hit: Hit, name: str, asked: Range, node: str) -> float:
    """Return the value drawn for a node in the field ``name``.

    If a reused selection has none, return the lower end of the field's range, ``asked``.
    """
    return hit.chosen.draws.get(name, {}).get(node, asked.low)

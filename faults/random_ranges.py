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
    """Return the random value that the planner chose for a node in the fault's field ``name``.

    ``hit`` has the fault's targets and their values, and ``asked`` is the field's range. Targets that are
    reused from another selection may have no value. They get the lower end of the range.
    """
    values_by_node = hit.chosen.draws.get(name, {})
    return values_by_node.get(node, asked.low)

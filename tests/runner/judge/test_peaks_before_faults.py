"""Wherever brief peaks fall before the first fault, they excuse another peak, and never a leak."""

from random import Random

import pytest

from runner.judge.judge import judge
from tests.builders.journals import EVERY, Journal, World, chain, expect, names, scenario

pytestmark = pytest.mark.long

NODES = names(2)
FIRST_READING = 2.0
LIMITS = {"x <= 150% of before": (100, 700, 500), "x >= 70% of before": (700, 100, 200)}
"""Bound → the usual value, that of a peak, and that after the fault."""


def readings(rng):
    """Return which readings are in a peak. Each peak is shorter than a hold; the last may still go on."""
    peaks = [False] * rng.randint(0, 1) + [True] * rng.randint(2, 5)
    for _ in range(rng.randint(1, 2)):
        peaks += [False] * rng.randint(2, 4) + [True] * rng.randint(2, 5)
    return peaks + [False] * rng.randint(1 if len(peaks) < 7 else 0, 3)


@pytest.mark.parametrize(("lasts_s", "verdict"), [(1, "held"), (99, "violated")])
@pytest.mark.parametrize("bound", LIMITS)
def test_only_a_brief_excess_passes_as_a_peak(bound, lasts_s, verdict):
    usual, peak, later = LIMITS[bound]
    checked = scenario(expect("after", bound, of="split", within="2s"), steps=("split",))

    def result(rng):
        before = [(peak if is_peak else usual) + rng.random() for is_peak in readings(rng)]
        start = FIRST_READING + EVERY * (len(before) - 0.5)

        def facts(t, node):
            if t < start:
                return chain(t) | {"x": before[max(0, round((t - FIRST_READING) / EVERY))]}
            return chain(t) | {"x": later if 0 < t - start - 3 < lasts_s else usual}

        journal = Journal(World(NODES, facts), start + 16).split(start, start + 1, [NODES[:1], NODES[1:]])
        return judge(checked, journal.events()).expectations[0].verdict

    assert [seed for seed in range(40) if result(Random(seed)) != verdict] == []

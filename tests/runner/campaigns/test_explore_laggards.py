"""A search notices a node that a later schedule repairs before the writes are read back."""

import pytest

from runner.campaigns.explore.laggards import first_laggard
from runner.records.verdict import FaultVerdict, Interval
from tests.builders.journals import ZERO, Journal, World, names, scenario


def round_of(start, end):
    return [FaultVerdict("pause", "pause", ("n3",), (Interval(start - ZERO, None, end - ZERO),))]


@pytest.mark.parametrize(("catches_up_at", "expected"), [(23, None), (31, (1, "n3"))])
def test_search_detects_a_node_that_has_not_caught_up_before_the_next_round(catches_up_at, expected):
    world = World(names(3))
    world.facts = lambda t, node: {"height": 14 if node == "n3" and 14 < t < catches_up_at else int(t)}
    rounds = [round_of(6, 8), round_of(14, 20), round_of(26, 30)]
    assert first_laggard(scenario(), Journal(world, until=40.0).events(), rounds) == expected

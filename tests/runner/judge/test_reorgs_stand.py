"""No ``tolerate``, later fault or recovery excuses a reorg that is deeper than its bound."""

import pytest

from faults.fields import parse_duration
from runner.judge.judge import judge
from runner.scenario.model import Expectation, Is, Not
from tests.builders.journals import Journal, World, chain, names, scenario
from tests.truth.matrix import situations
from tests.truth.matrix.cells import cell
from tests.truth.matrix.results import judge_world
from tests.truth.matrix.rows import BY_NAME

N = names(4)
SIDES = [N[:2], N[2:]]


def bound(text, **fields):
    return Is.model_validate({"is": text, **fields})


def result_of(phase, that, journal, **times):
    durations = {name: parse_duration(text) for name, text in times.items()}
    expectation = Expectation(phase, phase, that, "split", **durations)
    (result,) = judge(scenario(expectation, steps=("split",)), journal.events()).expectations
    return result.verdict


def falling(at, by):
    """Return a journal in which the head of n2 falls by some blocks."""
    return Journal(World(N, lambda t, node: chain(20 - by * (node == "n2" and t >= at))), until=40)


@pytest.mark.parametrize(
    "that",
    [
        bound("reorg_depth <= 2"),
        bound("fork_depth < 3"),
        bound("reorg_depth > 2", share="none"),
        Not(bound("reorg_depth > 2", share="any")),
    ],
)
@pytest.mark.parametrize(("depth", "verdict"), [(2, "held"), (8, "violated")])
def test_tolerate_does_not_excuse_a_deep_reorg(that, depth, verdict):
    assert result_of("during", that, falling(27, depth).split(10, 30, SIDES), tolerate="5s") == verdict


@pytest.mark.parametrize(("share", "verdict"), [("all", "violated"), ("most", "held")])
def test_a_later_fault_does_not_excuse_a_deep_reorg(share, verdict):
    journal = falling(24, 8).split(10, 15, SIDES).split(22, 35, SIDES, "later")
    assert result_of("after", bound("reorg_depth <= 2", share=share), journal, within="15s") == verdict


def test_a_required_reorg_may_come_at_any_time_before_the_deadline():
    journal = falling(20, 8).split(10, 15, SIDES)
    assert result_of("after", bound("reorg_depth >= 2", share="any"), journal, within="15s") == "held"


def test_a_reorg_whose_depth_is_still_open_at_the_end_is_unknown():
    reorg = cell(BY_NAME["reorg_depth"], situations.BY_NAME["killed"], "always", "later")
    ((verdict, _),) = judge_world([reorg])
    assert verdict == "unknown"
